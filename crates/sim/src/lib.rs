//! Fault simulation: complete nodes run on simulated disks, and an oracle records the operations that they acknowledge.
//!
//! [`PowerCuts`] runs a node under a mixed [`Writer`] workload and stops it at a random I/O call. The simulated file
//! system then drops or tears unsynced writes. The node restarts, and every key is compared with the oracle.
//!
//! [`Careless`] starts and inspects a node on random subsets of its disks.
//!
//! [`FirstStarts`] cuts the power at every step of a first start and of a join.
//!
//! [`Simulation`] is a deterministic simulation. Nodes, clients, network and time run on one thread, so a seed
//! reproduces a failure exactly. [`PowerCuts`] and [`Careless`] use real threads, which interleave freely.
//!
//! Invariant: the oracle uses only information that is visible to a client of the store.

mod careless;
mod entropy;
mod node;
mod oracle;
mod power_cuts;
mod rng;
mod simulation;
mod writer;

pub use careless::{Careless, Outcomes};
pub use oracle::Violation;
pub use power_cuts::{Counts, PowerCuts};
pub use simulation::{ClassChanges, FirstStarts, Report, Simulation};
pub use writer::Writer;
