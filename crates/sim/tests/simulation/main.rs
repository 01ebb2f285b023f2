//! Short runs of the simulator.

mod first_starts;
mod mistakes;
mod power_cuts;
mod promise;
mod risk_order;
mod storage_nodes;
mod world;
