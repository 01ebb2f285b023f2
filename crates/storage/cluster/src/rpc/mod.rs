//! Calls between nodes: HTTP/1.1 over mutual TLS, on a listener of their own.
//!
//! [`Peers`] calls, a [`Server`] answers with the [`Handler`] of the called [`Method`]. A call and an answer each have
//! a head (a small postcard value of the method) and a body (bytes of shards or pages, with a checksum of their own).
//! Connections are pooled by peer and by [`Class`], so that a gigabyte of shards never waits in front of a heartbeat.
//!
//! Each also says which levels the sender has and reaches ([`Levels`]); whoever would not understand the other is
//! refused.
//!
//! Invariants: every call has a deadline, which travels with it; nobody without a certificate of the cluster is
//! answered anything but who is there and the request to join; what is held in memory for calls is bounded. What
//! methods mean is their handlers'.

mod assembly;
mod call;
mod levels;
mod peers;
mod resolver;
mod server;
#[cfg(test)]
mod tests;
mod timeless;
mod tls;
mod wire;

pub(crate) use call::{Answer, Call, CallError, Handler, HandlerFuture, Method};
pub(crate) use levels::Levels;
pub(crate) use peers::{DoorFault, Peers, ask_stranger};
pub(crate) use server::Server;
pub(crate) use tls::Tls;
