//! The pages for replication, notifications, backups and shadows.

mod backups;
mod event_rule;
mod events;
mod link_forms;
mod link_status;
mod links;
mod notifications;
mod promotion;
mod replication;
pub(super) mod routes;
mod shadow_forms;
mod shadows;
mod site;
