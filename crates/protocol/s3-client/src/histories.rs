//! [`Histories`]: iterates over the keys of a bucket, each with all its versions, across page boundaries.
//!
//! No request uses a marker in a subfolder of its prefix. This works around a bug in MinIO (2025-01-20): when listing
//! the keys after `logs/x`, it counts those of `logs-old/` towards the page size and then reports the end of the
//! listing. A listing therefore continues with the rest of the marker's folder, then with the rest of each enclosing
//! folder.

use std::collections::VecDeque;

use s3_wire::uri::encode;

use crate::{Error, Next, Object, Page, Result, Scope, Service};

/// Maximum number of entries per page of a listing.
const PAGE_SIZE_MAX: usize = 1000;
/// Maximum number of versions of one key. All of them are in memory at once.
const VERSIONS_MAX: usize = 1_000_000;

/// Which keys to list.
#[derive(Clone, Debug, Default)]
pub struct KeyRange {
    /// The prefix that all listed keys share.
    pub prefix: String,
    /// If set, keys are rolled up into common prefixes at the first delimiter after the prefix.
    pub delimiter: Option<String>,
    /// The key after which the listing starts. It is not listed itself.
    pub after: String,
    /// Whether to list all versions, and not only current objects.
    pub with_versions: bool,
    /// A hint of how many keys will be read, if they are few. It reduces the size of the first pages.
    pub expected: Option<usize>,
}

/// A listed key with its versions, or a common prefix.
#[derive(Clone, Debug)]
pub struct History {
    /// The object key or the common prefix.
    pub key: String,
    /// The key's versions, oldest first; empty for a common prefix.
    pub versions: Vec<Object>,
}

/// A listing in progress, which returns each key of a bucket together with its versions.
pub struct Histories {
    service: Service,
    bucket: String,
    range: KeyRange,
    /// Keys that were fetched but not yet returned. The last key may have more versions in the next page.
    listed: VecDeque<History>,
    /// The key ranges that remain to be listed, as a stack with the next range at the end.
    left: Vec<Span>,
}

impl Histories {
    /// Creates a listing of `bucket`. No request is sent yet.
    pub fn new(service: &Service, bucket: &str, range: KeyRange) -> Self {
        let left = range.spans_behind(&range.prefix, &range.after, "");
        Self { service: service.clone(), bucket: bucket.to_owned(), range, listed: VecDeque::new(), left }
    }

    /// Returns the next key, or `None` after the last.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::InvalidResponse`] if the service does not list in order.
    pub async fn next(&mut self) -> Result<Option<History>> {
        while self.listed.len() <= usize::from(self.range.with_versions)
            && let Some(span) = self.left.pop()
        {
            self.fetch(span).await?;
        }
        let Some(mut history) = self.listed.pop_front() else { return Ok(None) };
        if history.key <= self.range.after {
            return Err(Error::InvalidResponse { operation: "the listing", what: "keys in ascending order" });
        }
        self.range.after.clone_from(&history.key);
        history.versions.reverse();
        history.versions.sort_by_key(|object| (object.is_latest(), object.modified));
        Ok(Some(history))
    }

    /// Returns whether the listing is known to have no further keys.
    pub fn has_ended(&self) -> bool {
        self.listed.is_empty() && self.left.is_empty()
    }

    /// Fetches one page of the key range `span`, and pushes the remainder onto the stack of ranges to list.
    async fn fetch(&mut self, span: Span) -> Result<()> {
        let page = match self.request_page(&span).await {
            // MinIO rejects prefixes that none of its keys can have, so this error means that the key range is empty.
            Err(error) if error.has_code(&["XMinioInvalidObjectName", "XMinioInvalidResourceName"]) => return Ok(()),
            page => page?,
        };
        let folders = page.folders.into_iter().map(|folder| (folder, None));
        let mut entries: Vec<_> =
            page.objects.into_iter().map(|object| (object.key.clone(), Some(object))).chain(folders).collect();
        entries.sort_by(|left, right| left.0.cmp(&right.0));
        let last = entries.last().map(|(key, _)| key.clone());
        for (key, object) in entries.into_iter().filter(|(key, _)| span.includes(key)) {
            self.add(key, object);
        }
        let Some(Next(from)) = page.next.filter(|_| last.as_ref().is_none_or(|last| span.includes(last))) else {
            return Ok(());
        };
        if from == span.from || self.listed.back().is_some_and(|last| VERSIONS_MAX < last.versions.len()) {
            return Err(Error::InvalidResponse { operation: "the listing", what: "a listing that terminates" });
        }
        self.range.expected = None;
        match last.filter(|last| last.strip_prefix(&span.prefix).is_some_and(|rest| rest.contains('/'))) {
            Some(last) => {
                let version = from.find("&version-id-marker=").map_or("", |at| &from[at..]);
                self.left.extend(self.range.spans_behind(&span.prefix, &last, version));
            }
            None => self.left.push(Span { from, ..span }),
        }
        Ok(())
    }

    async fn request_page(&self, span: &Span) -> Result<Page> {
        // A few extra entries show whether the last key has further versions.
        let expected = if span.is_one_key { Some(1) } else { self.range.expected };
        let size = expected.map_or(PAGE_SIZE_MAX, |expected| PAGE_SIZE_MAX.min(expected + 8));
        let delimiter = self.range.delimiter.as_ref().map(|delimiter| format!("&delimiter={}", encode(delimiter)));
        let query = Next(format!("{}&max-keys={size}{}", span.from, delimiter.unwrap_or_default()));
        let scope = Scope { prefix: &span.prefix, is_folded: false };
        match self.range.with_versions {
            true => self.service.list_versions(&self.bucket, scope, Some(&query)).await,
            false => self.service.list(&self.bucket, scope, Some(&query)).await,
        }
    }

    fn add(&mut self, key: String, object: Option<Object>) {
        // Skip the start marker if it is listed: servers differ in whether they include it.
        let is_repeated = if object.is_some() { key == self.range.after } else { key <= self.range.after };
        match self.listed.back_mut().filter(|last| last.key == key) {
            Some(last) => last.versions.extend(object),
            None if is_repeated => {}
            None => self.listed.push_back(History { key, versions: object.into_iter().collect() }),
        }
    }
}

/// A range of keys that one paginated listing covers.
struct Span {
    prefix: String,
    /// The query parameters that give the start position of the listing.
    from: String,
    /// Whether the range contains only the key that equals its prefix.
    is_one_key: bool,
}

impl Span {
    fn includes(&self, key: &str) -> bool {
        !self.is_one_key || key == self.prefix
    }
}

impl KeyRange {
    fn span(&self, prefix: &str, marker: &str, version: &str) -> Span {
        let name = if self.with_versions { "key-marker" } else { "start-after" };
        Span { prefix: prefix.to_owned(), from: format!("{name}={}{version}", encode(marker)), is_one_key: false }
    }

    /// Returns the key ranges that cover the keys with `prefix` after `marker`, the last range first. `version` is the
    /// query parameter that continues within the marker's versions.
    fn spans_behind(&self, prefix: &str, marker: &str, version: &str) -> Vec<Span> {
        let Some(rest) = marker.strip_prefix(prefix) else {
            return if marker < prefix { vec![self.span(prefix, "", "")] } else { Vec::new() };
        };
        let is_folded = match self.delimiter.as_deref() {
            None => false,
            Some("/") => true,
            // With a delimiter other than `/`, common prefixes do not align with folders, so the listing is not split
            // by folder.
            Some(_) => return vec![self.span(prefix, marker, version)],
        };
        let (mut spans, mut folder) = (Vec::new(), prefix);
        for slash in rest.match_indices('/').map(|(at, _)| prefix.len() + at) {
            // The subfolder's name followed by `0` is the smallest name after all its keys, because `0` follows `/` in
            // ASCII.
            let behind = format!("{}0", &marker[..slash]);
            spans.extend([self.span(folder, &behind, ""), Span { is_one_key: true, ..self.span(&behind, "", "") }]);
            if is_folded {
                return spans;
            }
            folder = &marker[..=slash];
        }
        spans.push(self.span(folder, marker, version));
        spans
    }
}

#[cfg(test)]
mod tests {
    use s3_wire::uri::decode;

    use super::*;

    #[test]
    fn spans_have_each_key_behind_the_marker_once_and_no_marker_in_a_folder() {
        let mut keys = vec![String::new()];
        for index in 0..85 {
            keys.extend(["-", "/", "0", "a"].map(|letter| format!("{}{letter}", keys[index])));
        }
        keys.sort();
        for (prefix, marker) in keys.iter().flat_map(|marker| ["", "a", "a/"].map(|prefix| (prefix, marker))) {
            let mut listed = Vec::new();
            for span in KeyRange::default().spans_behind(prefix, marker, "").iter().rev() {
                let after = decode(span.from.strip_prefix("start-after=").unwrap()).unwrap();
                assert!(after.is_empty() || !after.strip_prefix(&span.prefix).unwrap().contains('/'));
                listed.extend(
                    keys.iter().filter(|key| key.starts_with(&span.prefix) && after < **key && span.includes(key)),
                );
            }
            let expected: Vec<_> = keys.iter().filter(|key| key.starts_with(prefix) && marker < *key).collect();
            assert_eq!(listed, expected, "{prefix} {marker}");
        }
    }
}
