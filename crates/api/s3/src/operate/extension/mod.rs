//! Operations and headers that Amazon S3 does not have: snapshots, forks, replication between clusters, and the
//! extensions of other products.

pub(crate) mod change_checks;
pub(crate) mod changes;
pub(crate) mod export;
pub(crate) mod fork;
pub(crate) mod get_part;
pub(crate) mod import;
pub(crate) mod key_usage;
mod plan_records;
pub(crate) mod receive;
pub(crate) mod replica;
mod sandbox;
pub(crate) mod smart_storage;
pub(crate) mod snapshot;
pub(crate) mod table_step;
