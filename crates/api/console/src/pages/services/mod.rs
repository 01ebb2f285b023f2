//! The pages for replication, notifications, backups and shadows.

pub(super) mod routes;
