//! A Model Context Protocol server that gives an agent bounded access to one S3 service.
//!
//! `transport` reads lines, and `message` decodes them as JSON-RPC. `session` selects the protocol revision and
//! schedules the calls. `catalogue` declares the tools, `schema` checks their arguments, and `tools` runs them.
//!
//! Invariants:
//!
//! * No argument selects an endpoint, credentials or a local file.
//! * Only [`Sandbox`] names the target of a write, and that target is an object of its fork.

mod message;
mod session;
mod transport;

mod catalogue;
mod schema;
mod table_keys;
mod tools;

mod error;
mod page;
mod sandbox;

pub use error::{Error, Result};
pub use sandbox::Sandbox;
pub use transport::serve;
