//! The HTTP entrance of the Apache Iceberg REST catalog, which `tables` implements.
//!
//! `routes` handles a request with the steps of [`s3::entrance::Exchange`]. `login` authenticates it, and `oauth`
//! issues bearer tokens. `client` answers the catalog's questions about its caller, and issues table credentials.
//! `signer` signs S3 requests with such credentials.
//!
//! This crate reaches the store only through the catalog.

mod client;
mod login;
mod oauth;
mod routes;
mod signer;
mod web_sessions;

pub use routes::IcebergApi;
