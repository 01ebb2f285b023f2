//! HTTPS at both ends: the client that asks servers which are no nodes of the cluster, and the certificates that the
//! server shows its own clients.
//!
//! A [`Client`] knows who may be asked ([`Reach`]) and whose certificates count ([`Roots`]). [`Client::ask`] puts one
//! question and takes the whole answer within [`Limits`]; [`Client::connect`] opens a connection for many questions.
//! Both look names up and connect in `dial`. [`Certificates`] are chosen by name, and exchanged while they are shown;
//! meanwhile they may answer an ACME server that wants to know whose the names are.
//!
//! Invariants: the address that was checked is the one connected to, every answer to [`Client::ask`] has its limits,
//! and no redirection is followed. This crate knows nothing of what is asked.

mod certificates;
mod client;
mod client_certificate;
mod clock;
mod dial;
mod loopback;
mod pem;
mod reach;
mod roots;
mod self_signed;
mod server_verifier;
mod x509;

pub use certificates::{Certificate, Certificates};
pub use client::{Client, Limits, is_untrusted};
pub use client_certificate::ClientCertificate;
pub use loopback::is_loopback;
pub use reach::Reach;
pub use roots::Roots;
