//! Synchronizes a whole service with another service or with a folder, one bucket at a time.

use http::{HeaderMap, HeaderValue};

use crate::bulk::entries::{Entries, View};
use crate::bulk::file_name::relative;
use crate::bulk::pattern::is_match;
use crate::bulk::run::{Mode, Run};
use crate::bulk::tree::{Leaves, is_behind_link};
use crate::commands::copy::inside;
use crate::commands::sync::{SyncOptions, refuse_nested};
use crate::services::place::{Place, Remote};
use crate::{Error, Result, Shell};

/// Returns whether `place` is a service without a bucket.
pub(crate) fn is_service(place: &Place) -> bool {
    matches!(place, Place::Remote(remote) if remote.bucket.is_empty() && remote.key.is_empty())
}

impl Shell {
    /// Synchronizes each bucket or subfolder of `source` with its namesake in `target`. Missing buckets are created.
    /// Buckets and subfolders that only the target has are kept.
    pub(super) async fn sync_buckets(&self, run: &Run, places: [&Place; 2], options: &SyncOptions) -> Result<()> {
        let [source, target] = places;
        let mut entries = Entries::open(self, &inside(source, ""), View::default()).await?;
        let mut pairs = Vec::new();
        while let Some(entry) = entries.next(self).await? {
            let name = entry.name.trim_end_matches('/');
            if name.is_empty() || options.excluded_buckets.iter().any(|pattern| is_match(pattern, name)) {
                continue;
            }
            if !entry.is_folder() {
                if options.filter.has(name) {
                    let message = "only a folder can be copied to a bucket".to_owned();
                    self.fail(&Error::Refused { place: entry.place.shown(), message });
                }
                continue;
            }
            let twin = match target {
                Place::Remote(service) if is_service(target) => Place::Remote(service.with_bucket(name)),
                Place::Remote(_) => inside(target, name),
                Place::Local(path) => Place::Local(path.join(relative(name)?)),
            };
            refuse_nested(self, &entry.place, &twin, options).await?;
            pairs.push((entry, twin));
        }
        for (entry, twin) in pairs {
            let there = match &twin {
                Place::Remote(bucket) if is_service(target) => open_bucket(self, &entry.place, bucket, options).await?,
                _ => self.list_target(&twin),
            };
            let deletes = options.deletes.filter(|_| !is_behind_link(&self.env, target, &entry.name));
            let options = SyncOptions { filter: options.filter.below(&entry.name), deletes, ..options.clone() };
            self.sync_folder(run, &entry.place, &twin, there, &options).await?;
        }
        Ok(())
    }
}

/// Lists the bucket `target`, or creates it and returns `None`.
async fn open_bucket(shell: &Shell, source: &Place, target: &Remote, options: &SyncOptions) -> Result<Option<Leaves>> {
    if target.service.has_bucket(&target.bucket).await.map_err(target.error())? {
        return Ok(Some(Leaves::of(&shell.env, &Place::Remote(target.clone()))));
    }
    match source {
        _ if options.mode == Mode::DryRun => {}
        Place::Remote(source) if shell.transfer.preserves && source.key.is_empty() => {
            create_like(source, target).await?;
        }
        _ => target.service.create_bucket(&target.bucket, HeaderMap::new()).await.map_err(target.error())?,
    }
    Ok(None)
}

/// Creates the bucket `target` with the object lock configuration and the policy of `source`.
async fn create_like(source: &Remote, target: &Remote) -> Result<()> {
    let lock = source.service.bucket_document(&source.bucket, "object-lock").await.map_err(source.error())?;
    let policy = source.service.bucket_document(&source.bucket, "policy").await.map_err(source.error())?;
    let mut headers = HeaderMap::new();
    if lock.is_some() {
        headers.insert("x-amz-bucket-object-lock-enabled", HeaderValue::from_static("true"));
    }
    target.service.create_bucket(&target.bucket, headers).await.map_err(target.error())?;
    for (name, document) in [("object-lock", lock), ("policy", policy)] {
        if document.is_some() {
            target.service.set_bucket_document(&target.bucket, name, document).await.map_err(target.error())?;
        }
    }
    Ok(())
}
