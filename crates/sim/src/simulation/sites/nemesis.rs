//! [`Nemesis`]: injects faults into either of the two replicating clusters or the network link, one after another.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use env::SimFiles;

use super::front::Link;
use super::{HOME, Mode, SITE, Sides};
use crate::rng::Rng;

/// Injects faults into the two replicating clusters and the network link between them.
pub(super) struct Nemesis {
    sides: Arc<Sides>,
    rng: Rng,
    images: [Vec<SimFiles>; 2],
    down: Option<usize>,
    next: Duration,
}

impl Nemesis {
    pub(super) fn new(sides: Arc<Sides>, seed: u64) -> Self {
        let rng = Rng::new(seed);
        sides.front(HOME).has_rival.store(rng.below(4) == 0, Ordering::Relaxed);
        Self { sides, rng, images: Default::default(), down: None, next: Duration::ZERO }
    }

    pub(super) fn act(&mut self, sim: &mut turmoil::Sim<'_>) {
        if sim.elapsed() < self.next {
            return;
        }
        self.next = sim.elapsed() + self.rng.millis(50, 2000);
        if self.start(sim) {
            return;
        }
        let side = self.rng.pick(&[HOME, SITE]);
        let what = match self.rng.below(8) {
            0 | 1 => self.stop(sim, side),
            2 | 5 if self.sides.restores => {
                self.images[side].push(self.sides.machines[side].files().image(self.rng.below(u64::MAX)));
                format!("the disks of side {side} are copied")
            }
            // Never restore the source of a one-way replication, which stops permanently once the source is older than
            // its target.
            3 | 4 if !self.images[side].is_empty() && (side, self.sides.mode) != (HOME, Mode::OneWay) => {
                self.restore(sim, side)
            }
            _ => {
                let link = self.rng.pick(&[Link::Sound, Link::Sound, Link::Sound, Link::Lossy, Link::Cut]);
                *self.sides.front(SITE).link.lock() = link;
                format!("the link is {link:?}")
            }
        };
        self.sides.note(sim.elapsed(), &what);
    }

    /// Ends all faults.
    pub(super) fn relent(&mut self, sim: &mut turmoil::Sim<'_>) {
        self.start(sim);
        *self.sides.front(SITE).link.lock() = Link::Sound;
        self.sides.front(HOME).has_rival.store(false, Ordering::Relaxed);
    }

    fn stop(&mut self, sim: &mut turmoil::Sim<'_>, side: usize) -> String {
        let machine = &self.sides.machines[side];
        sim.crash(machine.name.as_str());
        machine.lose_process(self.rng.below(2) == 0);
        (self.down, self.next) = (Some(side), sim.elapsed() + self.rng.millis(10, 500));
        format!("side {side} stops")
    }

    /// Starts the machine that is down, and returns whether there was one.
    fn start(&mut self, sim: &mut turmoil::Sim<'_>) -> bool {
        let side = self.down.take();
        side.inspect(|side| sim.bounce(self.sides.machines[*side].name.as_str())).is_some()
    }

    /// Restores a random disk image of one of the two clusters. The image may belong to a history that an earlier
    /// restore abandoned.
    fn restore(&mut self, sim: &mut turmoil::Sim<'_>, side: usize) -> String {
        self.stop(sim, side);
        let image = self.rng.pick(&Vec::from_iter(&self.images[side])).image(self.rng.below(u64::MAX));
        self.sides.machines[side].replace_disks(image);
        self.sides.has_lost_base.store(true, Ordering::Relaxed);
        let mut watch = self.sides.watch.lock();
        let only_there = &watch.bodies(side) - &watch.bodies(1 - side);
        watch.gone_with_disks.extend(only_there);
        watch.was_restored[side] = true;
        // The contents of the restored cluster's bucket are unknown until it runs again.
        watch.forget(side);
        format!("side {side} is restored from an old disk image")
    }
}
