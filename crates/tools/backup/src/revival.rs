//! Finds the identities that a restore would add to a cluster that is in use.
//!
//! The cluster keeps no record of removed identities. Any saved identity that it lacks may therefore have been removed
//! on purpose, unless the identities of the cluster have never changed.

use std::collections::BTreeMap;

use replication_client::request_cluster;
use replication_wire::message::Malformed;
use replication_wire::protocol::{Cluster, Secrets};
use s3_client::Service;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::{Error, Result};
use crate::point::Point;
use crate::repository::Repository;

/// The names of the IAM records, such as users and keys, in the JSON response to [`Cluster::Identities`].
#[derive(Deserialize)]
struct Names {
    /// The change stamp of the cluster's identities. It is zero until the first change of an identity.
    stamp: u64,
    #[serde(alias = "extended_documents")]
    documents: BTreeMap<String, IgnoredAny>,
}

impl Repository {
    /// Returns the identities of `point` that may have been removed from `cluster`, each like `user ann`.
    ///
    /// # Errors
    ///
    /// Fails if the cluster or the storage fails.
    pub async fn revived_identities(&self, point: &Point, cluster: &Service) -> Result<Vec<String>> {
        let Some(blob) = &point.identities else { return Ok(Vec::new()) };
        let present: String = request_cluster(cluster, &Cluster::Identities(Secrets::Without)).await?;
        let present: Names = serde_json::from_str(&present).map_err(|_| replication_client::Error::from(Malformed))?;
        if present.stamp == 0 {
            return Ok(Vec::new());
        }
        let saved: String = self.read(blob).await?;
        let saved: Names = serde_json::from_str(&saved).map_err(|_| Error::damaged("the list of identities"))?;
        let missing = saved.documents.keys().filter(|name| !present.documents.contains_key(*name));
        Ok(missing.filter_map(|name| describe(name)).collect())
    }
}

/// Returns a label such as `user ann` for an identity document, or `None` for an access key. The document of an owner
/// lists its keys, so a key is restored only together with its owner.
fn describe(document: &str) -> Option<String> {
    let (kind, rest) = document.strip_prefix("iam/")?.split_once('/')?;
    let name = rest.split_once('/').map_or(rest, |(_account, name)| name);
    (kind != "key").then(|| format!("{kind} {name}"))
}
