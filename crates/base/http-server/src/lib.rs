//! The HTTP/1.1 server of the S3 port and the admin port.
//!
//! [`serve()`] accepts connections, performs the `tls` handshake, and passes each request to a router with its
//! [`Peer`]. `connection` handles clients that stall or that are refused. [`Remote`] is the client behind a proxy.
//!
//! This crate knows nothing about S3 requests or identities.

mod connection;
mod forwarded;
mod remote;
mod serve;
mod tls;

pub use forwarded::ProxyError;
pub use remote::{Peer, Remote, TlsSession};
pub use serve::{Limits, serve};
