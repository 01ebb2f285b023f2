//! [`VolumeSource`]: the drives of a stopped MinIO as the [`Source`] of an import.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use env::Env;
use futures_util::stream;
use minio_volume::{Bucket, Key, Keys, Volume};
use s3_wire::xml::Element;
use tokio::sync::Semaphore;

use super::Import;
use super::report::Report;
use super::settings::Setting;
use super::source::{Export, Reading, Source, SourceKey, SourceKeys};
use super::volume_key::{VolumeBucket, VolumeKey};
use crate::commands::minio_export::Archive;
use crate::{Error, Result};

/// The maximum number of bodies that are read at once. Each holds a file and a block of every drive in its set.
const BODIES_AT_ONCE: usize = 16;

/// The limits of the keys that one blocking call lists. Their records can contain data.
const BATCH_KEYS_MAX: usize = 256;
const BATCH_SIZE_MAX: u64 = 8 << 20;

/// A migration source that is read from MinIO's files.
pub(super) struct VolumeSource {
    env: Env,
    volume: Volume,
    buckets: BTreeMap<String, Bucket>,
    root_user: Option<String>,
    readers: Arc<Semaphore>,
}

impl VolumeSource {
    /// Reads the buckets of `volume`. A volume does not record the name of its `root_user`.
    pub(super) async fn open(env: &Env, volume: Volume, root_user: Option<String>) -> Result<Self> {
        let reader = volume.clone();
        let buckets = env.blocking(move || reader.served_buckets()).await?;
        let buckets = buckets.into_iter().map(|bucket| (bucket.name.clone(), bucket)).collect();
        Ok(Self { env: env.clone(), volume, buckets, root_user, readers: Arc::new(Semaphore::new(BODIES_AT_ONCE)) })
    }

    fn bucket(&self, name: &str) -> Result<&Bucket> {
        let missing = || Error::Refused { place: self.shown(name), message: "there is no such bucket".to_owned() };
        self.buckets.get(name).ok_or_else(missing)
    }
}

impl Source for VolumeSource {
    fn shown(&self, bucket: &str) -> String {
        format!("{bucket} in MinIO's volume")
    }

    fn root_user(&self) -> Option<String> {
        self.root_user.clone()
    }

    fn is_minio<'a>(&'a self, _bucket: Option<&'a str>) -> Reading<'a, bool> {
        Box::pin(async { Ok(true) })
    }

    fn export<'a>(&'a self, import: &'a Import, export: Export) -> Reading<'a, Option<Archive>> {
        Box::pin(async move {
            let files = match export {
                Export::Identities => {
                    let volume = self.volume.clone();
                    let identities = self.env.blocking(move || volume.identities()).await?;
                    import.report.surveyed(&identities.findings)?;
                    identities.files
                }
                Export::Buckets => {
                    let files = self.buckets.values().flat_map(|Bucket { name, documents, .. }| {
                        documents.iter().map(move |(file, content)| (format!("{name}/{file}"), content.clone()))
                    });
                    files.collect()
                }
            };
            Ok(Some(Archive::new(files)))
        })
    }

    fn buckets(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async move { Ok(self.buckets.keys().cloned().collect()) })
    }

    fn open_bucket<'a>(&'a self, report: &'a Report, bucket: &'a str) -> Reading<'a, (bool, bool)> {
        Box::pin(async move {
            let bucket = self.bucket(bucket)?;
            report.surveyed(&bucket.findings)?;
            let has = |file: &str, root: &'static str, field: &'static str| {
                let root = bucket.documents.get(file).and_then(|document| Element::parse(document, root).ok());
                root.is_some_and(|root| root.children(field).any(|value| !value.text().is_empty()))
            };
            let is_versioned = has("versioning.xml", "VersioningConfiguration", "Status");
            Ok((is_versioned, has("object-lock.xml", "ObjectLockConfiguration", "ObjectLockEnabled")))
        })
    }

    fn setting<'a>(&'a self, bucket: &'a str, setting: &'a Setting) -> Reading<'a, Option<Bytes>> {
        Box::pin(async move {
            let documents = &self.bucket(bucket)?.documents;
            Ok(setting.file.and_then(|file| documents.get(file)).cloned().map(Bytes::from))
        })
    }

    fn keys(&self, bucket: &str, is_versioned: bool) -> SourceKeys {
        let start = (self.volume.keys(bucket), VecDeque::<Key>::new());
        let env = self.env.clone();
        let has = |file: &str| self.bucket(bucket).is_ok_and(|found| found.documents.contains_key(file));
        let bucket = Arc::new(VolumeBucket {
            volume: self.volume.clone(),
            name: bucket.to_owned(),
            is_versioned,
            has_lock: has("object-lock.xml"),
            has_default_encryption: has("bucket-encryption.xml"),
            readers: self.readers.clone(),
        });
        Box::pin(stream::try_unfold(start, move |(keys, batch)| {
            let (env, bucket) = (env.clone(), bucket.clone());
            async move {
                let (keys, mut batch) =
                    if batch.is_empty() { env.blocking(move || read_batch(keys)).await? } else { (keys, batch) };
                let Some(key) = batch.pop_front() else { return Ok::<_, Error>(None) };
                let key: Box<dyn SourceKey> = Box::new(VolumeKey::new(bucket, key));
                Ok(Some((key, (keys, batch))))
            }
        }))
    }
}

/// Lists the next keys. The batch is empty only at the end. Blocks.
fn read_batch(mut keys: Keys) -> Result<(Keys, VecDeque<Key>)> {
    let mut batch = VecDeque::new();
    let mut size = 0;
    while batch.len() < BATCH_KEYS_MAX && size < BATCH_SIZE_MAX {
        let Some(key) = keys.next().transpose()? else { break };
        size += key.versions.iter().map(|version| version.size.clamp(1 << 10, 1 << 20)).sum::<u64>();
        batch.push_back(key);
    }
    Ok((keys, batch))
}
