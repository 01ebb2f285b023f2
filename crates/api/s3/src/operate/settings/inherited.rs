//! [`Heir`]: inheritance of bucket settings by a replica, or by a bucket that is being restored.
//!
//! The replica stores the last settings that its source sent (the offer), so a promotion does not need the source. A
//! takeover binds an existing bucket to a new source and overwrites it. Three rules apply:
//!
//! 1. A value that was set at the replica is kept. Only a takeover replaces it, and never a public access block. The
//!    block that a new bucket starts with was not set there. A policy also gets the source's Deny statements. While
//!    they do not fit, or the bucket lacks the source's ABAC tags, it is set aside, and the bucket is closed.
//! 2. No other setting that grants access or deletes data applies before the promotion (`translation`).
//! 3. A request of the operator applies all offered values. Any other request applies only the values that its caller
//!    may set (`rights`), and only during a takeover or if the bucket already has a value from the source. Any caller
//!    may add Deny statements that do not deny its own replication.

use std::collections::BTreeMap;

use bucket_access::{closed_policy, source_denials};
use bucket_config::{Abac, BucketEncryption, BucketPolicy, Document, INITIAL_BLOCK, Lifecycle, PolicyStatements, Tags};
use encryption::Protection;
use iam::PublicAccessBlock;
use iam::acl::Acl;
use replication_wire::message;
use replication_wire::protocol::{Acquire, FencingToken, LifecycleRules, Settings};
use replication_wire::settings::{
    Comparison, DENIALS_DEFERRED, DENIALS_MISSING, Difference, INHERITANCE, Inheritance, KINDS, METADATA_TABLES,
    NOTIFICATIONS, ORIGINS, Offer, QUOTA, RETENTION, SERVICES, Value, Values,
};
use store::bucket::{Bucket, BucketLock, ConfigurationKind, Quota};
use store::snapshot::Origins;

use super::denials::{has_denials, statements};
use super::{backup, deciding_tags, kinds, services, translation};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;

/// The kind of bucket configuration that stores the [`Inheritance`]: the settings that a replica got from its source.
const KIND: ConfigurationKind = ConfigurationKind::new(INHERITANCE).expect("the kind is not zero");

const CLOSED: &str = "all requests are denied, until the bucket has the source's ABAC tags and a policy into which \
                      the source's statements fit";

/// Whether a request may apply the bucket settings that a replica's source has sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    /// The request is the operator's, and may apply all settings that the source has sent.
    Operator,
    /// The request may store the settings that the source has sent, and reinstate the bucket's own values. Other
    /// changes need permission to set the value.
    Limited,
}

/// A replica or a bucket being restored, with its current settings and those that it inherits from its source.
pub(crate) struct Heir<'a> {
    frontend: &'a Permitted<'a>,
    bucket: Bucket,
    /// The fencing token of the bucket's replication source. `None` for an ordinary bucket or one in a two-way
    /// replication.
    binding: Option<FencingToken>,
    current: Values,
    state: Inheritance,
    /// The inheritance state as it was last stored in the metadata.
    saved: Inheritance,
}

/// The value that a bucket setting has after the replica's promotion.
struct Outcome {
    value: Option<Value>,
    /// The reason why the setting's value differs from that of the replication source.
    note: Option<String>,
}

/// New values of bucket settings, by kind. `None` removes a setting.
type Changes = Vec<(u8, Option<Value>)>;

impl<'a> Heir<'a> {
    /// Loads the current settings and inheritance state of `bucket`.
    pub(crate) async fn load(frontend: &'a Permitted<'a>, bucket: &Bucket) -> Result<Self> {
        let (buckets, records) = (frontend.store.buckets(), frontend.store.records());
        let bucket = Some(buckets.find(&bucket.name).await?).filter(|found| found.id == bucket.id);
        let bucket = bucket.ok_or(ErrorCode::NoSuchBucket)?;
        let pairing = records.pairing(&bucket).await?;
        let binding = pairing.description.binding.filter(|_| !pairing.is_paired);
        let stored = buckets.configuration(&bucket, KIND).await?;
        // Ignore a stale inheritance record. An older release leaves it behind when it promotes the bucket or binds it
        // to another source.
        let is_valid = |state: &Inheritance| binding.map_or(state.outlasts_binding, |it| it.source == state.source);
        let empty = Inheritance { source: binding.map_or(0, |it| it.source), ..Inheritance::default() };
        let state = stored.and_then(|stored| message::decode(&stored).ok()).filter(is_valid).unwrap_or(empty);
        let current = records.offer(&bucket).await?.settings.values();
        let mut heir = Self { frontend, bucket, binding, current, saved: state.clone(), state };
        if !heir.is_closed() {
            heir.state.set_aside.remove(&BucketPolicy::KIND);
        }
        if !heir.is_own(Tags::KIND) {
            heir.state.set_aside.remove(&Tags::KIND);
        }
        Ok(heir)
    }

    /// Stores the settings (`offer`) of the source with this binding, and applies the `settable` kinds as far as a
    /// replica may have them. The `fencing` kinds would lock out the source, and are deferred until the promotion.
    pub(crate) async fn receive(
        mut self,
        binding: FencingToken,
        offer: Offer,
        trust: Trust,
        mut settable: Vec<u8>,
        fencing: &[u8],
    ) -> Result<()> {
        let fences = fencing.contains(&BucketPolicy::KIND);
        self.require_binding(binding).await?;
        let store = self.frontend.store;
        store.records().follow_versioning(&self.bucket, offer.versioning).await?;
        self.bucket.lock = store.buckets().find(&self.bucket.name).await?.lock;
        let has_abac = deciding_tags::are_enabled(&offer.settings.values());
        // The operator's key also replicates identities, whose policies may use the tags.
        let needs_tags = trust == Trust::Operator || deciding_tags::are_denied_by(&offer);
        let earlier_tags = self.offered_tags();
        (self.state.offer, self.state.outlasts_binding) = (Some(offer), false);
        // Disable the bucket's own lifecycle rules that were set aside. The source has been the primary since then, so
        // they might delete what it keeps.
        if let Some(Value::Document(text)) = self.state.set_aside.get_mut(&Lifecycle::KIND) {
            *text = translation::disabled(text, &self.bucket.name)?;
        }
        if self.state.is_takeover {
            // A takeover replaces the bucket's own policy and ACL. Access that the source does not grant must end, even
            // if the source has no policy or ACL at all.
            for kind in [BucketPolicy::KIND, Acl::KIND].into_iter().filter(|kind| settable.contains(kind)) {
                self.state.adopted.extend(self.current.get(&kind).map(|value| value.stamp(kind)));
                self.state.set_aside.remove(&kind);
            }
        } else if trust == Trust::Limited {
            // Apply only kinds of settings that the bucket already has, because no operator has requested others.
            settable.retain(|kind| self.current.contains_key(kind) || has_abac && deciding_tags::KINDS.contains(kind));
        }
        if fences && settable.contains(&BucketPolicy::KIND) {
            settable.retain(|kind| *kind != BucketPolicy::KIND);
            if self.state.is_takeover {
                self.apply(vec![(BucketPolicy::KIND, None)]).await?;
            }
        }
        if fencing.contains(&ORIGINS) {
            settable.retain(|kind| *kind != ORIGINS);
        } else if (!settable.contains(&ORIGINS) || self.is_own(ORIGINS))
            && let Some(Ok(offered)) = self.offered(ORIGINS).await
            && let Some(joined) = translation::joined_origins(self.current.get(&ORIGINS), &offered)
        {
            // Origins only restrict access, so any caller may add some.
            self.apply(vec![(ORIGINS, Some(joined))]).await?;
        }
        self.take_over(&settable).await;
        let tag_kinds = Vec::from_iter(settable.extract_if(.., |kind| deciding_tags::KINDS.contains(kind)));
        if tag_kinds.contains(&Tags::KIND) {
            self.follow_tags(earlier_tags).await?;
        }
        self.restrict(&tag_kinds).await?;
        let lacks_tags = needs_tags && !fences && self.lacks_tags();
        if lacks_tags {
            settable.retain(|kind| *kind != BucketPolicy::KIND);
        } else if !fences {
            let may_remove = settable.contains(&BucketPolicy::KIND);
            // The restricted policy only denies, so any caller may apply one that drops no Deny statement.
            let policy = self.outcome(BucketPolicy::KIND).await.value;
            if self.is_own(BucketPolicy::KIND) {
                self.follow_denials(may_remove).await?;
            } else if may_remove || has_denials(policy.as_ref(), self.current.get(&BucketPolicy::KIND)) {
                settable.push(BucketPolicy::KIND);
            } else if let Some(joined) = self.policy_with_denials(false) {
                self.apply(vec![(BucketPolicy::KIND, Some(Value::Document(joined)))]).await?;
            }
        }
        self.restrict(&settable).await?;
        let fit = has_denials(self.current.get(&BucketPolicy::KIND), self.renamed(BucketPolicy::KIND).as_ref());
        if lacks_tags || !fences && !fit {
            self.close(binding).await?;
        }
        self.save().await
    }

    /// Replaces the policy by one that denies all requests. The bucket's own policy is set aside.
    async fn close(&mut self, binding: FencingToken) -> Result<()> {
        if self.is_closed() {
            return Ok(());
        }
        let own = self.current.get(&BucketPolicy::KIND).filter(|_| self.is_own(BucketPolicy::KIND)).cloned();
        tracing::warn!(bucket = self.bucket.name, ?own, "the replica is closed: {CLOSED}");
        self.state.set_aside.extend(own.map(|own| (BucketPolicy::KIND, own)));
        self.save().await?;
        self.write(BucketPolicy::KIND, Some(&Value::Document(closed_policy(&self.bucket.name))), Some(binding)).await
    }

    fn lacks_tags(&self) -> bool {
        self.state.offer.as_ref().is_some_and(|offer| deciding_tags::differ(&deciding_tags::of(&self.current), offer))
    }

    fn offered_tags(&self) -> BTreeMap<String, String> {
        self.state.offer.as_ref().map(|offer| deciding_tags::of(&offer.settings.values())).unwrap_or_default()
    }

    /// Replaces the `earlier` ABAC tags of the source by its current ones, in a bucket with its own ABAC setting.
    async fn follow_tags(&mut self, earlier: BTreeMap<String, String>) -> Result<()> {
        let (offered, is_own) = (self.offered_tags(), self.is_own(Tags::KIND));
        let local = deciding_tags::parsed::<Tags>(&self.state.set_aside);
        let has_source_tags = if is_own { local.is_some() } else { self.is_own(Abac::KIND) };
        if earlier == offered || !has_source_tags {
            return Ok(());
        }
        let (Tags(local), Tags(mut tags)) =
            (local.unwrap_or_default(), deciding_tags::parsed(&self.current).unwrap_or_default());
        tags.retain(|name, value| earlier.get(name) != Some(&*value) || local.get(name) == Some(&*value));
        // A local value wins. The bucket is closed if it then lacks a tag of its source.
        let both = Tags(offered.into_iter().chain(tags.clone()).collect());
        let tags = if self.fits(&both) { both } else { Tags(tags) };
        let value = (!tags.0.is_empty()).then(|| Value::Document(tags.write()));
        if !is_own {
            return self.apply(vec![(Tags::KIND, value)]).await;
        }
        self.write(Tags::KIND, value.as_ref(), self.binding).await?;
        self.current.remove(&Tags::KIND);
        self.current.extend(value.map(|value| (Tags::KIND, value)));
        Ok(())
    }

    /// Gives the bucket the ABAC tags of its source. It keeps its own tags if policies can use them and they fit. Those
    /// are also set aside, which tells them from the source's.
    async fn take_tags(mut self) -> Result<()> {
        let Some(offer) = self.state.offer.as_ref().filter(|_| self.lacks_tags()) else { return Ok(()) };
        let own = deciding_tags::of(&self.current);
        let tags = Tags(deciding_tags::joined(own.clone(), offer));
        let keeps_any = own.iter().any(|(name, value)| tags.0.get(name) == Some(value));
        if keeps_any && self.is_own(Tags::KIND) && self.fits(&tags) {
            self.state.set_aside.entry(Tags::KIND).or_insert_with(|| Value::Document(Tags(own).write()));
            self.save().await?;
            return self.write(Tags::KIND, Some(&Value::Document(tags.write())), self.binding).await;
        }
        self.apply(deciding_tags::KINDS.map(|kind| (kind, self.renamed(kind))).to_vec()).await?;
        self.save().await
    }

    fn fits(&self, tags: &Tags) -> bool {
        Tags::parse(tags.write().as_bytes(), &self.bucket.name).is_ok()
    }

    /// Returns what to store if a client sets the `policy` of `bucket`, or deletes it. A replica keeps the Deny
    /// statements of its source that are in force, unless the client deletes a policy that has nothing else. A closed
    /// replica first gets the ABAC tags of its source, without which those statements would be inactive.
    pub(crate) async fn keep_denials(
        frontend: &'a Permitted<'a>,
        bucket: &Bucket,
        policy: Option<String>,
    ) -> Result<Option<String>> {
        let stored = frontend.store.buckets().configuration(bucket, super::kind::<BucketPolicy>()).await?;
        if stored.is_some_and(|stored| stored == closed_policy(&bucket.name)) {
            Self::load(frontend, bucket).await?.take_tags().await?;
        }
        let in_force = source_denials(frontend.store, bucket).await?;
        let new = PolicyStatements::of(policy.as_deref());
        if new.has_denials(&in_force) {
            return Ok(policy);
        }
        let joined = new.with_denials(&in_force).and_then(|joined| joined.write(&bucket.name));
        if policy.is_none() {
            // Such a deletion lets the next round through if a statement has come to deny the source's key.
            let heir = Self::load(frontend, bucket).await?;
            let is_lifted = if heir.is_closed() { joined.is_none() } else { !heir.is_own(BucketPolicy::KIND) };
            if is_lifted {
                return Ok(None);
            }
        }
        let message = "The policy of a replica must have the Deny statements of its source. They cannot be added to \
                       this policy, because it has another version or dialect, or would be too large";
        joined.map(Some).ok_or_else(|| Error::with_message(ErrorCode::InvalidBucketState, message))
    }

    /// Returns the `stored` policy of `bucket` as a client reads it. A replica returns a local policy as it was set,
    /// because tools such as Terraform take the source's statements for a change that they must undo.
    pub(crate) async fn shown_policy(
        frontend: &'a Permitted<'a>,
        bucket: &Bucket,
        stored: String,
    ) -> Result<Option<String>> {
        let own = PolicyStatements::own_text(&stored);
        if own.as_ref() == Some(&stored) && stored != closed_policy(&bucket.name) || bucket.snapshot_of.is_some() {
            return Ok(Some(stored));
        }
        let heir = Self::load(frontend, bucket).await?;
        if let Some(Value::Document(aside)) = heir.state.set_aside.get(&BucketPolicy::KIND) {
            return Ok(PolicyStatements::own_text(aside));
        }
        let is_local = own.is_none() || heir.is_own(BucketPolicy::KIND);
        Ok(if heir.binding.is_some() && is_local { own } else { Some(stored) })
    }

    /// Binds a bucket that may have its own settings to a new source. Its lifecycle rules are set aside if they are
    /// `settable`. Otherwise they make the binding fail.
    pub(crate) async fn acquire(self, acquire: Acquire, settable: &[u8]) -> Result<()> {
        let obstacles = settable.contains(&Lifecycle::KIND).then_some(Lifecycle::KIND);
        self.acquire_without(acquire, None, obstacles.as_slice(), LifecycleRules::Kept).await
    }

    /// Binds a bucket for a restore. Sets aside its lifecycle rules, its quota, and a default encryption whose key
    /// does not exist.
    pub(crate) async fn acquire_for_restore(
        self,
        acquire: Acquire,
        mut offer: Option<Offer>,
        rules: LifecycleRules,
    ) -> Result<()> {
        if let Some(offer) = offer.as_mut().filter(|_| rules == LifecycleRules::Disabled) {
            services::disable_maintenance(&mut offer.settings);
        }
        let offered = offer.as_mut().and_then(|offer| offer.settings.configurations.get_mut(&Lifecycle::KIND));
        if let Some(text) = offered.filter(|_| rules == LifecycleRules::Disabled) {
            *text = translation::disabled(text, &self.bucket.name)?;
        }
        let mut obstacles = vec![Lifecycle::KIND, QUOTA];
        if let Some(Value::Document(text)) = self.current.get(&BucketEncryption::KIND) {
            let protection = BucketEncryption::parse(text.as_bytes(), &self.bucket.name)?.protection();
            match self.frontend.store.records().check_protection(&self.bucket, protection.as_ref()).await {
                Err(store::Error::Key(encryption::Error::NoSuchKey { .. })) => obstacles.push(BucketEncryption::KIND),
                checked => checked?,
            }
        }
        self.acquire_without(acquire, offer, &obstacles, rules).await
    }

    /// Finishes a complete restore. The bucket's own values are reinstated for settings that the backup lacks.
    pub(crate) async fn finish(mut self, mut settings: Settings, rules: LifecycleRules) -> Result<()> {
        if rules == LifecycleRules::Disabled {
            services::disable_maintenance(&mut settings);
        }
        backup::finish(self.frontend, &self.bucket, &settings, rules).await?;
        let restored = settings.values();
        // The bucket's own tags have stayed in force.
        self.state.set_aside.remove(&Tags::KIND);
        for (kind, value) in self.state.set_aside.iter().filter(|(kind, _)| !restored.contains_key(kind)) {
            self.write(*kind, Some(value), None).await?;
        }
        self.forget().await
    }

    /// Promotes the replica to an ordinary bucket. Returns the settings that changed and those that still differ from
    /// the source.
    pub(crate) async fn promote(mut self, trust: Trust) -> Result<Comparison> {
        if self.binding.is_some() && self.is_closed() {
            let message = "The replica is closed, because the restrictions of its source cannot be applied. Replace \
                           or delete the bucket's policy";
            return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
        }
        let mut comparison = self.compare().await;
        if self.state.offer.is_some() || !self.state.set_aside.is_empty() {
            self.state.outlasts_binding = true;
            self.save().await?;
        }
        let applies_offer = trust == Trust::Operator && self.state.offer.is_some();
        // Apply the source's settings before the promotion, because the first write after it must get their encryption
        // and retention.
        if applies_offer && self.binding.is_some() {
            self.restrict(&all_kinds()).await?;
        }
        #[cfg(feature = "tables")]
        if self.binding.is_some()
            && let Err(error) = Box::pin(self.frontend.catalog.note_promotion(&self.bucket)).await
        {
            tracing::warn!(bucket = self.bucket.name, %error, "the journal table may repeat replicated changes");
        }
        self.frontend.store.records().promote(&self.bucket).await?;
        self.binding = None;
        let mut changes = self.reinstated();
        if applies_offer {
            changes.clear();
            for (kind, _) in KINDS {
                changes.push((kind, self.outcome(kind).await.value));
            }
            // Clients can already write, and their events need the rules.
            changes.sort_by_key(|(kind, _)| *kind != NOTIFICATIONS);
        }
        self.apply(changes).await?;
        if applies_offer || self.state.offer.is_none() {
            self.forget().await?;
            return Ok(comparison);
        }
        // A setting that was set aside and reinstated counts as the bucket's own again, unless the source's value is
        // still to replace it.
        let offered = self.state.offer.as_ref().map(|offer| offer.settings.values()).unwrap_or_default();
        for kind in std::mem::take(&mut self.state.set_aside).into_keys().filter(|kind| !offered.contains_key(kind)) {
            let stamp = self.current.get(&kind).map(|value| value.stamp(kind));
            self.state.adopted.retain(|adopted| Some(*adopted) != stamp);
        }
        for difference in comparison.differences.iter_mut().filter(|difference| difference.is_pending) {
            let note = "to apply it, repeat the promotion as the root user".to_owned();
            (difference.is_pending, difference.note) = (false, note);
        }
        self.save().await?;
        Ok(comparison)
    }

    /// Lists the settings that the operator's promotion of the replica would change, and those that would still differ
    /// from the source.
    pub(crate) async fn compare(&self) -> Comparison {
        let differing = |setting: &str, note: &str| Difference {
            setting: setting.to_owned(),
            is_pending: false,
            note: note.to_owned(),
        };
        let Some(offer) = &self.state.offer else {
            let unknown = differing("all settings", "the source has sent no settings, so this bucket has only its own");
            let aside = KINDS.into_iter().filter(|(kind, _)| self.state.set_aside.contains_key(kind));
            let pending =
                aside.map(|(_, name)| Difference { is_pending: true, ..differing(name, "the bucket's own value") });
            return Comparison { stamp: None, differences: pending.chain(self.binding.map(|_| unknown)).collect() };
        };
        let mut differences = Vec::new();
        for (kind, name) in KINDS {
            let Outcome { value, note } = self.outcome(kind).await;
            if kind == BucketPolicy::KIND && self.is_closed() {
                differences.push(differing(name, &format!("{CLOSED}; {DENIALS_MISSING}")));
            } else if let Some(note) = note {
                let lacks_denials =
                    kind == BucketPolicy::KIND && !has_denials(value.as_ref(), self.renamed(kind).as_ref());
                let note = if lacks_denials { format!("{note}; {DENIALS_MISSING}") } else { note };
                differences.push(differing(name, &note));
            } else if value.as_ref() != self.current.get(&kind) {
                let defers = kind == BucketPolicy::KIND && !has_denials(self.current.get(&kind), value.as_ref());
                let note = value.map(|value| translation::consequence(kind, &value, &self.bucket.name));
                let note = note.map(|note| if defers { format!("{note}; {DENIALS_DEFERRED}") } else { note });
                differences.push(Difference { is_pending: true, ..differing(name, note.as_deref().unwrap_or("none")) });
            }
        }
        let has_arrived = |name: &str| {
            KINDS.iter().any(|(kind, own)| *own == name && offer.settings.configurations.contains_key(kind))
        };
        let omitted = offer.omitted.iter().filter(|name| !has_arrived(name));
        differences.extend(omitted.map(|name| differing(name, "not replicated")));
        Comparison { stamp: Some(offer.stamp()), differences }
    }

    /// Returns the bucket's own settings that were set aside when it was bound, except lifecycle rules that those of
    /// the source supersede.
    fn reinstated(&self) -> Changes {
        let has_rules = |offer: &Offer| offer.settings.configurations.contains_key(&Lifecycle::KIND);
        let is_superseded = |kind| kind == Lifecycle::KIND && self.state.offer.as_ref().is_some_and(has_rules);
        let aside = self.state.set_aside.iter().filter(|(kind, _)| !self.is_own(**kind) && !is_superseded(**kind));
        aside.map(|(kind, value)| (*kind, Some(value.clone()))).collect()
    }

    async fn acquire_without(
        mut self,
        acquire: Acquire,
        offer: Option<Offer>,
        obstacles: &[u8],
        rules: LifecycleRules,
    ) -> Result<()> {
        self.frontend.store.records().require_level()?;
        let (previous, mut changes, mut undo) = (self.state.clone(), Changes::new(), Changes::new());
        let source = acquire.binding.source;
        // The bucket's own settings that are set aside must survive a crash before it is bound to the source, and a
        // crash after it is released.
        self.state = Inheritance { source, offer, is_takeover: true, outlasts_binding: true, ..previous.clone() };
        for &kind in obstacles {
            let Some(value) = self.current.get(&kind).cloned() else { continue };
            let harmless = match kind {
                Lifecycle::KIND => translation::restricted(kind, value.clone(), &self.bucket.name)?,
                BucketEncryption::KIND => Some(Value::Document(translation::MANAGED_KMS.to_owned())),
                _ => None,
            };
            if self.is_own(kind) {
                let disabled =
                    harmless.clone().filter(|_| kind == Lifecycle::KIND && rules == LifecycleRules::Disabled);
                self.state.set_aside.insert(kind, disabled.unwrap_or_else(|| value.clone()));
            }
            changes.push((kind, harmless));
            undo.push((kind, Some(value)));
        }
        // A backup does not record which versions had SSE-KMS. They keep it only if the default precedes them.
        if !self.current.contains_key(&BucketEncryption::KIND) && self.offers_kms()? {
            changes.push((BucketEncryption::KIND, self.outcome(BucketEncryption::KIND).await.value));
            undo.push((BucketEncryption::KIND, None));
        }
        self.take_over(&all_kinds()).await;
        self.save().await?;
        self.apply(changes).await?;
        let records = self.frontend.store.records();
        let acquired = records.acquire(&self.bucket, acquire).await;
        if acquired.is_err() && records.describe(&self.bucket).await?.binding == acquire.expected {
            self.apply(undo).await?;
            self.state = previous;
            self.save().await?;
        }
        Ok(acquired?)
    }

    /// Lets the first settings that the source sends after a takeover replace the bucket's own values of these kinds.
    async fn take_over(&mut self, kinds: &[u8]) {
        if !self.state.is_takeover || self.state.offer.is_none() {
            return;
        }
        for &kind in kinds {
            if kind != PublicAccessBlock::KIND
                && let Some(Ok(_)) = self.offered(kind).await
            {
                self.state.adopted.extend(self.current.get(&kind).map(|value| value.stamp(kind)));
            }
        }
        self.state.is_takeover = false;
    }

    /// Applies the settings of these kinds in the restricted form that a replica has before its promotion.
    async fn restrict(&mut self, kinds: &[u8]) -> Result<()> {
        let mut changes = Changes::new();
        let offered = self.state.offer.as_ref().map(|offer| offer.settings.values()).unwrap_or_default();
        for (kind, _) in KINDS {
            if !kinds.contains(&kind) || self.is_own(kind) || translation::is_deferred(kind, &self.current, &offered) {
                continue;
            }
            let value = self.outcome(kind).await.value;
            // Removing the initial block grants access, so it waits for the promotion.
            if value.is_none() && self.is_initial(kind) {
                continue;
            }
            let restricted = value.map(|value| translation::restricted(kind, value, &self.bucket.name));
            changes.push((kind, restricted.transpose()?.flatten()));
        }
        self.apply(changes).await
    }

    /// Updates the source's Deny statements in the bucket's own policy.
    async fn follow_denials(&mut self, may_remove: bool) -> Result<()> {
        let Some(text) = self.policy_with_denials(may_remove) else { return Ok(()) };
        // The bucket's own statements may anticipate their principals.
        let source = self.renamed(BucketPolicy::KIND);
        if let Some(Value::Document(added)) = source.and_then(|it| translation::valid_denials(&it, &self.bucket.name)) {
            reserve_names(self.frontend, &self.bucket, &added).await?;
        }
        // The compare-and-swap keeps a policy that a client has set meanwhile.
        let (buckets, kind) = (self.frontend.store.buckets(), super::kind::<BucketPolicy>());
        buckets.change_configuration(&self.bucket, kind, Some(text.clone().into_bytes())).await?;
        self.current.insert(BucketPolicy::KIND, Value::Document(text));
        Ok(())
    }

    /// Returns the bucket's policy with the source's Deny statements, if that is valid and differs from it.
    fn policy_with_denials(&self, may_remove: bool) -> Option<String> {
        let source = statements(self.renamed(BucketPolicy::KIND).as_ref());
        let current = statements(self.current.get(&BucketPolicy::KIND));
        let own =
            if self.is_closed() { statements(self.state.set_aside.get(&BucketPolicy::KIND)) } else { current.clone() };
        let kept = if may_remove { own.without_withdrawn(&source) } else { own };
        kept.with_denials(&source).filter(|joined| *joined != current)?.write(&self.bucket.name)
    }

    /// Returns whether the source's default encryption is SSE-KMS or DSSE-KMS.
    fn offers_kms(&self) -> Result<bool> {
        let Some(Value::Document(text)) = self.renamed(BucketEncryption::KIND) else { return Ok(false) };
        let protection = BucketEncryption::parse(text.as_bytes(), &self.bucket.name)?.protection();
        Ok(matches!(protection, Some(Protection::Kms(_) | Protection::Dual(_))))
    }

    fn is_closed(&self) -> bool {
        self.current.get(&BucketPolicy::KIND) == Some(&Value::Document(closed_policy(&self.bucket.name)))
    }

    fn is_own(&self, kind: u8) -> bool {
        // No write removes the origins that a fork has in this cluster.
        if kind == ORIGINS && self.bucket.origin != self.bucket.id {
            return false;
        }
        if kind == BucketPolicy::KIND && self.is_closed() && !self.state.set_aside.contains_key(&kind) {
            return false;
        }
        let is_added = |value: &Value| kind == BucketPolicy::KIND && statements(Some(value)).is_added();
        let is_adopted = |value: &Value| self.state.adopted.contains(&value.stamp(kind)) || is_added(value);
        !self.is_initial(kind) && self.current.get(&kind).is_some_and(|value| !is_adopted(value))
    }

    /// Returns whether the bucket has the value that every new bucket starts with.
    fn is_initial(&self, kind: u8) -> bool {
        kind == PublicAccessBlock::KIND
            && matches!(self.current.get(&kind), Some(Value::Document(text)) if text == INITIAL_BLOCK)
    }

    /// Returns the source's value of a setting, rewritten to use the name of this bucket.
    fn renamed(&self, kind: u8) -> Option<Value> {
        let offer = self.state.offer.as_ref()?;
        Some(translation::renamed(kind, &offer.settings.values().remove(&kind)?, offer, &self.bucket))
    }

    /// Returns the source's value of a setting for this bucket, or the reason why the bucket cannot use it.
    async fn offered(&self, kind: u8) -> Option<Result<Value>> {
        let (offer, value) = (self.state.offer.as_ref()?, self.renamed(kind)?);
        if self.current.get(&kind) == Some(&value) {
            return Some(Ok(value));
        }
        if kind == METADATA_TABLES && offer.bucket != self.bucket.name {
            let message = "the tables belong to the name of the source bucket";
            return Some(Err(Error::with_message(ErrorCode::InvalidRequest, message)));
        }
        if self.blocks(kind) && translation::is_public(kind, &value, &self.bucket.name) {
            let message = "the public access block of this bucket forbids it";
            return Some(Err(Error::with_message(ErrorCode::AccessDenied, message)));
        }
        let checked = translation::check(self.frontend, &self.bucket, (kind, &value), &offer.settings.owner).await;
        Some(checked.map(|()| value))
    }

    /// Returns whether the bucket's own public access block rejects a public policy or, for any other `kind`, a public
    /// ACL.
    fn blocks(&self, kind: u8) -> bool {
        let Some(Value::Document(text)) = self.current.get(&PublicAccessBlock::KIND) else { return false };
        let blocks = |block: PublicAccessBlock| {
            if kind == BucketPolicy::KIND { block.block_public_policy } else { block.block_public_acls }
        };
        self.is_own(PublicAccessBlock::KIND)
            && PublicAccessBlock::parse(text.as_bytes(), &self.bucket.name).ok().is_none_or(blocks)
    }

    async fn outcome(&self, kind: u8) -> Outcome {
        let (current, aside) = (self.current.get(&kind).cloned(), self.state.set_aside.get(&kind).cloned());
        let kept = |value: Option<Value>, reason: &str| {
            let is_public = value.as_ref().is_some_and(|value| translation::is_public(kind, value, &self.bucket.name));
            let public = if is_public { ", which allows public access" } else { "" };
            let note = value.as_ref().map(|_| format!("this bucket keeps its own value{public}; {reason}"));
            Outcome { value, note }
        };
        match (self.offered(kind).await, self.is_own(kind)) {
            (Some(Ok(value)), is_own) if !is_own || current.as_ref() == Some(&value) => {
                Outcome { value: Some(value), note: None }
            }
            (Some(_), true) => kept(current, "the source has a different value"),
            (None, true) => kept(current, "the source has no value"),
            (None | Some(Ok(_)), false) => kept(aside, "the source has no value"),
            (Some(Err(error)), false) => {
                // Fall back to the managed key if the source's encryption key is unusable, because new objects must
                // still not be stored as plain text.
                let is_encryption = kind == BucketEncryption::KIND;
                let fallback = is_encryption.then(|| Value::Document(translation::MANAGED_KMS.to_owned()));
                let note = format!("the source's value cannot be used on this site: {}", error.message());
                // If a policy is rejected because of its Allow statements, its Deny statements must still apply.
                let policy = self.renamed(kind).filter(|_| kind == BucketPolicy::KIND);
                let denials = policy.and_then(|policy| translation::valid_denials(&policy, &self.bucket.name));
                Outcome { value: denials.or(aside).or(current).or(fallback), note: Some(note) }
            }
        }
    }

    /// Writes the settings that differ from the bucket's current ones. They are first recorded as adopted from the
    /// source, so that after a crash none is mistaken for the bucket's own.
    async fn apply(&mut self, mut changes: Changes) -> Result<()> {
        changes.retain(|(kind, value)| value.as_ref() != self.current.get(kind));
        if changes.is_empty() {
            return Ok(());
        }
        self.state.adopted.extend(changes.iter().filter_map(|(kind, value)| Some(value.as_ref()?.stamp(*kind))));
        // The source's new settings record (the offer) is stored last, because the source treats its stamp as
        // confirmation that it was applied.
        self.store(Inheritance { adopted: self.state.adopted.clone(), ..self.saved.clone() }).await?;
        for (kind, value) in changes {
            self.write(kind, value.as_ref(), self.binding).await?;
            self.current.remove(&kind);
            self.current.extend(value.map(|value| (kind, value)));
        }
        let stamps: Vec<_> = self.current.iter().map(|(kind, value)| value.stamp(*kind)).collect();
        self.state.adopted.retain(|stamp| stamps.contains(stamp));
        Ok(())
    }

    /// Sets or removes one bucket setting. A replica must still be bound to the source of `binding`.
    async fn write(&self, kind: u8, value: Option<&Value>, binding: Option<FencingToken>) -> Result<()> {
        let (buckets, bucket) = (self.frontend.store.buckets(), &self.bucket);
        if let Some(binding) = binding {
            self.require_binding(binding).await?;
        }
        if let (BucketPolicy::KIND, Some(Value::Document(text))) = (kind, value) {
            reserve_names(self.frontend, bucket, text).await?;
        }
        let number = ConfigurationKind::new(kind).expect("kinds are not zero");
        match (kind, value) {
            (_, Some(Value::Retention(retention))) => buckets.set_lock(bucket, backup::lock(*retention)).await?,
            (RETENTION, None) => buckets.set_lock(bucket, BucketLock::default()).await?,
            (_, Some(Value::Quota((bytes, objects)))) => {
                buckets.set_quota(bucket, Some(Quota { bytes: *bytes, objects: *objects })).await?;
            }
            (QUOTA, None) => buckets.set_quota(bucket, None).await?,
            (ORIGINS, _) => {
                let received = match value {
                    Some(Value::Document(text)) => kinds::parse_origins(text)?.0,
                    _ => Origins::default(),
                };
                self.frontend.store.snapshots().replace_received_origins(bucket, received).await?;
            }
            (Lifecycle::KIND, None) => buckets.set_lifecycle(bucket, None).await?,
            // Only an unbound bucket activates lifecycle rules. A bucket that is bound to a source stores the document
            // but does not execute its rules.
            (Lifecycle::KIND, Some(Value::Document(text))) if binding.is_none() => {
                backup::set_lifecycle(self.frontend, bucket, &Lifecycle::parse(text.as_bytes(), &bucket.name)?).await?;
            }
            (_, Some(Value::Document(text))) if SERVICES.contains(&kind) => {
                services::write(self.frontend, bucket, kind, Some(text)).await?;
            }
            (_, None) if SERVICES.contains(&kind) => services::write(self.frontend, bucket, kind, None).await?,
            (_, Some(Value::Document(text))) => {
                buckets.set_configuration(bucket, number, Some(text.clone().into_bytes())).await?;
            }
            (_, None) => buckets.set_configuration(bucket, number, None).await?,
        }
        Ok(())
    }

    async fn require_binding(&self, binding: FencingToken) -> Result<()> {
        let now = self.frontend.store.records().describe(&self.bucket).await?.binding;
        if self.binding == Some(binding) && now.is_some_and(|now| now.source == binding.source) {
            return Ok(());
        }
        Err(Error::with_message(ErrorCode::InvalidBucketState, "The bucket was promoted, or its source has changed"))
    }

    async fn save(&mut self) -> Result<()> {
        self.store(self.state.clone()).await
    }

    async fn store(&mut self, state: Inheritance) -> Result<()> {
        if state != self.saved {
            self.frontend.store.buckets().set_configuration(&self.bucket, KIND, Some(message::encode(&state))).await?;
            self.saved = state;
        }
        Ok(())
    }

    async fn forget(&mut self) -> Result<()> {
        Ok(self.frontend.store.buckets().set_configuration(&self.bucket, KIND, None).await?)
    }
}

/// Reserves the names of the missing users and roles that a `policy` from another store favours.
pub(super) async fn reserve_names(frontend: &Permitted<'_>, bucket: &Bucket, policy: &str) -> Result<()> {
    let Ok(policy) = BucketPolicy::parse(policy.as_bytes(), &bucket.name) else { return Ok(()) };
    Ok(frontend.directory.reserve_names(policy.policy(), bucket.origin.0, &bucket.owner).await?)
}

/// Returns the numbers of all [`KINDS`] of bucket settings that a replica inherits.
pub(super) fn all_kinds() -> Vec<u8> {
    KINDS.map(|(kind, _)| kind).to_vec()
}
