//! `changes`: the change feed of a bucket.

use std::time::Duration;

use s3_client::printable;
use s3_wire::events::{FeedChange, FeedPage};
use s3_wire::extension::snapshots::ReadChanges;

use super::{Snapshots, listed_time};
use crate::services::place::Remote;
use crate::{Error, Result};

/// The polling interval when following a change feed. `RETRY_BACKOFF` is the retry interval during an outage.
const LOOK_PERIOD: Duration = Duration::from_millis(250);
const RETRY_BACKOFF: Duration = Duration::from_secs(2);

impl Snapshots {
    /// Prints a bucket's change feed after a cursor, or from its oldest change.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or a request fails.
    pub(crate) async fn list_changes(&self, name: &str, after: Option<String>) -> Result<()> {
        let keys = self.keys_named(name)?;
        let mut page = self.report_page(&keys, after).await?;
        while page.truncated {
            page = self.report_page(&keys, Some(page.cursor)).await?;
        }
        Ok(())
    }

    /// Prints changes as they happen, starting after a cursor or now. Retries while the service is unavailable.
    ///
    /// # Errors
    ///
    /// Fails like [`Snapshots::list_changes`].
    pub(crate) async fn follow_changes(&self, name: &str, after: Option<String>) -> Result<()> {
        let keys = self.keys_named(name)?;
        let mut page = self.report_page(&keys, after.or_else(|| Some("now".to_owned()))).await?;
        loop {
            if !page.truncated {
                self.env.clock.sleep(LOOK_PERIOD).await;
            }
            match self.report_page(&keys, Some(page.cursor.clone())).await {
                Err(Error::Service { source, .. }) if is_outage(&source) => {
                    self.output.notice("the service is unavailable: retrying");
                    self.env.clock.sleep(RETRY_BACKOFF).await;
                }
                next => page = next?,
            }
        }
    }

    async fn report_page(&self, keys: &Remote, after: Option<String>) -> Result<FeedPage> {
        let page = keys.call(ReadChanges { after, limit: None }).await?;
        if page.begun {
            self.output
                .notice(&format!("started recording the changes of {} after cursor {}", keys.bucket, page.cursor));
        }
        for change in page.changes.iter().filter(|change| change.key.starts_with(&keys.key)) {
            let FeedChange { cursor, time, event, key, .. } = change;
            self.output
                .report(change, || format!("{cursor}  {}  {event:20}  {}", listed_time(time), printable(key)))?;
        }
        Ok(page)
    }
}

fn is_outage(error: &s3_client::Error) -> bool {
    !matches!(error, s3_client::Error::Refused { status, .. } if !status.is_server_error())
}
