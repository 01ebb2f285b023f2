//! [`Tasks`]: the background tasks of a server, stopped in reverse order of start.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;

use env::{Env, Spawn, Task, TaskFailed};
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

/// A list of named tasks. Dropping the list does not stop them; call [`Tasks::stop`].
pub(crate) struct Tasks {
    spawn: Arc<dyn Spawn>,
    groups: Vec<Group>,
}

/// Tasks that are cancelled together and finish concurrently, so that their timeouts do not add up.
pub(crate) struct Group {
    spawn: Arc<dyn Spawn>,
    stop: CancellationToken,
    tasks: Vec<Task>,
}

impl Tasks {
    pub(crate) fn new(env: &Env) -> Self {
        Self { spawn: env.spawn.clone(), groups: Vec::new() }
    }

    /// Starts a task that is stopped by dropping `work`, which must be cancel safe.
    pub(crate) fn start(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.group().start(name, |stop| async move { stop.run_until_cancelled(work).await.unwrap_or_default() });
    }

    /// Appends a group for tasks that have work to finish when they are stopped.
    pub(crate) fn group(&mut self) -> &mut Group {
        self.groups.push_mut(Group { spawn: self.spawn.clone(), stop: CancellationToken::new(), tasks: Vec::new() })
    }

    /// Stops all tasks, the newest first. A task or group is cancelled only after all newer ones have ended.
    ///
    /// # Errors
    ///
    /// Returns the first task in that order that has panicked. All other tasks are stopped regardless.
    pub(crate) async fn stop(self) -> Result<(), TaskFailed> {
        let mut outcome = Ok(());
        for group in self.groups.into_iter().rev() {
            group.stop.cancel();
            for task in group.tasks {
                outcome = outcome.and(task.join().await);
            }
        }
        outcome
    }
}

impl Group {
    /// Starts the future that `work` returns. It must end in bounded time after its token is cancelled.
    ///
    /// A panic is logged at once, because the task may not be joined for months.
    pub(crate) fn start<F>(&mut self, name: &'static str, work: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let task = AssertUnwindSafe(work(self.stop.child_token())).catch_unwind().map(move |outcome| {
            if let Err(panic) = outcome {
                tracing::error!(task = name, "a background task has panicked: restart the server");
                resume_unwind(panic);
            }
        });
        self.tasks.push(self.spawn.task(name, Box::pin(task)));
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use parking_lot::Mutex;
    use tokio::sync::{Barrier, oneshot};
    use tokio::task::yield_now;

    use super::*;

    type Events = Arc<Mutex<Vec<String>>>;

    /// Starts a task that records its cancellation, lets all other tasks run, and then records its end.
    fn start_recording(tasks: &mut Tasks, name: &'static str, events: &Events) {
        let events = events.clone();
        tasks.group().start(name, |stop| async move {
            stop.cancelled().await;
            events.lock().push(format!("{name} cancelled"));
            yield_now().await;
            events.lock().push(format!("{name} ended"));
        });
    }

    #[tokio::test]
    async fn a_task_is_cancelled_only_after_the_newer_ones_have_ended() {
        let (mut tasks, events) = (Tasks::new(&Env::real()), Events::default());
        start_recording(&mut tasks, "audit", &events);
        start_recording(&mut tasks, "listener", &events);
        yield_now().await;
        assert!(events.lock().is_empty());
        tasks.stop().await.unwrap();
        assert_eq!(*events.lock(), ["listener cancelled", "listener ended", "audit cancelled", "audit ended"]);
    }

    #[tokio::test]
    async fn the_tasks_of_a_group_finish_concurrently() {
        let (mut tasks, barrier) = (Tasks::new(&Env::real()), Arc::new(Barrier::new(2)));
        let group = tasks.group();
        for name in ["first", "second"] {
            let barrier = barrier.clone();
            group.start(name, |stop| async move {
                stop.cancelled().await;
                barrier.wait().await;
            });
        }
        tasks.stop().await.unwrap();
        assert_eq!(Arc::strong_count(&barrier), 1, "both tasks have ended");
    }

    #[tokio::test]
    async fn endless_work_is_dropped_and_finished_work_is_no_failure() {
        let (mut tasks, resource) = (Tasks::new(&Env::real()), Arc::new(()));
        let (held, (started, has_started)) = (resource.clone(), oneshot::channel());
        tasks.start("finished", async {});
        tasks.start("endless", async move {
            started.send(()).unwrap();
            pending::<()>().await;
            drop(held);
        });
        has_started.await.unwrap();
        assert_eq!(Arc::strong_count(&resource), 2);
        tasks.stop().await.unwrap();
        assert_eq!(Arc::strong_count(&resource), 1);
    }

    #[tokio::test]
    async fn a_panic_is_reported_and_the_older_tasks_still_finish() {
        let (mut tasks, events) = (Tasks::new(&Env::real()), Events::default());
        let (started, has_started) = oneshot::channel();
        start_recording(&mut tasks, "audit", &events);
        tasks.start("replication", async move {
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
