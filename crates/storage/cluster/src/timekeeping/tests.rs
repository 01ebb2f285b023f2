//! Tests the timekeeping rules with a simulated clock, boots and kernel.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use env::{Entropy, SeededEntropy};

use super::*;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
/// The start time of the tests.
const START: u64 = 20_000 * DAY;

/// A machine's clock state at one instant.
#[derive(Clone, Copy)]
struct Machine {
    clock: u64,
    boot: Option<u128>,
    boot_millis: u64,
    is_synchronised: bool,
}

impl Clock for Machine {
    fn now(&self) -> UnixMillis {
        UnixMillis(self.clock)
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    fn sleep(&self, _span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(std::future::ready(()))
    }

    fn boot_time(&self) -> Duration {
        Duration::from_millis(self.boot_millis)
    }

    fn boot_id(&self) -> Option<u128> {
        self.boot
    }

    fn kernel_time(&self) -> Option<UnixMillis> {
        self.is_synchronised.then_some(UnixMillis(self.clock))
    }
}

fn machine(clock: u64, boot: u128, boot_millis: u64) -> Machine {
    Machine { clock, boot: Some(boot), boot_millis, is_synchronised: false }
}

/// Returns the clock reading after a start with the saved reading `kept` on the disks.
fn started(kept: Option<Reading>, log: Option<u64>, machine: Machine) -> Reading {
    let timekeeper = Timekeeper::new(Arc::new(machine));
    assert_eq!(timekeeper.times(true), times(0, machine.clock), "not known yet");
    timekeeper.begin(kept, log.map(UnixMillis));
    timekeeper.read().unwrap()
}

#[test]
fn a_new_store_takes_its_clocks_word_and_an_old_one_the_earlier_of_clock_and_log() {
    for (log, expected) in [(None, START), (Some(START + 40 * DAY), START), (Some(START - DAY), START - DAY)] {
        assert_eq!(started(None, log, machine(START, 1, 0)).confirmed, expected, "{log:?}");
    }
}

/// A busy machine whose clock advances with every read.
#[derive(Default)]
struct BusyMachine(AtomicU64);

impl BusyMachine {
    fn time(&self) -> u64 {
        self.0.fetch_add(7, Ordering::Relaxed)
    }
}

impl Clock for BusyMachine {
    fn now(&self) -> UnixMillis {
        UnixMillis(START + self.time())
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    fn sleep(&self, _span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(std::future::ready(()))
    }

    fn boot_time(&self) -> Duration {
        Duration::from_millis(self.time())
    }

    fn boot_id(&self) -> Option<u128> {
        Some(self.time().min(1).into())
    }
}

#[test]
fn the_confirmed_time_keeps_up_with_the_clock_of_a_busy_machine() {
    let machine = BusyMachine::default();
    let mut reading = Reading::first(&machine, None);
    for _ in 0..3 {
        reading.advance(&machine);
        assert_eq!(reading.confirmed, reading.clock);
    }
}

#[test]
fn one_boot_with_a_clock_that_is_ahead_proves_nothing_and_a_second_one_does() {
    let kept = started(None, None, machine(START, 1, 0));
    let ahead = started(Some(kept), None, machine(START + 40 * DAY, 2, 0));
    assert_eq!((ahead.confirmed, ahead.clock), (START, START + 40 * DAY));
    // Another process starts in the same boot, an hour later, while the clock is still ahead.
    let again = started(Some(ahead), None, machine(START + 40 * DAY + HOUR, 2, HOUR));
    assert_eq!(again.confirmed, START + HOUR);
    let right = started(Some(again), None, machine(START + 2 * HOUR, 3, 0));
    assert_eq!(right.confirmed, START + 2 * HOUR, "the clock before had reached that");
    let still_ahead = started(Some(again), None, machine(START + 50 * DAY, 3, 0));
    assert_eq!(still_ahead.confirmed, START + 40 * DAY + HOUR, "two boots agree");
}

#[test]
fn the_kernel_confirms_the_clock_and_a_clock_that_is_behind_lowers_the_confirmed_time() {
    let kept = started(None, None, machine(START, 1, 0));
    let synchronised = Machine { is_synchronised: true, ..machine(START + 40 * DAY, 2, 0) };
    assert_eq!(started(Some(kept), None, synchronised).confirmed, START + 40 * DAY);
    assert_eq!(started(Some(kept), None, machine(0, 2, 0)).confirmed, 0, "in 1970");
}

#[test]
fn without_the_number_of_the_boot_only_the_time_that_the_process_runs_is_confirmed() {
    let unknown = |clock, boot_millis| Machine { boot: None, ..machine(clock, 0, boot_millis) };
    let kept = started(None, None, unknown(START, 0));
    let mut again = started(Some(kept), None, unknown(START + 40 * DAY, 5 * HOUR));
    assert_eq!(again.confirmed, START);
    again.advance(&unknown(START + 40 * DAY + HOUR, 6 * HOUR));
    assert_eq!(again.confirmed, START + HOUR);
}

#[test]
fn the_time_of_several_machines_is_that_of_most_whether_they_answer_or_not() {
    for (machines, clocks, expected) in [
        (3, vec![5, 5, 50], times(5, 5)),
        (3, vec![0, 5, 5], times(5, 5)),
        (3, vec![0, 5, 50], times(5, 5)),
        (5, vec![50, 0, 5, 5, 50], times(5, 5)),
        (3, vec![5, 50], times(5, 50)),
        (3, vec![50], times(0, 50)),
        (2, vec![5, 50], times(5, 50)),
    ] {
        assert_eq!(of_most(machines, 0, clocks.clone()), expected, "{clocks:?} of {machines}");
    }
}

/// Returns the timekeeper of a machine that boots 40 days ahead, after a boot with the correct time.
fn ahead() -> Timekeeper {
    let timekeeper = Timekeeper::new(Arc::new(machine(START + 40 * DAY, 2, 0)));
    timekeeper.begin(Some(started(None, None, machine(START, 1, 0))), None);
    timekeeper
}

fn shown(clocks: &[u64]) -> Vec<Shown> {
    (2..).zip(clocks).map(|(node, &clock)| Shown { node, clock, boot_millis: 0 }).collect()
}

fn times(confirmed: u64, date: u64) -> Times {
    Times { confirmed: UnixMillis(confirmed), date: UnixMillis(date) }
}

#[test]
fn another_nodes_clock_is_a_witness_for_a_machine_that_votes_alone() {
    let timekeeper = ahead();
    let hear = |clock| {
        let following = shown(&[clock]);
        timekeeper.hear(Others { is_alone: true, machines: 1, votes: true, voting: Vec::new(), following });
    };
    hear(START + HOUR);
    assert_eq!(timekeeper.times(true), times(START + HOUR, START + 40 * DAY));
    hear(START + 50 * DAY);
    assert_eq!(timekeeper.times(true).confirmed, UnixMillis(START + 40 * DAY));
}

#[test]
fn among_several_voters_a_clock_proves_nothing_before_the_others_were_heard() {
    let timekeeper = ahead();
    let hear = |is_alone, machines, votes, clocks: &[u64]| {
        timekeeper.hear(Others { is_alone, machines, votes, voting: shown(clocks), following: Vec::new() });
        timekeeper.times(false)
    };
    let own = START + 40 * DAY;
    assert_eq!(timekeeper.times(false), times(0, own), "just started");
    assert_eq!(hear(true, 1, true, &[]), times(0, own), "it voted alone until now");
    assert_eq!(hear(false, 3, true, &[]), times(0, own), "no node responds");
    assert_eq!(hear(false, 3, true, &[START + HOUR]), times(START + HOUR, own));
    assert!(!timekeeper.hears_all());
    assert_eq!(hear(false, 3, true, &[START + HOUR, START + HOUR]), times(START + HOUR, START + HOUR));
    assert!(timekeeper.hears_all());
    assert_eq!(hear(false, 1, false, &[START]), times(START, START), "a node that follows a single voter");
    assert_eq!(hear(false, 1, true, &[]).date, UnixMillis(own), "all voters are containers of this machine");
}

#[test]
fn a_node_that_does_not_vote_and_reaches_nobody_shows_its_own_clock() {
    let timekeeper = ahead();
    let own = timekeeper.times(true).date;
    timekeeper.hear(Others { is_alone: false, machines: 3, votes: false, voting: Vec::new(), following: Vec::new() });
    assert_eq!(timekeeper.times(false), Times { confirmed: UnixMillis(0), date: own });
    assert_eq!(timekeeper.times(false).nearest(own), own, "else clients were told that it is 1970");
}

#[test]
fn a_clock_is_moved_to_where_those_of_most_allow_it_to_be() {
    let range = times(START, START + HOUR);
    for (clock, expected) in [(0, START), (START + 5, START + 5), (START + DAY, START + HOUR)] {
        assert_eq!(range.nearest(UnixMillis(clock)), UnixMillis(expected));
        let offset = i64::try_from(clock).unwrap() - i64::try_from(expected).unwrap();
        assert_eq!(range.offset(UnixMillis(clock)), offset);
    }
}

/// Simulates one machine over months of restarts and reboots, some without a final reading. The clock is sometimes
/// wrong, but never at two consecutive boots.
struct History {
    rng: SeededEntropy,
    now: u64,
    machine: Machine,
    booted_at: u64,
    was_wrong: bool,
    reading: Reading,
}

impl History {
    fn new(seed: u64) -> Self {
        let machine = machine(START, 1, 0);
        let reading = started(None, None, machine);
        let rng = SeededEntropy::new(seed);
        Self { rng, now: START, machine, booted_at: START, was_wrong: false, reading }
    }

    fn roll(&self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.rng.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    fn run(&mut self, span: u64) {
        self.now += span;
        self.machine.clock += span;
        self.machine.boot_millis = self.now - self.booted_at;
        self.reading.advance(&self.machine);
    }

    fn boot(&mut self, pause: u64, clock: Option<u64>) {
        self.now += pause;
        (self.booted_at, self.was_wrong) = (self.now, clock.is_some());
        let number = self.machine.boot.unwrap() + 1;
        self.machine = machine(clock.unwrap_or(self.now), number, 0);
        self.reading = self.reading.resumed(&self.machine);
    }

    fn step(&mut self) {
        match self.roll(6) {
            0 | 1 => self.run(self.roll(5 * DAY)),
            2 => self.reading = self.reading.resumed(&self.machine),
            3 => {
                let wrong = [self.now + 40 * DAY, self.now + 400 * DAY, self.now - 40 * DAY, self.machine.clock, 0];
                let is_wrong = !self.was_wrong && self.roll(2) == 0;
                let clock = wrong[usize::try_from(self.roll(5)).unwrap()];
                self.boot(self.roll(30 * DAY), is_wrong.then_some(clock));
            }
            4 => {
                // A person or a time service corrects the simulated machine's clock.
                (self.machine.clock, self.was_wrong) = (self.now, false);
                self.machine.is_synchronised = self.roll(2) == 0;
                self.run(0);
            }
            _ => self.run(HOUR),
        }
        assert!(self.reading.confirmed <= self.now, "{} hours too early", (self.reading.confirmed - self.now) / HOUR);
    }
}

#[test]
fn nothing_is_confirmed_too_early_and_right_clocks_confirm_everything() {
    for seed in 0..3000 {
        let mut history = History::new(seed);
        (0..100).for_each(|_| history.step());
        for _ in 0..3 {
            history.boot(DAY, None);
            history.run(HOUR);
        }
        assert!(history.now - 2 * DAY < history.reading.confirmed, "seed {seed}: kept for ever");
    }
}
