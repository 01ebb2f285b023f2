//! Replication to any S3 service: current objects with their metadata and tags, and deletions.
//!
//! A plain S3 bucket cannot be made read-only. Instead, each replicated object carries an ownership mark in its user
//! metadata. An object without the mark is never replaced or deleted. The binding is stored as a separate object.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use env::Clock;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue};
use replication_client::{Bytestream, Failures, Peer, Source};
use replication_wire::message;
use replication_wire::protocol::FencingToken;
use s3_client::{Checksum, ChecksumKind, Details, Histories, KeyRange, ObjectName, Part, Upload};
use store::bucket::Bucket;
use store::list::ListRequest;
use store::snapshot::KeySelection;
use store::{GetRequest, Object};
use tokio::sync::Semaphore;

use crate::error::{Error, Result};
use crate::losses::KEPT;
use crate::source::Selection;

pub(crate) const BINDING_KEY: &str = ".stonecrop-replica";
/// The metadata header that marks an object at a plain S3 target as replicated from a source. Its value is the source's
/// id and a hash of the ETag, size, metadata and tags.
const MARK: &str = "x-amz-meta-stonecrop-source";
const PAGE_SIZE: usize = 1000;
const KEYS_AT_ONCE: usize = 16;
const PART_SIZE_MIN: u64 = 8 << 20;
const PART_COUNT_MAX: u64 = 10_000;
/// The memory budget for the uploads of one replication round. A single larger part may exceed it.
const MEMORY_MIB: u16 = 32;
/// The tolerance for comparing the modification times of two objects at the target, whose servers have several clocks.
const DATE_ERROR_MILLIS: u64 = 60_000;
/// How long an upload that has sent parts waits for an unreachable target.
const OUTAGE_MAX: Duration = Duration::from_secs(15 * 60);
/// How long it retries a part whose connections break. That fault may concern only this object, and delays the round.
const BREAKS_MAX: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// One replication round to a plain S3 service.
pub(crate) struct PlainCopy<'a> {
    clock: &'a dyn Clock,
    source: &'a Selection<'a>,
    target: &'a Peer,
    binding: FencingToken,
    memory: Semaphore,
}

pub(crate) async fn read_binding(target: &Peer) -> Result<Option<FencingToken>> {
    let stored = match target.service.fetch(object_name(target, BINDING_KEY), None).await {
        Err(error) if error.has_code(&["NoSuchKey"]) => return Ok(None),
        found => found?,
    };
    let foreign = Error::Invalid("the object .stonecrop-replica at the target is not a valid replication marker");
    message::decode(&stored).map(Some).map_err(|_| foreign)
}

pub(crate) async fn write_binding(target: &Peer, binding: FencingToken) -> Result<()> {
    put(target, BINDING_KEY, message::encode(&binding).into(), HeaderMap::new()).await
}

impl<'a> PlainCopy<'a> {
    pub(crate) fn new(
        clock: &'a dyn Clock,
        source: &'a Selection<'a>,
        target: &'a Peer,
        binding: FencingToken,
    ) -> Self {
        Self { clock, source, target, binding, memory: Semaphore::new(MEMORY_MIB.into()) }
    }

    /// Reconciles the keys that have changed since the last replicated state (the base). Does nothing without a base.
    pub(crate) async fn changes(&self) -> Result<Failures> {
        let Selection { store, bucket, span, .. } = self.source;
        let Some(base) = &span.from else { return Ok(Failures::default()) };
        let mut failures = self.changes_since(&store.snapshots().find(bucket, base).await?.bucket).await?;
        if self.source.owners.has_others() {
            self.acl_changes(&mut failures).await?;
        }
        Ok(failures)
    }

    /// Reconciles the keys of which only the ACL has changed since the base. A diff of snapshots omits them.
    async fn acl_changes(&self, failures: &mut Failures) -> Result<()> {
        let mut after = None;
        loop {
            let page = self.source.page(after).await?;
            let both = page.changes.into_iter().filter_map(|change| change.before.zip(change.after));
            let changed = both.filter(|(old, new)| old.is_same(new) && old.local.acl != new.local.acl);
            self.settle_all(changed.map(|(_, new)| new.name.key).collect(), failures).await?;
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn changes_since(&self, earlier: &Bucket) -> Result<Failures> {
        let (Selection { store, snapshot, .. }, mut failures, mut after) = (self.source, Failures::default(), None);
        loop {
            let keys = KeySelection::Page { prefix: String::new(), after, limit: PAGE_SIZE };
            let page = store.snapshots().diff(earlier, snapshot, keys).await?;
            self.settle_all(page.changes.into_iter().map(|change| change.key).collect(), &mut failures).await?;
            after = page.next;
            if after.is_none() {
                return Ok(failures);
            }
        }
    }

    /// Reconciles the changed keys, then compares the full listings of both sides. This runs in the first round, after
    /// an incomplete round, and once a day.
    ///
    /// An incomplete round may have sent changes that the source has reverted since. `incomplete` is the snapshot of
    /// the last such round, and `base_age_millis` is the time since the last complete one.
    pub(crate) async fn all(&self, incomplete: Option<&Bucket>, base_age_millis: u64) -> Result<Failures> {
        let mut failures = self.changes().await?;
        if 0 < failures.count {
            // Listing the target in every round would be costly. The listing after the last failure reports any key
            // that fails here.
            if let Some(incomplete) = incomplete {
                self.changes_since(incomplete).await?;
            }
            return Ok(failures);
        }
        // This round has written the binding, so its date is the present on the target's clock.
        let now = self.target.service.head(object_name(self.target, BINDING_KEY)).await?.modified.0;
        let verified_until = now.saturating_sub(base_age_millis.saturating_add(DATE_ERROR_MILLIS));
        let mut listing = Histories::new(&self.target.service, &self.target.bucket, KeyRange::default());
        let (mut theirs, mut next) = (listing.next().await?, Some(String::new()));
        while let Some(after) = next {
            let request = ListRequest { after, limit: PAGE_SIZE, ..ListRequest::default() };
            let page = self.source.store.listings().objects(&self.source.snapshot, &request).await?;
            let mut ours: BTreeMap<_, _> =
                page.objects.into_iter().map(|it| (it.key, (it.size, it.etag.to_string()))).collect();
            let mut doubtful = Vec::new();
            next = page.next;
            while let Some(mut listed) = theirs.take_if(|it| next.as_ref().is_none_or(|last| it.key <= *last)) {
                // A listing shows neither metadata nor tags, so an object that is newer than the base is checked
                // individually. Without a base, every key is.
                let verified = listed.versions.pop().filter(|it| it.modified.0 < verified_until);
                let is_alike =
                    ours.remove(&listed.key).is_some_and(|ours| Some(ours) == verified.map(|it| (it.size, it.etag)));
                doubtful.extend((!is_alike || self.source.span.from.is_none()).then_some(listed.key));
                if PAGE_SIZE <= doubtful.len() {
                    self.settle_all(std::mem::take(&mut doubtful), &mut failures).await?;
                }
                theirs = listing.next().await?;
            }
            self.settle_all(ours.into_keys().chain(doubtful).collect(), &mut failures).await?;
        }
        Ok(failures)
    }

    async fn settle_all(&self, keys: Vec<String>, failures: &mut Failures) -> Result<()> {
        if !keys.is_empty() && read_binding(self.target).await? != Some(self.binding) {
            return Err(replication_client::Error::Unbound.into());
        }
        let work: Vec<_> = keys.into_iter().map(|key| async move { (self.settle(&key).await, key) }.boxed()).collect();
        let mut settled = stream::iter(work).buffer_unordered(KEYS_AT_ONCE);
        while let Some((outcome, key)) = settled.next().await {
            match outcome {
                Ok(()) => {}
                Err(Error::Peer(replication_client::Error::Request(
                    error @ (s3_client::Error::Connect { .. } | s3_client::Error::Silent),
                ))) => {
                    return Err(error.into());
                }
                Err(error) => failures.add(&key, &error.to_string()),
            }
        }
        Ok(())
    }

    /// Reconciles one key of the target with the source snapshot.
    async fn settle(&self, key: &str) -> Result<()> {
        let (Selection { store, snapshot, rules, .. }, name) = (self.source, object_name(self.target, key));
        let Some(rule) = rules.of_key(key).filter(|_| key != BINDING_KEY) else { return Ok(()) };
        let (wanted, deletes) = match store.head_object(snapshot, key, None).await {
            Err(store::Error::NoSuchKey) => (None, rule.removes),
            Err(store::Error::KeyDeleted(_)) => (None, rule.sends_markers),
            found => (Some(found?), false),
        };
        let had = match self.target.service.head(name).await {
            Err(error) if error.is_not_found() => None,
            found => Some(found?),
        };
        let own = format!("{:016x}-", self.binding.holder());
        let mark =
            had.as_ref().and_then(|had| had.headers.get(MARK)?.to_str().ok()).filter(|mark| mark.starts_with(&own));
        let Some(wanted) = wanted else {
            if let Some(had) = had.as_ref().filter(|_| mark.is_some() && deletes) {
                self.check_dispensable(had.size).await?;
                self.target.service.delete(name).await?;
            }
            return Ok(());
        };
        let (etag, Object { size, headers, user_metadata, tags, .. }) = (wanted.etag.to_string(), &wanted);
        let hash = blake3::hash(&message::encode(&(&etag, size, headers, user_metadata, tags)));
        let new_mark = format!("{own}{}", &hash.to_hex()[..32]);
        let is_skipped = store.keys().check_customer_key(&wanted, None).await.is_err();
        if !is_skipped && wanted.acl.as_deref().and_then(|stored| self.source.owners.acl(stored)).is_some() {
            return Err(Error::Invalid(if mark.is_some() {
                "the object is now private to another account, but the plain target has a copy: delete the object, or \
                 disable the ACLs of the bucket"
            } else {
                "the object is private to another account, which a plain target cannot record: disable the ACLs of the \
                 bucket"
            }));
        }
        match (&had, mark) {
            // The upload may have stored the object without its tags. The key fails until the target accepts them.
            (Some(had), Some(mark))
                if mark == new_mark && !tags.is_empty() && !had.headers.contains_key("x-amz-tagging-count") =>
            {
                Ok(self.target.service.ensure_tags(name, tags).await?)
            }
            _ if is_skipped || mark == Some(&new_mark) => Ok(()),
            (Some(had), None) if (had.size, &had.etag) == (*size, &etag) => Ok(()),
            (Some(_), None) => {
                Err(Error::Invalid("another client has written this key at the target: delete the object there"))
            }
            _ => {
                if let Some(had) = &had {
                    self.check_dispensable(had.size).await?;
                }
                self.upload(key, *size, upload_headers(&wanted, new_mark)?).await
            }
        }
    }

    /// Fails if the target's object of this size may be the only good copy of a local version.
    async fn check_dispensable(&self, size: u64) -> Result<()> {
        if self.source.losses.include_size(size).await? { Err(Error::Invalid(KEPT)) } else { Ok(()) }
    }

    async fn upload(&self, key: &str, size: u64, headers: HeaderMap) -> Result<()> {
        let part_size = size.div_ceil(PART_COUNT_MAX).max(PART_SIZE_MIN);
        let mebibytes = u16::try_from(size.min(part_size) >> 20).map_or(MEMORY_MIB, |needed| needed.min(MEMORY_MIB));
        let _memory = self.memory.acquire_many(mebibytes.into()).await;
        let body = self.source.store.get_object(&self.source.snapshot, key, GetRequest::default()).await?.body;
        let body = self.source.limiter.clone().slow(body.map_err(replication_client::Error::of_source).boxed());
        let mut parts = Parts {
            body: body.fuse().boxed(),
            read: BytesMut::new(),
            size: usize::try_from(part_size).expect("a part is smaller than 1 GiB"),
        };
        if size <= part_size {
            return put(self.target, key, parts.next().await?, headers).await;
        }
        let upload = self.target.service.begin_upload(object_name(self.target, key), headers).await?;
        let sent = self.upload_parts(&upload, parts).await;
        if sent.is_err() {
            // A failure of the abort is ignored, so that the upload's own error is reported.
            drop(self.target.service.abort_upload(&upload).await);
        }
        sent
    }

    async fn upload_parts(&self, upload: &Upload, mut parts: Parts) -> Result<()> {
        let (mut sent, mut whole) = (Vec::new(), None::<Checksum>);
        for number in 1.. {
            let bytes = parts.next().await?;
            if bytes.is_empty() {
                break;
            }
            let sum = Checksum::of(ChecksumKind::Crc64Nvme, &bytes);
            whole = Some(whole.map_or(sum, |before| before.then(sum)));
            sent.push(self.put_part(upload, number, bytes, sum).await?);
        }
        Ok(self.target.service.complete_upload(upload, &sent, whole).await?)
    }

    /// Sends a part. After the first part, it waits out an interruption, because a new upload would send all again.
    async fn put_part(&self, upload: &Upload, number: u32, bytes: Bytes, sum: Checksum) -> Result<Part> {
        use s3_client::Error::{Connect, Http};

        let begun = self.clock.monotonic();
        let may_wait = |limit: Duration| 1 < number && self.clock.monotonic() < begun + limit;
        loop {
            match self.target.service.put_part(upload, number, bytes.clone(), sum).await {
                Err(Connect { .. }) if may_wait(OUTAGE_MAX) => {}
                Err(Http(_)) if may_wait(BREAKS_MAX) => {}
                sent => return Ok(sent?),
            }
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Splits a body into parts of equal size. The last part may be shorter.
struct Parts {
    body: Bytestream,
    read: BytesMut,
    size: usize,
}

impl Parts {
    /// Returns the next part, or no bytes after the last one.
    async fn next(&mut self) -> Result<Bytes> {
        while self.read.len() < self.size
            && let Some(chunk) = self.body.try_next().await?
        {
            self.read.extend_from_slice(&chunk);
        }
        Ok(self.read.split_to(self.size.min(self.read.len())).freeze())
    }
}

fn upload_headers(object: &Object, mark: String) -> Result<HeaderMap> {
    let metadata = object.user_metadata.iter().map(|(name, value)| (format!("x-amz-meta-{name}"), value.clone()));
    let mut attributes = HeaderMap::new();
    for (name, value) in object.headers.clone().into_iter().chain(metadata).chain([(MARK.to_owned(), mark)]) {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        let (name, value) = header.ok_or(Error::Invalid("the object's metadata cannot be sent as HTTP headers"))?;
        attributes.insert(name, value);
    }
    // The target would extract the object instead of storing it.
    attributes.remove(s3_wire::replica::SNOWBALL_EXTRACT);
    let (tags, is_encrypted) = (object.tags.clone(), object.encryption.is_some());
    let mut headers =
        Details { attributes, tags, retention: None, is_held: false, is_encrypted, storage_class: None }.headers()?;
    if object.kms_key().is_some() {
        // SSE-S3 would admit anonymous readers. Key ids have no meaning at another service, so it chooses the key.
        headers.insert("x-amz-server-side-encryption", HeaderValue::from_static("aws:kms"));
    }
    Ok(headers)
}

async fn put(target: &Peer, key: &str, body: Bytes, headers: HeaderMap) -> Result<()> {
    let sum = Checksum::of(ChecksumKind::Crc64Nvme, &body);
    Ok(target.service.put(object_name(target, key), body, headers, sum).await.map(drop)?)
}

fn object_name<'a>(target: &'a Peer, key: &'a str) -> ObjectName<'a> {
    ObjectName { bucket: &target.bucket, key, version: None }
}
