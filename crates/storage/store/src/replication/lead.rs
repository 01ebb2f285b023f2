//! Refuses received version ids that are too far ahead of this cluster's clock (decision 0008).
//!
//! Below feature level 8, the log's clock advances to every id that it receives, and never goes back. It issues the ids
//! of all buckets.

use meta::record::Hlc;
use meta::{level, query};
use replication_wire::Record;

use super::Records;
use crate::error::{Error, Result};

/// The lead that the ids of a bucket can get, about 1,000 years. Its own ids then stay far below the highest one that
/// other clusters accept.
const BUCKET_LEAD_MILLIS_MAX: u64 = 365_000 * 86_400_000;

const FAR_AHEAD: Error = Error::InvalidRequest("The version id is more than 1,000 years in the future");
const AHEAD: Error = Error::InvalidRequest(
    "The version id is in the future, and would advance the version ids of all buckets of the receiving cluster. To \
     accept the version, finish the upgrade of that cluster, or raise its --version-id-lead-hours",
);

impl Records<'_> {
    /// Returns whether a received version id from the future affects only its own bucket.
    pub fn confines_future_ids(self) -> bool {
        self.store.require_level(level::ID_LEADS).is_ok()
    }

    /// Checks that receiving `record` does not move the log's clock, or the ids of its bucket, too far ahead.
    pub(super) async fn check_lead(self, record: &Record) -> Result<()> {
        let time = record.name.id.map(|(time, _)| time).or(record.place).unwrap_or_default();
        let (time, now) = (Hlc::from_bits(time).millis().0, self.store.env().clock.now().0);
        let lead = self.store.config().version_id_lead_max.as_secs().saturating_mul(1000);
        if time <= now.saturating_add(lead) {
            return Ok(());
        }
        if self.confines_future_ids() {
            return if time <= now.saturating_add(BUCKET_LEAD_MILLIS_MAX) { Ok(()) } else { Err(FAR_AHEAD) };
        }
        let log = self.store.metadata().query(query::last_change).await?.map_or(0, |log| log.0);
        // If the log's clock is already far ahead, compare the version id with it instead of the local clock. The
        // margin keeps accepted ids from raising the limit.
        let is_log_ahead = now.saturating_add(lead).saturating_add(lead) < log;
        if is_log_ahead && time <= log.saturating_add(lead) { Ok(()) } else { Err(AHEAD) }
    }
}
