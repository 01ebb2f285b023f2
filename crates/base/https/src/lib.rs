//! HTTPS support: the client for servers outside the cluster, and the certificates that this server presents.
//!
//! A [`Client`] has an address policy ([`Reach`]) and a set of trust anchors ([`Roots`]). [`Client::fetch`] sends one
//! request and reads the whole response within [`Limits`]. [`Client::connect`] opens a connection for many requests.
//! Both resolve names and connect through `dial`. [`Certificates`] selects the server certificate by SNI, supports
//! replacement at run time, and responds to ACME TLS-ALPN-01 challenges. [`Proxies`] selects a forward proxy.
//!
//! Invariants: the client connects only to addresses that it has checked, every [`Client::fetch`] has a timeout and a
//! size limit, and redirects are never followed. This crate does not interpret requests or responses.

mod certificates;
mod client;
mod client_certificate;
mod clock;
mod dial;
mod loopback;
mod pem;
mod plain_hosts;
mod provider;
mod proxy;
mod reach;
mod roots;
mod self_signed;
mod server_verifier;
mod x509;

pub use certificates::{Certificate, Certificates};
pub use client::{Client, Limits, USER_AGENT, is_untrusted};
pub use client_certificate::ClientCertificate;
pub use loopback::{is_confidential, is_loopback};
pub use plain_hosts::PlainHosts;
pub use provider::crypto_provider;
pub use proxy::{Proxies, Proxy};
pub use reach::Reach;
pub use roots::Roots;
