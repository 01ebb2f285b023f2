//! [`Runs`]: the restores and merges that this node's console has started. They continue without the browser.
//!
//! A run signs each request with the credentials of its user, which only its task holds.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::StatusCode;
use parking_lot::Mutex;
use s3_client::Operation;
use tokio::sync::watch;

use crate::failure::{Failure, Result};

/// The maximum number of runs in progress. The limit of a user leaves room for the others.
const ACTIVE_MAX: usize = 16;
const ACTIVE_OF_USER_MAX: usize = 4;
/// The number of runs, with those that have ended, above which the oldest result is forgotten.
const COUNT_MAX: usize = 256;

/// The progress or the result of a run.
#[derive(Clone)]
pub(crate) enum State {
    /// A sentence about the progress.
    Active(String),
    /// The page that shows the changes, and the notice for it.
    Done {
        page: String,
        notice: String,
    },
    Failed(Failure),
}

/// A restore or a merge.
pub(crate) struct Entry {
    pub(crate) id: String,
    /// The ARN of the user who has started the run. Nobody else sees it.
    pub(crate) owner: String,
    /// The ID of the run's access key. Other keys of the same user may have fewer permissions.
    pub(crate) access_key: String,
    /// Whether a page has shown the result.
    pub(crate) is_reported: AtomicBool,
    pub(crate) bucket: String,
    pub(crate) operation: Operation,
    /// The keys and the source, in words.
    pub(crate) subject: String,
    pub(crate) state: watch::Receiver<State>,
}

#[derive(Default)]
pub(crate) struct Runs(Mutex<VecDeque<Arc<Entry>>>);

impl Entry {
    /// Returns the state. A run whose task has ended without a result has failed.
    pub(crate) fn state(&self) -> State {
        let has_task = self.state.has_changed().is_ok();
        match self.state.borrow().clone() {
            State::Active(_) if !has_task => {
                let message = "The operation has stopped after an internal error. Repeat it to continue.";
                State::Failed(Failure::new(StatusCode::INTERNAL_SERVER_ERROR, message))
            }
            state => state,
        }
    }

    /// Returns the state for a page that shows it.
    pub(crate) fn report(&self) -> State {
        let state = self.state();
        self.is_reported.store(!matches!(state, State::Active(_)), Ordering::Relaxed);
        state
    }

    /// Returns whether the run has failed, and no page has shown that.
    pub(crate) fn has_unreported_failure(&self) -> bool {
        matches!(self.state(), State::Failed(_)) && !self.is_reported.load(Ordering::Relaxed)
    }

    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state(), State::Active(_))
    }
}

impl Runs {
    /// Adds `new`, and returns it. If its access key has the same run in progress, returns that one instead.
    pub(crate) fn add(&self, new: &Arc<Entry>) -> Result<Arc<Entry>> {
        let mut all = self.0.lock();
        let active = Vec::from_iter(all.iter().filter(|run| run.is_active()));
        let own = Vec::from_iter(active.iter().filter(|run| run.owner == new.owner));
        if let Some(same) = own
            .iter()
            .find(|run| run.access_key == new.access_key && run.bucket == new.bucket && run.operation == new.operation)
        {
            return Ok(Arc::clone(same));
        }
        if ACTIVE_MAX <= active.len() || ACTIVE_OF_USER_MAX <= own.len() {
            let message = "Too many restores and merges are in progress. Try again when one has ended.";
            return Err(Failure::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        if let Some(oldest) = all.iter().position(|run| !run.is_active()).filter(|_| COUNT_MAX <= all.len()) {
            all.remove(oldest);
        }
        all.push_back(new.clone());
        Ok(new.clone())
    }

    /// Returns the runs of `owner` in `bucket`, oldest first.
    pub(crate) fn of(&self, owner: &str, bucket: &str) -> Vec<Arc<Entry>> {
        self.0.lock().iter().filter(|run| run.owner == owner && run.bucket == bucket).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use s3_wire::extension::snapshots::Restore;

    use super::*;

    fn start(runs: &Runs, owner: &str, to: usize) -> Result<(watch::Sender<State>, bool)> {
        let (sender, state) = watch::channel(State::Active(String::new()));
        let operation = Operation::Restore(Restore { to: to.to_string(), ..Restore::default() });
        let (id, subject, access_key, is_reported) = Default::default();
        let new = Arc::new(Entry {
            id,
            owner: owner.to_owned(),
            bucket: "b".to_owned(),
            operation,
            subject,
            state,
            access_key,
            is_reported,
        });
        runs.add(&new).map(|added| (sender, Arc::ptr_eq(&added, &new)))
    }

    #[test]
    fn active_runs_are_limited_for_each_user_and_for_the_node() {
        let runs = Runs::default();
        let mut tasks = Vec::from_iter((0..4).map(|to| start(&runs, "ann", to).unwrap()));
        assert!(!start(&runs, "ann", 0).unwrap().1, "a repeated form joins its run");
        assert!(start(&runs, "ann", 4).is_err());
        tasks.extend((0..12).map(|user| start(&runs, &user.to_string(), 0).unwrap()));
        assert!(start(&runs, "bob", 0).is_err());
        drop(tasks.remove(0));
        assert!(matches!(runs.of("ann", "b")[0].state(), State::Failed(_)));
        assert!(start(&runs, "bob", 0).unwrap().1);
    }

    #[test]
    fn only_ended_runs_are_forgotten() {
        let runs = Runs::default();
        let _task = start(&runs, "ann", 0).unwrap();
        (0..1000).for_each(|to| drop(start(&runs, "bob", to).unwrap()));
        assert_eq!([runs.of("ann", "b").len(), runs.of("bob", "b").len()], [1, COUNT_MAX - 1]);
    }
}
