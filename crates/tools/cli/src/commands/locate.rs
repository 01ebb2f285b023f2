//! `locate`: lists the places that still hold the data of a key. `rm --versions` uses the same search for its warning.
//!
//! Each bucket and snapshot costs one listing request, so the time does not depend on the size of a folder.

use std::collections::BTreeSet;

use futures_util::{Stream, StreamExt, stream};
use replication_wire::protocol::SnapshotPin;
use s3_client::{Scope, count, printable, shell_word};
use s3_wire::extension::replication::GetReplication;
use s3_wire::extension::snapshots::ListSnapshots;
use serde::Serialize;
use serde_json::json;

use crate::bulk::pattern::Filter;
use crate::services::place::Remote;
use crate::terminal::output::Output;
use crate::{Error, Result, Shell};

/// The number of concurrent listing requests.
const LISTINGS_AT_ONCE: usize = 8;

/// The keys whose data `locate` searches for.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// Exactly this key.
    Key(&'a str),
    /// The keys with this prefix whose remainder passes the include and exclude patterns.
    Folder(&'a str, &'a Filter),
}

/// The kind of a location that holds a key's data, such as a fork or a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Bucket,
    Fork,
    Snapshot,
    PinnedSnapshot,
    Uploads,
}

/// A location, such as a fork or a snapshot, that holds data of the searched keys.
#[derive(Serialize)]
struct Found {
    kind: Kind,
    bucket: String,
    /// The number of matching versions or uploads in this location. Delete markers do not count.
    count: u64,
    /// Whether the count may be too low, because the first page of the listing did not cover all searched keys.
    truncated: bool,
}

/// A bucket, the buckets that share its origin, and the snapshots of all of them.
struct Family {
    places: Vec<(Kind, Remote)>,
    /// The buckets that have a pinned snapshot. A replication or a backup has copied them.
    copied: BTreeSet<String>,
    /// The errors that left the list of related buckets and snapshots incomplete.
    gaps: Vec<Error>,
}

impl Shell {
    /// Lists the locations, such as forks and snapshots, that hold the data of a key, or of the keys in a folder.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or no such bucket is known. A place that cannot be searched counts as a failure.
    pub(crate) async fn locate(&self, place: &str) -> Result<()> {
        let (target, everything) = (self.snapshots().keys_named(place)?, Filter::default());
        let is_folder = target.is_folder();
        let selection =
            if is_folder { Selection::Folder(&target.key, &everything) } else { Selection::Key(&target.key) };
        let family = Family::of(&target).await?;
        family.gaps.iter().for_each(|gap| self.fail(gap));
        let (mut results, mut places) = (std::pin::pin!(family.search(selection)), 0);
        while let Some(result) = results.next().await {
            match result {
                Ok(Some(found)) => {
                    places += 1;
                    self.output.report(&found, || found.text())?;
                }
                Ok(None) => {}
                Err(error) => self.fail(&error),
            }
        }
        if places == 0 && !is_folder {
            point_to_folder(self, &family, &target.as_folder()).await;
        }
        for (_, bucket) in family.places.iter().filter(|(kind, _)| matches!(kind, Kind::Bucket | Kind::Fork)) {
            report_replicas(&self.output, bucket).await?;
        }
        for bucket in &family.copied {
            let event = json!({ "kind": "external-copy", "bucket": bucket, "searched": false });
            self.output.report(&event, || {
                format!(
                    "{bucket} has been backed up or replicated: search the repositories with `stonecrop backup \
                     locate`"
                )
            })?;
        }
        let summary = json!({ "status": "summary", "places": places });
        self.output.report(&summary, || format!("found in {} in this service", count(places, "place")))
    }

    /// Warns if the data of versions that were deleted from `bucket` remains elsewhere. Services without snapshots
    /// cause no warning.
    pub(crate) async fn warn_of_remains(&self, bucket: &Remote, selection: Selection<'_>) {
        let Ok(family) = Family::of(bucket).await else { return };
        let (mut results, mut doubt) = (std::pin::pin!(family.search(selection)), None);
        let advice = format!("Run `stonecrop locate {}` to list all locations", shell_word(&bucket.shown()));
        while let Some(result) = results.next().await {
            match result {
                Ok(Some(found)) => return self.output.notice(&format!("data remains in {}. {advice}", found.text())),
                Ok(None) => {}
                Err(error) => doubt = Some(error.to_string()),
            }
        }
        if family.copied.contains(&bucket.bucket) {
            self.output.notice(&format!("data may remain in a backup or a replica of this bucket. {advice}"));
        } else if let Some(doubt) = doubt.or(family.gaps.first().map(Error::to_string)) {
            self.output.notice(&format!("data may remain in a snapshot or a fork that was not searched: {doubt}"));
        }
    }
}

/// Prints a hint if the name matches no key but has data as a folder.
async fn point_to_folder(shell: &Shell, family: &Family, folder: &Remote) {
    let everything = Filter::default();
    let results = family.search(Selection::Folder(&folder.key, &everything));
    if results.any(|result| std::future::ready(matches!(result, Ok(Some(_))))).await {
        let name = folder.shown();
        shell
            .output
            .notice(&format!("a folder with this name contains data: run `stonecrop locate {}`", shell_word(&name)));
    }
}

impl Family {
    /// Collects a bucket, the buckets that share its origin, and their snapshots. Fails if the service does not support
    /// snapshots, or has neither this bucket nor a deleted bucket of the same name.
    async fn of(target: &Remote) -> Result<Self> {
        let mut family = Self { places: Vec::new(), copied: BTreeSet::new(), gaps: Vec::new() };
        let named = match family.add(Kind::Bucket, target.with_bucket(&target.bucket)).await {
            Err(error @ Error::NoSnapshots { .. }) => return Err(error),
            named => named,
        };
        let related = target.service.related_buckets(&target.bucket).await.unwrap_or_else(|error| {
            let message = format!("the forks of the bucket cannot be listed: {error}");
            family.gaps.push(Error::Refused { place: target.shown_key(""), message });
            Vec::new()
        });
        match named {
            Err(error) if related.is_empty() => return Err(error),
            Err(error) if related.contains(&target.bucket) => family.gaps.push(error),
            // There is no error to report: the bucket exists, or only deleted buckets had its name.
            _ => {}
        }
        for name in related.iter().filter(|name| **name != target.bucket) {
            if let Err(error) = family.add(Kind::Fork, target.with_bucket(name)).await {
                family.gaps.push(error);
            }
        }
        Ok(family)
    }

    /// Adds a bucket and its snapshots, the newest first, to the locations to search. A deleted bucket has only
    /// snapshots.
    async fn add(&mut self, kind: Kind, bucket: Remote) -> Result<()> {
        let list = bucket.call(ListSnapshots::default()).await?;
        if !bucket.bucket.starts_with("deleted_") {
            self.places.extend([(kind, bucket.clone()), (Kind::Uploads, bucket.clone())]);
        }
        for snapshot in list.snapshots.iter().rev() {
            let is_pinned = SnapshotPin::is_name(&snapshot.name);
            self.copied.extend(is_pinned.then(|| bucket.bucket.clone()));
            let kind = if is_pinned { Kind::PinnedSnapshot } else { Kind::Snapshot };
            self.places.push((kind, bucket.with_bucket(&snapshot.bucket)));
        }
        Ok(())
    }

    fn search<'a>(&'a self, selection: Selection<'a>) -> impl Stream<Item = Result<Option<Found>>> + 'a {
        stream::iter(&self.places).map(move |(kind, place)| search(*kind, place, selection)).buffered(LISTINGS_AT_ONCE)
    }
}

/// Prints the other sites that have the versions of `bucket`.
async fn report_replicas(output: &Output, bucket: &Remote) -> Result<()> {
    let status = match bucket.call(GetReplication {}).await {
        Ok(status) => status,
        Err(error) => {
            output.fail(&error);
            return Ok(());
        }
    };
    let name = &bucket.bucket;
    for target in &status.targets {
        let (site, there) = (&target.site, &target.bucket);
        let event = json!({ "kind": "replica", "of": name, "site": site, "bucket": there, "searched": false });
        output.report(&event, || format!("{name} is replicated to {site}/{there}: repeat the search there"))?;
    }
    if status.replica || status.paired && status.targets.is_empty() {
        let event = json!({ "kind": "source", "of": name, "searched": false });
        output.report(&event, || format!("{name} receives versions from another site: repeat the search there"))?;
    }
    Ok(())
}

async fn search(kind: Kind, place: &Remote, selection: Selection<'_>) -> Result<Option<Found>> {
    let (Remote { service, bucket, .. }, prefix) = (place, selection.prefix());
    let (keys, truncated) = if kind == Kind::Uploads {
        (service.keys_of_uploads(bucket, prefix).await.map_err(place.error())?, false)
    } else {
        let page = match service.list_versions(bucket, Scope { prefix, is_folded: false }, None).await {
            // Skip a bucket that no longer exists, because a snapshot may expire during the search.
            Err(error) if error.has_code(&["NoSuchBucket"]) => return Ok(None),
            page => page.map_err(place.error())?,
        };
        let may_go_on = match selection {
            Selection::Key(key) => page.objects.last().is_none_or(|last| last.key == key),
            Selection::Folder(..) => true,
        };
        let keys = page.objects.into_iter().filter(|object| !object.is_marker()).map(|object| object.key);
        (keys.collect(), may_go_on && page.next.is_some())
    };
    let count = keys.iter().filter(|key| selection.has(key)).count() as u64;
    Ok((0 < count || truncated).then(|| Found { kind, bucket: bucket.clone(), count, truncated }))
}

impl<'a> Selection<'a> {
    fn prefix(self) -> &'a str {
        let (Self::Key(prefix) | Self::Folder(prefix, _)) = self;
        prefix
    }

    fn has(self, key: &str) -> bool {
        match self {
            Self::Key(wanted) => key == wanted,
            Self::Folder(prefix, filter) => key.strip_prefix(prefix).is_some_and(|name| filter.has(name)),
        }
    }
}

impl Found {
    fn text(&self) -> String {
        let (place, unit) = match self.kind {
            Kind::Bucket => ("the bucket", "version"),
            Kind::Fork => ("the related bucket", "version"),
            Kind::Snapshot => ("the snapshot", "version"),
            Kind::PinnedSnapshot => ("the pinned snapshot", "version"),
            Kind::Uploads => ("the bucket", "unfinished upload"),
        };
        let more = if self.truncated { ", and possibly more" } else { "" };
        format!("{place} {}: {}{more}", printable(&self.bucket), count(self.count, unit))
    }
}
