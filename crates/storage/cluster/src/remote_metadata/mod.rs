//! The metadata of a storage node, which the metadata nodes keep for it (decision 0121).
//!
//! `state` holds the cluster state and checks each refresh. `client` makes the calls of `message`, and `service`
//! responds to them. `history` records on the disks which history of the metadata the node follows.
//!
//! 1. Each response comes from one state, which is read linearizably after the request has arrived.
//! 2. An error, or an omitted id, permits no action.
//! 3. A refresh lies between the response to a query and its use. Refreshes run one at a time.
//! 4. Calls for the metadata, and calls that store, find or delete shards, name a generation. A take-over raises it.
//!    A node of another generation refuses the call.
//! 5. A storage node that learns of a higher generation stores it, and restarts.
//! 6. The node raises a counter in the metadata at its start and in each intent epoch, and then stores it. It serves no
//!    shard call before.
//! 7. The node exits if a refresh has a lower counter, or does not list the node with its key.
//! 8. The node restarts if a refresh lowers the intent epoch, or changes a document without raising its version.
//! 9. In both cases, it first tries to raise a doubt in that state, which stops the deletions of the other nodes.

mod client;
mod history;
mod message;
mod service;
mod state;

pub(crate) use client::RemoteMetadata;
pub use client::RemoteQueries;
pub(crate) use history::{History, HistoryKeeper};
pub(crate) use service::MetadataService;
pub use service::scrub_bookmark_name;
pub(crate) use state::ClusterState;
