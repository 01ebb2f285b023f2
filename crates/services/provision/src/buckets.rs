//! Applies a [`Plan`] to a store, one bucket and one setting at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use bucket_config::{BucketPolicy, Document, PolicyStatements, initial_configurations};
use env::Env;
use iam::{Account, PublicAccessBlock};
use identity::{Applier, Begun, Directory, ProvisionState, Verdict, has_denial};
use meta::record::{Record, StateRecord};
use meta::{Consensus, level, query};
use store::Store;
use store::bucket::{Bucket, ConfigurationKind, NewBucket};

use crate::canned;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::notes::Notes;
use crate::once::{Attempt, Found, Place, Start, give};
use crate::plan::Plan;
use crate::settings::{Setting, allows_everyone, kind, value_in};

impl Plan {
    /// Applies the changes of the provisioning plan, and revokes the grants that it has dropped. Returns a warning for
    /// each entry that was skipped.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be read or changed. The next server start continues the work.
    pub async fn carry_out(
        &self,
        env: &Env,
        store: &Store,
        consensus: Arc<dyn Consensus>,
        directory: &Directory,
        by: Applier,
    ) -> Result<Vec<String>> {
        let mut left = Vec::new();
        // A start without a file says nothing about identities.
        if self.has_file {
            match directory.provision(&self.identities, &by).await {
                Err(identity::Error::Meta(refused @ meta::Error::UpgradeUnfinished)) => {
                    left.push(format!("the identities of the plan were not set: {refused}; then restart this node"));
                }
                outcome => left = outcome?,
            }
        }
        let notes = Notes { env, consensus: consensus.as_ref() };
        let me = Start { id: format!("{:032x}", env.random_u128()), by };
        let recorded = if self.has_file { notes.entries().await? } else { Vec::new() };
        let place = Buckets { notes, store };
        for entry in self.bucket_entries(&recorded) {
            let reason = match entry.goal {
                Goal::NoPolicy => self.drop_policy(&place, &me, &entry).await?,
                Goal::Bucket | Goal::Setting(_) => give(&place, &me, &entry, &entry.value()).await?,
            };
            left.extend(reason.map(|reason| format!("{}: {reason}", entry.failure())));
        }
        for limit in &self.limits {
            left.extend(Limits { notes, store, directory }.apply(&me, limit).await?);
        }
        Ok(left)
    }

    /// Records the plan's public policies as revoked for the existing buckets without a policy, and returns their
    /// names. Call it for buckets from another server, where an operator may have revoked the access.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be read or changed.
    pub async fn keep_private(
        &self,
        env: &Env,
        store: &Store,
        consensus: &dyn Consensus,
        by: &Applier,
    ) -> Result<Vec<&str>> {
        let place = Buckets { notes: Notes { env, consensus }, store };
        let mut names = Vec::new();
        for entry in self.bucket_entries(&[]) {
            let opens = matches!(entry.goal, Goal::Setting(Setting::Configuration { opens: true, .. }));
            if opens && matches!(place.find(&entry, None).await?, Found { has_owner: true, value: None, .. }) {
                let (version, mut state) = place.recall(&entry).await?;
                state.advance(by, &entry.value());
                if !place.note(&entry, version, &state).await? {
                    return Err(Error::Contended);
                }
                names.push(entry.bucket);
            }
        }
        Ok(names)
    }

    /// Revokes a bucket policy that the plan lacks, or returns why it stays.
    async fn drop_policy<'a>(&self, place: &Buckets<'a>, me: &Start, entry: &Entry<'a>) -> Result<Option<String>> {
        let (version, mut state) = place.recall(entry).await?;
        let verdict = state.clone().declare(&me.by, ProvisionState::DROPPED);
        let named = self.buckets.iter().find(|bucket| bucket.name == entry.bucket);
        let planned = place.policy(entry.bucket).await?.filter(|it| state.knows(&ProvisionState::digest(it)));
        if let Some(policy) = planned {
            if named.is_some_and(|bucket| bucket.is_private) && allows_everyone(&policy, entry.bucket) {
                // `private` has revoked public access in every release.
                if verdict == Verdict::Inherited && state.latest() == Some(&ProvisionState::digest(&policy)) {
                    state.holders.insert(me.by.node);
                    place.note(entry, version, &state).await?;
                }
            } else if !self.has_file && !is_canned(&policy, entry.bucket) {
                return Ok(None);
            } else if verdict == Verdict::Due && named.is_none() && has_denial(policy.as_bytes()) {
                let advice = "delete it manually, or name the bucket in the plan without it";
                return Ok(Some(format!("it has a Deny statement: {advice}")));
            }
        }
        give(place, me, entry, &entry.value()).await
    }

    /// Lists the entries of all buckets. It starts with the policies that the plan lacks, of its own buckets and among
    /// the `recorded` entries.
    fn bucket_entries<'a>(&'a self, recorded: &'a [String]) -> Vec<Entry<'a>> {
        let recorded = recorded.iter().filter_map(|entry| entry.strip_prefix("bucket ")?.strip_suffix(" policy"));
        let mut without_policy: BTreeSet<&str> = recorded.collect();
        let mut declared = Vec::new();
        for bucket in &self.buckets {
            if bucket.settings.iter().any(|setting| setting.name() == "policy") {
                without_policy.remove(bucket.name.as_str());
            } else {
                without_policy.insert(&bucket.name);
            }
            let goals = std::iter::once(Goal::Bucket).chain(bucket.settings.iter().map(Goal::Setting));
            declared.extend(goals.map(|goal| Entry { bucket: &bucket.name, goal }));
        }
        without_policy.into_iter().map(|bucket| Entry { bucket, goal: Goal::NoPolicy }).chain(declared).collect()
    }
}

/// An entry of a provisioning plan: a bucket, or one of its settings.
pub(crate) struct Entry<'a> {
    bucket: &'a str,
    goal: Goal<'a>,
}

/// The state that a plan requests for an [`Entry`].
#[derive(Clone, Copy)]
enum Goal<'a> {
    Bucket,
    Setting(&'a Setting),
    NoPolicy,
}

impl Entry<'_> {
    fn failure(&self) -> String {
        match self.goal {
            Goal::Bucket => format!("the bucket {} was not set", self.bucket),
            Goal::Setting(setting) => format!("{} of the bucket {} was not set", setting.name(), self.bucket),
            Goal::NoPolicy => format!("the policy of the bucket {} was not revoked", self.bucket),
        }
    }

    fn value(&self) -> String {
        match self.goal {
            Goal::Bucket => THERE.to_owned(),
            Goal::Setting(setting) => ProvisionState::digest(&setting.value()),
            Goal::NoPolicy => ProvisionState::DROPPED.to_owned(),
        }
    }

    fn name(&self) -> String {
        let setting = match self.goal {
            Goal::Bucket => "",
            Goal::Setting(setting) => setting.name(),
            Goal::NoPolicy => "policy",
        };
        format!("bucket {} {setting}", self.bucket)
    }

    fn note_name(&self) -> String {
        ProvisionState::document_name(&self.name())
    }
}

/// The value that stands for an existing bucket when the bucket itself is the provisioned entry.
pub(crate) const THERE: &str = "there";

pub(crate) struct Buckets<'a> {
    pub(crate) notes: Notes<'a>,
    pub(crate) store: &'a Store,
}

impl Buckets<'_> {
    pub(crate) async fn bucket(&self, name: &str) -> Result<Option<Bucket>> {
        match self.store.buckets().find(name).await {
            Ok(bucket) => Ok(Some(bucket)),
            Err(store::Error::NoSuchBucket) => Ok(None),
            Err(other) => Err(other.into()),
        }
    }

    pub(crate) async fn create(&self, name: &str) -> Result<Attempt> {
        let bucket = NewBucket::new(name, Account::root().canonical_id());
        let bucket = NewBucket { configurations: initial_configurations(), ..bucket };
        attempt(self.store.buckets().create(bucket).await.map(drop))
    }

    async fn policy(&self, name: &str) -> Result<Option<String>> {
        let Some(bucket) = self.bucket(name).await? else { return Ok(None) };
        self.document(&bucket, kind::<BucketPolicy>()).await
    }

    /// Reads a configuration. The statements that a replication source has added to a policy are no manual change.
    pub(crate) async fn document(&self, bucket: &Bucket, of: ConfigurationKind) -> Result<Option<String>> {
        let stored = self.stored(bucket, of).await?;
        Ok(if of == kind::<BucketPolicy>() { stored.as_deref().and_then(PolicyStatements::own_text) } else { stored })
    }

    async fn stored(&self, bucket: &Bucket, kind: ConfigurationKind) -> Result<Option<String>> {
        let document = self.store.buckets().configuration(bucket, kind).await?;
        Ok(document.map(|document| String::from_utf8_lossy(&document).into_owned()))
    }

    /// Sets or removes a configuration. A policy keeps the Deny statements of a replication source.
    pub(crate) async fn change(&self, bucket: &Bucket, of: ConfigurationKind, text: Option<&str>) -> Result<Attempt> {
        let mut text = text.map(str::to_owned);
        if of == kind::<BucketPolicy>() {
            let stored = self.stored(bucket, of).await?;
            if stored == Some(bucket_access::closed_policy(&bucket.name)) {
                return Ok(Attempt::Refused("the replica is closed: replace or delete its policy first".to_owned()));
            }
            let added = PolicyStatements::of(stored.as_deref()).added();
            for kept in [added, bucket_access::source_denials(self.store, bucket).await?] {
                let planned = PolicyStatements::of(text.as_deref());
                if planned.has_denials(&kept) {
                    continue;
                }
                text = planned.with_denials(&kept).and_then(|joined| joined.write(&bucket.name));
                if text.is_none() {
                    let reason = "the Deny statements of the bucket's replication source do not fit into this policy";
                    return Ok(Attempt::Refused(reason.to_owned()));
                }
            }
        }
        attempt(self.store.buckets().change_configuration(bucket, of, text.map(String::into_bytes)).await)
    }

    /// Returns the next bucket ID, and whether all buckets with an ID of at least `begun` still exist. If they do, no
    /// bucket has been created and deleted again since then.
    async fn count_buckets(&self, begun: Option<u64>) -> Result<(u64, bool)> {
        let reading = self.notes.consensus.read().await?;
        let count = move || {
            let (tree, key) = level::PLACE;
            let state = reading.view.get(tree, key)?.map(|state| StateRecord::decode(&state)).transpose();
            let made = state.ok().flatten().map_or(0, |state| state.next_bucket);
            let Some(begun) = begun else { return Ok((made, false)) };
            let page = query::list_buckets(reading.view.as_ref(), "", "", usize::MAX)?;
            let since = page.buckets.iter().filter(|bucket| begun <= bucket.id.0).count();
            Ok((made, begun + since as u64 == made))
        };
        self.notes.env.blocking(count).await
    }

    async fn find_bucket(&self, name: &str, begun: Option<&Begun>) -> Result<Found> {
        let begun = begun.and_then(|begun| begun.stamp.parse().ok());
        let (made, is_untouched) = self.count_buckets(begun).await?;
        let value = self.bucket(name).await?.map(|_| THERE.to_owned());
        Ok(Found { has_owner: true, value, stamp: made.to_string(), is_untouched })
    }

    /// Reads the current state of `setting`, or without one, of the bucket policy.
    async fn find_setting(&self, bucket: &str, setting: Option<&Setting>, begun: Option<&Begun>) -> Result<Found> {
        let Some(bucket) = self.bucket(bucket).await? else {
            return Ok(Found { has_owner: false, value: None, stamp: String::new(), is_untouched: false });
        };
        let value = match setting.map_or_else(|| Some(kind::<BucketPolicy>()), Setting::kind) {
            Some(kind) => self.document(&bucket, kind).await?,
            None => setting.and_then(|setting| value_in(&bucket, setting.name())),
        };
        let stamp = stamp(&bucket);
        let is_untouched = begun.is_some_and(|begun| begun.stamp == stamp);
        Ok(Found { has_owner: true, value: value.as_deref().map(ProvisionState::digest), stamp, is_untouched })
    }

    /// Applies a setting that the caller has found to be safe to set on `bucket`.
    pub(crate) async fn set_setting(&self, bucket: &Bucket, setting: &Setting) -> Result<Attempt> {
        let buckets = self.store.buckets();
        let outcome = match setting {
            Setting::Versioning(versioning) => buckets.set_versioning(bucket, *versioning).await,
            Setting::Lock(lock) => buckets.set_lock(bucket, *lock).await,
            Setting::Quota(quota) => buckets.set_quota(bucket, Some(*quota)).await,
            Setting::Lifecycle(lifecycle, classes, level) => {
                match self.store.require_level(*level).and(buckets.check_transitions(bucket, classes.clone()).await) {
                    Ok(()) => buckets.set_lifecycle(bucket, Some(lifecycle.clone())).await,
                    refused => refused,
                }
            }
            Setting::Configuration { opens: true, .. } if self.is_closed(bucket).await? => {
                return Ok(Attempt::Refused("the bucket blocks public policies".to_owned()));
            }
            Setting::Configuration { kind, level, .. } => match self.store.require_level(*level) {
                Ok(()) => return self.change(bucket, *kind, Some(&setting.value())).await,
                refused => refused,
            },
        };
        attempt(outcome)
    }

    async fn remove_policy(&self, bucket: &Bucket) -> Result<Attempt> {
        let outcome = self.change(bucket, kind::<BucketPolicy>(), None).await?;
        if matches!(outcome, Attempt::Done) {
            tracing::info!(
                "the policy of the bucket {} was revoked: the provisioning plan no longer has it",
                bucket.name
            );
        }
        Ok(outcome)
    }

    /// Returns whether the bucket's public access block forbids public policies.
    pub(crate) async fn is_closed(&self, bucket: &Bucket) -> Result<bool> {
        let block = self.store.buckets().configuration(bucket, kind::<PublicAccessBlock>()).await?;
        let block = block.map(|block| PublicAccessBlock::parse(&block, &bucket.name));
        // An unreadable public access block is assumed to forbid public policies.
        Ok(block.is_some_and(|block| block.map_or(true, |block| block.block_public_policy)))
    }
}

/// Returns whether a flag can have declared `policy`.
pub(crate) fn is_canned(policy: &str, bucket: &str) -> bool {
    let mut all = ["download", "upload", "public"].into_iter().filter_map(|access| canned::policy(access, bucket)?);
    all.any(|text| Setting::policy(text.as_bytes(), bucket).is_ok_and(|setting| setting.value() == policy))
}

/// Returns a stamp that changes when a configuration of the bucket changes, or when the bucket is recreated.
fn stamp(bucket: &Bucket) -> String {
    format!("{}.{}", bucket.id.0, bucket.configured.bits())
}

pub(crate) fn attempt(outcome: store::Result<()>) -> Result<Attempt> {
    use store::Error as E;
    match outcome {
        Ok(()) => Ok(Attempt::Done),
        Err(E::ConcurrentChange | E::NoSuchBucket | E::BucketExists) => Ok(Attempt::Overtaken),
        Err(
            refused @ (E::InvalidBucketState(_)
            | E::EntityTooLarge { .. }
            | E::InvalidRequest(_)
            | E::ClassRefused { .. }),
        ) => Ok(Attempt::Refused(refused.to_string())),
        Err(other) => Err(other.into()),
    }
}

impl<'a> Place for Buckets<'a> {
    type Entry = Entry<'a>;

    async fn recall(&self, entry: &Entry<'a>) -> Result<(u64, ProvisionState)> {
        self.notes.recall(entry.note_name()).await
    }

    async fn note(&self, entry: &Entry<'a>, version: u64, note: &ProvisionState) -> Result<bool> {
        let note = ProvisionState { entry: Some(entry.name()), ..note.clone() };
        self.notes.note(entry.note_name(), version, &note).await
    }

    async fn find(&self, entry: &Entry<'a>, begun: Option<&Begun>) -> Result<Found> {
        match entry.goal {
            Goal::Bucket => self.find_bucket(entry.bucket, begun).await,
            Goal::Setting(setting) => self.find_setting(entry.bucket, Some(setting), begun).await,
            Goal::NoPolicy => self.find_setting(entry.bucket, None, begun).await,
        }
    }

    async fn set(&self, entry: &Entry<'a>, found: &Found) -> Result<Attempt> {
        let unchanged = self.bucket(entry.bucket).await?.filter(|bucket| stamp(bucket) == found.stamp);
        match (entry.goal, unchanged) {
            (Goal::Bucket, _) => self.create(entry.bucket).await,
            (Goal::Setting(setting), Some(bucket)) => self.set_setting(&bucket, setting).await,
            (Goal::NoPolicy, Some(bucket)) => self.remove_policy(&bucket).await,
            (_, None) => Ok(Attempt::Overtaken),
        }
    }

    async fn wait_for_other_node(&self) {
        self.notes.wait_for_other_node().await;
    }
}
