//! Copies the settings of a bucket from a replication source or a backup (decision 0028), or to a fork.

pub(super) mod backup;
mod deciding_tags;
pub(super) mod denials;
pub(super) mod forked;
pub(super) mod inherited;
mod kinds;
pub(super) mod rights;
pub(super) mod services;
mod translation;

pub(super) use bucket_access::kind;
