//! Our own S3 client: signs requests and drives any S3 endpoint with them.
//!
//! [`Endpoint`] says where and as whom; a [`Connection`] sends one signed request at a time; [`load`] measures how an
//! endpoint answers many of them. [`Service`] has a function an operation for those who want its result: it keeps as
//! many connections as it needs (`pool`), and asks again what failed in passing. [`Histories`] lists keys with all
//! their versions, and `replicas` has what it takes to write these elsewhere.
//!
//! Invariant: this crate speaks S3 only and knows nothing of the server's insides.

mod checksum;
mod connection;
mod endpoint;
mod error;
mod histories;
mod keys;
mod listing;
pub mod load;
mod objects;
mod paced_body;
mod pool;
mod replicas;
mod service;
mod sign;
mod skew;
mod streamed;
mod text;
mod uploads;
mod users;
mod verifier;

pub use checksum::{Checksum, ChecksumKind, Summing};
pub use connection::{Answer, Connection, Keep};
pub use endpoint::{ETags, Endpoint};
pub use error::{Error, Refusal, Result};
pub use histories::{Histories, History, KeyRange};
pub use keys::Keys;
pub use listing::{Next, Object, Page, Scope, Version};
pub use objects::{Description, ObjectName, Undeleted, hex_md5, is_md5};
pub use pool::Download;
pub use replicas::Details;
pub use service::{BucketEntry, Service};
pub use sign::Cover;
pub use text::{count, number, printable, printable_json, size};
pub use uploads::{Part, Upload};
pub use verifier::Verifier;
