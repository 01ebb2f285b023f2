//! An operator makes one mistake while a client writes, and the store must protect itself (I31 to I36, I38, I39).
//!
//! The remainder of the seed selects the scenario, and its quotient selects the variant. A scenario also fails if its
//! mistake has not taken effect.

mod clone;
mod growth;
mod missing_mounts;
mod old_image;
mod scene;
mod witness;
mod writer;
mod wrong_clock;

use std::sync::Arc;

use parking_lot::Mutex;

use self::scene::Scene;
use super::Simulation;
use super::history::History;
use crate::oracle::Violation;

/// Plays one variant of a scenario.
type Scenario = fn(&mut Scene<'_, '_>, u64) -> Result<(), Violation>;

const SCENARIOS: [Scenario; 6] =
    [witness::play, old_image::play, clone::play, missing_mounts::play, wrong_clock::play, growth::play];

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let (seed, count) = (simulation.seed, SCENARIOS.len() as u64);
    let play = SCENARIOS[usize::try_from(seed % count).expect("an index fits")];
    play(&mut Scene::new(sim, history.clone(), seed), seed / count)
}
