//! Simulation of two clusters that replicate a bucket, using the real requests between them.
//!
//! `front` provides the S3 endpoint and replication service of each machine. `users` write to both buckets and query
//! the status, while the `nemesis` cuts the link, stops machines and restores old disk images. `watch` reads both
//! buckets between steps, so that each status can be compared with their contents at that time.

mod front;
mod nemesis;
mod users;
mod watch;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use placement::Profile;

pub(super) use self::front::Front;
use self::nemesis::Nemesis;
use self::users::Users;
use self::watch::Watch;
use super::classes::ClassWorkload;
use super::history::History;
use super::machine::{Machine, Role};
use super::release::Release;
use super::{CONVALESCENCE, Simulation, TIMEOUT, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

/// The name of the replicated bucket in both clusters, and of the remote site.
const NAME: &str = "travels";
/// The indexes of the cluster that runs the replication and of the remote site.
const HOME: usize = 0;
const SITE: usize = 1;

/// How the bucket is replicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    OneWay,
    Versioned,
    LastWriterWins,
}

/// The two simulated clusters, with the state that the workload and the fault injector share.
struct Sides {
    mode: Mode,
    /// Whether this run restores old disk images. In runs that do not, no deleted version may reappear.
    restores: bool,
    machines: Vec<Arc<Machine>>,
    history: Arc<Mutex<History>>,
    watch: Mutex<Watch>,
    /// Whether an old disk image was restored. Deletions that only its side had may then be lost.
    has_lost_base: AtomicBool,
}

impl Sides {
    fn front(&self, side: usize) -> Arc<Front> {
        self.machines[side].front.get().expect("both machines have a front end").clone()
    }

    fn note(&self, now: Duration, what: &str) {
        self.history.lock().note(now, what);
    }
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let rng = Rng::new(simulation.seed);
    let mode =
        [Mode::OneWay, Mode::Versioned, Mode::LastWriterWins][usize::try_from(simulation.seed % 3).expect("below 3")];
    // The number of failed versions that a pass of two-way replication tolerates. With more, it needs a return pass in
    // the opposite direction (decision 0033).
    let failures_max = [0, 1000, 0, 1, 2][usize::try_from(simulation.seed / 3 % 5).expect("below 5")];
    let (mut machines, mut classes) = (Vec::new(), Vec::new());
    for side in [HOME, SITE] {
        let machine =
            Arc::new(Machine::new(side + 1, 1, Profile::default_for(1, 1), Release::NEWEST, rng.below(u64::MAX)));
        machine.front.get_or_init(|| Arc::new(Front::new(rng.below(u64::MAX), failures_max)));
        machine.clock.set_skew(rng.pick(&[0, -20_000, 20_000]));
        machine.take_role(Role::Alone);
        machines.push(machine.clone());
        let seed = simulation.seed.rotate_left(48) + side as u64;
        classes.push(ClassWorkload::new(Arc::new(vec![machine.clone()]), history.clone(), seed));
        sim.host(machine.name.clone(), move || machine.clone().serve());
    }
    let (history, watch, has_lost_base) = (history.clone(), Mutex::default(), AtomicBool::new(false));
    let sides = Arc::new(Sides { mode, restores: rng.below(3) == 0, machines, history, watch, has_lost_base });
    let users = Arc::new(Users::new(sides.clone(), rng.below(u64::MAX)));
    let (first, second) = (users.clone(), users.clone());
    sim.client("operator", async move { Ok(first.begin().await?) });
    run_steps(sim, &sides.machines, TIMEOUT, |_| ())?;

    let mut nemesis = Nemesis::new(sides.clone(), rng.below(u64::MAX));
    let (classes, restores) = (Arc::new(classes), sides.restores);
    let changing = classes.clone();
    sim.client("users", async move {
        let span = simulation.span;
        if !restores {
            tokio::try_join!(second.work(span), changing[HOME].work(span), changing[SITE].work(span))?;
            return Ok(());
        }
        tokio::select! {
            biased;
            worked = second.work(span) => Ok(worked?),
            never = changing[HOME].change_unchecked() => match never {},
            never = changing[SITE].change_unchecked() => match never {},
        }
    });
    run_steps(sim, &sides.machines, simulation.span + TIMEOUT, |sim| {
        sides.watch.lock().look(&sides.machines);
        nemesis.act(sim);
    })?;

    nemesis.relent(sim);
    sim.client("last-look", async move {
        if !restores {
            tokio::try_join!(classes[HOME].look(CONVALESCENCE), classes[SITE].look(CONVALESCENCE))?;
        }
        Ok(users.look(CONVALESCENCE).await?)
    });
    run_steps(sim, &sides.machines, 2 * CONVALESCENCE, |_| sides.watch.lock().look(&sides.machines))
}
