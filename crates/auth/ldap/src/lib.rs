//! Authenticates users against an LDAP directory (RFC 4511) and looks up their groups.
//!
//! [`Directory::authenticate`] opens one connection, finds the user, binds as that user and searches for the user's
//! groups. `template` substitutes names into distinguished names (DNs) and filters.
//!
//! Invariants:
//!
//! * An empty password is rejected locally, because the server would treat it as an anonymous bind.
//! * A name is always escaped before it is substituted.
//! * No password leaves this machine without TLS.
//! * This crate knows policies only by name.

mod config;
mod directory;
mod error;
mod spelling;
mod template;

pub use config::{Config, GroupPolicy, Lookup, Search, ServiceAccount};
pub use directory::{Directory, User};
pub use error::Error;
