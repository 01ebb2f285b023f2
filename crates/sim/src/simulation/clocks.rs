//! Clock faults. All clocks have a skew of some seconds, and once per run one machine's clock has a large error.

use std::sync::Arc;
use std::time::Duration;

use super::clock::EPOCH_MILLIS;
use super::machine::Machine;
use crate::rng::Rng;

/// Maximum skew of a healthy clock, in either direction.
const ERROR_MILLIS: i64 = 20_000;
pub(super) const DAY_MILLIS: i64 = 24 * 3600 * 1000;

/// The clock fault injector, which sets the machines' clocks.
pub(super) struct Clocks {
    rng: Rng,
    fault: Fault,
}

enum Fault {
    /// The clock fault is injected at or after this time.
    From(Duration),
    /// The next machine that boots gets a wrong clock.
    AtNextBoot,
    /// The machine with this index has a wrong clock until it reboots.
    Of(usize),
    Over,
}

impl Clocks {
    pub(super) fn new(seed: u64) -> Self {
        let rng = Rng::new(seed);
        let fault = Fault::From(rng.millis(500, 5000));
        Self { rng, fault }
    }

    /// Injects the clock fault if it is due, and returns a description of the event.
    pub(super) fn act(&mut self, now: Duration, machines: &[Arc<Machine>]) -> Option<String> {
        let Fault::From(from) = self.fault else { return None };
        if now < from {
            return None;
        }
        self.fault = Fault::AtNextBoot;
        if self.rng.below(2) == 0 {
            return None;
        }
        // Make a clock wrong while its machine runs, instead of at the next boot.
        let number = usize::try_from(self.rng.below(machines.len() as u64)).expect("an index fits");
        Some(self.spoil(number, &machines[number]))
    }

    /// Sets the clock of the machine at index `number` when it boots.
    pub(super) fn boot(&mut self, number: usize, machine: &Machine) -> Option<String> {
        match self.fault {
            Fault::AtNextBoot => return Some(self.spoil(number, machine)),
            Fault::Of(wrong) if wrong == number => self.fault = Fault::Over,
            _ => {}
        }
        machine.clock.set_skew(self.error());
        None
    }

    /// Ends the clock fault permanently.
    pub(super) fn relent(&mut self, machines: &[Arc<Machine>]) {
        if let Fault::Of(wrong) = self.fault {
            machines[wrong].clock.set_skew(self.error());
        }
        self.fault = Fault::Over;
    }

    fn error(&self) -> i64 {
        self.rng.pick(&[-ERROR_MILLIS, -300, 0, 300, ERROR_MILLIS])
    }

    fn spoil(&mut self, number: usize, machine: &Machine) -> String {
        let since_1970 = i64::try_from(EPOCH_MILLIS).expect("the epoch fits in an i64");
        let skew = self.rng.pick(&[40 * DAY_MILLIS, 400 * DAY_MILLIS, -40 * DAY_MILLIS, -since_1970]);
        machine.clock.set_skew(skew);
        self.fault = Fault::Of(number);
        format!("the clock of {} is {} days ahead", machine.name, skew / DAY_MILLIS)
    }
}
