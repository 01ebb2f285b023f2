//! `mc mb` and `mc rb`: create and remove buckets.

use clap::Args;

use crate::arguments::{MakeBucketArguments, RemoveBucketArguments};
use crate::commands::buckets::{BucketOptions, Remains};
use crate::dispatch::shell::{consent, mode};
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::{Error, Result, Shell};

/// The error for a removal from a whole service without both confirmations.
pub(super) const SITE_WIDE: Error = Error::Usage("a removal from all buckets requires --force and --dangerous");

#[derive(Debug, Args)]
pub(super) struct MakeBucket {
    #[command(flatten)]
    own: MakeBucketArguments,
    #[arg(from_global)]
    region: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct RemoveBucket {
    #[command(flatten)]
    own: RemoveBucketArguments,
    /// With --force, allow an alias without a bucket, and remove all its buckets.
    #[arg(long, requires = "force")]
    dangerous: bool,
}

impl MakeBucket {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let MakeBucketArguments { places, with_versioning, with_lock, ignore_existing } = self.own;
        let options = BucketOptions { with_lock, with_versioning, may_exist: ignore_existing };
        for place in places {
            use_region(shell, &place, self.region.as_deref())?;
            let place = Remote::parse(&shell.services, place.trim_end_matches('/'))?.in_bucket()?;
            shell.make_bucket(&place, options).await.unwrap_or_else(|error| shell.fail(&error));
        }
        Ok(())
    }
}

impl RemoveBucket {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let RemoveBucketArguments { places, force, with_objects, dry_run, yes } = self.own;
        if with_objects && !dry_run {
            return shell.snapshots().remove_with_objects(&places, consent(yes)).await;
        }
        let mut buckets = Vec::new();
        for place in places {
            match Remote::parse(&shell.services, &place)? {
                bucket if !bucket.bucket.is_empty() => buckets.push(place),
                service if self.dangerous => buckets.extend(bucket_paths(&service).await?),
                _ => return Err(SITE_WIDE),
            }
        }
        let remains = if force || with_objects { Remains::Delete } else { Remains::Refuse };
        for bucket in buckets {
            match shell.remove_buckets(&[bucket], remains, mode(dry_run), Consent::on_terminal(yes)).await {
                Err(error) if force && error.has_code(&["NoSuchBucket"]) => {}
                removed => removed.unwrap_or_else(|error| shell.fail(&error)),
            }
        }
        Ok(())
    }
}

/// Returns the paths of all buckets of a service.
pub(super) async fn bucket_paths(service: &Remote) -> Result<Vec<String>> {
    if !service.key.is_empty() {
        return Err(Error::Usage("the bucket name is empty"));
    }
    let buckets = service.service.buckets().await.map_err(service.error())?;
    Ok(buckets.iter().map(|bucket| service.with_bucket(&bucket.name).shown()).collect())
}

/// Makes the service of `place` create its buckets in `region`.
pub(super) fn use_region(shell: &Shell, place: &str, region: Option<&str>) -> Result<()> {
    if let Some(region) = region.filter(|region| !region.is_empty()) {
        shell.services.adjust(&Remote::parse(&shell.services, place)?, |endpoint| endpoint.in_region(region));
    }
    Ok(())
}
