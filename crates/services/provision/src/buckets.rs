//! Applies a [`Plan`] to a store, one bucket and one setting at a time.

use std::sync::Arc;

use bucket_config::{BucketPolicy, Document};
use env::Env;
use iam::{Account, PublicAccessBlock};
use identity::{Begun, Directory, ProvisionState};
use meta::record::{Record, StateRecord};
use meta::{Consensus, level, query};
use store::Store;
use store::bucket::{Bucket, NewBucket};

use crate::error::Result;
use crate::limits::Limits;
use crate::notes::Notes;
use crate::once::{Attempt, Found, Place, give};
use crate::plan::Plan;
use crate::settings::{Setting, kind};

impl Plan {
    /// Applies the entries of the provisioning plan that were never applied to this store. Returns a warning for each
    /// entry that was skipped.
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
    ) -> Result<Vec<String>> {
        let mut left = directory.provision(self.identities.clone()).await?;
        let notes = Notes { env, consensus: consensus.as_ref() };
        let (me, place) = (format!("{:032x}", env.random_u128()), Buckets { notes, store });
        for bucket in &self.buckets {
            let settings = bucket.settings.iter().map(Some);
            for setting in std::iter::once(None).chain(settings) {
                let entry = Entry { bucket: &bucket.name, setting };
                let reason = give(&place, &me, &entry, &entry.value()).await?;
                left.extend(reason.map(|reason| format!("{} was not set: {reason}", entry.title())));
            }
            // Look for a policy in all declarations of the bucket, because flags and provisioning files may each
            // declare it.
            let mut planned = self.buckets.iter().filter(|it| it.name == bucket.name).flat_map(|it| &it.settings);
            let has_policy = planned.any(|setting| setting.name() == "policy");
            if bucket.is_private {
                place.withdraw_policy(&bucket.name).await?;
            } else if !has_policy && place.planned_opening(&bucket.name).await?.is_some() {
                let name = &bucket.name;
                left.push(format!(
                    "the bucket {name} keeps the public access of an earlier plan: declare it `private` to revoke the \
                     access"
                ));
            }
        }
        for limit in &self.limits {
            left.extend(Limits { notes, store, directory }.apply(&me, limit).await?);
        }
        Ok(left)
    }
}

/// An entry of a provisioning plan: a bucket, or one of its settings.
struct Entry<'a> {
    bucket: &'a str,
    setting: Option<&'a Setting>,
}

impl Entry<'_> {
    fn title(&self) -> String {
        match self.setting {
            None => format!("the bucket {}", self.bucket),
            Some(setting) => format!("{} of the bucket {}", setting.name(), self.bucket),
        }
    }

    fn value(&self) -> String {
        self.setting.map_or_else(|| THERE.to_owned(), |setting| ProvisionState::digest(&setting.value()))
    }

    fn note_name(&self) -> String {
        let setting = self.setting.map_or("", Setting::name);
        ProvisionState::document_name(&format!("bucket {} {setting}", self.bucket))
    }
}

/// The value that stands for an existing bucket when the bucket itself is the provisioned entry.
const THERE: &str = "there";

struct Buckets<'a> {
    notes: Notes<'a>,
    store: &'a Store,
}

impl Buckets<'_> {
    async fn bucket(&self, name: &str) -> Result<Option<Bucket>> {
        match self.store.buckets().find(name).await {
            Ok(bucket) => Ok(Some(bucket)),
            Err(store::Error::NoSuchBucket) => Ok(None),
            Err(other) => Err(other.into()),
        }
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

    async fn find_setting(&self, bucket: &str, setting: &Setting, begun: Option<&Begun>) -> Result<Found> {
        let Some(bucket) = self.bucket(bucket).await? else {
            return Ok(Found { has_owner: false, value: None, stamp: String::new(), is_untouched: false });
        };
        let value = match setting.kind() {
            Some(kind) => {
                let document = self.store.buckets().configuration(&bucket, kind).await?;
                document.map(|document| String::from_utf8_lossy(&document).into_owned())
            }
            None => setting.value_of(&bucket),
        };
        let stamp = stamp(&bucket);
        let is_untouched = begun.is_some_and(|begun| begun.stamp == stamp);
        Ok(Found { has_owner: true, value: value.as_deref().map(ProvisionState::digest), stamp, is_untouched })
    }

    /// Applies a setting that the caller has found to be safe to set on `bucket`.
    async fn set_setting(&self, bucket: &Bucket, setting: &Setting) -> Result<Attempt> {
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
            Setting::Configuration { kind, document, level, .. } => match self.store.require_level(*level) {
                Ok(()) => buckets.change_configuration(bucket, *kind, Some(document.clone())).await,
                refused => refused,
            },
        };
        attempt(outcome)
    }

    /// Returns a bucket, its policy and the version of the policy's provisioning record, if the policy allows something
    /// to everyone and is the last one that a provisioning plan has set.
    async fn planned_opening(&self, name: &str) -> Result<Option<(Bucket, Setting, u64)>> {
        let Some(bucket) = self.bucket(name).await? else { return Ok(None) };
        let document = self.store.buckets().configuration(&bucket, kind::<BucketPolicy>()).await?;
        let opens = |document: &[u8]| BucketPolicy::parse(document, name).is_ok_and(|it| it.policy().allows_everyone());
        let policy = document.filter(|it| opens(it)).and_then(|document| Setting::policy(&document, name).ok());
        let Some(policy) = policy else { return Ok(None) };
        let entry = Entry { bucket: name, setting: Some(&policy) };
        let (version, state) = self.recall(&entry).await?;
        Ok((state.values.last() == Some(&entry.value())).then_some((bucket, policy, version)))
    }

    /// Removes a public bucket policy that a provisioning plan has set ([`Self::planned_opening`]). Any other policy
    /// stays.
    async fn withdraw_policy(&self, name: &str) -> Result<()> {
        let Some((bucket, policy, version)) = self.planned_opening(name).await? else { return Ok(()) };
        let entry = Entry { bucket: name, setting: Some(&policy) };
        let removed = self.store.buckets().change_configuration(&bucket, kind::<BucketPolicy>(), None).await;
        if attempt(removed)? == Attempt::Done {
            // Resetting the provisioning record allows a later plan to make the bucket public again.
            self.note(&entry, version, &ProvisionState::default()).await?;
        }
        Ok(())
    }

    /// Returns whether the bucket's public access block forbids public policies.
    async fn is_closed(&self, bucket: &Bucket) -> Result<bool> {
        let block = self.store.buckets().configuration(bucket, kind::<PublicAccessBlock>()).await?;
        let block = block.map(|block| PublicAccessBlock::parse(&block, &bucket.name));
        // An unreadable public access block is assumed to forbid public policies.
        Ok(block.is_some_and(|block| block.map_or(true, |block| block.block_public_policy)))
    }
}

/// Returns a stamp that changes when a configuration of the bucket changes, or when the bucket is recreated.
fn stamp(bucket: &Bucket) -> String {
    format!("{}.{}", bucket.id.0, bucket.configured.bits())
}

fn attempt(outcome: store::Result<()>) -> Result<Attempt> {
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
        self.notes.note(entry.note_name(), version, note).await
    }

    async fn find(&self, entry: &Entry<'a>, begun: Option<&Begun>) -> Result<Found> {
        match entry.setting {
            None => self.find_bucket(entry.bucket, begun).await,
            Some(setting) => self.find_setting(entry.bucket, setting, begun).await,
        }
    }

    async fn set(&self, entry: &Entry<'a>, found: &Found) -> Result<Attempt> {
        let Some(setting) = entry.setting else {
            let bucket = NewBucket::new(entry.bucket, Account::root().canonical_id());
            return attempt(self.store.buckets().create(bucket).await.map(drop));
        };
        match self.bucket(entry.bucket).await?.filter(|bucket| stamp(bucket) == found.stamp) {
            Some(bucket) => self.set_setting(&bucket, setting).await,
            None => Ok(Attempt::Overtaken),
        }
    }

    async fn wait_for_other_node(&self) {
        self.notes.wait_for_other_node().await;
    }
}
