//! [`Readers`]: the threads that run a disk's reads as `schedule` allows. They start on demand and end when unused.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use env::{Clock, Env, Spawn, Work, Worker};
use jobs::Reporter;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use crate::config::{DiskConfig, Tuning};
use crate::schedule::{Request, Schedule};

/// Work for a reader. It returns whether it has succeeded, in which case its duration describes the device.
pub(crate) type Reading = Pin<Box<dyn Future<Output = bool> + Send>>;

/// The reader threads of one disk. There is at least one until [`Readers::abandon`].
pub(crate) struct Readers {
    clock: Arc<dyn Clock>,
    spawn: Arc<dyn Spawn>,
    reporter: Reporter,
    path: PathBuf,
    state: Mutex<State>,
}

/// The use of the device for one sequential step. It ends when this value is dropped.
pub(crate) struct Turn {
    _end: oneshot::Sender<()>,
}

struct State {
    schedule: Schedule<Reading>,
    workers: BTreeMap<u64, Worker>,
    last_number: u64,
    /// The stack of sleeping threads. The top one has the warmest CPU cache. A thread ends if its sender is dropped.
    idle: Vec<(u64, oneshot::Sender<()>)>,
    /// The lowest height of that stack since the last [`Readers::shrink`].
    unused_count: usize,
    /// The number of threads that were woken or started, and have not looked at the schedule yet.
    waking_count: usize,
    is_closed: bool,
}

/// Abandons the readers if one of them panics, because its request would never finish.
struct AbandonOnPanic<'a>(&'a Readers);

impl Readers {
    /// Starts the first reader of the disk at `path`.
    pub(crate) fn start(env: &Env, path: &Path, config: &DiskConfig, reporter: Reporter) -> Arc<Self> {
        let state = Mutex::new(State {
            schedule: Schedule::new(config),
            workers: BTreeMap::new(),
            last_number: 0,
            idle: Vec::new(),
            unused_count: 0,
            waking_count: 1,
            is_closed: false,
        });
        let readers =
            Arc::new(Self { clock: env.clock.clone(), spawn: env.spawn.clone(), reporter, path: path.into(), state });
        let (name, work) = readers.reader(0);
        let worker = env.spawn.worker(name, work);
        readers.state.lock().workers.insert(0, worker);
        readers
    }

    pub(crate) fn tune(&self, tuning: Tuning) {
        self.state.lock().schedule.tune(tuning);
    }

    /// Returns the tuning in effect.
    pub(crate) fn tuning(&self) -> Tuning {
        self.state.lock().schedule.tuning()
    }

    /// Queues `reading`, or drops it if the readers are abandoned.
    pub(crate) fn push(self: &Arc<Self>, request: Request, reading: Reading) {
        let mut state = self.state.lock();
        if !state.is_closed {
            state.schedule.push(request, reading);
            self.wake_if_needed(state);
        }
    }

    /// Waits until the schedule starts a step, which the caller performs. Returns at once if the readers are abandoned.
    pub(crate) async fn turn(self: &Arc<Self>) -> Turn {
        let (start, started) = oneshot::channel::<()>();
        let (end, ended) = oneshot::channel();
        // Both channels signal by closing.
        let hold = async move {
            drop(start);
            let _ = ended.await;
            false
        };
        self.push(Request::Step, Box::pin(hold));
        let _ = started.await;
        Turn { _end: end }
    }

    /// Ends the threads that have slept since the previous call.
    pub(crate) fn shrink(&self) {
        let state = &mut *self.state.lock();
        let count = state.unused_count.min(state.idle.len().saturating_sub(1));
        for (number, _) in state.idle.drain(..count) {
            state.workers.remove(&number);
        }
        state.unused_count = state.idle.len();
    }

    /// Drops the waiting work, and makes each thread end after its current request.
    pub(crate) fn abandon(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let dropped = (state.schedule.clear(), std::mem::take(&mut state.idle));
        drop(state);
        // Dropping them wakes other threads, so it happens outside the lock.
        drop(dropped);
    }

    /// Returns the handles of all threads. Call it after [`Readers::abandon`].
    pub(crate) fn take_workers(&self) -> Vec<Worker> {
        std::mem::take(&mut self.state.lock().workers).into_values().collect()
    }

    /// Wakes or starts one thread if a request could start without one. That thread then does the same.
    fn wake_if_needed(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if state.schedule.startable_count() <= state.waking_count {
            return;
        }
        if let Some((_, wake)) = state.idle.pop() {
            state.unused_count = state.unused_count.min(state.idle.len());
            state.waking_count += 1;
            drop(state);
            // The receiver is gone only if its runtime has ended.
            let _ = wake.send(());
            return;
        }
        let number = state.last_number + 1;
        let (name, work) = self.reader(number);
        // If the machine refuses a thread, the request waits for one of those that are awake.
        if let Some(worker) = self.spawn.optional_worker(name, work) {
            state.last_number = number;
            state.workers.insert(number, worker);
            state.waking_count += 1;
        }
    }

    /// Returns the name and the work of a thread.
    fn reader(self: &Arc<Self>, number: u64) -> (String, Work) {
        (format!("disk-reader-{number} {}", self.path.display()), self.reporter.supervise(self.clone().run(number)))
    }

    async fn run(self: Arc<Self>, number: u64) {
        let _guard = AbandonOnPanic(&self);
        let mut finished = None;
        loop {
            let next = {
                let mut state = self.state.lock();
                match finished.take() {
                    Some((running, duration)) => state.schedule.finish(running, duration),
                    None => state.waking_count -= 1,
                }
                if state.is_closed {
                    return;
                }
                let next = state.schedule.start().ok_or_else(|| state.sleep(number));
                self.wake_if_needed(state);
                next
            };
            match next {
                Ok((running, reading)) => {
                    let started = self.clock.monotonic();
                    let duration = reading.await.then(|| self.clock.monotonic().saturating_sub(started));
                    finished = Some((running, duration));
                }
                Err(woken) => {
                    let Ok(()) = woken.await else { return };
                }
            }
        }
    }
}

impl State {
    /// Registers the thread `number` as sleeping, and returns the channel that wakes it.
    fn sleep(&mut self, number: u64) -> oneshot::Receiver<()> {
        let (wake, woken) = oneshot::channel();
        self.idle.push((number, wake));
        woken
    }
}

impl Drop for AbandonOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.abandon();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn threads_start_on_demand_and_end_when_unused() {
        let readers = Readers::start(&Env::real(), Path::new("/disk"), &DiskConfig::new(1), Reporter::default());
        let thread_count = || readers.state.lock().workers.len();
        for _ in 0..2 {
            assert_eq!(thread_count(), 1);
            drop(tokio::join!(readers.turn(), readers.turn(), readers.turn()));
            while readers.state.lock().idle.len() < 3 {
                std::thread::yield_now();
            }
            readers.shrink();
            assert_eq!(thread_count(), 3, "all have worked since the previous call");
            readers.shrink();
        }
        readers.abandon();
        readers.turn().await;
        for worker in readers.take_workers() {
            worker.join().await;
        }
    }
}
