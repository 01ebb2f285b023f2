//! [`RemoteBucket`]: lists and reads the source bucket of a shadow with S3 requests.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use encryption::{KeyUse, MANAGED_KEY, Protection};
use env::Env;
use futures_util::future::BoxFuture;
use futures_util::stream;
use s3_client::{Details, Download, Histories, KeyRange, Object, ObjectName, Service, Verifier};
use store::list::{ListPage, ListRequest, ListedObject};
use store::object::{LegalHold, Retention, RetentionMode, VersionLock};
use store::read::get::ObjectBody;
use store::shadow::{History, HistoryPage, SourceBucket, SourceVersion};
use store::{Error, Etag, PutRequest, Result};

use crate::error::failure;

/// The timeout for the migration source to send a listing page, response headers, or each chunk of a body.
const TIMEOUT: Duration = Duration::from_secs(25);
/// A page of the migration source's version listing ends after the key with which it reaches this many versions.
const PAGE_VERSIONS_MAX: usize = 10_000;
const MISMATCH: &str = "an object does not match its checksum or ETag. If the ETags of the migration source are not \
                        MD5 digests, start the server with --shadow-opaque-etags";

/// The source bucket of a shadow, in an S3 service.
pub(crate) struct RemoteBucket {
    pub(crate) env: Env,
    pub(crate) service: Service,
    pub(crate) name: String,
    pub(crate) is_versioned: bool,
    /// Whether the shadow bucket has object lock, as it does if the source has.
    pub(crate) has_lock: bool,
    /// The default encryption of the shadow bucket.
    pub(crate) protection: Option<Protection>,
}

impl SourceBucket for RemoteBucket {
    fn list<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<ListPage>> {
        Box::pin(async move {
            let HistoryPage { histories, common_prefixes, next } = self.page(range(request), request.limit).await?;
            let listed = |History { key, mut versions }| {
                let SourceVersion { size, modified, etag, .. } = versions.pop()?;
                Some(ListedObject { key, size, modified, etag: etag?, checksum: None, storage_class: None })
            };
            Ok(ListPage { objects: histories.into_iter().filter_map(listed).collect(), common_prefixes, next })
        })
    }

    fn histories<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<HistoryPage>> {
        Box::pin(self.page(KeyRange { with_versions: self.is_versioned, ..range(request) }, request.limit))
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        version: &'a SourceVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<(PutRequest, ObjectBody)>> {
        Box::pin(async move {
            let name = ObjectName { bucket: &self.name, key, version: version.id.as_deref() };
            let (is_whole, etag) = (range == (0..version.size), version.etag.as_ref().map(Etag::to_string));
            // A one-byte GET replaces a HEAD, because some stores omit the tag count from a HEAD response.
            let asked = if is_whole || !range.is_empty() { range.clone() } else { 0..1 };
            let get = self.service.get(name, (!is_whole).then_some(asked.clone()), etag.as_deref());
            let (found, download) = in_time(&self.env, get).await?;
            if found.size != asked.end - asked.start || Some(&found.etag) != etag.as_ref() {
                return Err(Error::MigrationSource("an object's size or ETag differs from the listing".to_owned()));
            }
            let mut details = in_time(&self.env, self.service.details_with_tags(name, &found)).await?;
            if self.has_lock {
                in_time(&self.env, self.service.require_locks(name, &mut details)).await?;
            }
            let mut request = self.put_request(&details);
            if found.has_restricting_kms() && matches!(request.protection, Some(Protection::S3)) {
                // SSE-S3 would admit anonymous readers of a public bucket.
                let managed = KeyUse { key_id: MANAGED_KEY.to_owned(), context: None, bucket_key: false };
                request.protection = Some(Protection::Kms(managed));
            }
            request.expected.size = Some(version.size);
            let mut verifier = None;
            if is_whole {
                verifier = Verifier::of(&self.service, name, &found).await.map_err(failure)?;
            }
            let body = Verified { env: self.env.clone(), download, left: range.end - range.start, verifier };
            Ok((request, Box::pin(stream::try_unfold(body, Verified::next)) as ObjectBody))
        })
    }
}

impl RemoteBucket {
    /// Fails if the bucket cannot be listed, or if the tags or locks of its first key cannot be read.
    pub(crate) async fn check(&self) -> Result<()> {
        let page = self.histories(&ListRequest { limit: 1, ..ListRequest::default() }).await?;
        let Some(History { key, versions }) = page.histories.first() else { return Ok(()) };
        let Some(version) = versions.iter().find(|version| version.etag.is_some()) else { return Ok(()) };
        let name = ObjectName { bucket: &self.name, key, version: version.id.as_deref() };
        let reading = async {
            if self.has_lock {
                self.service.require_locks(name, &mut Details::default()).await?;
            }
            self.service.require_tags(name).await
        };
        // Any other failure concerns only this key, and is reported when it is copied.
        let checked = async { reading.await.err().filter(is_withheld).map_or(Ok(()), Err) };
        in_time(&self.env, checked).await
    }

    async fn page(&self, range: KeyRange, limit: usize) -> Result<HistoryPage> {
        let mut listing = Histories::new(&self.service, &self.name, range);
        let (mut page, mut count) = (HistoryPage::default(), 0);
        while page.histories.len() + page.common_prefixes.len() < limit
            && count < PAGE_VERSIONS_MAX
            && let Some(s3_client::History { key, versions }) = in_time(&self.env, listing.next()).await?
        {
            page.next = Some(key.clone());
            count += versions.len();
            match versions.iter().map(source_version).collect::<Result<Vec<_>>>()? {
                versions if versions.is_empty() => page.common_prefixes.push(key),
                versions => page.histories.push(History { key, versions }),
            }
        }
        page.next.take_if(|_| listing.has_ended());
        Ok(page)
    }

    fn put_request(&self, details: &Details) -> PutRequest {
        let retention = details.retention.as_ref().map(|(mode, until)| {
            let mode = if mode == "COMPLIANCE" { RetentionMode::Compliance } else { RetentionMode::Governance };
            Retention { mode, until: *until }
        });
        let mut request = PutRequest {
            storage_class: details.storage_class.clone(),
            tags: details.tags.clone(),
            protection: self.protection.clone().or(details.is_encrypted.then_some(Protection::S3)),
            lock: VersionLock { retention, hold: details.is_held.then_some(LegalHold::On) },
            ..PutRequest::default()
        };
        for (name, value) in &details.attributes {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            match name.as_str().strip_prefix("x-amz-meta-") {
                Some(name) => request.user_metadata.insert(name.to_owned(), value),
                None => request.headers.insert(name.to_string(), value),
            };
        }
        request
    }
}

/// A body whose last chunk is released only if the whole content matches the source's checksum or ETag.
struct Verified {
    env: Env,
    download: Download,
    left: u64,
    verifier: Option<Verifier>,
}

impl Verified {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>> {
        let piece = in_time(&self.env, self.download.next()).await?;
        let Some(piece) = piece.filter(|_| 0 < self.left) else { return Ok(None) };
        self.left = self.left.saturating_sub(piece.len() as u64);
        if let Some(verifier) = &mut self.verifier {
            verifier.add(&piece);
        }
        if self.verifier.take_if(|_| self.left == 0).is_some_and(|verifier| !verifier.matches()) {
            return Err(Error::MigrationSource(MISMATCH.to_owned()));
        }
        Ok(Some((piece, self)))
    }
}

/// Awaits a response from the migration source, with a timeout that is shorter than that of this server's S3 clients.
pub(crate) async fn in_time<T>(env: &Env, response: impl Future<Output = s3_client::Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        response = response => response.map_err(failure),
        () = env.clock.sleep(TIMEOUT) => Err(failure(s3_client::Error::Silent)),
    }
}

fn is_withheld(error: &s3_client::Error) -> bool {
    matches!(error, s3_client::Error::Withheld { .. })
}

fn range(request: &ListRequest) -> KeyRange {
    let ListRequest { prefix, delimiter, after, limit } = request.clone();
    KeyRange { prefix, delimiter, after, with_versions: false, expected: Some(limit) }
}

fn source_version(object: &Object) -> Result<SourceVersion> {
    let parse =
        || Etag::parse(&object.etag).ok_or_else(|| Error::MigrationSource("an object has no valid ETag".to_owned()));
    let (id, etag) = (object.version_id().map(str::to_owned), (!object.is_marker()).then(parse).transpose()?);
    Ok(SourceVersion { id, modified: object.modified, size: object.size, etag })
}
