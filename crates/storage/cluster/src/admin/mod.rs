//! Operator queries and commands. A command that would lose data is refused with the reason.

mod assumed;
mod authority;
mod class;
pub(crate) mod disks;
mod drain;
mod loss;
mod nodes;
mod overview;
mod refusal;
mod safety;
mod table;

pub(crate) use assumed::NEW_DISK;
pub use assumed::{Assumed, HardwareCommand};
pub use authority::{CaRotation, SecretPolicy};
pub use class::{FileSystemSpace, PlannedPool};
pub use disks::DiskCommand;
pub use drain::Drain;
pub use loss::Discarded;
pub use nodes::NodeCommand;
pub(crate) use overview::disk_state;
pub use overview::{DiskOverview, NodeOverview, Overview};
pub use safety::Safety;
pub use table::{GroupOverview, TableOverview};
