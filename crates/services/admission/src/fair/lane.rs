//! [`Lane`]: the queue of one key for one kind of request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use env::Clock;
use parking_lot::Mutex;

use super::timings::{Phase, Timings};
use super::trend::Trend;
use super::window::{Interference, SIZE_INITIAL, Window};

/// A lane with at most this many concurrent requests gets no window.
const DEMAND_FREE: usize = 8;

/// A lane with this many requests between two surveys is busy, even if no turn runs during a survey.
const BUSY_ARRIVALS_MIN: usize = 8;

/// A request starts after this wait regardless of the window. The time is well below the timeouts of most clients.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The shortest time without an ended turn that counts as a stall.
const STALL_MIN: Duration = Duration::from_millis(100);

/// A new window ignores stalls for this long. The backlog that started before it ends late, and all at once.
const BACKLOG_TIME: Duration = Duration::from_millis(1500);

/// A window is unnecessary once it exceeds the demand by this factor.
const HEADROOM: f64 = 1.25;

/// A lane then runs without a window for this many cycles, so that measuring costs it little throughput.
const REST_CYCLES: u32 = 10;
const REST_MAX: Duration = Duration::from_secs(60);

/// A rest ends early if the running turns or the connections grow by this factor.
const REST_GROWTH_MAX: f64 = 2.0;

pub(crate) struct Lane {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running: usize,
    /// The waiting turns by their numbers, each with its time of arrival.
    waiting: BTreeMap<u64, (Duration, Waker)>,
    arrivals: u64,
    load: Load,
    /// The number of connections when the last window was created.
    last_connections: usize,
    /// The present phase, while the lane has a window or is a bystander.
    phase: Option<Phase>,
    timings: Timings,
    trend: Trend,
    window: Option<Window>,
    last_size: f64,
    rests_until: Duration,
    cycle_started: Duration,
    /// Whether the window was created after the full phase of this cycle.
    is_cycle_partial: bool,
    /// The highest number of running and waiting turns in this cycle.
    demand: usize,
    progressed_at: Duration,
    /// A moving average of the durations of turns.
    turn_duration: Duration,
}

/// The requests of a lane since the last survey.
#[derive(Default)]
struct Load {
    arrivals: usize,
    /// One bit for each connection. Requests that never block do not overlap, however many connections wait.
    connections: u64,
    running_max: usize,
}

/// A place in a lane, waiting or running. It ends on drop.
pub(crate) struct Turn {
    lane: Arc<Lane>,
    number: u64,
    /// The phase and the time of the start, if the lane was being timed.
    started: Option<(Phase, Duration)>,
    pub(crate) has_waited: bool,
}

impl State {
    fn has_room(&self) -> bool {
        self.window.as_ref().zip(self.phase).is_none_or(|(window, phase)| self.running < window.limit(phase))
    }

    fn start_next(&mut self) -> bool {
        let Some((_, (_, waker))) = self.waiting.pop_first() else { return false };
        self.running += 1;
        waker.wake();
        true
    }

    fn dispatch(&mut self) {
        while self.has_room() && self.start_next() {}
    }

    fn is_stalled(&self, now: Duration) -> bool {
        self.progressed_at + STALL_MIN.max(2 * self.turn_duration) < now
    }

    fn start_cycle(&mut self, now: Duration) {
        (self.cycle_started, self.demand) = (now, self.running + self.waiting.len());
        self.timings = Timings::default();
    }

    fn rest(&mut self, now: Duration) {
        self.rests_until = now + REST_MAX.min(REST_CYCLES * now.saturating_sub(self.cycle_started));
        self.release();
    }

    fn release(&mut self) {
        self.phase = None;
        self.last_size = self.window.take().map_or(self.last_size, |window| window.size);
        self.dispatch();
    }
}

impl Lane {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { clock, state: Mutex::default() })
    }

    /// Waits for a turn. `connection` distinguishes the connections of the key. Cancel safe.
    pub(crate) async fn enter(self: &Arc<Self>, connection: u16) -> Turn {
        let mut turn = {
            let mut state = self.state.lock();
            state.arrivals += 1;
            state.load.arrivals += 1;
            state.load.connections |= 1 << (connection % 61);
            let mut turn =
                Turn { lane: self.clone(), number: state.arrivals, started: None, has_waited: !state.has_room() };
            if turn.has_waited {
                state.waiting.insert(turn.number, (self.clock.monotonic(), Waker::noop().clone()));
            } else {
                state.running += 1;
            }
            state.demand = state.demand.max(state.running + state.waiting.len());
            if state.window.is_none() {
                state.load.running_max = state.load.running_max.max(state.running);
                turn.started = state.phase.map(|phase| (phase, self.clock.monotonic()));
                return turn;
            }
            turn
        };
        let number = turn.number;
        let phase = std::future::poll_fn(|context| {
            let mut state = self.state.lock();
            let Some((_, waker)) = state.waiting.get_mut(&number) else {
                return Poll::Ready(state.phase);
            };
            waker.clone_from(context.waker());
            Poll::Pending
        });
        turn.started = phase.await.map(|phase| (phase, self.clock.monotonic()));
        // The turn includes this wait for a CPU.
        yield_to_sockets().await;
        turn
    }

    /// Returns whether the lane has had more than occasional requests since the last call of [`Lane::regulate`].
    pub(super) fn is_busy(&self) -> bool {
        let state = self.state.lock();
        0 < state.running || BUSY_ARRIVALS_MIN <= state.load.arrivals
    }

    /// Creates a window if the lane has many connections and does not rest. Returns whether that starts its timing.
    pub(super) fn regulate(&self, phase: Phase, now: Duration) -> bool {
        let mut state = self.state.lock();
        let load = std::mem::take(&mut state.load);
        let (running, connections) = (state.running.max(load.running_max), load.connections.count_ones() as usize);
        let has_grown = REST_GROWTH_MAX * state.last_size < state.running as f64
            || REST_GROWTH_MAX * state.last_size.max(state.last_connections as f64) < connections as f64;
        let rests = now < state.rests_until && !has_grown;
        if state.window.is_some() || rests || state.running.max(connections) <= DEMAND_FREE {
            return false;
        }
        // Halving a window that exceeds the running turns would change too little to reveal an overload. The number of
        // connections is too high for this purpose, because many of them wait for a CPU before their turn.
        let size = state.last_size.max(SIZE_INITIAL).min(running.max(DEMAND_FREE) as f64);
        (state.window, state.last_connections) = (Some(Window { size }), connections);
        state.is_cycle_partial = phase == Phase::Half;
        state.progressed_at = now + BACKLOG_TIME;
        state.start_cycle(now);
        state.phase.replace(phase).is_none()
    }

    /// Makes a busy lane a bystander. Returns whether that starts its timing.
    pub(super) fn observe(&self, phase: Phase, now: Duration) -> bool {
        let mut state = self.state.lock();
        if state.phase.is_some() || state.running == 0 {
            return false;
        }
        state.phase = Some(phase);
        state.start_cycle(now);
        true
    }

    pub(super) fn is_timed(&self) -> bool {
        self.state.lock().phase.is_some()
    }

    pub(super) fn has_window(&self) -> bool {
        self.state.lock().window.is_some()
    }

    /// Returns how much a bystander was slowed down, if it was busy for at least half of the cycle. Occasional requests
    /// do not justify the throughput that smaller windows cost, and neither does noise.
    pub(super) fn interference(&self, now: Duration) -> Option<Interference> {
        let state = self.state.lock();
        let is_busy = now.saturating_sub(state.cycle_started) <= 2 * state.timings.total;
        (state.window.is_none() && is_busy && state.trend.with(&state.timings).is_significant())
            .then(|| Interference { slowdown: state.timings.slowdown(), demand: state.demand })
    }

    pub(super) fn release(&self) {
        self.state.lock().release();
    }

    /// Starts overdue turns. Doubles the window if no turn ends, because the running ones may wait for their clients.
    pub(super) fn unblock(&self, now: Duration) {
        let mut state = self.state.lock();
        while state.waiting.first_key_value().is_some_and(|(_, (arrived, _))| *arrived + WAIT_MAX <= now) {
            state.start_next();
        }
        if !state.waiting.is_empty() && state.is_stalled(now) {
            state.progressed_at = now;
            state.window.iter_mut().for_each(|window| window.size *= 2.0);
            state.dispatch();
        }
    }

    /// Returns whether the present phase should continue for this lane.
    pub(super) fn needs_samples(&self, phase: Phase, now: Duration) -> bool {
        let state = self.state.lock();
        let is_busy = DEMAND_FREE < state.demand && !state.is_stalled(now);
        is_busy && state.window.as_ref().is_some_and(|window| window.needs_samples(phase, &state.timings, state.demand))
    }

    /// Returns whether the lane has no window, or should run a single turn.
    pub(super) fn accepts_long_half(&self) -> bool {
        let state = self.state.lock();
        state.window.as_ref().is_none_or(|window| window.prefers_one_turn(state.timings.slowdown()))
    }

    /// Starts `phase`, and returns whether the lane is still timed.
    pub(super) fn start_phase(&self, phase: Phase, interference: Option<Interference>, now: Duration) -> bool {
        let state = &mut *self.state.lock();
        state.phase = Some(phase);
        if state.window.is_some() && state.demand <= DEMAND_FREE {
            state.rest(now);
            return false;
        }
        if phase == Phase::Full {
            state.trend = state.trend.with(&state.timings);
            let interference = interference.filter(|_| state.trend.is_significant());
            let is_measured = !std::mem::take(&mut state.is_cycle_partial);
            if let Some(window) = state.window.as_mut().filter(|_| is_measured) {
                window.adjust(state.timings.slowdown(), state.demand, interference);
                if HEADROOM * state.demand as f64 <= window.size {
                    state.rest(now);
                    return false;
                }
            }
            if state.demand == 0 {
                state.release();
                return false;
            }
            state.start_cycle(now);
        }
        state.dispatch();
        true
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let state = &mut *self.lane.state.lock();
        if state.waiting.remove(&self.number).is_some() {
            return;
        }
        state.running -= 1;
        if state.phase.is_none() {
            return;
        }
        let now = self.lane.clock.monotonic();
        state.progressed_at = state.progressed_at.max(now);
        if let Some((phase, started)) = self.started {
            let duration = now.saturating_sub(started);
            state.timings.record(phase, duration);
            state.turn_duration = (7 * state.turn_duration + duration.min(WAIT_MAX)) / 8;
        }
        state.dispatch();
    }
}

/// Lets the tasks whose sockets are ready run first, so that the requests of other keys pass this one.
async fn yield_to_sockets() {
    // Tokio polls the sockets, but then resumes this task before those that it has woken.
    tokio::task::yield_now().await;
    // A task that wakes itself goes to the end of the run queue.
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    #[expect(clippy::disallowed_methods, reason = "the test is about the order of Tokio's own tasks")]
    async fn a_request_that_has_arrived_runs_before_the_next_turn() {
        let turn = tokio::spawn(async {
            let (mut client, socket) = std::os::unix::net::UnixStream::pair().unwrap();
            socket.set_nonblocking(true).unwrap();
            let socket = tokio::net::UnixStream::from_std(socket).unwrap();
            let request = tokio::spawn(async move { socket.readable().await });
            tokio::task::yield_now().await;
            client.write_all(b"GET").unwrap();
            yield_to_sockets().await;
            request.is_finished()
        });
        assert!(turn.await.unwrap());
    }
}
