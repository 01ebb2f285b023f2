//! Users of an LDAP directory (RFC 4511): whether a password is theirs, and which groups they are in.
//!
//! [`Directory::authenticate`] opens one connection, finds the user, binds as them and searches for their groups.
//! `template` puts names into DNs and filters.
//!
//! Invariants: an empty password is refused without asking the server, which would take it for an anonymous bind; a
//! name is escaped wherever it goes; no password leaves this machine without TLS. This crate knows nothing of policies.

mod config;
mod directory;
mod error;
mod spelling;
mod template;

pub use config::{Config, Lookup, Search, ServiceAccount};
pub use directory::{Directory, User};
pub use error::Error;
