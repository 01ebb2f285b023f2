//! The operator pages. All of them use the admin API.

pub(super) mod accounts;
mod active_keys;
pub(super) mod certificates;
pub(super) mod class;
pub(super) mod classes;
pub(super) mod disk;
mod disk_health;
pub(super) mod grid;
pub(super) mod health_status;
mod jobs;
pub(super) mod limits;
pub(super) mod nodes;
pub(super) mod routes;
pub(super) mod trace;
pub(super) mod work;
