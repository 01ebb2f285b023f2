//! Witnesses: how a node proves that its metadata is current (decision 0072).
//!
//! The protocol is dynamic voting (Jajodia and Mutchler, ACM TODS 15(2), 1990) among the disks of one node:
//!
//! 1. Every disk stores an epoch, which lists the node's working disks (the witnesses) and its current mirrors.
//! 2. A log record is acknowledged when all current mirrors have it.
//! 3. Every start, and every change of either list, makes an epoch. Pass 1 proposes it on all working disks, and pass 2
//!    commits it there. A mirror stops receiving acknowledged records only after pass 2.
//! 4. A start takes the highest epoch that it finds, and counts the witnesses of that epoch and of each later proposal.
//!    With more than half, or all current mirrors, it serves. With exactly half it serves reads. Otherwise it waits.
//! 5. Empty replacements, the other voters or an operator can let a node continue without a majority.
//! 6. An epoch records which epoch each departed disk may hold. A mirror beside any other epoch is set aside.
//! 7. A node with other voters that lacks any of its disks (`gaps`) waits for the positions of all of them (`voters`).
//!
//! `epoch` and `count` hold these rules and perform no I/O. A start finds the disks (`survey`), judges them
//! (`assessment`) and opens them (`startup`). From then on, the `keeper` makes the epochs.
//!
//! Invariants: an inspection and a start without a majority write nothing. No mirror is emptied while it may have an
//! acknowledged record that the running log lacks.

mod aside;
mod assessment;
mod choice;
mod count;
mod epoch;
mod file;
mod gaps;
mod handle;
mod keeper;
#[cfg(test)]
mod model_tests;
mod pace;
mod passes;
mod preview;
mod proof;
mod relocation;
mod restart;
mod siblings;
mod startup;
mod stored;
mod survey;
mod voters;

pub(crate) use aside::{AsideCopy, delete_aside, remove_tree};
pub(crate) use choice::first_copy_id;
pub(crate) use epoch::Place;
pub(crate) use handle::Witnesses;
pub(crate) use preview::{count_objects, transient};
pub use proof::Proof;
pub(crate) use proof::quoted;
pub(crate) use relocation::{is_beside_original, relocated_entries};
pub(crate) use restart::Gain;
pub(crate) use siblings::refuse_lost_directory;
pub(crate) use startup::Local;
pub(crate) use stored::Stored;
pub(crate) use voters::{Position, PositionHandler, raise_vote};
