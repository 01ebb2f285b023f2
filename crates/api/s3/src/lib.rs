//! The S3 front door: HTTP in, calls on the [`store::Store`], HTTP out.
//!
//! [`serve()`] accepts connections and hands each request to [`Frontend::handle`]. There `auth` verifies the signature,
//! `target` and `operation` find out what is asked, `access` asks `iam` whether that may happen by what is configured
//! for the bucket (`settings`), the operation's own file decodes the request, calls the store and encodes the answer,
//! `error` turns what went wrong into an S3 error, and `access_log` writes one event, and lines for `bucket_logs` where
//! a bucket's requests are logged. Calls of IAM and STS come in by the same way (`iam_call`), and `iam-api` answers
//! them.
//!
//! Invariants: nothing about a bucket is looked up before the sender is known, or known to be nobody; no operation runs
//! before its action is permitted; the bytes of a body pass the checks of its signature on their way and are never held
//! as a whole, but for the few bounded XML documents; a header whose meaning is not acted upon is refused. This crate
//! knows nothing of shards or consensus.

mod access;
mod access_log;
mod auth;
mod body;
mod bucket_logs;
mod caller;
mod config;
mod connection;
mod delayed_response;
mod error;
mod form;
mod forwarded;
mod frontend;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod header;
mod hold;
mod iam_call;
mod inventories;
mod observer;
mod operation;
mod queries;
mod remote;
mod request;
mod response;
mod serve;
mod settings;
mod signed;
mod storage_full;
mod target;
mod tls;
mod trace;
mod website;

pub use config::{Config, Limits, Version2};
pub use error::{Error, ErrorCode};
pub use frontend::Frontend;
pub use hold::hold;
pub use iam_api::Logins;
pub use iam_call::iam_router;
pub use observer::{LoggedObject, ObservedRequest, Observer, RedactedHead};
pub use operation::extension::key_usage::key_usage_page;
pub use remote::{Peer, Remote, TlsSession};
pub use serve::{router, serve};
pub use signed::{observed, signed, signed_whole};
pub use trace::{RequestTrace, TracePage, TracedRequest};
