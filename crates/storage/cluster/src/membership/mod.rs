//! Cluster membership: bootstrap, discovery, joining, the choice of voters, and recovery from a lost quorum.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod certificate_renewal;
mod departure;
pub(crate) mod discovery;
pub(crate) mod fleet;
mod founding;
pub(crate) mod give_way;
pub(crate) mod join;
pub(crate) mod nodes;
mod occupant;
pub(crate) mod recovery;
pub(crate) mod role;
pub(crate) mod second_store;
pub(crate) mod voters;
