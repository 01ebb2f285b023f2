//! [`Histories`]: the keys of a bucket one after the other, each with all its versions, wherever pages end.
//!
//! No request has a marker in a folder below its prefix. Asked for the keys behind `logs/x`, MinIO (2025-01-20) counts
//! those of `logs-old/` towards the size of the page, and then says that nothing follows. So a listing goes on with the
//! rest of the marker's folder, then with the rest of each folder around it.

use std::collections::VecDeque;

use s3_wire::uri::encode;

use crate::{Error, Next, Object, Page, Result, Scope, Service};

/// Most entries of a page.
const PAGE_SIZE_MAX: usize = 1000;
/// Most versions of one key, all of which are in memory at once.
const VERSIONS_MAX: usize = 1_000_000;

/// Which keys to list.
#[derive(Clone, Debug, Default)]
pub struct KeyRange {
    /// How they begin.
    pub prefix: String,
    /// Rolls them up to the first delimiter behind the prefix.
    pub delimiter: Option<String>,
    /// Only those above it.
    pub after: String,
    /// Whether to list all versions, and not only current objects.
    pub with_versions: bool,
    /// About how many will be read, if few.
    pub expected: Option<usize>,
}

/// A key, or a common prefix.
#[derive(Clone, Debug)]
pub struct History {
    /// Its name.
    pub key: String,
    /// Its versions, the oldest first; none of a common prefix.
    pub versions: Vec<Object>,
}

/// A listing under way.
pub struct Histories {
    service: Service,
    bucket: String,
    range: KeyRange,
    /// What was listed and is not handed out yet; the last key may go on in the next page.
    listed: VecDeque<History>,
    /// What is not listed yet, the last span first.
    left: Vec<Span>,
}

impl Histories {
    /// A listing of `bucket` that has asked nothing yet.
    pub fn new(service: &Service, bucket: &str, range: KeyRange) -> Self {
        let left = range.spans_behind(&range.prefix, &range.after, "");
        Self { service: service.clone(), bucket: bucket.to_owned(), range, listed: VecDeque::new(), left }
    }

    /// The next key; `None` after the last.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`]; [`Error::Answer`] if the service does not list in order.
    pub async fn next(&mut self) -> Result<Option<History>> {
        while self.listed.len() <= usize::from(self.range.with_versions)
            && let Some(span) = self.left.pop()
        {
            self.fetch(span).await?;
        }
        let Some(mut history) = self.listed.pop_front() else { return Ok(None) };
        if history.key <= self.range.after {
            return Err(Error::Answer { operation: "the listing", what: "the order of its keys" });
        }
        self.range.after.clone_from(&history.key);
        history.versions.reverse();
        history.versions.sort_by_key(|object| (object.is_latest(), object.modified));
        Ok(Some(history))
    }

    /// Whether it is known that nothing follows.
    pub fn has_ended(&self) -> bool {
        self.listed.is_empty() && self.left.is_empty()
    }

    /// Lists a page of `span`, and puts what is left of it back.
    async fn fetch(&mut self, span: Span) -> Result<()> {
        let page = match self.ask(&span).await {
            // It has no key that begins so.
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
            return Err(Error::Answer { operation: "the listing", what: "an end" });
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

    async fn ask(&self, span: &Span) -> Result<Page> {
        // A few more, which tell that the last key has no further versions.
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
        // Stores differ in whether they repeat where they were told to begin.
        let is_repeated = if object.is_some() { key == self.range.after } else { key <= self.range.after };
        match self.listed.back_mut().filter(|last| last.key == key) {
            Some(last) => last.versions.extend(object),
            None if is_repeated => {}
            None => self.listed.push_back(History { key, versions: object.into_iter().collect() }),
        }
    }
}

/// Keys that one listing covers.
struct Span {
    prefix: String,
    /// The parameters that say where it begins.
    from: String,
    /// Whether only the key is meant that equals the prefix.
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

    /// The keys with `prefix` behind `marker`, the last span first. `version` continues the versions of the marker.
    fn spans_behind(&self, prefix: &str, marker: &str, version: &str) -> Vec<Span> {
        let Some(rest) = marker.strip_prefix(prefix) else {
            return if marker < prefix { vec![self.span(prefix, "", "")] } else { Vec::new() };
        };
        let is_folded = match self.delimiter.as_deref() {
            None => false,
            Some("/") => true,
            // Its common prefixes do not end where folders do.
            Some(_) => return vec![self.span(prefix, marker, version)],
        };
        let (mut spans, mut folder) = (Vec::new(), prefix);
        for slash in rest.match_indices('/').map(|(at, _)| prefix.len() + at) {
            // The least name behind all of the next folder, as `0` follows the slash.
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
