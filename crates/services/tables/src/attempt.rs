//! [`Attempt`]: one optimistic transaction on a catalog (decision 0067, rules 4 to 6).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use encryption::Protection;
use env::Env;
use futures_util::TryStreamExt;
use meta::level::FeatureLevel;
use meta::warehouse::{PREFIX, RECORD_TYPE, WAREHOUSE_KEY, starts_as_record};
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::bucket::Bucket;
use store::change::{Change, ChangeError, Condition, Put};
use store::list::{ListPage, ListRequest};
use store::{ByteRange, GetRequest, ObjectReader, PutRequest, Store};

use crate::catalog::Catalog;
use crate::error::{Error, Result};
use crate::location::BucketNames;
use crate::memory::Memory;
use crate::name::Collection;
use crate::record::{self, Namespace, Warehouse};
use crate::uuids::UuidCache;
use crate::vacated::Moves;

const CONTENT_TYPE: &str = "content-type";

/// The user metadata that marks the records and files of the catalog, and the feature level from which all have it.
pub(crate) const WRITER: &str = "stonecrop-writer";
const WRITER_LEVEL: FeatureLevel = 9;

/// Each record and each absence that an attempt reads becomes a condition of its change.
pub(crate) struct Attempt<'a> {
    pub(crate) env: &'a Env,
    pub(crate) store: &'a Store,
    pub(crate) memory: &'a Memory,
    pub(crate) uuids: &'a UuidCache,
    /// The bucket, with the epoch that it had before the first read.
    pub(crate) bucket: Bucket,
    pub(crate) names: BucketNames,
    pub(crate) has_catalog: bool,
    pub(crate) protection: Option<Protection>,
    pub(crate) change: Change,
    pub(crate) moves: Moves,
    lacks_key: AtomicBool,
    /// The records that several tables share, and that were read under a key that `protection` does not use.
    under_former_key: BTreeMap<String, Bytes>,
}

impl<'a> Attempt<'a> {
    /// Starts an attempt without reading anything.
    pub(crate) fn new(catalog: &'a Catalog, memory: &'a Memory, bucket: Bucket) -> Self {
        let names = BucketNames { home: bucket.name.clone(), present: bucket.name.clone() };
        let Catalog { env, store, uuids, .. } = catalog;
        let (change, moves, lacks_key, under_former_key) = Default::default();
        Self {
            env,
            store,
            memory,
            uuids,
            bucket,
            names,
            has_catalog: false,
            protection: None,
            change,
            moves,
            lacks_key,
            under_former_key,
        }
    }

    /// Starts a separate attempt that reads the bucket or one of its snapshots, under the same names.
    pub(crate) fn for_reading(&self, bucket: Bucket) -> Self {
        let (change, moves, lacks_key, under_former_key) = Default::default();
        Self {
            bucket,
            names: self.names.clone(),
            protection: None,
            change,
            moves,
            lacks_key,
            under_former_key,
            ..*self
        }
    }

    /// Returns whether a read has failed because this node lacks the object's encryption key. The request's error
    /// may not show this, because a transaction reports only its first refusal.
    pub(crate) fn lacks_key(&self) -> bool {
        self.lacks_key.load(Ordering::Relaxed)
    }

    /// Reads whether the bucket has a catalog, and its home name.
    pub(crate) async fn read_warehouse(&mut self) -> Result<()> {
        if let Some(Warehouse { home }) = self.read(WAREHOUSE_KEY).await? {
            (self.names.home, self.has_catalog) = (home, true);
        }
        Ok(())
    }

    /// Fails if a bucket without a catalog has a copy of one that has lost its content type, and would appear empty.
    pub(crate) async fn check_no_untyped_catalog(&self) -> Result<()> {
        let is_untyped = |reader: &ObjectReader| {
            reader.object.size <= record::SIZE_MAX as u64
                && reader.object.headers.get(CONTENT_TYPE).is_none_or(|found| found != RECORD_TYPE)
        };
        let Some(reader) = self.open(WAREHOUSE_KEY).await?.filter(is_untyped) else { return Ok(()) };
        if !starts_as_record(&self.collect(WAREHOUSE_KEY, reader, record::SIZE_MAX).await?) {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "The objects below {PREFIX} are a copy of a catalog, but have lost their content type. Download them and \
             upload them again, or give them the content type {RECORD_TYPE}"
        )))
    }

    pub(crate) async fn read<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>> {
        let decode = |json: Bytes| record::decode(&json).map_err(|error| error.in_file(key));
        match self.read_record(key).await.and_then(|json| json.map(decode).transpose()) {
            Err(Error::Invalid(reason)) if self.bucket.snapshot_of.is_none() => Err(Error::Invalid(format!(
                "{}. {}Only if this record of {} is lost for good, take a snapshot to keep it, delete it through S3, \
                 and restore from an earlier snapshot",
                reason.trim_end_matches('.'),
                if self.lacks_key() { "Make the key available to every node. " } else { "" },
                self.bucket.name
            ))),
            read => read,
        }
    }

    /// Without a catalog, the keys below the reserved prefix are ordinary objects.
    async fn read_record(&mut self, key: &str) -> Result<Option<Bytes>> {
        if !self.has_catalog && key != WAREHOUSE_KEY {
            return Ok(None);
        }
        let Some(reader) = self.open(key).await? else {
            self.change.conditions.push(Condition::Absent(key.to_owned()));
            return Ok(None);
        };
        self.change.conditions.push(Condition::Etag(key.to_owned(), reader.object.etag.clone()));
        if reader.object.headers.get(CONTENT_TYPE).is_some_and(|found| found == RECORD_TYPE) {
            let has_former_key = self.store.keys().needs_former_key(&reader.object, self.protection.as_ref());
            let json = self.collect(key, reader, record::SIZE_MAX).await?;
            if has_former_key && (key == WAREHOUSE_KEY || key.starts_with(&Collection::Namespaces.prefix(&[])?)) {
                self.under_former_key.insert(key.to_owned(), json.clone());
            }
            return Ok(Some(json));
        }
        let damaged = || Error::Invalid(format!("its content type is not {RECORD_TYPE}")).in_file(key);
        if self.has_catalog { Err(damaged()) } else { Ok(None) }
    }

    /// Reads a file of a table. The table's record guards it, so it adds no condition.
    pub(crate) async fn read_file(&self, key: &str, size_max: usize) -> Result<Bytes> {
        self.collect(key, self.open(key).await?.ok_or_else(|| self.missing(key))?, size_max).await
    }

    /// Reads a part of a file.
    pub(crate) async fn read_range(&self, key: &str, range: ByteRange, size_max: usize) -> Result<Bytes> {
        let reader = self.open_range(key, Some(range)).await?;
        self.collect(key, reader.ok_or_else(|| self.missing(key))?, size_max).await
    }

    /// Returns the error for a file that does not exist.
    pub(crate) fn missing(&self, key: &str) -> Error {
        const ADVICE: &str = ". If it is new, write it with the credentials that the catalog vends";
        let advice = if self.names.differ() { ADVICE } else { "" };
        Error::Invalid(format!("The file {key} does not exist in the bucket {}{advice}", self.bucket.name))
    }

    /// Lists the first keys below `prefix`. It adds no condition.
    pub(crate) async fn list(&self, prefix: &str, limit: usize) -> Result<ListPage> {
        let request = ListRequest { prefix: prefix.to_owned(), limit, ..ListRequest::default() };
        Ok(self.store.listings().objects(&self.bucket, &request).await?)
    }

    /// Returns whether the change deletes each key that starts with `prefix`, and makes that a condition if so.
    pub(crate) async fn is_empty(&mut self, prefix: &str) -> Result<bool> {
        let deleted: BTreeSet<_> = self.change.deletes.iter().filter(|key| key.starts_with(prefix)).collect();
        let is_empty = self.list(prefix, deleted.len() + 1).await?.objects.iter().all(|it| deleted.contains(&it.key));
        self.change.conditions.extend(is_empty.then(|| Condition::EmptyPrefix(prefix.to_owned())));
        Ok(is_empty)
    }

    pub(crate) fn write(&mut self, key: String, record: &impl Serialize) -> Result<()> {
        let json = record::encode(record, self.env.random_u128())?;
        self.write_file(key, RECORD_TYPE, json.into());
        Ok(())
    }

    /// Makes a change that writes anything also rewrite the shared records that it has read under a former key. They
    /// rarely change, so all tables would otherwise need that key for as long as the catalog exists.
    pub(crate) fn renew_shared_records(&mut self) -> Result<()> {
        for (key, json) in std::mem::take(&mut self.under_former_key) {
            let Change { puts, deletes, .. } = &self.change;
            if puts.is_empty() || deletes.contains(&key) || puts.iter().any(|put| put.key == key) {
                continue;
            }
            if key == WAREHOUSE_KEY {
                self.write(key, &record::decode::<Warehouse>(&json)?)?;
            } else {
                self.write(key, &record::decode::<Namespace>(&json)?)?;
            }
        }
        Ok(())
    }

    pub(crate) fn write_file(&mut self, key: String, content_type: &str, body: Bytes) {
        let headers = [(CONTENT_TYPE.to_owned(), content_type.to_owned())].into();
        let mut request = PutRequest { headers, protection: self.protection.clone(), ..PutRequest::default() };
        if self.store.require_level(WRITER_LEVEL).is_ok() {
            request.user_metadata.insert(WRITER.to_owned(), "catalog".to_owned());
        }
        self.change.puts.push(Put { key, request, body });
    }

    /// Generates a UUID of version 4.
    pub(crate) fn new_uuid(&self) -> String {
        let hex = format!("{:032x}", self.env.random_u128() & !(0xf << 76 | 0b11 << 62) | 4 << 76 | 0b10 << 62);
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    }

    /// Returns whether all records that were read are unchanged.
    pub(crate) async fn is_current(&self) -> Result<bool> {
        for condition in &self.change.conditions {
            let (key, etag) = match condition {
                Condition::Etag(key, etag) => (key, Some(etag.clone())),
                Condition::Absent(key) => (key, None),
                _ => continue,
            };
            if self.open(key).await?.map(|reader| reader.object.etag) != etag {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Applies the change. Returns `false` if another change came first, so that this one has had no effect.
    pub(crate) async fn commit(self) -> Result<bool> {
        if self.change.puts.is_empty() && self.change.deletes.is_empty() {
            return self.is_current().await;
        }
        match Box::pin(self.store.warehouses().apply(&self.bucket, self.change)).await {
            Ok(()) => Ok(true),
            Err(ChangeError::Conflict) => Ok(false),
            Err(ChangeError::Failed(error)) => Err(error.into()),
            Err(ChangeError::Unknown(error)) => Err(Error::OutcomeUnknown(error.to_string())),
        }
    }

    pub(crate) async fn open(&self, key: &str) -> Result<Option<ObjectReader>> {
        self.open_range(key, None).await
    }

    async fn open_range(&self, key: &str, range: Option<ByteRange>) -> Result<Option<ObjectReader>> {
        let request = GetRequest { range, ..GetRequest::default() };
        let opened = Box::pin(self.store.get_object(&self.bucket, key, request)).await;
        if matches!(opened, Err(store::Error::Key(encryption::Error::NoSuchKey { .. }))) {
            self.lacks_key.store(true, Ordering::Relaxed);
        }
        match opened {
            Err(store::Error::NoSuchKey | store::Error::KeyDeleted(_)) => Ok(None),
            opened => opened.map(Some).map_err(|error| Error::from(error).in_file(key)),
        }
    }

    async fn collect(&self, key: &str, mut reader: ObjectReader, size_max: usize) -> Result<Bytes> {
        let size = usize::try_from(reader.range.end - reader.range.start).ok().filter(|size| *size <= size_max);
        let size = size.ok_or_else(|| Error::Invalid(format!("it is larger than {size_max} bytes")).in_file(key))?;
        let mut content = self.memory.reserve(size)?.hold(Vec::with_capacity(size));
        while let Some(chunk) = reader.body.try_next().await? {
            content.value.extend_from_slice(&chunk);
        }
        Ok(Bytes::from_owner(content))
    }
}
