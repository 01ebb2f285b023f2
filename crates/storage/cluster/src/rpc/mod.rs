//! RPC between nodes: HTTP/1.1 over mutual TLS, on a separate listener.
//!
//! [`Peers`] sends calls. A [`Server`] dispatches each to the [`Handler`] of its [`Method`]. Requests and responses
//! have a head (a small postcard value) and a body (shard or page bytes, which have their own checksum). Connections
//! are pooled by peer and by [`Class`], so that a heartbeat never waits behind shard transfers. Those are
//! multiplexed on channels (`channel`) if the peer offers them.
//!
//! Messages carry the sender's feature levels ([`FeatureLevels`]). A call between incompatible nodes is refused.
//!
//! Invariants: Every call has a timeout, which is sent with it. A caller without a certificate of the cluster can use
//! only discovery and the join request. The memory held for calls is bounded. The handlers define what the methods
//! mean.

mod activity;
mod assembly;
mod call;
mod channel;
mod dialer;
mod dispatcher;
mod levels;
mod peers;
mod recent_minimum;
mod resolver;
mod server;
#[cfg(test)]
mod tests;
mod timeless;
mod tls;
mod wire;

pub(crate) use call::{Call, CallError, Handler, HandlerFuture, Method, Response, Transfer};
pub(crate) use levels::{AppliedState, FeatureLevels};
pub(crate) use peers::{DoorFault, Peers, call_stranger};
pub(crate) use recent_minimum::RecentMinimum;
pub(crate) use server::Server;
pub(crate) use tls::Tls;
