//! Helper threads, which make the calls of threads that a hung disk must not stop.
//!
//! Each calling thread has its own helper. The helper inherits its priority, and ends with it.

use std::cell::Cell;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use super::Watch;

/// The interval at which a waiting caller checks the deadline.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

type Job = Box<dyn FnOnce() + Send>;

thread_local! {
    /// The queue of this thread's helper, while the helper is idle.
    static HELPER: Cell<Option<SyncSender<Job>>> = const { Cell::new(None) };
}

/// Runs `work` on a helper, and blocks until it returns. Returns `None` if `watch` is missed before.
///
/// `work` runs on this thread if the machine refuses a further one.
///
/// # Panics
///
/// Panics if `work` panics.
pub(super) fn run<T: Send + 'static>(watch: &Watch, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let Some(helper) = HELPER.try_with(Cell::take).ok().flatten().or_else(start) else { return Some(work()) };
    let (sender, receiver) = sync_channel(1);
    // The result is dropped if the caller has stopped waiting.
    helper.send(Box::new(move || drop(sender.send(work())))).expect("an idle helper waits for work");
    loop {
        match receiver.recv_timeout(CHECK_INTERVAL) {
            Ok(result) => {
                // A thread that is ending keeps no helper.
                let _ = HELPER.try_with(|idle| idle.set(Some(helper)));
                return Some(result);
            }
            // The helper ends when its call returns.
            Err(RecvTimeoutError::Timeout) if watch.is_missed() => return None,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => panic!("a call to a disk panicked"),
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "a helper blocks, and can outlive every owner")]
fn start() -> Option<SyncSender<Job>> {
    let (sender, jobs) = sync_channel::<Job>(1);
    let serve = move || jobs.into_iter().for_each(|job| job());
    std::thread::Builder::new().name("disk-helper".to_owned()).spawn(serve).ok().map(|_| sender)
}
