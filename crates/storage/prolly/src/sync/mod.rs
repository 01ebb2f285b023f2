//! Merkle tree synchronization: fetches the missing pages of remote trees, from the roots down.
//!
//! ```text
//!  Walk::request ─► missing pages ─► (the caller's network) ─► respond() ─► pages ─► Walk::take ─► the caller's sink
//! ```
//!
//! The follower's [`Walk`] requests pages by hash. With each, it sends four-byte fingerprints of the records that its
//! own tree has in that key range. The server's [`respond()`] sends only the other records. The walk does not descend
//! below a record that both sides have, because equal inner records mean equal subtrees.
//!
//! Each page is rebuilt from the local and the received records, and must match the requested hash. It is written after
//! all its descendants, so a written page never has a dangling reference. This module does no networking: the caller
//! transports the messages.
//!
//! Locations in messages are hints about the server's storage. A wrong location causes an error, never a wrong page.

mod rebuild;
mod serve;
mod walk;
mod wire;

pub use serve::respond;
pub use walk::{Goal, Walk};
