//! Finds the lifecycle transitions that could lower the fault tolerance of locked data (decision 0030).

use std::collections::BTreeSet;

use cluster::Assumed;
use env::UnixMillis;
use meta::{BucketId, View, query};

use super::request::is_lower;
use super::{StorageClass, StorageClasses};
use crate::bucket::Bucket;
use crate::error::Result;

/// Maximum number of buckets that the note about weakening rules names.
const NAMED_MAX: usize = 3;

impl StorageClasses<'_> {
    /// Returns the source and the target of a transition to one of `targets` that could weaken locked data of `bucket`.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn weakening_transition(
        &self,
        bucket: &Bucket,
        targets: BTreeSet<StorageClass>,
    ) -> Result<Option<(StorageClass, StorageClass)>> {
        let found = targets.into_iter().find_map(|target| Some((self.stronger_source(target)?, target)));
        let (id, now) = (bucket.id, self.store.cluster().confirmed_time());
        let is_locked = found.is_some() && self.store.metadata().query(move |view| has_locks(view, id, now)).await?;
        Ok(found.filter(|_| is_locked))
    }

    /// Returns a phrase that names the buckets whose present rules can weaken locked data. Such a rule may precede the
    /// lock, a fork or a change of its class, so no request has refused it.
    pub(crate) async fn weakening_note(&self) -> Result<Option<String>> {
        let weaker: BTreeSet<StorageClass> = StorageClass::ALL
            .into_iter()
            .filter(|class| *class != StorageClass::Standard && self.is_defined(*class))
            .filter(|class| self.stronger_source(*class).is_some())
            .collect();
        if weaker.is_empty() {
            return Ok(None);
        }
        let now = self.store.cluster().confirmed_time();
        let found = self.store.metadata().query(move |view| weakened_buckets(view, &weaker, now)).await?;
        let names = found.join(", ");
        Ok((!found.is_empty())
            .then(|| format!("lifecycle rules move locked data to a tier or a weaker class (such as {names})")))
    }

    /// Returns a warmer class that tolerates more failures than `target`. A tier is weaker than any disks, because
    /// its provider enforces no lock.
    fn stronger_source(&self, target: StorageClass) -> Option<StorageClass> {
        let cluster = self.store.cluster();
        let topology = cluster.topology();
        if topology.classes().tier(topology.classes().open_pool(target)).is_some() {
            return Some(StorageClass::Standard);
        }
        let strength = |class| {
            let table = topology.table_of(topology.classes().open_pool(class))?;
            let tolerance = cluster.settled_tolerance(table, &Assumed::default()).ok();
            Some((table.profile().parity(), tolerance.and_then(|it| it.reads)))
        };
        let (target_parity, after) = strength(target)?;
        StorageClass::ALL.into_iter().filter(|source| source.rank() < target.rank()).find(|source| {
            strength(*source).is_some_and(|(parity, before)| {
                target_parity < parity || before.zip(after).is_some_and(|(before, after)| is_lower(before, after))
            })
        })
    }
}

/// Describes the first buckets that have locks and an enabled transition to a class in `weaker`, as `BUCKET to CLASS`.
fn weakened_buckets(view: &dyn View, weaker: &BTreeSet<StorageClass>, now: UnixMillis) -> meta::Result<Vec<String>> {
    let mut found = Vec::new();
    for state in query::lifecycles(view)? {
        let record = query::bucket_by_id(view, state.bucket)?;
        let Some(record) = record.filter(|record| record.lifecycle == Some(state.generation)) else { continue };
        let rules = query::lifecycle_rules(view, state.bucket)?.rules;
        let current = rules.iter().flat_map(|rule| &rule.transitions).map(|it| it.class);
        let noncurrent = rules.iter().flat_map(|rule| &rule.noncurrent_transitions).map(|it| it.class);
        let target = current.chain(noncurrent).find(|class| weaker.contains(class));
        if let Some(class) = target
            && has_locks(view, state.bucket, now)?
        {
            found.push(format!("{} to {class}", record.name));
        }
        if found.len() == NAMED_MAX {
            break;
        }
    }
    Ok(found)
}

/// Returns whether a bucket, or a fork that shares its data, has object lock or a locked snapshot.
fn has_locks(view: &dyn View, bucket: BucketId, now: UnixMillis) -> meta::Result<bool> {
    for id in query::forks(view, bucket)?.into_iter().chain([bucket]) {
        if query::bucket_by_id(view, id)?.is_some_and(|record| record.lock.is_some())
            || query::snapshots_by_age(view, id)?.iter().any(|it| Some(now) < it.record.locked_until)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
