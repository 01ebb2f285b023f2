//! `mc quota`, and its older form `mc admin bucket quota`.

use clap::Subcommand;
use minio_wire::Operation;
use serde_json::json;

use super::server::Target;
use super::{report, text};
use crate::arguments::values::read_bytes;
use crate::mc::text::size;
use crate::services::place::Remote;
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum Quota {
    /// Limit the size of a bucket.
    Set {
        /// Specify the bucket as ALIAS/BUCKET.
        place: String,
        /// Set the limit, such as 10GiB.
        #[arg(long, value_parser = read_bytes)]
        size: u64,
    },
    /// Show the limit on the size of a bucket.
    Info {
        /// Specify the bucket as ALIAS/BUCKET.
        place: String,
    },
    /// Remove the limit on the size of a bucket.
    Clear {
        /// Specify the bucket as ALIAS/BUCKET.
        place: String,
    },
}

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum OlderQuota {
    /// Show, set or remove the limit on the size of a bucket.
    Quota {
        /// Specify the bucket as ALIAS/BUCKET.
        place: String,
        /// Set the limit, such as 10GiB.
        #[arg(long, value_parser = read_bytes)]
        hard: Option<u64>,
        /// Remove the limit.
        #[arg(long, conflicts_with = "hard")]
        clear: bool,
    },
}

impl From<OlderQuota> for Quota {
    fn from(OlderQuota::Quota { place, hard, clear }: OlderQuota) -> Self {
        match hard {
            Some(size) => Self::Set { place, size },
            None if clear => Self::Clear { place },
            None => Self::Info { place },
        }
    }
}

impl Quota {
    pub(in crate::mc) async fn run(self, shell: &Shell) -> Result<()> {
        let (Self::Set { place, .. } | Self::Info { place } | Self::Clear { place }) = &self;
        let Remote { bucket, key, .. } = Remote::parse(&shell.services, place)?.in_bucket()?;
        if !key.is_empty() {
            return Err(Error::Usage("a quota applies to a whole bucket, not to a prefix"));
        }
        let (target, query) = (Target { alias: place.clone() }, [("bucket", bucket.as_str())]);
        let (bytes, line) = match self {
            Self::Set { size: bytes, .. } => {
                (bytes, format!("Successfully set bucket quota of {} on `{bucket}`", size(bytes)))
            }
            Self::Clear { .. } => (0, format!("Successfully cleared bucket quota configured on `{bucket}`")),
            Self::Info { .. } => {
                let quota = target.read(shell, Operation::GetBucketQuota, &query).await?;
                let bytes = quota["size"].as_u64().max(quota["quota"].as_u64()).unwrap_or(0);
                (bytes, format!("Bucket `{bucket}` has {} quota of {}", text(&quota["quotatype"]), size(bytes)))
            }
        };
        let kind = (bytes != 0).then_some("hard");
        if !matches!(self, Self::Info { .. }) {
            let body = json!({ "quota": bytes, "size": bytes, "quotatype": kind }).to_string();
            target.send(shell, Operation::SetBucketQuota, &query, &body).await?;
        }
        report(shell, json!({ "bucket": bucket, "quota": kind.and(Some(bytes)), "type": kind }), &line)
    }
}
