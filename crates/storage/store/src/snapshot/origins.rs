//! [`Origins`]: the buckets that a fork descends from, whose restrictions apply to it (decision 0030).
//!
//! The policy of an existing origin is read for each request. Its `Deny` statements and ABAC tags are also saved
//! in the fork before the origin is deleted, and in each copy of the fork, where they apply in its place.

use std::collections::BTreeSet;
use std::sync::Arc;

use meta::record::FORK_ORIGINS;
use meta::{View, level, query};
use replication_wire::settings::{ABAC, OWNERSHIP, POLICY, TAGS};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::Snapshots;
use super::ancestry::parent;
use crate::bucket::{Bucket, BucketId, ConfigurationKind};
use crate::error::{Error, Result};

/// The number of times that the denials of a bucket are saved, if the settings of its forks keep changing.
const TRY_COUNT_MAX: usize = 4;
const POLICY_KIND: ConfigurationKind = ConfigurationKind::new(POLICY).expect("the kind is not zero");
const OWNERSHIP_KIND: ConfigurationKind = ConfigurationKind::new(OWNERSHIP).expect("the kind is not zero");
const TAGS_KIND: ConfigurationKind = ConfigurationKind::new(TAGS).expect("the kind is not zero");
const ABAC_KIND: ConfigurationKind = ConfigurationKind::new(ABAC).expect("the kind is not zero");

/// A bucket that a fork descends from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// Its name.
    pub name: String,
    /// Its id, or `None` in a backup or a replica of the fork.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<BucketId>,
    /// A policy with its last known `Deny` statements. It applies unless that bucket still exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denials: Option<String>,
    /// The document with its last known tags, if it had ABAC enabled. It is empty for a bucket without tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<String>,
    /// Whether it had ACLs enabled when the fork was copied. Only a copy has this, because it cannot read the bucket.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_acls: bool,
}

impl Origin {
    fn without_restrictions(name: String, bucket: BucketId) -> Self {
        Self { name, bucket: Some(bucket), denials: None, tags: None, has_acls: false }
    }

    /// Reads the restrictions that the bucket has in `view`.
    fn read(view: &dyn View, name: String, bucket: BucketId) -> meta::Result<Self> {
        let stored = |kind| query::bucket_configuration(view, bucket, kind);
        let text = |kind| stored(kind).map(|it| String::from_utf8_lossy(&it.unwrap_or_default()).into_owned());
        let tags = text(ABAC_KIND)?.contains(">Enabled<").then(|| text(TAGS_KIND)).transpose()?;
        let denials = stored(POLICY_KIND)?.as_deref().and_then(denials);
        Ok(Self { denials, tags, ..Self::without_restrictions(name, bucket) })
    }

    /// Returns the origin as a backup or a replica records it.
    fn portable(self, view: &dyn View) -> meta::Result<Self> {
        let Some(id) = self.bucket else { return Ok(self) };
        let ownership = query::bucket_configuration(view, id, OWNERSHIP_KIND)?.unwrap_or_default();
        let exists = query::bucket_by_id(view, id)?.is_some_and(|record| !record.is_deleted());
        // The copy of a fork withholds objects although its own ACLs are disabled.
        let own = query::bucket_configuration(view, id, Origins::KIND)?.and_then(|text| Origins::parse(&text));
        let withholds = own.is_some_and(|own| own.0.iter().any(|origin| origin.has_acls));
        let has_acls = exists && (withholds || !String::from_utf8_lossy(&ownership).contains(">BucketOwnerEnforced<"));
        Ok(Self { bucket: None, has_acls, ..self })
    }

    fn restricts(&self) -> bool {
        self.denials.is_some() || self.tags.is_some() || self.has_acls
    }
}

/// The origins of a fork, or of the fork that a bucket is a copy of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origins(BTreeSet<Origin>);

impl Origins {
    /// The kind of bucket configuration that stores them.
    pub const KIND: ConfigurationKind = FORK_ORIGINS;
    /// The maximum size of their text in a new fork or a copy, in bytes.
    pub const SIZE_MAX: usize = 512 * 1024;

    /// Parses the output of [`Origins::text`].
    pub fn parse(text: &[u8]) -> Option<Self> {
        serde_json::from_slice(text).ok().map(Self)
    }

    /// Returns the stored form.
    pub fn text(&self) -> String {
        serde_json::json!(self.0).to_string()
    }

    /// Returns the origins, sorted by name and then by age.
    pub fn all(&self) -> &BTreeSet<Origin> {
        &self.0
    }

    /// Returns the stored origins of the bucket `id`, which descends from `first`. The forks of release 0.8 have none,
    /// so theirs are those ancestors that still exist.
    fn recorded(view: &dyn View, id: BucketId, first: BucketId) -> meta::Result<Self> {
        if let Some(stored) = query::bucket_configuration(view, id, Self::KIND)? {
            return Self::parse(&stored).ok_or(meta::Error::Inconsistent("the origins of a fork cannot be decoded"));
        }
        let (mut origins, mut child) = (BTreeSet::new(), id);
        while child != first {
            child = parent(view, child)?.unwrap_or(first);
            let record = query::bucket_by_id(view, child)?;
            origins.extend(record.map(|record| Origin::without_restrictions(record.name, child)));
        }
        Ok(Self(origins))
    }

    /// Like [`Origins::recorded`], with the current denials of each relative that has the name of an origin, and of
    /// each deleted origin that is kept for its snapshots.
    fn current(view: &dyn View, id: BucketId, first: BucketId) -> meta::Result<Self> {
        let mut origins = BTreeSet::new();
        for origin in Self::recorded(view, id, first)?.0 {
            let now = origin.bucket.map(|bucket| Origin::read(view, origin.name.clone(), bucket)).transpose()?;
            origins.insert(now.filter(Origin::restricts).unwrap_or(origin));
        }
        for name in BTreeSet::from_iter(origins.iter().map(|origin| origin.name.clone())) {
            let is_relative = |it: &query::Bucket| it.id != id && it.record.origin.unwrap_or(it.id) == first;
            let Some(found) = query::bucket(view, &name)?.filter(is_relative) else { continue };
            origins.retain(|origin| origin.bucket != Some(found.id));
            origins.insert(Origin::read(view, name, found.id)?);
        }
        Ok(origins.into_iter().collect())
    }

    /// Returns the text for a backup or a replica of the bucket `id`, unless it has no origin.
    pub(crate) fn portable(view: &dyn View, id: BucketId, first: BucketId) -> meta::Result<Option<String>> {
        let Self(origins) = Self::current(view, id, first)?;
        let copied: Self = origins.into_iter().map(|origin| origin.portable(view)).collect::<meta::Result<_>>()?;
        Ok((!copied.0.is_empty()).then(|| copied.text()))
    }
}

/// Omits each origin that restricts no more than a later one of the same name.
impl FromIterator<Origin> for Origins {
    fn from_iter<I: IntoIterator<Item = Origin>>(origins: I) -> Self {
        let all = BTreeSet::from_iter(origins);
        let is_needed = |own: &&Origin| {
            let mut namesakes = all.range(*own..).skip(1).take_while(|later| later.name == own.name);
            let is_like = |later: &Origin| (&own.denials, &own.tags) == (&later.denials, &later.tags);
            !namesakes.any(|later| !own.restricts() || is_like(later) && own.has_acls <= later.has_acls)
        };
        Self(all.iter().filter(is_needed).cloned().collect())
    }
}

impl Snapshots<'_> {
    /// Returns the stored origins of a bucket. A snapshot has those of its bucket.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn origins(self, bucket: &Bucket) -> Result<Origins> {
        let (id, first) = (bucket.snapshot_of.unwrap_or(bucket.id), bucket.origin);
        let reading = self.metadata.read_since(bucket.found_at).await?;
        // Below level 9, the record of a deleted fork gets no denials of origins that are deleted later.
        let read = if bucket.is_deleted() { Origins::current } else { Origins::recorded };
        self.metadata.query_small(reading, move |view| read(view, id, first)).await
    }

    /// Gives `bucket` the origins that a backup or another site has sent, in place of those that it got earlier.
    /// A fork keeps its own origins, because its snapshots still have their objects.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge`.
    pub async fn replace_received_origins(self, bucket: &Bucket, received: Origins) -> Result<()> {
        let (id, first) = (bucket.id, bucket.origin);
        let Origins(stored) = self.metadata.query(move |view| Origins::recorded(view, id, first)).await?;
        let all = Origins::from_iter(stored.into_iter().filter(|origin| origin.bucket.is_some()).chain(received.0));
        let text = (!all.0.is_empty()).then(|| all.text().into_bytes());
        self.store.buckets().set_configuration(bucket, Origins::KIND, text).await
    }

    /// Adds the origins that a backup or another site has sent to those of `bucket`. Their policies lose their grants.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge`.
    pub async fn add_received_origins(self, bucket: &Bucket, received: Origins) -> Result<()> {
        let restricting = |it: Origin| Origin { denials: it.denials.and_then(|text| denials(text.as_bytes())), ..it };
        let earlier = self.origins(bucket).await?.0.into_iter().filter(|origin| origin.bucket.is_none());
        let all = Origins::from_iter(earlier.chain(received.0.into_iter().map(restricting)));
        self.replace_received_origins(bucket, all).await
    }

    /// Returns the origins for a new fork `name` of `source`. The denials of `source` itself are omitted, because they
    /// become the fork's policy.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn origins_of_fork(self, source: &Bucket, name: &str) -> Result<Origins> {
        let (id, first) = (source.snapshot_of.unwrap_or(source.id), source.origin);
        let Origins(mut origins) = self.metadata.query(move |view| Origins::current(view, id, first)).await?;
        origins.insert(Origin::without_restrictions(source.plain_name().to_owned(), id));
        Ok(origins.into_iter().filter(|origin| origin.name != name || origin.restricts()).collect())
    }

    /// Saves the denials of `bucket`, which is about to be deleted, in its forks. A fork also saves those of its own
    /// origins, because it can be recovered after their deletion.
    ///
    /// Returns a handle through which the deletion fails if the bucket's restrictions have changed since.
    pub(super) async fn save_denials(self, bucket: &Bucket) -> Result<Bucket> {
        let (id, first) = (bucket.id, bucket.origin);
        let read = move |view: &dyn View| {
            let guard = (level::SAVED_DENIALS <= view.level())
                .then(|| query::configuration_guard(view, id, &[POLICY_KIND, TAGS_KIND, ABAC_KIND]));
            Ok((outdated(view, id, first)?, guard.transpose()?))
        };
        for _ in 0..TRY_COUNT_MAX {
            let (forks, guard) = self.metadata.query(read).await?;
            let mut is_saved = true;
            for (fork, origins) in forks {
                let text = Some(origins.text().into_bytes());
                match self.store.buckets().change_configuration(&fork, Origins::KIND, text).await {
                    Err(Error::ConcurrentChange | Error::NoSuchBucket) => is_saved = false,
                    saved => saved?,
                }
            }
            if is_saved {
                return Ok(Bucket { guard: guard.map(Arc::new), ..bucket.clone() });
            }
        }
        Err(Error::ConcurrentChange)
    }
}

/// Returns the forks that would lose a restriction through the deletion of `deleted`, each with its current origins.
fn outdated(view: &dyn View, deleted: BucketId, first: BucketId) -> meta::Result<Vec<(Bucket, Origins)>> {
    let mut found = Vec::new();
    for id in query::forks(view, first)? {
        let fork = query::listed_bucket(view, id)?;
        if fork.record.is_deleted() && view.level() < level::SAVED_DENIALS {
            continue;
        }
        let current = Origins::current(view, id, first)?;
        let is_affected = |it: &Origin| it.bucket == Some(deleted) || id == deleted && it.restricts();
        if current.0.iter().any(is_affected)
            && query::bucket_configuration(view, id, Origins::KIND)?.is_none_or(|stored| stored != current.text())
        {
            found.push((Bucket::of(fork, 0), current));
        }
    }
    Ok(found)
}

/// Returns a policy with the `Deny` statements of a stored bucket policy, if it has any. A policy in MinIO's dialect
/// concerns only anonymous callers, to whom a fork grants nothing.
pub fn denials(policy: &[u8]) -> Option<String> {
    let policy = serde_json::from_slice::<Json>(policy).ok().filter(|policy| policy["Dialect"] != "MinIO")?;
    Some(only_denials(policy)?.to_string())
}

/// Returns `policy` with only its `Deny` statements, if it has any.
pub fn only_denials(mut policy: Json) -> Option<Json> {
    let is_denial = |statement: &Json| statement["Effect"] == "Deny";
    let has_any = match policy.get_mut("Statement")? {
        Json::Array(all) => {
            all.retain(is_denial);
            !all.is_empty()
        }
        one => is_denial(one),
    };
    has_any.then_some(policy)
}
