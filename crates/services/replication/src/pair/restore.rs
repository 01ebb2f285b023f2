//! Checks that the partner's lifecycle rules do not undo the restore of a paired bucket.
//!
//! Restored objects have their old dates. The partner would expire them on arrival, and the deletion would travel back.

use store::bucket::Bucket;

use super::Pair;
use super::lifecycle::expiring_rules;
use crate::error::{Error, Result};
use crate::site::Sites;

const EXPIRES: &str = "is paired with this bucket, and its lifecycle rules would delete restored objects on both sides: \
                       disable them there first, or pass --keep-lifecycle";
const ADVICE: &str = "If that bucket has enabled lifecycle rules, they may delete the restored objects on both sides. \
                      Disable them there, then restore again.";

impl Sites {
    /// Checks the two-way replication partner of `bucket` before all its versions are restored. An unreachable partner
    /// yields only a warning, because a restore must not depend on another site.
    ///
    /// # Errors
    ///
    /// [`Error::Unpaired`] if the partner has enabled rules that expire versions; [`Error::Store`].
    pub async fn check_restore(&self, bucket: &Bucket) -> Result<Option<String>> {
        if !self.store.records().pairing(bucket).await?.is_paired {
            return Ok(None);
        }
        let Some(pair) = self.pair_of(bucket).await? else {
            return Ok(Some(format!("Another site has paired this bucket with one of its buckets. {ADVICE}")));
        };
        let partner = format!("{}/{}", pair.value.site, pair.value.target);
        match self.in_time(self.partner_expires(&pair.value)).await {
            Ok(false) => Ok(None),
            Ok(true) => Err(Error::Unpaired { bucket: partner, problem: EXPIRES }),
            Err(error) => Ok(Some(format!("The partner bucket {partner} could not be checked ({error}). {ADVICE}"))),
        }
    }

    async fn partner_expires(&self, pair: &Pair) -> Result<bool> {
        let settings = self.connect(&pair.site).await?.peer(&pair.target).settings().await?;
        Ok(!expiring_rules(&settings, &pair.target)?.is_empty())
    }
}
