//! Gives an entry a value once, whoever else is about to, and whenever it ends: the rule of this crate, for what cannot
//! be changed and noted in one step.
//!
//! [`step`] decides; it knows the notes and what is there. [`give`] does what it says, and asks again.

use std::future::Future;

use identity::{Begun, Given};

use crate::error::{Error, Result};

/// More steps than any entry takes, also when several nodes begin it together.
const STEPS_MAX: usize = 64;

/// What there is in the place of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Found {
    /// Whether what it belongs to is there.
    pub(crate) has_owner: bool,
    /// The digest of its value, if it has one.
    pub(crate) value: Option<String>,
    /// Changes when something happens to it.
    pub(crate) stamp: String,
    /// Whether nothing has happened since it was as the note says.
    pub(crate) is_untouched: bool,
}

/// What became of an attempt to set a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    Done,
    /// Something has happened meanwhile: nothing was set.
    Overtaken,
    /// It cannot be, for this reason.
    Refused(String),
}

/// Where entries and notes are.
pub(crate) trait Place: Sync {
    type Entry: Sync;

    /// The note about an entry with its version, 0 if there is none.
    fn recall(&self, entry: &Self::Entry) -> impl Future<Output = Result<(u64, Given)>> + Send;

    /// Replaces a note of this version. Returns whether it still was.
    fn note(&self, entry: &Self::Entry, version: u64, note: &Given) -> impl Future<Output = Result<bool>> + Send;

    /// What there is, of which `begun` was noted.
    fn find(&self, entry: &Self::Entry, begun: Option<&Begun>) -> impl Future<Output = Result<Found>> + Send;

    /// Sets the value, unless something has happened since it was `found`.
    fn set(&self, entry: &Self::Entry, found: &Found) -> impl Future<Output = Result<Attempt>> + Send;

    /// Waits for longer than another node needs for one step.
    fn be_patient(&self) -> impl Future<Output = ()> + Send;
}

/// What to do next about an entry.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Nothing, or nothing more.
    End,
    /// Another start has begun it: see whether it goes on.
    Wait,
    Set,
    /// Note this, and then, if it says so, go on.
    Note(Given, Option<&'static str>),
}

const GONE: &str = "what it belongs to is gone";
const CHANGED: &str = "somebody has changed it since";
const DOUBTFUL: &str = "a start was interrupted before it was done, and something has been changed since";

/// Decides what the start `me` does about an entry that is to have `value`. `has_waited`: for whoever has begun it.
fn step(me: &str, value: &str, given: &Given, found: &Found, has_waited: bool) -> Step {
    let last = given.values.last();
    let goes_on = given.begun.is_some() && last.is_some_and(|last| last == value);
    if !goes_on && given.values.iter().any(|given| given == value) {
        return Step::End;
    }
    let mut before = last;
    if let Some(begun) = &given.begun {
        let is_mine = begun.by == me;
        if !is_mine && !has_waited {
            return Step::Wait;
        }
        let settled = Given { begun: None, ..given.clone() };
        if found.value.as_ref() == last || !found.has_owner {
            return Step::Note(settled, None);
        }
        // Only who has begun it sets it, and would have noted that.
        if !is_mine && !found.is_untouched {
            return Step::Note(settled, Some(DOUBTFUL));
        }
        if is_mine && found.is_untouched && goes_on {
            return Step::Set;
        }
        before = given.values.iter().rev().nth(1);
    }
    let mut next = given.clone();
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

/// Gives `entry` the value with the digest `value`, unless it was given it before. `me` names this start among all.
/// Returns why not, where that is news.
pub(crate) async fn give<P: Place>(place: &P, me: &str, entry: &P::Entry, value: &str) -> Result<Option<String>> {
    let (mut reason, mut waited_at) = (None, None);
    for _ in 0..STEPS_MAX {
        let (version, given) = place.recall(entry).await?;
        let found = place.find(entry, given.begun.as_ref()).await?;
        let (attempt, next) = match step(me, value, &given, &found, waited_at == Some(version)) {
            Step::End => {
                return Ok(reason.or_else(|| given.why_not_reverted(value, found.value.as_deref()).map(str::to_owned)));
            }
            Step::Wait => {
                place.be_patient().await;
                waited_at = Some(version);
                continue;
            }
            Step::Note(next, news) => {
                if place.note(entry, version, &next).await? {
                    reason = news.map(str::to_owned).or(reason);
                }
                continue;
            }
            Step::Set => (place.set(entry, &found).await?, Given { begun: None, ..given }),
        };
        match attempt {
            Attempt::Overtaken => {}
            Attempt::Done => drop(place.note(entry, version, &next).await?),
            // The next start may find what is missing.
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
