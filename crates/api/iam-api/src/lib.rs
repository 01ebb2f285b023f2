//! IAM and STS: the calls of their Query protocol (IAM API reference; STS API reference), which clients send as forms.
//!
//! [`IamApi::answer`] takes a call whose sender is known. `actions` says for each action which permission it needs, on
//! what, and which function answers it; `call` asks for that permission before every one of them. The functions decode
//! parameters, ask the [`identity::Directory`] once, and encode the answer, one family a file.
//!
//! Invariants: nothing happens before its action is permitted; who has not signed can only bring the token of another
//! identity provider, a certificate or an LDAP password. This crate knows neither how calls arrive nor how they are
//! signed, and nothing of S3's buckets.

mod absent;
mod access_key;
mod account;
mod actions;
mod answer;
mod api;
mod attachment;
mod attributes;
mod call;
mod certificate;
mod error;
mod external;
mod group;
mod inline_policy;
mod parameters;
mod policy;
mod provider;
mod role;
mod session;
mod user;
mod web_identity;

pub use actions::known_name;
pub use api::{IamApi, Request};
pub use error::{CallError, Result};
pub use external::Logins;
pub use parameters::Parameters;
