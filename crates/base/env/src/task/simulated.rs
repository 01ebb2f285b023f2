//! A spawner for simulations, which runs workers and blocking work as tasks instead of threads.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::{Spawn, Task, Work, Worker};
use crate::Clock;

/// The interval at which a stuck worker checks whether it may continue.
const STUCK_INTERVAL: Duration = Duration::from_millis(100);

/// The latency model for simulated workers.
pub trait Pace: Send + Sync + 'static {
    /// Returns the delay before the woken worker `name` runs, or `None` for no delay. The delay represents the time of
    /// the I/O that follows.
    fn delay(&self, name: &str) -> Option<Duration>;

    /// Returns whether the worker `name` must not run, because its disk hangs.
    fn is_stuck(&self, _name: &str) -> bool {
        false
    }
}

/// A spawner that runs tasks, workers and blocking work as tasks of the current runtime. With a single-threaded runtime
/// and a simulated clock, a simulation is deterministic.
///
/// Code between two awaits takes no simulated time. Instead, a worker is delayed before it runs.
pub struct SimSpawn {
    clock: Arc<dyn Clock>,
    pace: Arc<dyn Pace>,
}

impl SimSpawn {
    /// Creates a spawner that delays workers on `clock` by the durations from `pace`.
    pub fn new(clock: Arc<dyn Clock>, pace: Arc<dyn Pace>) -> Self {
        Self { clock, pace }
    }
}

#[expect(clippy::disallowed_methods, reason = "this module implements simulated spawning")]
impl Spawn for SimSpawn {
    fn task(&self, name: &'static str, future: Pin<Box<dyn Future<Output = ()> + Send>>) -> Task {
        Task { name, handle: tokio::spawn(future) }
    }

    fn worker(&self, name: String, work: Work) -> Worker {
        let paced = Paced { name, work, delay: None, clock: self.clock.clone(), pace: self.pace.clone() };
        Worker::of_task(tokio::spawn(paced))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        drop(tokio::spawn(async move { work() }));
    }
}

/// A simulated worker that is delayed after each wakeup.
struct Paced {
    name: String,
    work: Work,
    delay: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    clock: Arc<dyn Clock>,
    pace: Arc<dyn Pace>,
}

impl Future for Paced {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        if this.delay.is_none() {
            this.delay = this.pace.delay(&this.name).map(|span| this.clock.sleep(span));
        }
        loop {
            if let Some(delay) = &mut this.delay {
                // Wakeups during the delay are coalesced. The single poll afterwards sees all pending work.
                ready!(delay.as_mut().poll(context));
            }
            this.delay = this.pace.is_stuck(&this.name).then(|| this.clock.sleep(STUCK_INTERVAL));
            if this.delay.is_none() {
                return this.work.as_mut().poll(context);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::{ManualClock, UnixMillis};

    struct Slow;

    impl Pace for Slow {
        fn delay(&self, name: &str) -> Option<Duration> {
            (name == "slow").then_some(Duration::from_millis(10))
        }
    }

    #[tokio::test]
    async fn workers_pause_each_time_they_are_woken() {
        for (name, expected) in [("slow", 40), ("quick", 0)] {
            let clock = Arc::new(ManualClock::new(UnixMillis(0)));
            let spawn = SimSpawn::new(clock.clone(), Arc::new(Slow));
            let (sender, mut receiver) = mpsc::channel(1);
            let (response, mut responses) = mpsc::channel(1);
            let echo = async move {
                while let Some(number) = receiver.recv().await {
                    response.send(number).await.unwrap();
                }
            };
            let worker = spawn.worker(name.to_owned(), Box::pin(echo));
            for number in 0..3 {
                sender.send(number).await.unwrap();
                assert_eq!(responses.recv().await, Some(number));
            }
            drop(sender);
            worker.join().await;
            assert_eq!(clock.monotonic(), Duration::from_millis(expected), "{name}");
        }
    }

    #[tokio::test]
    #[should_panic(expected = "it went wrong")]
    async fn a_workers_panic_surfaces_where_it_is_joined() {
        let spawn = SimSpawn::new(Arc::new(ManualClock::new(UnixMillis(0))), Arc::new(Slow));
        spawn.worker("panics".to_owned(), Box::pin(async { panic!("it went wrong") })).join().await;
    }
}
