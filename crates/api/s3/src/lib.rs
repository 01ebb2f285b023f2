//! The S3 API: translates HTTP requests into calls on the [`store::Store`], and their results into responses.
//!
//! [`Frontend::handle`] takes each request through these steps:
//!
//! 1. `listen` checks the request head, and identifies the client.
//! 2. `authenticate` verifies the signature. The result is a `request`.
//! 3. `authorize` applies the rate limits, and evaluates the policies with `iam`.
//! 4. `decode` reads forms and archives, and verifies digests.
//! 5. `operate` runs the operation's handler, which calls the store.
//! 6. `respond` adds the CORS headers, and records the request.
//!
//! A small write first runs steps 2 to 5 on state that may be stale, and repeats them if it was. A form upload is
//! decoded first, because its signature is in its body.
//!
//! Invariants:
//!
//! * A module uses only the modules that are declared before it. Only `dispatch` knows all steps.
//! * No bucket is looked up before authentication has finished.
//! * Code outside `authorize` reaches the store and the identities only with an [`iam::Permit`].
//! * A body is verified against its signature while it streams. Only XML documents, catalog requests, snowball
//!   archives and small writes are buffered, up to a bounded size.
//! * A header that requests an unsupported feature is rejected.
//!
//! This crate knows nothing about sockets, background jobs, shards or consensus.

#![cfg_attr(not(feature = "tables"), allow(dead_code, unreachable_pub, reason = "some items serve only the catalog"))]

// The blank lines keep `rustfmt` from sorting the modules. `tests/tidy` checks their order.
mod config;
mod error;
mod protocol;

mod listen;

mod authenticate;
mod request;

mod authorize;
mod decode;
mod operate;
mod respond;

mod dispatch;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;

pub use authorize::Backend;
pub use config::{Config, ConsolePointer, Limits, Version2};
#[cfg(feature = "tables")]
pub use dispatch::entrance;
pub use dispatch::routes::{console_routes, observed, router, signed, signed_whole, with_conditions, with_cors};
pub use dispatch::{Frontend, check_replicated_record, iam_router};
pub use error::{Error, ErrorCode};
pub use iam_api::Logins;
pub use listen::hold;
pub use operate::extension::key_usage::key_usage_page;
pub use request::LoggedObject;
pub use respond::observer::{ObservedRequest, Observer, RedactedHead};
pub use respond::trace::{RequestTrace, TracePage, TracedRequest};
