//! Lists the replications whose last round failed, from the metadata and this node's memory. No site is contacted.

use crate::error::Result;
use crate::link::Link;
use crate::pair::Pair;
use crate::site::Sites;
use crate::stored::Stored;

/// A replication whose last round has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingReplication {
    /// The local bucket.
    pub bucket: String,
    /// The name of the remote site.
    pub site: String,
    /// The error of the replication round, or the number of versions that have failed.
    pub reason: String,
}

impl Sites {
    /// Returns the one-way and two-way replications whose last round has failed.
    ///
    /// # Errors
    ///
    /// [`Error::Store`](crate::Error::Store).
    pub async fn failures(&self) -> Result<Vec<FailingReplication>> {
        let links = Stored::<Link>::list(&self.store, Link::PREFIX).await?.into_iter().map(|link| link.value);
        let links = links.filter(|link| link.configuration.is_some());
        let links = links.map(|link| (link.failures.count, link.error, link.bucket, link.site));
        let pairs = Stored::<Pair>::list(&self.store, Pair::PREFIX).await?.into_iter().map(|pair| pair.value);
        let pairs = pairs.map(|pair| (pair.progress.failed().count() as u64, pair.error, pair.bucket, pair.site));
        let failures = links.chain(pairs).filter_map(|(failed, error, bucket, site)| {
            let reason = error.or_else(|| (0 < failed).then(|| format!("failed versions: {failed}")))?;
            Some(FailingReplication { bucket, site, reason })
        });
        Ok(failures.collect())
    }

    /// Returns the name of each site to which identities have failed to replicate, and the reason.
    ///
    /// # Errors
    ///
    /// [`Error::Store`](crate::Error::Store).
    pub async fn failing_identities(&self) -> Result<Vec<(String, String)>> {
        let sites = self.all().await?;
        let mut failures = self.identity_failures.lock().clone();
        failures.retain(|name, _| sites.get(name).is_some_and(|site| site.options.identities));
        Ok(failures.into_iter().collect())
    }
}
