//! Concurrent transactions over several Iceberg tables, through the catalogs of all machines.
//!
//! A transaction adds its number to the properties of two tables. It is *known* once it was acknowledged, or was seen
//! in either table. Every load that starts afterwards must show it, so it is neither lost nor torn. A transaction that
//! got 4xx or 503 must never become known.

mod metadata_tables;
mod rest;
mod sweeps;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use http::{Method, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::client::{Client, sleep};
use super::history::History;
use super::machine::Machine;
use super::nemesis::Nemesis;
use super::release::Upgrading;
use super::{CONVALESCENCE, LOOK_PERIOD, Simulation, TIMEOUT, agree, operator, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

const TABLES: [&str; 3] = ["a", "b", "striped"];
const CLIENTS: usize = 4;
/// The size of a property that makes the metadata files of the last table too large to be stored inline.
const PADDING_SIZE: usize = 17 << 10;

struct Workload {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    rng: Rng,
    /// All transactions, by number.
    transactions: Mutex<Vec<Transaction>>,
    /// The sizes of the acknowledged objects in the bucket that has metadata tables.
    acknowledged_sizes: Mutex<BTreeSet<u64>>,
}

#[derive(Clone, Copy)]
struct Transaction {
    /// The one table that the transaction does not change.
    spared: &'static str,
    /// Whether the transaction has taken effect; `None` while that is unknown.
    is_applied: Option<bool>,
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let (rng, upgrading) = (Rng::new(simulation.seed), Arc::new(Upgrading::finished()));
    let machines = simulation.new_machines(&rng, &upgrading);
    let pacing = tables::Pacing { day: Duration::from_secs(rng.pick(&[3, 24])), file_rows: rng.pick(&[2, 5, 60]) };
    for machine in machines.iter() {
        machine.metadata_pacing.get_or_init(|| pacing);
        machine.sweep_pass_size.get_or_init(|| rng.pick(&[1, 3, tables::SWEEP_PASS_SIZE]));
        let serving = machine.clone();
        sim.host(machine.name.as_str(), move || serving.clone().serve());
    }
    let first = Client::new(0, machines.clone(), history.clone(), rng.below(u64::MAX));
    let mut nemesis = Nemesis::new(machines.clone(), history.clone(), upgrading, rng.below(u64::MAX));
    let (transactions, acknowledged_sizes) = Default::default();
    let workload =
        Workload { machines: machines.clone(), history: history.clone(), rng, transactions, acknowledged_sizes };
    let workload = Arc::new(workload);
    let (creating, working) = (workload.clone(), workload.clone());
    sim.client("operator", async move {
        operator::found(creating.machines.clone()).await?;
        first.prepare().await;
        creating.configure_metadata_tables().await;
        Ok(creating.create_tables().await?)
    });
    run_steps(sim, &machines, TIMEOUT, |_| ())?;
    sim.client("clients", async move {
        let clients = try_join_all((0..CLIENTS).map(|_| working.work(simulation.span)));
        Ok(join(clients, working.write_objects(simulation.span)).await.0.map(drop)?)
    });
    run_steps(sim, &machines, simulation.span + TIMEOUT, |sim| nemesis.act(sim))?;
    nemesis.relent(sim);
    sim.client("last-look", async move { Ok(workload.look().await?) });
    run_steps(sim, &machines, CONVALESCENCE, |_| ())?;
    agree(&machines).map(drop)
}

impl Workload {
    async fn create_tables(&self) -> Result<(), Violation> {
        self.create("namespaces", json!({ "namespace": ["db"] })).await?;
        for (name, padding) in TABLES.into_iter().zip([0, 0, PADDING_SIZE]) {
            let field = json!({ "id": 1, "name": "amount", "required": false, "type": "long" });
            // Each commit also deletes a metadata file, which a concurrent request may be about to read.
            let properties = json!({
                "padding": "x".repeat(padding),
                "write.metadata.delete-after-commit.enabled": "true",
                "write.metadata.previous-versions-max": "1",
            });
            let schema = json!({ "type": "struct", "fields": [field] });
            let table = json!({ "name": name, "schema": schema, "properties": properties });
            self.create("namespaces/db/tables", table).await?;
        }
        self.create("maintenance", json!({ "enabled": true, "orphanAgeSeconds": 0, "intervalSeconds": 1 })).await
    }

    async fn create(&self, path: &str, request: Value) -> Result<(), Violation> {
        loop {
            match self.send(Method::POST, path, &request).await {
                (StatusCode::OK | StatusCode::CONFLICT, _) => return Ok(()),
                (status, _) if status.is_server_error() => sleep(LOOK_PERIOD).await,
                (_, error) => return Err(Violation(format!("POST {path} was refused: {error}"))),
            }
        }
    }

    async fn work(&self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            sleep(self.rng.millis(0, 200)).await;
            if self.rng.below(3) == 0 {
                self.load(self.rng.pick(&TABLES)).await?;
                self.load(self.rng.pick(&TABLES)).await?;
            } else if self.rng.below(3) == 0 {
                self.append(self.rng.pick(&TABLES)).await?;
            } else {
                self.transact().await?;
            }
        }
        Ok(())
    }

    /// Requires that a transaction succeeds after the faults. Then loads all tables twice, because the first pass can
    /// make transactions known.
    async fn look(&self) -> Result<(), Violation> {
        while !self.transact().await? {
            sleep(LOOK_PERIOD).await;
        }
        self.await_sweep().await?;
        self.await_metadata_tables().await?;
        for table in TABLES.repeat(2) {
            while !self.load(table).await? {
                sleep(LOOK_PERIOD).await;
            }
        }
        Ok(())
    }

    /// Sends a transaction, and returns whether it was acknowledged. Some have a requirement that fails.
    async fn transact(&self) -> Result<bool, Violation> {
        let (spared, must_fail) = (self.rng.pick(&TABLES), self.rng.below(10) == 0);
        let number = self.transactions.lock().len();
        self.transactions.lock().push(Transaction { spared, is_applied: must_fail.then_some(false) });
        let update = json!({ "action": "set-properties", "updates": { number.to_string(): "" } });
        let tables = TABLES.into_iter().filter(|table| *table != spared).zip([0, u8::from(must_fail)]);
        let changes = Vec::from_iter(tables.map(|(name, schema)| {
            json!({
                "identifier": { "namespace": ["db"], "name": name },
                "requirements": [{ "type": "assert-current-schema-id", "current-schema-id": schema }],
                "updates": [update],
            })
        }));
        let (status, error) =
            self.send(Method::POST, "transactions/commit", &json!({ "table-changes": changes })).await;
        self.history.lock().note(turmoil::elapsed(), &format!("transaction {number}: {status}"));
        match status {
            StatusCode::NO_CONTENT => self.settle(number, true)?,
            StatusCode::CONFLICT | StatusCode::SERVICE_UNAVAILABLE => self.settle(number, false)?,
            _ if status.is_server_error() => {}
            _ => return Err(Violation(format!("the valid transaction {number} got {status}: {error}"))),
        }
        Ok(status.is_success())
    }

    /// Checks a table, and returns whether it could be loaded.
    async fn load(&self, table: &str) -> Result<bool, Violation> {
        let before = self.transactions.lock().clone();
        let (status, loaded) = self.send(Method::GET, &format!("namespaces/db/tables/{table}"), &Value::Null).await;
        self.history.lock().note(turmoil::elapsed(), &format!("load {table}: {status}"));
        if matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT) {
            return Ok(false);
        }
        let properties = loaded["metadata"]["properties"].as_object();
        let properties = properties.ok_or_else(|| Violation(format!("the table {table} is damaged: {loaded}")))?;
        for (number, Transaction { spared, is_applied }) in before.into_iter().enumerate() {
            if is_applied == Some(true) && spared != table && !properties.contains_key(&number.to_string()) {
                return Err(Violation(format!("transaction {number} is lost or torn: the table {table} lacks it")));
            }
        }
        properties.keys().filter_map(|name| name.parse().ok()).try_for_each(|number| self.settle(number, true))?;
        Ok(true)
    }

    fn settle(&self, number: usize, is_applied: bool) -> Result<(), Violation> {
        if self.transactions.lock()[number].is_applied.replace(is_applied) == Some(!is_applied) {
            return Err(Violation(format!("transaction {number} was applied, although it failed or had to fail")));
        }
        Ok(())
    }

    async fn send(&self, method: Method, path: &str, body: &Value) -> (StatusCode, Value) {
        self.history.lock().others += 1;
        rest::send(self.any_machine(), method, path, body).await
    }

    fn any_machine(&self) -> &Arc<Machine> {
        self.rng.pick(&Vec::from_iter(self.machines.iter()))
    }
}
