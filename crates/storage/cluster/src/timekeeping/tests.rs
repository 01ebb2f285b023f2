//! Tests the timekeeping rules with a simulated clock, boots and kernel.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use env::{Entropy, SeededEntropy};

use super::*;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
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
        reading.advance(&machine, None);
        assert_eq!(reading.confirmed, reading.clock);
    }
}

#[test]
fn a_lone_clock_that_is_ahead_at_every_boot_confirms_only_the_uptime() {
    let mut kept = started(None, None, machine(START, 1, 0));
    for boot in 2..5 {
        kept = started(Some(kept), None, machine(START + 40 * DAY, boot, 0));
        assert_eq!((kept.confirmed, kept.clock), (START, START + 40 * DAY));
    }
    let restarted = started(Some(kept), None, machine(START + 40 * DAY + HOUR, 4, HOUR));
    assert_eq!(restarted.confirmed, START + HOUR, "the uptime also counts between two processes");
}

fn synchronized(clock: u64, boot: u128, boot_millis: u64) -> Machine {
    Machine { is_synchronised: true, ..machine(clock, boot, boot_millis) }
}

#[test]
fn a_time_service_makes_up_a_week_of_downtime_but_no_step_from_before_the_boot() {
    let kept = started(None, None, synchronized(START, 1, 0));
    let booted = |kept, clock| started(Some(kept), None, synchronized(clock, 2, 0)).confirmed;
    assert_eq!(booted(kept, START + 7 * DAY), START + 7 * DAY);
    assert_eq!(booted(kept, START + 8 * DAY), START);
    let stepped = started(Some(kept), None, synchronized(START + 3 * DAY, 1, MINUTE));
    assert_eq!(stepped.confirmed, START + 2 * MINUTE);
    assert_eq!(booted(stepped, START + 3 * DAY + HOUR), START + 2 * MINUTE + HOUR);
}

#[test]
fn a_clock_that_is_behind_for_one_boot_leaves_no_lag() {
    let behind = started(Some(started(None, None, machine(START, 1, 0))), None, machine(0, 2, 0));
    assert_eq!(behind.confirmed, 0, "in 1970");
    assert_eq!(started(Some(behind), None, machine(START + HOUR, 2, HOUR)).confirmed, START + HOUR);
}

/// Returns the timekeeper of `machine`, whose clock showed the correct time at the start of the boot 1.
fn later_on(machine: Machine) -> Timekeeper {
    let timekeeper = Timekeeper::new(Arc::new(machine));
    timekeeper.begin(Some(started(None, None, synchronized(START, 1, 0))), None);
    timekeeper
}

#[test]
fn a_slow_time_service_only_slows_the_dates_and_leaves_no_lag() {
    let timekeeper = later_on(synchronized(START - 400 * DAY, 1, HOUR));
    let times = timekeeper.times(true);
    timekeeper.note_dated(times);
    assert_eq!(times.date.0, START + HOUR - MINUTE / 2);
    assert_eq!(times.nearest(UnixMillis(START)).0, START - 400 * DAY, "signatures follow the clock");
    assert_eq!(started(timekeeper.read(), None, synchronized(START + DAY, 1, DAY)).confirmed, START + DAY);
}

#[test]
fn slow_clocks_date_nothing_early_whoever_votes() {
    let learner = Others { is_alone: true, machines: 1, votes: true, voting: Vec::new(), following: shown(&[DAY]) };
    let containers = Others { is_alone: false, following: Vec::new(), ..learner.clone() };
    for others in [learner, containers, two_others(DAY)] {
        let (timekeeper, is_alone) = (later_on(machine(DAY, 1, 0)), others.is_alone);
        timekeeper.hear(others, Some(DAY));
        let times = timekeeper.times(is_alone);
        assert_eq!((times.confirmed.0, times.date.0), (DAY, START));
    }
}

#[test]
fn a_downtime_is_not_added_at_once_to_the_age_of_an_object_that_the_ceiling_has_dated() {
    let timekeeper = later_on(machine(0, 2, 0));
    timekeeper.note_dated(timekeeper.times(true));
    let mut reading = timekeeper.read().unwrap();
    reading.advance(&synchronized(START + 3 * DAY, 2, MINUTE), None);
    assert_eq!(reading.confirmed, START + 2 * MINUTE);
}

#[test]
fn a_confirmation_lowers_the_ceilings_of_a_store_that_was_created_with_a_fast_clock() {
    let now = START - 40 * DAY;
    let [asked, other] = [(); 2].map(|()| later_on(machine(now, 1, 0)));
    assert!(asked.times(true).agree_with(UnixMillis(now)));
    assert_eq!((asked.times(true).date.0, asked.ceiling()), (START, Some((START, false))));
    asked.confirm(UnixMillis(now));
    assert_eq!(asked.ceiling(), Some((now, true)));
    other.follow(now);
    assert_eq!([asked.times(true), other.times(true)], [times(now, now); 2]);
}

#[test]
fn without_the_number_of_the_boot_only_the_time_that_the_process_runs_is_confirmed() {
    let unknown = |clock, boot_millis| Machine { boot: None, ..machine(clock, 0, boot_millis) };
    let kept = started(None, None, unknown(START, 0));
    let mut again = started(Some(kept), None, unknown(START + 40 * DAY, 5 * HOUR));
    assert_eq!(again.confirmed, START);
    again.advance(&unknown(START + 40 * DAY + HOUR, 6 * HOUR), None);
    assert_eq!(again.confirmed, START + HOUR);
}

#[test]
fn the_time_of_several_machines_is_that_of_most_whether_they_answer_or_not() {
    for (machines, clocks, expected) in [
        (3, vec![5, 5, 50], (5, 5)),
        (3, vec![0, 5, 5], (5, 5)),
        (3, vec![0, 5, 50], (5, 5)),
        (5, vec![50, 0, 5, 5, 50], (5, 5)),
        (3, vec![5, 50], (5, 50)),
        (3, vec![50], (0, 50)),
        (2, vec![5, 50], (5, 50)),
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
    (2..).zip(clocks).map(|(node, &clock)| Shown { node, clock, date: clock.max(START), boot_millis: 0 }).collect()
}

fn times(confirmed: u64, date: u64) -> Times {
    Times::new(confirmed, date, Ceiling::at(confirmed))
}

#[test]
fn another_nodes_clock_is_a_witness_for_a_machine_that_votes_alone() {
    for (clock, expected) in [(START + HOUR, START + HOUR), (START + 50 * DAY, START), (0, START)] {
        let timekeeper = ahead();
        let following = shown(&[clock]);
        timekeeper.hear(Others { is_alone: true, machines: 1, votes: true, voting: Vec::new(), following }, None);
        assert_eq!(timekeeper.times(true).confirmed, UnixMillis(expected));
    }
}

/// Returns the clocks of two other voters, which both show `clock`.
fn two_others(clock: u64) -> Others {
    Others { is_alone: false, machines: 3, votes: true, voting: shown(&[clock; 2]), following: Vec::new() }
}

#[test]
fn a_step_of_all_clocks_moves_the_date_and_waits_for_a_confirmation() {
    let (timekeeper, now) = (ahead(), START + 40 * DAY);
    timekeeper.hear(two_others(now), Some(START));
    let times = timekeeper.times(false);
    assert_eq!((times.confirmed.0, times.date.0, times.nearest(UnixMillis(0)).0), (START, now, now));
    timekeeper.hear(two_others(now), Some(START + DAY));
    assert_eq!(timekeeper.times(false).confirmed.0, START + DAY, "another node has confirmed that");
    assert!(times.agree_with(UnixMillis(now)) && !self::times(0, now).agree_with(UnixMillis(now)));
    timekeeper.confirm(UnixMillis(now));
    assert_eq!(timekeeper.times(false).confirmed.0, now);
}

#[test]
fn a_ceiling_that_is_ahead_returns_to_the_clock_without_an_operator() {
    for mut machine in [machine(START - HOUR, 1, 0), synchronized(START - HOUR, 1, 0)] {
        let mut reading = started(None, None, synchronized(START, 1, 0));
        for step in (0..2 * HOUR / 1000).flat_map(|_| [1, 999]) {
            (machine.clock, machine.boot_millis) = (machine.clock + step, machine.boot_millis + step);
            let before = reading.ceiling.time;
            reading.advance(&machine, None);
            assert!(before <= reading.ceiling.time);
        }
        assert_eq!(reading.date(), machine.clock);
    }
}

#[test]
fn the_dates_of_most_voters_lower_one_ceiling_that_is_ahead() {
    let timekeeper = Timekeeper::new(Arc::new(machine(START, 1, 0)));
    timekeeper.begin(Some(started(None, None, machine(START + DAY, 1, 0))), None);
    let one_silent = Others { voting: shown(&[START]), ..two_others(START) };
    for (others, date) in [(one_silent, START + DAY), (two_others(START), START)] {
        timekeeper.hear(others, Some(START));
        assert_eq!(timekeeper.times(false).date.0, date);
    }
}

#[test]
fn a_minority_of_clocks_does_not_move_the_ceiling() {
    let mut reading = started(None, None, machine(START, 1, 0));
    let voting = shown(&[START, START, START, START + 40 * DAY]);
    let others = Others { machines: 5, voting, ..two_others(0) };
    reading.advance(&synchronized(START + 40 * DAY, 1, MINUTE), Some(&others));
    assert_eq!(reading.ceiling.time, START + MINUTE);
}

#[test]
fn a_node_that_joins_while_all_clocks_are_ahead_takes_the_time_of_the_others() {
    let (timekeeper, now) = (Timekeeper::new(Arc::new(synchronized(START + 40 * DAY, 1, 0))), START + 40 * DAY);
    timekeeper.begin(None, Some(UnixMillis(now)));
    timekeeper.hear(two_others(now), None);
    let restarted = started(timekeeper.read(), None, synchronized(now, 1, 0));
    assert!(!timekeeper.is_credible() && restarted.ceiling.is_guess);
    timekeeper.hear(two_others(now), Some(START));
    assert!(timekeeper.is_credible());
    assert_eq!(timekeeper.times(false).confirmed.0, START);
}

#[test]
fn a_leader_that_has_heard_no_other_clock_dates_nothing_before_its_ceiling() {
    let timekeeper = Timekeeper::new(Arc::new(machine(0, 2, 0)));
    timekeeper.begin(Some(started(None, None, machine(START, 1, 0))), None);
    let times = timekeeper.times(false);
    assert_eq!((times.confirmed.0, times.date.0), (0, START));
}

#[test]
fn among_several_voters_a_clock_proves_nothing_before_the_others_were_heard() {
    let timekeeper = ahead();
    let hear = |is_alone, machines, votes, clocks: &[u64]| {
        let others = Others { is_alone, machines, votes, voting: shown(clocks), following: Vec::new() };
        timekeeper.hear(others, None);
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
    let following = hear(false, 1, false, &[START + HOUR]);
    assert_eq!(following, times(START + HOUR, START + HOUR), "a node that follows a single voter");
    assert_eq!(hear(false, 1, true, &[]).date, UnixMillis(own), "all voters are containers of this machine");
}

#[test]
fn a_node_that_does_not_vote_and_reaches_nobody_shows_its_own_clock() {
    let timekeeper = ahead();
    let own = timekeeper.times(true).date;
    timekeeper
        .hear(Others { is_alone: false, machines: 3, votes: false, voting: Vec::new(), following: Vec::new() }, None);
    assert_eq!(timekeeper.times(false), times(0, own.0));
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

/// Simulates one machine over restarts and reboots. Its clock is often far wrong, with or without a time service.
struct History {
    rng: SeededEntropy,
    now: u64,
    machine: Machine,
    reading: Reading,
    /// How long the process has seen a time service that was ahead.
    ahead: u64,
    /// How long it has seen a clock that was behind, and how long the machine was off.
    behind: u64,
    downtime: u64,
}

impl History {
    fn new(seed: u64) -> Self {
        let machine = machine(START, 1, 0);
        let (rng, reading) = (SeededEntropy::new(seed), started(None, None, machine));
        Self { rng, now: START, machine, reading, ahead: 0, behind: 0, downtime: 0 }
    }

    fn roll(&self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.rng.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    fn pass(&mut self, span: u64) {
        (self.now, self.machine.clock) = (self.now + span, self.machine.clock + span);
        self.machine.boot_millis += span;
    }

    fn read(&mut self, span: u64) {
        self.reading = self.reading.resumed(&self.machine);
        let seen = u64::from(self.machine.is_synchronised) * span.min(MINUTE);
        self.ahead += u64::from(self.now < self.machine.clock) * seen;
        self.behind += u64::from(self.machine.clock < self.now) * span.min(MINUTE);
        let allowed = self.downtime + self.behind / 2 + 2 * ERROR_MILLIS;
        assert!(self.now <= self.reading.date() + allowed, "an object would be dated early");
        assert!(self.reading.confirmed <= self.now + self.ahead, "{} ms too early", self.reading.confirmed - self.now);
    }

    fn run(&mut self, minutes: u64) {
        for _ in 0..minutes {
            self.pass(MINUTE);
            self.read(MINUTE);
        }
    }

    /// Gives the clock a new error, which is none or exceeds the downtime that a boot makes up.
    fn set_clock(&mut self) {
        let clocks = [self.now, self.now, self.now + 40 * DAY, self.now + 400 * DAY, self.now - 40 * DAY, 0];
        self.machine.clock = clocks[usize::try_from(self.roll(6)).unwrap()];
        self.machine.is_synchronised = self.roll(2) == 0;
    }

    fn step(&mut self) {
        match self.roll(5) {
            0 => self.run(self.roll(30)),
            1 => self.set_clock(),
            2 => {
                // The process is stopped, or the machine is suspended.
                let span = self.roll(5 * DAY);
                self.pass(span);
                self.read(span);
            }
            3 => {
                let span = self.roll(HOUR);
                self.pass(span);
                self.downtime += span;
                (self.machine.boot, self.machine.boot_millis) = (self.machine.boot.map(|boot| boot + 1), 0);
                self.read(0);
            }
            _ => self.read(0),
        }
    }
}

#[test]
fn nothing_ends_earlier_than_by_the_time_for_which_a_time_service_was_ahead_and_a_right_one_ends_the_lag() {
    for seed in 0..1000 {
        let mut history = History::new(seed);
        (0..60).for_each(|_| history.step());
        (history.machine.clock, history.machine.is_synchronised) = (history.now, true);
        let lag = history.now.saturating_sub(history.reading.ceiling.time);
        assert!(lag <= history.downtime + history.behind, "seed {seed}: only downtime and a slow clock cause a lag");
        history.run(lag / MINUTE + 1);
        assert_eq!(history.reading.confirmed, history.now, "seed {seed}");
    }
}
