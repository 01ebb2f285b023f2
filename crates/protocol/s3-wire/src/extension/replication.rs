//! The requests for sites and replication, and the routes of the messages that `replication-wire` defines.

use http::Method;

use super::parameter::{Parameter, Text};
use super::{Request, Route, parameters};
use crate::sites::{ConflictList, ReplicationStatus, SiteEntry};
use crate::uri::Query;
use crate::{Error, Result};

/// Asks whether a service speaks the replication protocol.
pub const HELLO: Route = Route { method: Method::GET, name: "hello" };
/// Carries a message about a whole cluster.
pub const CLUSTER: Route = Route { method: Method::POST, name: "cluster" };
/// Carries a message that reads a bucket.
pub const EXPORT: Route = Route { method: Method::POST, name: "export" };
/// Carries a message that changes a replica.
pub const RECEIVE: Route = Route { method: Method::POST, name: "receive" };
/// Streams one version into a replica.
pub const VERSION: Route = Route { method: Method::POST, name: "version" };

parameters! {
    /// Compares a bucket with its replicas.
    GetReplication = GET "replication" -> ReplicationStatus {}

    /// Lists the writes that lost a conflict in two-way replication.
    ListConflicts = GET "replication" + "conflicts" -> ConflictList {}

    /// Returns warnings about what a start with `overwrite` would keep and remove.
    PreviewOverwrite = GET "replication" + "overwrite" -> Vec<String> {
        /// The target.
        link: Link,
    }

    /// Starts replicating a bucket.
    StartReplication = POST "replication" -> () {
        /// The target.
        link: Link,
        /// Whether a target with other objects is replaced.
        overwrites: bool = "overwrite",
        /// Whether writes at the site are replicated back.
        is_two_way: bool = "two-way",
        /// Whether two-way replication is allowed without versioning.
        last_writer_wins: bool = "last-writer-wins",
        /// How a pair that has lost its merge base continues.
        recovery: Option<Recovery> = "recover-from",
    }

    /// The target of a replication.
    Link {
        /// The site.
        site: String = "site",
        /// The bucket at the site, if its name differs.
        to: Option<String> = "to",
        /// Whether the site keeps deleted objects.
        keeps_deleted: bool = "keep-deleted",
    }

    /// Pauses the replication of a bucket to a site.
    PauseReplication = POST "replication" + "pause" -> () {
        /// The site.
        site: String = "site",
    }

    /// Resumes the replication of a bucket to a site.
    ResumeReplication = POST "replication" + "resume" -> () {
        /// The site.
        site: String = "site",
    }

    /// Ends all replication of a bucket to a site.
    StopReplication = POST "replication" + "stop" -> () {
        /// The site.
        site: String = "site",
    }

    /// Lists the sites of the service.
    ListSites = GET "sites" -> Vec<SiteEntry> {
        /// The only site to list.
        site: Option<String> = "site",
    }

    /// Removes a site, or else adds or changes the [`NewSite`](crate::sites::NewSite) in the body.
    ChangeSite = POST "sites" -> Option<SiteEntry> {
        /// The site to remove.
        removed: Option<String> = "remove",
    }
}

/// The side from which a pair continues after it has lost its merge base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The remote bucket gets the state of the local one. A snapshot keeps its versions.
    Local,
    /// The local bucket gets the state of the remote one. A snapshot keeps its versions.
    Remote,
    /// Each bucket receives the versions that it lacks, including those that it has deleted.
    Both,
}

impl Recovery {
    /// Returns the recovery with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Local, Self::Remote, Self::Both].into_iter().find(|recovery| recovery.encode() == name)
    }
}

impl Text for Recovery {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        Self::named(text).ok_or_else(|| Error::invalid_argument("The value must be local, remote or both", name, text))
    }

    fn encode(&self) -> String {
        format!("{self:?}").to_lowercase()
    }
}
