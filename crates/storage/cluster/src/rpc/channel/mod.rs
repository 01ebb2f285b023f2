//! Channels: connections that carry many shard transfers at once (`docs/formats/node-channels.md`).
//!
//! Messages that are ready at the same time share one system call. Responses return in any order, so a slow disk delays
//! only its own calls. `pool` chooses a channel for a call. `client` and `server` are the two ends, which send `frame`s
//! through an `outbox` and receive them through an `inbox`.
//!
//! Invariant: channels are used only for a node that responds. After a failure or a silence, calls use HTTP until the
//! node has responded there.

mod client;
mod frame;
mod inbox;
mod outbox;
mod pool;
mod progress;
mod server;
#[cfg(test)]
mod tests;

pub(super) use pool::ChannelPool;
pub(super) use server::serve;

/// The name under which TLS negotiates a channel (ALPN, RFC 7301).
pub(super) const PROTOCOL: &str = "stonecrop-channel/1";
