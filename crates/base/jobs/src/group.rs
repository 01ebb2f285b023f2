//! [`Group`]: jobs that stop together.

use std::fmt::Display;

use env::{Task, TaskFailed};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::handle::JobHandle;
use crate::pass::Pass;
use crate::registry::Jobs;
use crate::schedule::Schedule;

/// Jobs that are cancelled together and finish concurrently, so that their timeouts do not add up. Dropping the group
/// does not stop them; call [`Group::stop`].
pub struct Group {
    jobs: Jobs,
    stop: CancellationToken,
    tasks: Mutex<Vec<Task>>,
}

impl Group {
    pub(crate) fn new(jobs: Jobs) -> Self {
        Self { jobs, stop: CancellationToken::new(), tasks: Mutex::default() }
    }

    /// Starts a job that calls `work` with `state` for each pass of `schedule`. A pass must be cancel safe.
    pub fn periodic<S, T, E, W>(&self, name: &'static str, mut schedule: Schedule, mut state: S, mut work: W)
    where
        S: Send + 'static,
        E: Display,
        W: for<'a> FnMut(&'a mut S, &'a mut Pass) -> BoxFuture<'a, Result<T, E>> + Send + 'static,
    {
        let job = self.jobs.register(name);
        let passes = {
            let job = job.clone();
            async move {
                while let Some(mut pass) = schedule.next_pass(&job).await {
                    let error = work(&mut state, &mut pass).await.err().map(|error| format!("{error:#}"));
                    schedule.end_pass(pass, error);
                }
            }
        };
        self.start_cancellable(&job, Box::pin(passes));
    }

    /// Starts a job that keeps its own loop. Stopping the group drops the future, which must be cancel safe.
    pub fn service<F>(&self, name: &'static str, work: impl FnOnce(JobHandle) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let job = self.jobs.register(name);
        job.begin_service();
        self.start_cancellable(&job, Box::pin(work(job.clone())));
    }

    /// Starts a service that has work to finish at shutdown. Stopping the group cancels the token and waits for the
    /// future, which must end in bounded time.
    pub fn draining_service<F>(&self, name: &'static str, work: impl FnOnce(JobHandle, CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let job = self.jobs.register(name);
        job.begin_service();
        self.start(&job, Box::pin(work(job.clone(), self.stop.child_token())));
    }

    /// Cancels the jobs, and waits until all have ended.
    ///
    /// # Errors
    ///
    /// The first job, in order of start, that has panicked.
    pub async fn stop(&self) -> Result<(), TaskFailed> {
        self.stop.cancel();
        let tasks = std::mem::take(&mut *self.tasks.lock());
        let mut outcome = Ok(());
        for task in tasks {
            outcome = outcome.and(task.join().await);
        }
        outcome
    }

    /// Drops each job at its next await, and waits for none.
    pub fn abort(&self) {
        self.tasks.lock().drain(..).for_each(|task| task.abort());
    }

    fn start_cancellable(&self, job: &JobHandle, work: BoxFuture<'static, ()>) {
        let stop = self.stop.child_token();
        let cancellable = async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = work => {}
            }
        };
        self.start(job, Box::pin(cancellable));
    }

    fn start(&self, job: &JobHandle, work: BoxFuture<'static, ()>) {
        let task = job.start(work);
        self.tasks.lock().push(task);
    }
}
