//! Reads and changes the settings of buckets and objects, for the native commands and for `mc`.
//!
//! A [`Setting`] is an XML document of the S3 API, which is edited as a tree of [`Node`]s. `file` reads such
//! a tree from a file. [`Selection`] applies an operation to many objects.
//!
//! Invariants:
//!
//! * An edit preserves all elements that it does not change, including unknown ones.
//! * A file with an unknown or repeated field is rejected.
//! * This module prints no results.

pub(crate) mod cors;
pub(crate) mod encryption;
pub(crate) mod file;
pub(crate) mod lifecycle;
pub(crate) mod lock;
pub(crate) mod notifications;
pub(crate) mod policy;
pub(crate) mod restore;
pub(crate) mod tags;
pub(crate) mod versioning;

mod listener;
mod selection;
mod setting;

pub(crate) use listener::{EventFilter, Listener};
pub(crate) use s3_client::configuration::Node;
pub(crate) use selection::Selection;
pub(crate) use setting::{Setting, refused};
