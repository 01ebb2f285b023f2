//! Finds the versions that a bucket cannot read, and repairs them from a good copy (decision 0028).

use std::collections::BTreeMap;

use env::Env;
use replication_wire::protocol::{BATCH_COUNT_MAX, Write};
use replication_wire::readability::{Cause, Depth, Inspection, Position, Readability};
use replication_wire::{Name, Record};

use crate::error::{Error, Failures, Result};
use crate::peer::Peer;
use crate::reconciler::{Reconciler, Source};
use crate::send::{Failed, Sender};

/// Maximum number of requests with which one replication round advances an incomplete readability inspection.
const REQUESTS_PER_ROUND_MAX: usize = 16;
const NO_GOOD_COPY: &str = "no intact copy of this version exists";
const COMPLIANCE: &str = "a retention in compliance mode prevents replacing the version";

/// Whether the versions of a bucket are readable. Only [`ReadabilityStatus::Readable`] allows the state `proven`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadabilityStatus {
    /// All versions in the bucket are readable.
    Readable,
    /// The readability inspection has not reached the end of the bucket.
    Inspecting,
    /// Some versions in the bucket are unreadable. The list may be incomplete.
    Unreadable {
        /// The unreadable versions.
        failures: Failures,
        /// Whether an intact copy of the bucket could repair any of the unreadable versions.
        is_repairable: bool,
    },
    /// The peer runs an older release, which cannot report unreadable versions.
    Unknown,
}

/// The result of a [`repair()`] of a bucket's unreadable versions.
#[derive(Debug)]
pub struct Repaired {
    /// The number of repaired versions.
    pub count: u64,
    /// The readability of the bucket after the repair.
    pub readability: ReadabilityStatus,
    /// Whether versions with a missing encryption key were skipped, because they can be replaced only in a bucket that
    /// is bound to a source.
    pub needs_binding: bool,
}

/// A bucket with unreadable versions, together with the intact copy from which they are repaired.
pub trait Repair: Sync {
    /// An error that aborts the repair, because it affects more than one version.
    type Error: Send;

    /// Checks the next page of the bucket's versions for readability. Returns `None` if the bucket's cluster runs an
    /// older release.
    fn inspect(
        &self,
        position: &Position,
        depth: Depth,
    ) -> impl Future<Output = std::result::Result<Option<Inspection>, Self::Error>> + Send;

    /// Returns, for each version name, the damaged bucket's record and that of the intact copy, if both have one.
    fn find_both(
        &self,
        names: &[Name],
    ) -> impl Future<Output = std::result::Result<Vec<Option<(Record, Record)>>, Self::Error>> + Send;

    /// Sends `writes` to the damaged bucket, with the bytes of the intact copy.
    fn rewrite(&self, writes: Vec<Write>) -> impl Future<Output = std::result::Result<Failed, Self::Error>> + Send;
}

/// The kinds of writes that a [`repair()`] of unreadable versions may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The repair only rewrites lost shards.
    Shards,
    /// The repair rewrites lost shards, and also replaces versions whose encryption key is missing.
    ShardsAndReplacements,
}

/// The versions whose repair was attempted, each with the reason if it failed.
type Attempts = BTreeMap<Name, Option<String>>;

impl ReadabilityStatus {
    /// Converts a remote cluster's readability response into a status. `None` stands for a cluster that runs an older
    /// release.
    pub fn of(response: Option<Readability>) -> Self {
        match response {
            None => Self::Unknown,
            Some(Readability::Readable) => Self::Readable,
            Some(Readability::Inspecting) => Self::Inspecting,
            Some(Readability::Unreadable(versions)) => {
                let mut failures = Failures::default();
                versions.iter().for_each(|(name, cause)| failures.add(&name.key, &reason(*cause, None)));
                let is_repairable = versions.iter().any(|(_, cause)| *cause != Cause::Unavailable);
                Self::Unreadable { failures, is_repairable }
            }
        }
    }

    /// Calls `request` until the bucket's readability inspection is complete. The number of calls is bounded, so every
    /// replication round can afford this.
    ///
    /// # Errors
    ///
    /// Returns the errors of `request`.
    pub async fn settled<E, F>(request: impl Fn() -> F) -> std::result::Result<Self, E>
    where
        F: Future<Output = std::result::Result<Option<Readability>, E>>,
    {
        for _ in 0..REQUESTS_PER_ROUND_MAX {
            match Self::of(request().await?) {
                Self::Inspecting => {}
                readability => return Ok(readability),
            }
        }
        Ok(Self::Inspecting)
    }

    /// Returns whether a [`repair()`] could restore any unreadable version.
    pub fn is_repairable(&self) -> bool {
        matches!(self, Self::Unreadable { is_repairable: true, .. })
    }

    /// Returns the unreadable versions.
    pub fn into_failures(self) -> Failures {
        if let Self::Unreadable { failures, .. } = self { failures } else { Failures::default() }
    }
}

impl Peer {
    /// Queries whether all versions in the remote bucket are readable. The cost is bounded, so every replication round
    /// can call this.
    ///
    /// # Errors
    ///
    /// Fails if the peer rejects a request, or the connection fails.
    pub async fn readability_status(&self) -> Result<ReadabilityStatus> {
        ReadabilityStatus::settled(|| self.readability()).await
    }
}

impl<S: Source> Reconciler<'_, S> {
    /// Inspects the whole replica, repairs unreadable versions, and inspects them again. Adds and removes no version.
    ///
    /// # Errors
    ///
    /// Fails if the peer, the source or the connection fails. Failures of individual versions are in the result.
    pub async fn repair(&self, depth: Depth) -> Result<Repaired> {
        let is_bound = self.target.describe().await?.binding == Some(self.binding);
        repair(self.env, self, depth, if is_bound { Remedy::ShardsAndReplacements } else { Remedy::Shards }).await
    }
}

impl<S: Source> Repair for Reconciler<'_, S> {
    type Error = Error;

    async fn inspect(&self, position: &Position, depth: Depth) -> Result<Option<Inspection>> {
        self.target.inspect(position, depth).await
    }

    async fn find_both(&self, names: &[Name]) -> Result<Vec<Option<(Record, Record)>>> {
        self.source.prepare(names).await?;
        let mut both = Vec::new();
        while both.len() < names.len() {
            for found in self.target.look_up(None, &names[both.len()..]).await? {
                let good = self.source.find(&names[both.len()]).await?;
                both.push(found.record.zip(good));
            }
        }
        Ok(both)
    }

    async fn rewrite(&self, writes: Vec<Write>) -> Result<Failed> {
        let read = &|excerpt| self.source.read(excerpt);
        Sender { target: self.target, binding: self.binding, read, reads_ranges: false }.send(writes).await
    }
}

/// Inspects a whole bucket, repairs unreadable versions, and inspects them again. Adds and removes no version.
///
/// # Errors
///
/// Returns the errors of `bucket`. Failures of individual versions are in the result.
pub async fn repair<R: Repair>(
    env: &Env,
    bucket: &R,
    depth: Depth,
    remedy: Remedy,
) -> std::result::Result<Repaired, R::Error> {
    let mut repaired = Repaired { count: 0, readability: ReadabilityStatus::Unknown, needs_binding: false };
    let (mut position, mut attempts, mut failures) = (Position::default(), Attempts::new(), Failures::default());
    while let Some(Inspection { unreadable, next }) = bucket.inspect(&position, depth).await? {
        let is_new = |(name, cause): &&(Name, Cause)| *cause != Cause::Unavailable && !attempts.contains_key(name);
        let new: Vec<_> = unreadable.iter().filter(is_new).take(BATCH_COUNT_MAX).cloned().collect();
        if !new.is_empty() {
            attempts.extend(new.iter().map(|(name, _)| (name.clone(), None)));
            let (mut writes, mut failed) = plan(env, bucket, new).await?;
            let planned = writes.len();
            writes.retain(|write| remedy == Remedy::ShardsAndReplacements || matches!(write, Write::Repair(..)));
            repaired.needs_binding |= writes.len() < planned;
            let count = writes.len();
            let refused = bucket.rewrite(writes).await?;
            repaired.count += count.saturating_sub(refused.len()) as u64;
            failed.extend(refused);
            attempts.extend(failed.into_iter().map(|(name, reason)| (name, Some(reason))));
            continue;
        }
        for (name, cause) in &unreadable {
            failures.add(&name.key, &reason(*cause, attempts.get(name).and_then(Option::as_deref)));
        }
        let Some(next) = next else {
            repaired.readability = ReadabilityStatus::Readable;
            break;
        };
        attempts.retain(|name, _| next.after.as_ref() < Some(name));
        position = next;
    }
    if 0 < failures.count {
        repaired.readability = ReadabilityStatus::Unreadable { failures, is_repairable: false };
    }
    Ok(repaired)
}

/// Returns the writes that repair the given unreadable versions, and the versions that cannot be repaired.
async fn plan<R: Repair>(
    env: &Env,
    bucket: &R,
    unreadable: Vec<(Name, Cause)>,
) -> std::result::Result<(Vec<Write>, Failed), R::Error> {
    let names: Vec<_> = unreadable.iter().map(|(name, _)| name.clone()).collect();
    let found = bucket.find_both(&names).await?;
    let (mut writes, mut failed) = (Vec::new(), Failed::new());
    for ((name, cause), both) in unreadable.into_iter().zip(found) {
        match both.filter(|(_, good)| good.is_readable()).and_then(|(had, good)| write(had, &good, cause)) {
            Some(Write::Put(had, _)) if is_irreplaceable(env, &had) => failed.push((name, COMPLIANCE.to_owned())),
            Some(write) => writes.push(write),
            None => failed.push((name, NO_GOOD_COPY.to_owned())),
        }
    }
    Ok((writes, failed))
}

/// Returns whether a compliance retention forbids replacing the version `had`. The bucket would reject the write only
/// after receiving all its bytes.
fn is_irreplaceable(env: &Env, had: &Record) -> bool {
    let retention = had.object.as_ref().and_then(|object| object.retention);
    retention.is_some_and(|retention| retention.is_compliance && env.clock.now().0 < retention.until)
}

/// Builds the write that repairs the unreadable version `had` with the bytes of the intact copy `good`. It keeps the
/// tags, locks and ACL of `had`.
fn write(had: Record, good: &Record, cause: Cause) -> Option<Write> {
    let (mut pieces, lacking) = (had.pieces_beyond(None), had.pieces_beyond(Some(good)));
    pieces.retain(|piece| !lacking.contains(piece));
    match cause {
        Cause::KeyMissing if lacking.is_empty() => Some(Write::Put(Box::new(had), pieces)),
        Cause::ShardsLost if !pieces.is_empty() => Some(Write::Repair(Box::new(had), pieces)),
        _ => None,
    }
}

fn reason(cause: Cause, failure: Option<&str>) -> String {
    let failure = failure.map(|failure| format!(", and the repair has failed: {failure}"));
    format!("cannot be read: {cause}{}", failure.unwrap_or_default())
}
