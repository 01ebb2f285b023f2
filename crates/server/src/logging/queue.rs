//! [`LineQueue`]: a bounded queue of lines, with a thread that writes them. No producer waits for the reader.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Maximum size of one write of several lines, in bytes (`PIPE_BUF`). A pipe does not interleave it with other writes.
const BATCH_SIZE_MAX: usize = 4096;

/// Pause before a write to a full, non-blocking descriptor is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// A longer time without lines ends a burst.
const BURST_GAP: Duration = Duration::from_millis(3);

/// A line waits for this fraction of its burst's duration, within bounds, so that later lines need no wakeup.
const GATHERING_SHARE: u32 = 16;
const GATHERING_MAX: Duration = Duration::from_millis(20);

/// How readily a line is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Importance {
    /// The line may use three quarters of the queue.
    Routine,
    /// The line may use the whole queue.
    High,
}

/// Lines on their way to one stream, in order.
pub(super) struct LineQueue {
    size_max: usize,
    state: Mutex<State>,
    has_lines: Condvar,
    is_idle: Condvar,
}

#[derive(Default)]
struct State {
    batches: VecDeque<Batch>,
    /// The total size of the lines in `batches`, in bytes.
    size: usize,
    /// Lines that were dropped since the last report.
    dropped: u64,
    is_writing: bool,
    /// Whether a flush has timed out since the last write ended.
    is_stalled: bool,
}

/// The lines of one write. Producers fill it, so that the writing thread has no work per line.
struct Batch {
    bytes: Vec<u8>,
    line_count: u64,
}

impl LineQueue {
    /// Starts the thread `name`, which writes to `stream` until the process ends. The queue exceeds `size_max` bytes by
    /// at most one line. The thread calls `report` with the number of dropped lines when the reader has caught up.
    #[expect(clippy::disallowed_methods, reason = "the log precedes the runtime, and ends with the process")]
    pub(super) fn start(
        name: &str,
        size_max: usize,
        stream: impl Write + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Self { size_max, state: Mutex::default(), has_lines: Condvar::new(), is_idle: Condvar::new() };
        let queue = Arc::new(queue);
        let writer = queue.clone();
        std::thread::Builder::new().name(name.to_owned()).spawn(move || writer.write_all_to(stream, report))?;
        Ok(queue)
    }

    /// Appends `line`, which includes its line feed, or drops it if the queue is full.
    pub(super) fn push(&self, importance: Importance, line: &[u8]) {
        let size_max = if importance == Importance::High { self.size_max } else { self.size_max / 4 * 3 };
        let mut state = self.state.lock();
        if size_max <= state.size {
            return state.count_dropped(1);
        }
        state.append(line);
        drop(state);
        self.has_lines.notify_one();
    }

    /// Waits until all lines are written, for at most `limit`. Returns at once if the reader has accepted nothing since
    /// an earlier flush timed out.
    pub(super) fn flush(&self, limit: Duration) {
        let mut state = self.state.lock();
        let is_busy = |state: &mut State| !state.is_stalled && (state.is_writing || !state.batches.is_empty());
        if self.is_idle.wait_while_for(&mut state, is_busy, limit).timed_out() {
            state.is_stalled = true;
        }
    }

    #[expect(clippy::disallowed_methods, reason = "the thread precedes the runtime, and has no other work")]
    fn write_all_to(&self, mut stream: impl Write, report: impl Fn(u64)) {
        let mut burst_start = Instant::now();
        let mut state = self.state.lock();
        loop {
            let Some(Batch { bytes, line_count }) = state.batches.pop_front() else {
                state.is_writing = false;
                self.is_idle.notify_all();
                let idle_since = Instant::now();
                self.has_lines.wait(&mut state);
                if idle_since.elapsed() < BURST_GAP {
                    let gathering = (burst_start.elapsed() / GATHERING_SHARE).clamp(BURST_GAP, GATHERING_MAX);
                    MutexGuard::unlocked(&mut state, || std::thread::sleep(gathering));
                } else {
                    burst_start = Instant::now();
                }
                continue;
            };
            state.is_writing = true;
            state.size -= bytes.len();
            let written = MutexGuard::unlocked(&mut state, || write_patiently(&mut stream, &bytes));
            state.is_stalled = false;
            if written.is_err() {
                state.count_dropped(line_count);
            } else if 0 < state.dropped && state.size <= self.size_max / 2 {
                let dropped = std::mem::take(&mut state.dropped);
                MutexGuard::unlocked(&mut state, || report(dropped));
            }
        }
    }
}

impl State {
    /// Adds `line` to the last batch if it fits, and otherwise to a new one.
    fn append(&mut self, line: &[u8]) {
        self.size += line.len();
        if let Some(last) = self.batches.back_mut()
            && last.bytes.len() + line.len() <= BATCH_SIZE_MAX
        {
            last.bytes.extend_from_slice(line);
            last.line_count += 1;
            return;
        }
        let mut bytes = Vec::with_capacity(BATCH_SIZE_MAX.max(line.len()));
        bytes.extend_from_slice(line);
        self.batches.push_back(Batch { bytes, line_count: 1 });
    }

    fn count_dropped(&mut self, line_count: u64) {
        self.dropped += line_count;
        metrics::counter!("stonecrop_log_lines_dropped_total").increment(line_count);
    }
}

/// Writes all of `bytes`, even if the parent process has made the descriptor non-blocking.
#[expect(clippy::disallowed_methods, reason = "the thread has no other work")]
fn write_patiently(stream: &mut impl Write, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(size) => bytes = &bytes[size..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(RETRY_PAUSE),
            Err(error) => return Err(error),
        }
    }
    stream.flush()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    /// A stream that stalls while its bytes are locked.
    #[derive(Clone, Default)]
    struct Stream(Arc<Mutex<Vec<u8>>>);

    impl Write for Stream {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_reader_that_keeps_up_gets_every_line_in_order() {
        let stream = Stream::default();
        let queue = LineQueue::start("test", 1 << 20, stream.clone(), drop).unwrap();
        let lines: Vec<String> = (0..5000).map(|number| format!("line {number}\n")).collect();
        lines.iter().for_each(|line| queue.push(Importance::Routine, line.as_bytes()));
        queue.flush(LONG);
        assert!(*stream.0.lock() == lines.concat().as_bytes());
    }

    #[test]
    fn a_stalled_reader_loses_routine_lines_first_and_is_told_their_number() {
        let (stream, (report, reports)) = (Stream::default(), mpsc::sync_channel(8));
        let queue = LineQueue::start("test", 400, stream.clone(), move |count| report.send(count).unwrap()).unwrap();
        let stall = stream.0.lock();
        (0..1000).for_each(|_| queue.push(Importance::Routine, b"a request\n"));
        queue.push(Importance::High, b"a warning\n");
        queue.flush(Duration::from_millis(1));
        // The second flush does not wait for a reader that is known to be stalled.
        queue.flush(LONG);
        assert!(queue.state.lock().size <= 400);
        drop(stall);
        let dropped = reports.recv().unwrap();
        queue.flush(LONG);
        let text = String::from_utf8(stream.0.lock().clone()).unwrap();
        assert!(text.ends_with("a request\na warning\n"), "{text}");
        assert_eq!(text.lines().count() as u64 + dropped, 1001);
        assert!(reports.try_recv().is_err(), "one report");
    }

    #[test]
    fn a_batch_has_whole_lines_and_only_a_single_line_exceeds_an_atomic_write() {
        let mut state = State::default();
        for size in [4000, 96, 1, 5000, 1] {
            state.append("x".repeat(size).as_bytes());
        }
        let batches: Vec<_> = state.batches.iter().map(|batch| (batch.bytes.len(), batch.line_count)).collect();
        assert_eq!(batches, [(4096, 2), (1, 1), (5000, 1), (1, 1)]);
    }
}
