//! Applies a value to an entry at most once, despite concurrent nodes and crashes. This implements the rules of the
//! crate for entries that cannot be changed and recorded atomically.
//!
//! [`step`] chooses the next action from the provisioning record and the current state. [`give`] runs it in a loop.

use std::future::Future;

use identity::{Begun, ProvisionState};

use crate::error::{Error, Result};

/// An upper bound on the steps to provision one entry, even if several nodes start it concurrently.
const STEPS_MAX: usize = 64;

/// The current state in the store of a provisioning plan's entry: a bucket or a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Found {
    /// Whether the owner of the entry, such as the bucket of a setting, exists.
    pub(crate) has_owner: bool,
    /// The digest of the entry's current value, if it has one.
    pub(crate) value: Option<String>,
    /// A token that changes whenever the entry changes.
    pub(crate) stamp: String,
    /// Whether the entry is unchanged since the start of its provisioning was recorded.
    pub(crate) is_untouched: bool,
}

/// The outcome of an attempt to set the value of a provisioned entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    Done,
    /// The provisioned entry changed concurrently, so nothing was set.
    Overtaken,
    /// The store rejected the value for this reason.
    Refused(String),
}

/// The storage of entries and their provisioning records ("notes").
pub(crate) trait Place: Sync {
    type Entry: Sync;

    /// Returns the version and the content of an entry's provisioning record. The version is 0 if there is no record.
    fn recall(&self, entry: &Self::Entry) -> impl Future<Output = Result<(u64, ProvisionState)>> + Send;

    /// Replaces an entry's provisioning record if it still has this version (compare-and-swap). Returns whether it was
    /// replaced.
    fn note(
        &self,
        entry: &Self::Entry,
        version: u64,
        note: &ProvisionState,
    ) -> impl Future<Output = Result<bool>> + Send;

    /// Returns the current state of a provisioned entry. `begun` is the start marker in its provisioning record.
    fn find(&self, entry: &Self::Entry, begun: Option<&Begun>) -> impl Future<Output = Result<Found>> + Send;

    /// Sets a provisioned entry to its planned value, unless the entry has changed since `found` was read.
    fn set(&self, entry: &Self::Entry, found: &Found) -> impl Future<Output = Result<Attempt>> + Send;

    /// Waits longer than another node needs for one provisioning step.
    fn wait_for_other_node(&self) -> impl Future<Output = ()> + Send;
}

/// The next action to provision an entry.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Nothing remains to be done to provision the entry.
    End,
    /// Another server start has begun to provision the entry. Wait to see whether it continues.
    Wait,
    Set,
    /// Write this provisioning record, then continue. The text, if any, is the reason for skipping the planned value.
    Note(ProvisionState, Option<&'static str>),
}

const GONE: &str = "its bucket no longer exists";
const CHANGED: &str = "it was changed outside the plan";
const DOUBTFUL: &str = "an earlier start was interrupted while applying it, and the store has changed since";

/// Chooses the next provisioning action of the server start `me` for an entry whose desired value is `value`.
/// `has_waited` is true if it has already waited for the start that began the entry.
fn step(me: &str, value: &str, state: &ProvisionState, found: &Found, has_waited: bool) -> Step {
    let last = state.values.last();
    let goes_on = state.begun.is_some() && last.is_some_and(|last| last == value);
    if !goes_on && state.values.iter().any(|known| known == value) {
        return Step::End;
    }
    let mut before = last;
    if let Some(begun) = &state.begun {
        let is_mine = begun.by == me;
        if !is_mine && !has_waited {
            return Step::Wait;
        }
        let settled = ProvisionState { begun: None, ..state.clone() };
        if found.value.as_ref() == last || !found.has_owner {
            return Step::Note(settled, None);
        }
        // Only the server start that began to provision the entry may set it, so any other change must be treated as a
        // manual one.
        if !is_mine && !found.is_untouched {
            return Step::Note(settled, Some(DOUBTFUL));
        }
        if is_mine && found.is_untouched && goes_on {
            return Step::Set;
        }
        before = state.values.iter().rev().nth(1);
    }
    let mut next = state.clone();
    if !goes_on {
        next.values.push(value.to_owned());
    }
    let is_free = found.has_owner && found.value.as_ref() == before;
    next.begun = is_free.then(|| Begun { by: me.to_owned(), stamp: found.stamp.clone() });
    let reason = match &found.value {
        _ if is_free => None,
        _ if !found.has_owner => Some(GONE),
        Some(found) if found == value => None,
        _ => Some(CHANGED),
    };
    Step::Note(next, reason)
}

/// Applies the value with the digest `value` to `entry`, unless it was applied before. `me` uniquely identifies this
/// server start. Returns the reason for skipping the value, if it should be reported.
pub(crate) async fn give<P: Place>(place: &P, me: &str, entry: &P::Entry, value: &str) -> Result<Option<String>> {
    let (mut reason, mut waited_at) = (None, None);
    for _ in 0..STEPS_MAX {
        let (version, state) = place.recall(entry).await?;
        let found = place.find(entry, state.begun.as_ref()).await?;
        let (attempt, next) = match step(me, value, &state, &found, waited_at == Some(version)) {
            Step::End => {
                return Ok(reason.or_else(|| state.why_not_reverted(value, found.value.as_deref()).map(str::to_owned)));
            }
            Step::Wait => {
                place.wait_for_other_node().await;
                waited_at = Some(version);
                continue;
            }
            Step::Note(next, news) => {
                if place.note(entry, version, &next).await? {
                    reason = news.map(str::to_owned).or(reason);
                }
                continue;
            }
            Step::Set => (place.set(entry, &found).await?, ProvisionState { begun: None, ..state }),
        };
        match attempt {
            Attempt::Overtaken => {}
            Attempt::Done => drop(place.note(entry, version, &next).await?),
            // The rejected value is removed from the provisioning record, so that the next server start tries it again.
            Attempt::Refused(why) => {
                let mut before = next;
                before.values.pop();
                place.note(entry, version, &before).await?;
                return Ok(Some(why));
            }
        }
    }
    Err(Error::Contended)
}

#[cfg(test)]
mod tests;
