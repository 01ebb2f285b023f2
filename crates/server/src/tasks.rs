//! [`Tasks`]: the groups of jobs of a server, stopped in reverse order of start.

use env::TaskFailed;
use jobs::{Group, JobHandle, Jobs};

/// A list of groups of jobs. Dropping the list does not stop them; call [`Tasks::stop`].
pub(crate) struct Tasks {
    jobs: Jobs,
    groups: Vec<Group>,
}

impl Tasks {
    pub(crate) fn new(jobs: Jobs) -> Self {
        Self { jobs, groups: Vec::new() }
    }

    /// Starts a service in a group of its own. It is stopped by dropping its future, which must be cancel safe.
    pub(crate) fn service<F>(&mut self, name: &'static str, work: impl FnOnce(JobHandle) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.group().service(name, work);
    }

    /// Appends a group.
    pub(crate) fn group(&mut self) -> &Group {
        self.groups.push_mut(self.jobs.group())
    }

    /// Stops all groups, the newest first. A group is cancelled only after all newer ones have ended.
    ///
    /// # Errors
    ///
    /// Returns the first job in that order that has panicked. All other jobs are stopped regardless.
    pub(crate) async fn stop(self) -> Result<(), TaskFailed> {
        let mut outcome = Ok(());
        for group in self.groups.iter().rev() {
            outcome = outcome.and(group.stop().await);
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use env::Env;
    use parking_lot::Mutex;
    use tokio::sync::oneshot;
    use tokio::task::yield_now;

    use super::*;

    type Events = Arc<Mutex<Vec<String>>>;

    /// Starts a task that records its cancellation, lets all other tasks run, and then records its end.
    fn start_recording(tasks: &mut Tasks, name: &'static str, events: &Events) {
        let events = events.clone();
        tasks.group().draining_service(name, |_, stop| async move {
            stop.cancelled().await;
            events.lock().push(format!("{name} cancelled"));
            yield_now().await;
            events.lock().push(format!("{name} ended"));
        });
    }

    #[tokio::test]
    async fn a_task_is_cancelled_only_after_the_newer_ones_have_ended() {
        let (mut tasks, events) = (Tasks::new(Jobs::new(&Env::real())), Events::default());
        start_recording(&mut tasks, "audit", &events);
        start_recording(&mut tasks, "listener", &events);
        yield_now().await;
        assert!(events.lock().is_empty());
        tasks.stop().await.unwrap();
        assert_eq!(*events.lock(), ["listener cancelled", "listener ended", "audit cancelled", "audit ended"]);
    }

    #[tokio::test]
    async fn a_panic_is_reported_and_the_older_tasks_still_finish() {
        let (mut tasks, events) = (Tasks::new(Jobs::new(&Env::real())), Events::default());
        let (started, has_started) = oneshot::channel();
        start_recording(&mut tasks, "audit", &events);
        tasks.service("replication", |_| async move {
            started.send(()).unwrap();
            panic!("injected bug");
        });
        has_started.await.unwrap();
        let failure = tasks.stop().await.unwrap_err();
        assert_eq!(failure.name, "replication");
        assert!(failure.reason.contains("injected bug"), "{failure}");
        assert_eq!(*events.lock(), ["audit cancelled", "audit ended"]);
    }
}
