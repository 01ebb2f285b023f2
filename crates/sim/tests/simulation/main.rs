//! Short runs of the simulator.

mod power_cuts;
mod promise;
mod world;
