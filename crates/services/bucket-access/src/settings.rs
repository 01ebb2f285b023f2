//! The combined configuration of a bucket, cached until it changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bucket_config::{
    Abac, Acceleration, BucketEncryption, BucketPolicy, Cors, DefaultStorageClass, Document, Lifecycle, Logging,
    LoggingStatus, Payer, Tags, Website,
};
use encryption::Protection;
use iam::acl::Acl;
use iam::{ObjectOwnership, OriginPolicy, PublicAccessBlock, ResourcePolicies};
use parking_lot::Mutex;
use replication_wire::protocol::SnapshotPin;
use s3_wire::ErrorCode;
use s3_wire::snapshots::is_inventory_name;
use store::bucket::{Bucket, BucketId, ConfigurationKind, Hlc, SNAPSHOT_SEPARATOR};
use store::snapshot::SnapshotKind;
use store::{ImportState, Store};

use crate::{Error, Lineage, Result};

/// The addressed bucket and its settings, as of the start of the request.
#[derive(Clone)]
pub struct BucketAccess {
    /// The bucket's metadata record.
    pub bucket: Bucket,
    /// The bucket's configuration.
    pub settings: Arc<Settings>,
    /// Whether the bucket is a snapshot that nobody has requested or scheduled: a pinned snapshot, an undo snapshot, a
    /// merge base, or that of an inventory.
    pub is_implicit: bool,
    /// The existing buckets that this one was forked from.
    pub origins: Vec<Bucket>,
    /// The current policies of those buckets, and the saved denials of the other origins.
    pub origin_policies: Vec<OriginPolicy>,
    /// The current or saved tags of the origins that have ABAC enabled.
    pub origin_tags: Vec<BTreeMap<String, String>>,
    /// Whether the objects of other accounts stay theirs although ACLs are disabled, because an origin has ACLs.
    pub keeps_owners: bool,
}

impl BucketAccess {
    /// Combines a bucket that is no implicit snapshot with its settings, as if none of its origins existed.
    pub fn new(bucket: Bucket, settings: Arc<Settings>) -> Self {
        let origin_policies = settings.lineage.saved.iter().map(|(_, policy)| policy.clone()).collect();
        let origin_tags = settings.lineage.saved_tags.iter().map(|(_, tags)| tags.clone()).collect();
        let keeps_owners = settings.lineage.has_acls && !settings.ownership().has_acls();
        Self { bucket, settings, is_implicit: false, origins: Vec::new(), origin_policies, origin_tags, keeps_owners }
    }

    /// Returns whether an object can belong to another account than the bucket. A bucket that was created empty and
    /// private, and was never configured since, has never admitted one.
    pub fn has_other_owners(&self) -> bool {
        let Self { bucket, settings, .. } = self;
        let is_initial = settings.public_access.is_some_and(|block| block.ignore_public_acls)
            && bucket.configured.millis() == bucket.created;
        let is_unconfigured = bucket.origin == bucket.id && (is_initial || bucket.configured == Hlc::ZERO);
        let is_as_created = is_unconfigured && settings.policy.is_none() && settings.acl.is_none();
        self.keeps_owners || settings.ownership().has_acls() && !is_as_created
    }

    /// Returns the bucket's resource policies: its policy, ACL, ownership controls and public access block.
    pub fn policies(&self) -> ResourcePolicies<'_> {
        let Self { bucket, settings, .. } = self;
        ResourcePolicies {
            owner: &bucket.owner,
            policy: settings.policy.as_ref().map(|document| document.policy()),
            // The bucket ACL grants access to current objects only, not to snapshots.
            acl: settings.acl.as_ref().filter(|_| bucket.snapshot_of.is_none()),
            object_acl: None,
            ownership: settings.ownership(),
            block: settings.public_access.unwrap_or_default(),
            origins: &settings.lineage.names,
            origin_policies: &self.origin_policies,
            origin_tags: &self.origin_tags,
            is_deleted: bucket.is_deleted(),
        }
    }
}

/// The parsed configurations of one bucket.
#[derive(Debug, Default)]
pub struct Settings {
    /// The bucket policy.
    pub policy: Option<BucketPolicy>,
    /// The public access block.
    pub public_access: Option<PublicAccessBlock>,
    /// The ownership controls.
    pub ownership: Option<ObjectOwnership>,
    /// The bucket ACL. Without one, the bucket is private to its owner.
    pub acl: Option<Acl>,
    /// The bucket tags.
    pub tags: Option<Tags>,
    /// The CORS rules.
    pub cors: Option<Cors>,
    /// The lifecycle rules.
    pub lifecycle: Option<Lifecycle>,
    /// The Requester Pays setting.
    pub payer: Option<Payer>,
    /// The default encryption.
    pub encryption: Option<BucketEncryption>,
    /// The website configuration.
    pub website: Option<Website>,
    /// The server access logging configuration.
    pub logging: Option<Arc<Logging>>,
    /// The Transfer Acceleration status.
    pub acceleration: Option<Acceleration>,
    /// Whether attribute-based access control is enabled, so that policy conditions can use the bucket's tags.
    pub abac: Option<Abac>,
    /// The default storage class of new objects.
    pub storage_class: Option<DefaultStorageClass>,
    /// The state of the import mark.
    pub import: Option<ImportState>,
    /// The buckets that this one was forked from.
    pub lineage: Lineage,
}

impl Settings {
    /// Returns whether the policy or the ACL grants public access that the public access block does not suppress.
    pub fn is_public(&self) -> bool {
        let block = self.public_access.unwrap_or_default();
        let by_policy = self.policy.as_ref().is_some_and(|document| document.policy().is_public());
        let by_acl = self.honours_public_acls() && self.acl.as_ref().is_some_and(Acl::is_public);
        by_policy && !block.restrict_public_buckets || by_acl
    }

    /// Returns whether a public ACL of the bucket or of an object takes effect.
    pub fn honours_public_acls(&self) -> bool {
        self.ownership().has_acls() && !self.public_access.unwrap_or_default().ignore_public_acls
    }

    /// Returns the object ownership. The default is `ObjectWriter`, which all buckets had before the setting existed.
    pub fn ownership(&self) -> ObjectOwnership {
        self.ownership.unwrap_or(ObjectOwnership::ObjectWriter)
    }

    /// Returns the bucket's tags for policy conditions, if attribute-based access control is enabled.
    pub fn deciding_tags(&self) -> Option<&BTreeMap<String, String>> {
        let counts = self.abac == Some(Abac::Enabled);
        self.tags.as_ref().filter(|_| counts).map(|Tags(tags)| tags)
    }

    /// Returns the encryption of a new object whose writer specifies none.
    pub fn default_protection(&self) -> Option<Protection> {
        self.encryption.as_ref()?.protection()
    }

    /// Returns the ACL of `bucket`.
    pub fn acl(&self, bucket: &Bucket) -> Acl {
        self.acl.clone().unwrap_or_else(|| Acl::private(&bucket.owner))
    }

    /// Loads the settings that still apply to a deleted bucket and its snapshots: those that restrict access, and the
    /// default encryption that a fork inherits.
    async fn of_deleted(store: &Store, bucket: &Bucket) -> Result<Self> {
        let (id, name) = (bucket.snapshot_of.unwrap_or(bucket.id), bucket.plain_name().to_owned());
        let bucket = &Bucket { id, name, ..bucket.clone() };
        Ok(Self {
            policy: read(store, bucket).await?.map(BucketPolicy::without_grants),
            public_access: read(store, bucket).await?,
            // ACLs grant nothing in a deleted bucket, so its owner must be able to recover all objects.
            ownership: Some(ObjectOwnership::BucketOwnerEnforced),
            lineage: read_lineage(store, bucket, &mut 0).await?,
            tags: read(store, bucket).await?,
            abac: read(store, bucket).await?,
            encryption: read(store, bucket).await?,
            ..Self::default()
        })
    }

    /// Returns the settings, and the estimated memory of their documents in bytes.
    async fn load(store: &Store, bucket: &Bucket) -> Result<(Self, usize)> {
        let mut size = 0;
        let settings = Self {
            policy: read_counted(store, bucket, &mut size).await?,
            public_access: read_counted(store, bucket, &mut size).await?,
            ownership: read_counted(store, bucket, &mut size).await?,
            acl: read_counted(store, bucket, &mut size).await?,
            tags: read_counted(store, bucket, &mut size).await?,
            cors: read_counted(store, bucket, &mut size).await?,
            lifecycle: read_counted(store, bucket, &mut size).await?,
            payer: read_counted(store, bucket, &mut size).await?,
            encryption: read_counted(store, bucket, &mut size).await?,
            website: read_counted(store, bucket, &mut size).await?,
            logging: read_counted(store, bucket, &mut size).await?.and_then(|LoggingStatus(logging)| logging),
            acceleration: read_counted(store, bucket, &mut size).await?,
            abac: read_counted(store, bucket, &mut size).await?,
            storage_class: read_counted(store, bucket, &mut size).await?,
            import: store.buckets().import_state(bucket).await?,
            lineage: read_lineage(store, bucket, &mut size).await?,
        };
        Ok((settings, size))
    }
}

/// Reads one bucket configuration. An unparsable one, which a newer release may have written, fails the request rather
/// than being ignored.
pub async fn read<D: Document>(store: &Store, bucket: &Bucket) -> Result<Option<D>> {
    read_counted(store, bucket, &mut 0).await
}

/// Like [`read`], and adds the estimated memory of the parsed document to `size`.
async fn read_counted<D: Document>(store: &Store, bucket: &Bucket, size: &mut usize) -> Result<Option<D>> {
    let Some(stored) = store.buckets().configuration(bucket, kind::<D>()).await? else { return Ok(None) };
    *size += parsed_size::<D>(&stored);
    match D::parse(&stored, &bucket.name) {
        Ok(document) => Ok(Some(document)),
        Err(error) => {
            tracing::error!(bucket = bucket.name, kind = D::KIND, %error, "cannot read a bucket configuration");
            Err(Error::S3(ErrorCode::InternalError.into()))
        }
    }
}

/// Reads the origins of a bucket, and adds their estimated memory to `size`.
async fn read_lineage(store: &Store, bucket: &Bucket, size: &mut usize) -> Result<Lineage> {
    let origins = store.snapshots().origins(bucket).await?;
    let texts = origins.all().iter().flat_map(|origin| origin.denials.iter().chain(&origin.tags).chain([&origin.name]));
    *size += texts.map(|text| parsed_size::<BucketPolicy>(text.as_bytes())).sum::<usize>();
    Lineage::of(&origins).map_err(|error| {
        tracing::error!(bucket = bucket.name, %error, "cannot read the denials of a bucket's origin");
        Error::S3(ErrorCode::InternalError.into())
    })
}

/// Returns the identifier of the configuration `D` in the metadata.
pub fn kind<D: Document>() -> ConfigurationKind {
    const { assert!(replication_wire::settings::is_listed(D::KIND), "list the kind for backups and replicas") };
    ConfigurationKind::new(D::KIND).expect("kinds are not zero")
}

/// Estimates the memory of a parsed document. The values of a policy can take far more memory than their text, whereas
/// the tags of XML are about as long as the structures that replace them.
fn parsed_size<D: Document>(stored: &[u8]) -> usize {
    let separators = || stored.iter().filter(|byte| b",:{[*?".contains(byte)).count();
    if D::KIND == BucketPolicy::KIND { 4 * stored.len() + POLICY_VALUE_SIZE * separators() } else { 2 * stored.len() }
}

/// The memory of one value or wildcard of a parsed policy beside its text, in bytes.
const POLICY_VALUE_SIZE: usize = 256;

/// The memory of a cache entry without its documents, in bytes.
const ENTRY_SIZE: usize = size_of::<Settings>() + 2 * size_of::<(BucketId, Entry)>();

/// A cache of the settings of recently used buckets.
///
/// An entry is valid only for the configuration timestamp under which it was read. Every request compares that with the
/// bucket's record, so a change through one node takes effect immediately on all nodes.
pub struct SettingsCache {
    size_max: usize,
    entries: Mutex<Entries>,
    /// Serializes updates of inventory configurations on this node.
    pub(crate) inventory_changes: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Entries {
    by_bucket: BTreeMap<BucketId, Entry>,
    size: usize,
}

struct Entry {
    configured: Hlc,
    settings: Arc<Settings>,
    size: usize,
}

impl SettingsCache {
    /// Creates a cache of `size_max` bytes. It always holds the newest entry.
    pub fn new(size_max: usize) -> Self {
        Self { size_max, entries: Mutex::default(), inventory_changes: tokio::sync::Mutex::default() }
    }

    /// Adds the settings to `bucket`, which are at least as new as its record. A snapshot has those of its source.
    ///
    /// # Errors
    ///
    /// `InternalError` for an unparsable configuration, and the errors of the store.
    pub async fn access(&self, store: &Store, bucket: Bucket) -> Result<BucketAccess> {
        let settings = match bucket.snapshot_of {
            _ if bucket.is_deleted() => Arc::new(Settings::of_deleted(store, &bucket).await?),
            Some(_) => return Box::pin(self.snapshot_access(store, bucket)).await,
            None => self.settings(store, &bucket).await?,
        };
        self.with_origins(store, BucketAccess::new(bucket, settings)).await
    }

    /// Adds the existing origins of a fork. An unrelated bucket that has taken the name of one does not count.
    async fn with_origins(&self, store: &Store, mut access: BucketAccess) -> Result<BucketAccess> {
        let (bucket, lineage) = (&access.bucket, &access.settings.lineage);
        // A bucket that is no fork has only the origins that it has received with its objects.
        if bucket.origin == bucket.snapshot_of.unwrap_or(bucket.id) {
            return Ok(access);
        }
        access.origin_policies.clear();
        access.origin_tags.clear();
        for name in &lineage.names {
            let origin = match Box::pin(store.buckets().find_since(name, bucket.found_at)).await {
                Ok(it) if it.origin == bucket.origin && it.id != bucket.snapshot_of.unwrap_or(bucket.id) => it,
                Ok(_) | Err(store::Error::NoSuchBucket) => continue,
                Err(error) => return Err(error.into()),
            };
            let origin = BucketAccess::new(origin.clone(), Box::pin(self.settings(store, &origin)).await?);
            // A policy in MinIO's dialect concerns only anonymous callers, whom only the fork's own grants admit.
            let policy = origin.settings.policy.as_ref().map(BucketPolicy::shared).filter(|policy| !policy.is_minio());
            access.origin_policies.extend(policy.map(|policy| OriginPolicy { bucket: name.clone(), policy }));
            if origin.settings.abac == Some(Abac::Enabled) {
                access.origin_tags.push(origin.settings.deciding_tags().cloned().unwrap_or_default());
            }
            access.keeps_owners |= origin.has_other_owners() && !access.settings.ownership().has_acls();
            access.origins.push(origin.bucket);
        }
        let is_gone = |id: &Option<BucketId>| access.origins.iter().all(|origin| Some(origin.id) != *id);
        access.origin_policies.extend(lineage.saved.iter().filter(|it| is_gone(&it.0)).map(|it| it.1.clone()));
        access.origin_tags.extend(lineage.saved_tags.iter().filter(|it| is_gone(&it.0)).map(|it| it.1.clone()));
        Ok(access)
    }

    async fn snapshot_access(&self, store: &Store, bucket: Bucket) -> Result<BucketAccess> {
        let source = store.buckets().source_of(&bucket).await?;
        let name = bucket.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default();
        let snapshot = match store.snapshots().find(&source, name).await {
            Ok(snapshot) if snapshot.bucket.id == bucket.id => snapshot,
            Ok(_) | Err(store::Error::NoSuchSnapshot) => return Err(store::Error::NoSuchBucket.into()),
            Err(error) => return Err(error.into()),
        };
        let is_implicit = matches!(snapshot.kind, SnapshotKind::Undo | SnapshotKind::ForkBase)
            || SnapshotPin::is_name(name)
            || is_inventory_name(name);
        let settings = self.settings(store, &source).await?;
        self.with_origins(store, BucketAccess { is_implicit, ..BucketAccess::new(bucket, settings) }).await
    }

    async fn settings(&self, store: &Store, bucket: &Bucket) -> Result<Arc<Settings>> {
        if let Some(settings) = self.find(bucket) {
            return Ok(settings);
        }
        let (settings, size) = match bucket.configured {
            Hlc::ZERO if bucket.origin == bucket.id => Default::default(),
            _ => Settings::load(store, bucket).await?,
        };
        let settings = Arc::new(settings);
        self.keep(bucket, settings.clone(), ENTRY_SIZE + size);
        Ok(settings)
    }

    fn find(&self, bucket: &Bucket) -> Option<Arc<Settings>> {
        let entries = self.entries.lock();
        let entry = entries.by_bucket.get(&bucket.id)?;
        (entry.configured == bucket.configured).then(|| entry.settings.clone())
    }

    fn keep(&self, bucket: &Bucket, settings: Arc<Settings>, size: usize) {
        let mut entries = self.entries.lock();
        entries.remove(bucket.id);
        // Evict arbitrary entries. With this many active buckets, none is much more likely to be used than another.
        while self.size_max < entries.size + size
            && let Some(victim) = entries.after(bucket.id)
        {
            entries.remove(victim);
        }
        entries.size += size;
        entries.by_bucket.insert(bucket.id, Entry { configured: bucket.configured, settings, size });
    }
}

impl Entries {
    /// Returns the cached bucket that follows `id`, or else the first.
    fn after(&self, id: BucketId) -> Option<BucketId> {
        self.by_bucket.range(id..).chain(&self.by_bucket).next().map(|(id, _)| *id)
    }

    fn remove(&mut self, id: BucketId) {
        self.size -= self.by_bucket.remove(&id).map_or(0, |entry| entry.size);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use env::UnixMillis;

    fn bucket(id: u64, configured: u64) -> Bucket {
        Bucket {
            id: BucketId(id),
            name: "bucket".to_owned(),
            created: UnixMillis(0),
            region: None,
            owner: "owner".to_owned(),
            configured: Hlc::from_bits(configured),
            versioning: None,
            found_at: 0,
            lock: None,
            quota: None,
            shadow: None,
            has_consumers: false,
            epoch: 0,
            cause: None,
            guard: None,
            snapshot_of: None,
            origin: store::bucket::BucketId(0),
        }
    }

    #[test]
    fn settings_count_only_under_the_stamp_they_were_read_with() {
        let cache = SettingsCache::new(1000);
        cache.keep(&bucket(1, 5), Arc::default(), 1);
        assert!(cache.find(&bucket(1, 5)).is_some());
        for (id, configured) in [(1, 4), (1, 6), (2, 5)] {
            assert!(cache.find(&bucket(id, configured)).is_none());
        }
    }

    #[test]
    fn the_cache_counts_bytes() {
        let cache = SettingsCache::new(1000);
        for (id, size, total) in
            [(1, 300, 300), (2, 300, 600), (2, 600, 900), (3, 200, 800), (4, 5000, 5000), (5, 1, 1)]
        {
            cache.keep(&bucket(id, 1), Arc::default(), size);
            assert!(cache.find(&bucket(id, 1)).is_some(), "the newest is there");
            assert_eq!(cache.entries.lock().size, total);
        }
    }
}
