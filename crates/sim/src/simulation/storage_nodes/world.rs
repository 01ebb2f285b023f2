//! [`World`]: the steps and the checks of a run with storage nodes.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::DeletedWrites;
use futures_util::future::try_join_all;
use meta::query;
use parking_lot::Mutex;
use store::write::put::PutRequest;
use store::{Deletion, Store};

use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::client::{BUCKET, Client, read, sleep};
use crate::simulation::door::Node;
use crate::simulation::history::History;
use crate::simulation::machine::Machine;
use crate::simulation::nemesis::Nemesis;
use crate::simulation::operator::Operator;
use crate::simulation::references::ALL;
use crate::simulation::release::Upgrading;
use crate::simulation::{CLIENTS, CONVALESCENCE, LOOK_PERIOD, TIMEOUT, run_steps, step, wait_for_recovery};

/// The objects that an ordeal writes at a time, and their size.
pub(super) const OBJECT_COUNT: usize = 40;
pub(super) const OBJECT_SIZE: usize = 20_000;

/// A cluster with storage nodes.
pub(in crate::simulation) struct World<'a, 'b> {
    pub(in crate::simulation) sim: &'a mut turmoil::Sim<'b>,
    history: Arc<Mutex<History>>,
    /// The metadata nodes, followed by the storage nodes.
    pub(in crate::simulation) all: Arc<Vec<Arc<Machine>>>,
    pub(super) metadata: Arc<Vec<Arc<Machine>>>,
    client_count: usize,
}

impl<'a, 'b> World<'a, 'b> {
    pub(in crate::simulation) fn new(
        sim: &'a mut turmoil::Sim<'b>,
        history: Arc<Mutex<History>>,
        machines: &[Arc<Machine>],
    ) -> Self {
        let metadata = Arc::new(Vec::from_iter(machines.iter().filter(|machine| machine.stores_metadata()).cloned()));
        let mut world = Self { sim, history, all: Arc::default(), metadata, client_count: 0 };
        world.add(machines);
        world
    }

    /// Switches `machines` on. They wait until the operator admits them.
    pub(in crate::simulation) fn add(&mut self, machines: &[Arc<Machine>]) {
        for machine in machines {
            let serving = machine.clone();
            self.sim.host(machine.name.as_str(), move || serving.clone().serve());
        }
        self.all = Arc::new([&self.all, machines].concat());
    }

    pub(super) fn client(&self, number: usize, rng: &Rng) -> Client {
        Client::new(number, self.metadata.clone(), self.history.clone(), rng.below(u64::MAX))
    }

    pub(super) fn storage(&self) -> Vec<Arc<Machine>> {
        self.all[self.metadata.len()..].to_vec()
    }

    pub(super) fn begin(&mut self, work: impl Future<Output = turmoil::Result> + 'static) {
        self.client_count += 1;
        self.sim.client(format!("client-{}", self.client_count), work);
    }

    pub(super) fn act(&mut self, work: impl Future<Output = turmoil::Result> + 'static) -> Result<(), Violation> {
        self.begin(work);
        run_steps(self.sim, &self.all, 2 * CONVALESCENCE, |_| ())
    }

    pub(in crate::simulation) fn pass(&mut self, span: Duration) -> Result<(), Violation> {
        let until = self.sim.elapsed() + span;
        while self.sim.elapsed() < until {
            step(self.sim, &self.all)?;
        }
        Ok(())
    }

    pub(in crate::simulation) fn wait_until(&mut self, what: &str, holds: impl Fn() -> bool) -> Result<(), Violation> {
        let until = self.sim.elapsed() + TIMEOUT;
        while !holds() {
            if until < self.sim.elapsed() {
                let state = |it: &Arc<Machine>| format!("\n  {}: {:?} {:?}", it.name, it.status(), it.given_up());
                return Err(Violation(format!(
                    "waited in vain until {what}: {}",
                    String::from_iter(self.all.iter().map(state))
                )));
            }
            self.pass(LOOK_PERIOD)?;
        }
        Ok(())
    }

    /// Waits until all slots are on `machines`, and each has found all its shards.
    pub(in crate::simulation) fn wait_until_whole(&mut self, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        let since = self.sim.elapsed();
        let is_placed = |machine: &Machine| {
            let Some(topology) = machine.node().map(|node| node.cluster.topology()) else { return false };
            // A node that has just stopped still counts as responsive.
            let nodes = Vec::from_iter(machines.iter().filter_map(|it| Some(it.node()?.cluster.node())));
            let mut targets = topology.slots().map(|slot| topology.disks().get(&slot.write_target()?));
            targets.all(|disk| disk.is_some_and(|it| it.is_responsive() && nodes.contains(&it.node)))
        };
        self.wait_until("no shard is missing", || machines.iter().all(|it| it.has_shards_since(since) && is_placed(it)))
    }

    pub(in crate::simulation) fn stop(&mut self, machines: &[Arc<Machine>]) {
        for machine in machines {
            self.sim.crash(machine.name.as_str());
            machine.lose_process(true);
        }
    }

    pub(in crate::simulation) fn start(&mut self, machines: &[Arc<Machine>]) {
        machines.iter().for_each(|machine| self.sim.bounce(machine.name.as_str()));
    }

    pub(super) fn bear_faults(&mut self, span: Duration, rng: &Rng) -> Result<(), Violation> {
        let (upgrading, history) = (Arc::new(Upgrading::finished()), self.history.clone());
        let mut nemesis = Nemesis::new(self.all.clone(), history.clone(), upgrading, rng.below(u64::MAX));
        let clients = Vec::from_iter((0..CLIENTS).map(|number| self.client(number, rng)));
        let operator = Operator { machines: self.metadata.clone(), history, rng: Rng::new(rng.below(u64::MAX)) };
        self.begin(async move {
            tokio::try_join!(try_join_all(clients.into_iter().map(|it| it.work(span))), operator.work(span))?;
            Ok(())
        });
        run_steps(self.sim, &self.all, span + TIMEOUT, |sim| nemesis.act(sim))?;
        nemesis.relent(self.sim);
        let (relented, last) = (self.sim.elapsed(), self.client(CLIENTS, rng));
        self.act(async move { Ok(last.look(CONVALESCENCE).await?) })?;
        wait_for_recovery(self.sim, &self.all, &nemesis, relented)
    }

    /// Runs `work` through the metadata node `number` for each object of `set`, and repeats it until it succeeds.
    fn for_objects<F>(
        &mut self,
        (number, set): (usize, &'static str),
        what: &'static str,
        work: fn(Store, String) -> F,
    ) -> Result<(), Violation>
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let machine = self.metadata[number].clone();
        self.history.lock().others += OBJECT_COUNT;
        self.act(async move {
            for key in (0..OBJECT_COUNT).map(|number| format!("{set}-{number}")) {
                loop {
                    let named = key.clone();
                    match machine.door.visit(move |node| work(node.store, named)).await {
                        Ok(Ok(())) => break,
                        failed if TIMEOUT / 2 < turmoil::elapsed() => {
                            return Err(format!("{key} cannot be {what}: {failed:?}").into());
                        }
                        _ => sleep(LOOK_PERIOD).await,
                    }
                }
            }
            Ok(())
        })
    }

    pub(super) fn write(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "written", |store, key| async move {
            let bucket = store.buckets().find(BUCKET).await.map_err(|error| error.to_string())?;
            let put = store.put_object(&bucket, &key, PutRequest::default(), Box::new(body(&key))).await;
            put.map(drop).map_err(|error| error.to_string())
        })
    }

    pub(super) fn delete(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "deleted", |store, key| async move {
            let bucket = store.buckets().find(BUCKET).await.map_err(|error| error.to_string())?;
            store.delete_object(&bucket, Deletion::of(&key)).await.map(drop).map_err(|error| error.to_string())
        })
    }

    pub(super) fn check(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "read", |store, key| async move {
            match read(&store, BUCKET, &key).await {
                Ok((_, found)) if found == body(&key) => Ok(()),
                Ok(_) => Err("its bytes differ".to_owned()),
                Err(error) => Err(format!("{error:?}")),
            }
        })
    }

    /// No shard of a live layout may have been deleted as garbage (I8), even if repair has replaced it since.
    pub(super) fn check_deletions(&mut self) -> Result<(), Violation> {
        let machine = self.metadata[0].clone();
        self.act(async move {
            let read =
                async |node: Node| query::live_writes(node.cluster.consensus().newest().view.as_ref(), None, ALL);
            let (writes, _) = machine.door.visit(read).await.map_err(|error| format!("{error:?}"))??;
            match writes.iter().find(|write| DeletedWrites::contains(write.layout.write_id.0)) {
                Some(write) => Err(format!("a shard of {:?} was deleted as garbage", write.layout.write_id).into()),
                None => Ok(()),
            }
        })
    }

    /// Every stripe must have all its shards where the first metadata node looks for them.
    pub(super) fn check_stripes(&mut self) -> Result<(), Violation> {
        self.repeat(0, "stable slots lack their shards", |node| async move {
            let report = node.maintenance.fsck().await?;
            Ok::<_, store::Error>(Some(if report.degraded_stripes == 0 { Ok(()) } else { Err(format!("{report:?}")) }))
        })
    }

    /// Repeats `step` on the metadata node `number` until it has a verdict.
    pub(super) fn repeat<E: Debug + Send + 'static, F>(
        &mut self,
        number: usize,
        failure: &'static str,
        step: impl Fn(Node) -> F + Copy + Send + 'static,
    ) -> Result<(), Violation>
    where
        F: Future<Output = Result<Option<Result<(), String>>, E>> + Send + 'static,
    {
        let machine = self.metadata[number].clone();
        self.act(async move {
            let deadline = turmoil::elapsed() + TIMEOUT;
            loop {
                match machine.door.visit(step).await {
                    Ok(Ok(Some(verdict))) => return verdict.map_err(|found| format!("{failure}: {found}").into()),
                    last if deadline < turmoil::elapsed() => return Err(format!("{failure}: {last:?}").into()),
                    _ => sleep(LOOK_PERIOD).await,
                }
            }
        })
    }
}

fn body(key: &str) -> Bytes {
    Bytes::from_iter(key.bytes().cycle().take(OBJECT_SIZE))
}
