//! Histories of bundles that random runs rarely reach. They are played without faults, so every read must succeed.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use meta::command::PackBundle;
use meta::record::BundleId;
use meta::{Command, query};
use store::{BundleSelection, Deletion, Error, PutRequest};

use super::SmallObjects;
use super::ending::{Checked, is_packed};
use super::workload::{find_or_create, verify};
use crate::oracle::Violation;
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::references::ALL;

const BUCKET: &str = "small-scenario";
const OBJECTS: usize = 24;
/// The time for one step of a scenario.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The free space of a disk that refuses shards and has more than half of its reserve of 64 MiB.
const FREE_WHEN_FULL: u64 = 60 << 20;

impl SmallObjects {
    /// In a third of the runs that bundle, waits for `pause`, and then rewrites bundles while their members are read.
    /// The disks of a single machine may be full meanwhile. The first commands that packed them then arrive again.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a read fails or a step does not finish.
    pub(in crate::simulation) async fn play_scenario(&self, pause: Duration) -> Result<(), Violation> {
        let is_bundling =
            |node: Node| async move { node.maintenance.packer().report().await.is_ok_and(|it| it.is_bundling) };
        if self.rng.below(3) != 0 || !matches!(self.any_machine().door.visit(is_bundling).await, Ok(true)) {
            return Ok(());
        }
        sleep(pause).await;
        let deadline = || turmoil::elapsed() + TIMEOUT;
        self.retry(deadline(), "small objects cannot be stored", store_objects).await?;
        self.retry(deadline(), "bundles stay unpacked", is_packed).await?;
        let packings = self.any_machine().door.visit(packings).await.ok().and_then(Result::ok).unwrap_or_default();
        if let ([machine], 0) = (&self.machines[..], self.rng.below(2)) {
            machine.leave_free(FREE_WHEN_FULL);
            self.retry(deadline(), "the disks do not fill", fill).await?;
        }
        let rewriting = async {
            self.retry(deadline(), "small objects cannot be deleted", delete_half).await?;
            self.retry(deadline(), "sparse bundles are not rewritten", is_packed).await
        };
        tokio::try_join!(self.read_half(), rewriting)?;
        self.machines.iter().for_each(|machine| machine.free_disks());
        let repeat = move |node| repeat(node, packings.clone());
        self.retry(deadline(), "commands cannot be proposed", repeat).await?;
        self.read_half().await
    }

    /// Reads the objects that stay, all at once.
    async fn read_half(&self) -> Result<(), Violation> {
        let read = |number: usize| {
            self.any_machine()
                .door
                .visit(move |node| async move { verify(&node.store, BUCKET, &number.to_string()).await })
        };
        for outcome in join_all((1..OBJECTS).step_by(2).map(read)).await.into_iter().flatten() {
            outcome
                .map_err(|error| Violation(format!("a small object is unreadable without any fault: {error}")))??;
        }
        Ok(())
    }
}

async fn store_objects(node: Node) -> Checked {
    let bucket = find_or_create(&node.store, BUCKET).await?;
    for number in 0..OBJECTS {
        let body = Box::new(Bytes::from(format!("{number:04}").repeat(250)));
        node.store.put_object(&bucket, &number.to_string(), PutRequest::default(), body).await?;
    }
    Ok(Some(Ok(())))
}

/// Stores large objects until the node knows a full disk.
async fn fill(node: Node) -> Checked {
    let bucket = node.store.buckets().find(BUCKET).await?;
    let body = Box::new(Bytes::from(vec![7; 1 << 20]));
    let stored = node.store.put_object(&bucket, "large", PutRequest::default(), body).await;
    let is_full = node.cluster.topology().disks().values().any(|disk| disk.state().is_full());
    Ok((is_full || matches!(stored, Err(Error::DiskFull))).then_some(Ok(())))
}

async fn delete_half(node: Node) -> Checked {
    let bucket = node.store.buckets().find(BUCKET).await?;
    for number in (0..OBJECTS).step_by(2) {
        node.store.delete_object(&bucket, Deletion::of(&number.to_string())).await?;
    }
    Ok(node.maintenance.reclaim(BundleSelection::Due).await?.map(|_| Ok(())))
}

/// Returns the commands that would pack the present writes of all bundles.
async fn packings(node: Node) -> meta::Result<Vec<PackBundle>> {
    let (view, mut commands) = (node.cluster.consensus().read().await?.view, Vec::new());
    for (bundle, record) in query::bundles(view.as_ref(), BundleId(0), ALL)? {
        let sizes = record.members.iter().map(|(position, member)| (*position, member.size)).collect();
        let (segment, (intent_epoch, _)) =
            (query::bundle_layout(view.as_ref(), &record)?, query::intent_epochs(view.as_ref())?);
        commands.push(PackBundle { bundle, old_write: None, segment, intent_epoch, sizes });
    }
    Ok(commands)
}

/// Proposes `packings` once the replaced writes are deleted. They get the present intent epoch, as if they were recent.
async fn repeat(node: Node, packings: Vec<PackBundle>) -> Checked {
    let view = node.cluster.consensus().read().await?.view;
    if !query::deletions(view.as_ref(), query::classes(view.as_ref())?.standard_pool(), u64::MAX, None, 1)?.is_empty() {
        return Ok(None);
    }
    let (intent_epoch, _) = query::intent_epochs(view.as_ref())?;
    for packing in packings {
        let is_present =
            query::bundle(view.as_ref(), packing.bundle)?.map(|it| it.write_id) == Some(packing.segment.write_id);
        let command = Command::PackBundle(Box::new(PackBundle { intent_epoch, ..packing }));
        // Reads may not notice the loss, because the members are cached by now.
        if node.cluster.consensus().propose(command).await?.is_ok() && !is_present {
            return Ok(Some(Err(Violation("an outdated command has given a bundle a deleted write".to_owned()))));
        }
    }
    Ok(Some(Ok(())))
}
