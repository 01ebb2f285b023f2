//! Lists a bucket that is being migrated: settled keys from this cluster, all others from the migration source.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use meta::{View, query};

use super::{Shadows, SourceBucket};
use crate::bucket::{Bucket, BucketId};
use crate::error::Result;
use crate::list::{ListPage, ListRequest, ListedObject};
use crate::version::{ListVersionsRequest, Listed, VersionName, VersionPage};

/// Minimum page size for listing the migration source, because many of its entries may have been deleted here.
const PAGE_SIZE_MIN: usize = 100;
/// Maximum number of keys that are copied from the migration source for one page of a version listing, and how many are
/// copied concurrently.
const VERSIONED_KEYS_MAX: usize = 250;
const COPIES_AT_ONCE: usize = 16;

/// An entry of a listing that merges this cluster's keys with those of the migration source.
enum Entry {
    Object(ListedObject),
    Prefix,
    /// A common prefix of the migration source, whose keys may all have been deleted here.
    DoubtfulPrefix,
}

impl Shadows<'_> {
    /// Lists a page of the objects of this cluster and the migration source together. Returns `None` once the migration
    /// has ended, or if the limit is 0.
    pub(crate) async fn objects(self, bucket: &Bucket, request: &ListRequest) -> Result<Option<ListPage>> {
        let Some(source_bucket) = self.source_bucket(bucket).await?.filter(|_| 0 < request.limit) else {
            return Ok(None);
        };
        let (mut page, mut left) = (ListPage::default(), request.limit);
        let mut page_request = ListRequest { limit: request.limit.max(PAGE_SIZE_MIN), ..request.clone() };
        loop {
            let (mut entries, next) = self.join(bucket, source_bucket.as_ref(), &page_request).await?;
            while let Some((name, entry)) = entries.pop_first() {
                match entry {
                    Entry::Object(object) => page.objects.push(object),
                    Entry::DoubtfulPrefix if !self.has_object(bucket, source_bucket.as_ref(), &name).await? => continue,
                    Entry::Prefix | Entry::DoubtfulPrefix => page.common_prefixes.push(name.clone()),
                }
                left -= 1;
                if left == 0 {
                    return Ok(Some(ListPage {
                        next: (next.is_some() || !entries.is_empty()).then_some(name),
                        ..page
                    }));
                }
            }
            let Some(next) = next else { return Ok(Some(page)) };
            page_request.after = next;
        }
    }

    /// Returns whether any key that starts with `prefix` has an object.
    async fn has_object(self, bucket: &Bucket, source_bucket: &dyn SourceBucket, prefix: &str) -> Result<bool> {
        let mut request = ListRequest { prefix: prefix.to_owned(), limit: 1000, ..ListRequest::default() };
        loop {
            match self.join(bucket, source_bucket, &request).await? {
                (entries, Some(next)) if entries.is_empty() => request.after = next,
                (entries, _) => return Ok(!entries.is_empty()),
            }
        }
    }

    async fn join(self, bucket: &Bucket, source_bucket: &dyn SourceBucket, request: &ListRequest) -> Result<Joined> {
        let (id, theirs, request) = (bucket.id, source_bucket.list(request).await?, request.clone());
        let reading = self.store.metadata().read_since(bucket.found_at).await?;
        self.store.metadata().query_on(reading, move |view| join(view, id, &request, theirs)).await
    }

    /// Lists a page of versions. Returns `None` once the migration has ended, or if the limit is 0. Versions get their
    /// ids when they are copied, so the keys of the page are settled first.
    pub(crate) async fn versions(self, bucket: &Bucket, request: &ListVersionsRequest) -> Result<Option<VersionPage>> {
        let Some(source_bucket) = self.source_bucket(bucket).await?.filter(|_| 0 < request.limit) else {
            return Ok(None);
        };
        let ListVersionsRequest { prefix, delimiter, key_marker: after, limit, .. } = request.clone();
        let page_request = ListRequest { prefix, delimiter, after, limit: limit.min(VERSIONED_KEYS_MAX) };
        let theirs = source_bucket.histories(&page_request).await?;
        let copies =
            stream::iter(theirs.histories).map(|history| self.copy_of(bucket, &source_bucket, history).start());
        copies.buffered(COPIES_AT_ONCE).try_collect::<()>().await?;
        let mut prefixes = BTreeSet::new();
        for prefix in theirs.common_prefixes {
            if self.has_version(bucket, source_bucket.as_ref(), &prefix).await? {
                prefixes.insert(prefix);
            }
        }
        let mut page = self.store.listings().own_versions(bucket, request).await?;
        prefixes.extend(page.common_prefixes.drain(..));
        page.common_prefixes.extend(prefixes);
        Ok(Some(cut(page, theirs.next, limit)))
    }

    /// Returns whether a common prefix of the migration source must be listed. All its versions may have been deleted
    /// here.
    async fn has_version(self, bucket: &Bucket, source_bucket: &dyn SourceBucket, prefix: &str) -> Result<bool> {
        let (id, own, metadata) = (bucket.id, prefix.to_owned(), self.store.metadata());
        let is_certain = move |view: &dyn View| {
            let first = query::ListVersions { prefix: &own, limit: 1, ..Default::default() };
            Ok(query::is_unmarked(view, id, &own)? || !query::list_versions(view, id, &first)?.entries.is_empty())
        };
        if metadata.query_on(metadata.read_since(bucket.found_at).await?, is_certain).await? {
            return Ok(true);
        }
        let mut request = ListRequest { prefix: prefix.to_owned(), limit: 1000, ..ListRequest::default() };
        loop {
            let page = source_bucket.histories(&request).await?;
            for history in page.histories {
                if self.mark(bucket, &history.key).await?.is_some_and(|mark| !mark.is_settled()) {
                    return Ok(true);
                }
            }
            let Some(next) = page.next else { return Ok(false) };
            request.after = next;
        }
    }
}

/// The entries of a merged listing by name, and the name up to which they are complete (`None` at the end of the
/// listing).
type Joined = (BTreeMap<String, Entry>, Option<String>);

/// Merges a page of the migration source with the same page of this cluster.
fn join(view: &dyn View, bucket: BucketId, request: &ListRequest, theirs: ListPage) -> meta::Result<Joined> {
    let ours = ListPage::read(view, bucket, request)?;
    let mut entries = BTreeMap::new();
    for prefix in theirs.common_prefixes {
        let entry = if query::is_unmarked(view, bucket, &prefix)? { Entry::Prefix } else { Entry::DoubtfulPrefix };
        entries.insert(prefix, entry);
    }
    entries.extend(ours.common_prefixes.into_iter().map(|prefix| (prefix, Entry::Prefix)));
    for (objects, are_ours) in [(theirs.objects, false), (ours.objects, true)] {
        for object in objects {
            if query::shadow_mark(view, bucket, &object.key)?.is_none_or(|mark| mark.is_settled()) == are_ours {
                entries.insert(object.key.clone(), Entry::Object(object));
            }
        }
    }
    let next = theirs.next.into_iter().chain(ours.next).min();
    entries.retain(|name, _| next.as_ref().is_none_or(|next| name <= next));
    Ok((entries, next))
}

/// Truncates a merged page where this cluster's page or the migration source's page ends, whichever is earlier, and to
/// `limit` entries.
fn cut(mut page: VersionPage, their_next: Option<String>, limit: usize) -> VersionPage {
    if let Some(theirs) = their_next.filter(|theirs| page.next.as_ref().is_none_or(|(ours, _)| theirs < ours)) {
        page.next = Some((theirs, None));
    }
    if let Some((end, _)) = &page.next {
        page.versions.retain(|listed| marker_of(listed).0 <= *end);
        page.common_prefixes.retain(|prefix| prefix <= end);
    }
    let last = |page: &VersionPage| {
        page.versions.last().map(marker_of).max(page.common_prefixes.last().map(|prefix| (prefix.clone(), None)))
    };
    while limit < page.versions.len() + page.common_prefixes.len() {
        match last(&page) {
            Some((_, Some(_))) => drop(page.versions.pop()),
            _ => drop(page.common_prefixes.pop()),
        }
        page.next = last(&page);
    }
    page
}

fn marker_of(listed: &Listed) -> (String, Option<VersionName>) {
    match listed {
        Listed::Object { object, version, .. } => (object.key.clone(), Some(*version)),
        Listed::Marker { key, marker, .. } => (key.clone(), Some(marker.version)),
    }
}
