//! Cluster membership: bootstrap, discovery, joining, the choice of voters, and recovery from a lost quorum.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod certificate_renewal;
pub(crate) mod discovery;
pub(crate) mod fleet;
pub(crate) mod join;
pub(crate) mod nodes;
pub(crate) mod recovery;
pub(crate) mod role;
pub(crate) mod voters;
