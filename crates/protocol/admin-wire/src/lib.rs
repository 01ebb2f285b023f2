//! The admin API as types: what operators send, and what they are answered.
//!
//! The server's handlers write these, and the command line and other clients read them; `GET /admin/v2/openapi.json`
//! describes them. Requests refuse members that they do not know, so that no wish is dropped in silence. Answers may
//! have members and words that a client does not know: both come with later releases. What an earlier release does not
//! say is an `Option`.
//!
//! Invariant: this crate knows nothing of HTTP, nor of the crates that do what is asked.

mod words;

pub mod accounts;
pub mod activity;
pub mod buckets;
pub mod cluster;
pub mod disks;
pub mod imports;
pub mod notify;
pub mod refusal;
pub mod root;
pub mod shadows;
pub mod speed;
pub mod trace;
pub mod work;

pub use refusal::Refusal;
