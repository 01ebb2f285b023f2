//! [`Link`]: the one-way replication of a bucket to a bucket at a site. Links are derived from replication rules.

use std::collections::BTreeMap;

use bucket_config::{Document, Replication, ReplicationRule};
use replication_client::Failures;
use replication_wire::SetDigest;
use replication_wire::protocol::{FencingToken, SnapshotPin};
use serde::{Deserialize, Serialize};
use store::bucket::{Bucket, BucketId, SNAPSHOT_SEPARATOR};

use crate::error::{Error, Result};
use crate::pause;
use crate::round::Target;
use crate::site::Sites;
use crate::stored::{Stored, default_if_absent, is_default};

/// Maximum number of replication targets per bucket.
const TARGETS_MAX: usize = 16;
/// Maximum number of attempts to update the stored state of a replication while a round writes it concurrently.
pub(crate) const ATTEMPTS_MAX: usize = 8;
/// The feature level from which a link can store [`Existing::RefuseEvenEmpty`].
const EVEN_EMPTY_LEVEL: u16 = 8;

/// The policy for a replication target that already holds objects from another origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Existing {
    /// The target bucket is left unchanged, and replication fails.
    Refuse,
    /// Replication takes over the target bucket and overwrites its objects. This permission applies only once.
    Overwrite,
    /// Replication must create the target bucket, or already be its source. Even an empty bucket is refused, because
    /// the site's key may have rights on it that the requesting user lacks. This is the policy of all users except
    /// the operator.
    RefuseEvenEmpty,
}

/// The stored state of a link (one-way replication of a bucket). It outlives its rules, so that the target recognizes
/// its source if replication resumes.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) bucket_id: BucketId,
    pub(crate) bucket: String,
    pub(crate) site: String,
    pub(crate) target: String,
    /// The link's rules, as `ReplicationConfiguration` XML.
    pub(crate) configuration: Option<String>,
    pub(crate) existing: Existing,
    /// The id under which the replication link pins its local snapshots.
    pub(crate) holder: u64,
    /// The fencing token of the most recently started round.
    pub(crate) binding: FencingToken,
    /// Whether the replication target has ever accepted a fencing token of this link.
    pub(crate) has_acquired: bool,
    /// The rules of the last replication round, if they allowed the target to keep versions that the source lacks.
    pub(crate) kept_under: Option<String>,
    pub(crate) base: Option<Base>,
    /// The error of the last replication round.
    pub(crate) error: Option<String>,
    pub(crate) failures: Failures,
    /// Whether the copies in the base are known to follow the ACLs of other accounts' objects, which needs level 9.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "default_if_absent")]
    pub(crate) follows_acls: bool,
}

/// The last state that was replicated completely, as a pinned snapshot on each side.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Base {
    pub(crate) here: SnapshotPin,
    /// The target's snapshot of the last replicated state; `None` at a plain S3 service.
    pub(crate) there: Option<SnapshotPin>,
    pub(crate) round: u64,
    pub(crate) taken: u64,
    pub(crate) checked: u64,
    /// The set digest of the versions that the replication rules select.
    pub(crate) set_digest: SetDigest,
}

impl Link {
    pub(crate) const PREFIX: &str = "sites/link/";

    pub(crate) fn replication(&self) -> Result<Replication> {
        let Some(text) = &self.configuration else { return Ok(Replication::default()) };
        Replication::parse(text.as_bytes(), &self.bucket)
            .map_err(|_| Error::Invalid("the stored replication rules cannot be parsed"))
    }

    /// Returns the set digest of the last state that was replicated completely.
    pub(crate) fn base_digest(&self) -> Option<&SetDigest> {
        self.base.as_ref().map(|base| &base.set_digest)
    }

    fn configure(&mut self, replication: Option<&Replication>, existing: Existing) {
        let configuration = replication.map(Document::write);
        if self.configuration != configuration {
            (self.configuration, self.base, self.existing) = (configuration, None, existing);
        } else if self.existing == Existing::RefuseEvenEmpty {
            self.existing = existing;
        }
        (self.error, self.failures) = (None, Failures::default());
    }
}

impl Sites {
    /// Returns the replication rules of a bucket, if it has any.
    ///
    /// # Errors
    ///
    /// [`Error::Store`].
    pub async fn rules(&self, bucket: &Bucket) -> Result<Option<Replication>> {
        let mut all = Replication::default();
        for link in self.links(bucket).await? {
            let Replication { role, rules } = link.value.replication()?;
            all.role = all.role.max(role);
            all.rules.extend(rules);
        }
        Ok((!all.rules.is_empty()).then_some(all))
    }

    /// Returns whether deletions in `bucket` can reach a replica or a partner.
    ///
    /// # Errors
    ///
    /// [`Error::Store`].
    pub async fn is_replicated(&self, bucket: &Bucket) -> Result<bool> {
        let is_paired = self.store.records().pairing(bucket).await?.is_paired || self.pair_of(bucket).await?.is_some();
        Ok(is_paired || self.rules(bucket).await?.is_some())
    }

    /// Replaces all rules of a bucket. A target that no rule refers to any more keeps its data.
    ///
    /// # Errors
    ///
    /// [`Error::NoSite`], [`Error::Invalid`], [`Error::Store`].
    pub async fn set_rules(
        &self,
        bucket: &Bucket,
        Replication { role, rules }: Replication,
        existing: Existing,
    ) -> Result<()> {
        self.check_rules_suit(bucket, &rules).await?;
        let (sites, mut by_target) = (self.all().await?, BTreeMap::new());
        for mut rule in rules {
            if rule.site.is_empty() {
                let only = sites.keys().next().filter(|_| sites.len() == 1);
                let unclear = Error::Invalid(
                    "the destination must specify a site unless exactly one site exists: \
                     arn:stonecrop:replication::SITE:BUCKET",
                );
                rule.site.clone_from(only.ok_or(unclear)?);
            }
            sites.get(&rule.site).ok_or_else(|| Error::NoSite { name: rule.site.clone() })?;
            let empty = || Replication { role: role.clone(), rules: Vec::new() };
            by_target.entry((rule.site.clone(), rule.bucket.clone())).or_insert_with(empty).rules.push(rule);
        }
        let change =
            |link: &mut Link| link.configure(by_target.get(&(link.site.clone(), link.target.clone())), existing);
        self.change_links(bucket, by_target.keys().cloned().collect(), change).await?;
        self.pauses().end_unused_pauses(bucket).await
    }

    /// Makes `rule` the only replication rule for its target, after checking that the target responds and may be
    /// written to. The next round does a full comparison.
    ///
    /// # Errors
    ///
    /// [`Error::Occupied`], [`Error::Peer`], and as [`Sites::set_rules`].
    pub async fn start(&self, bucket: &Bucket, rule: ReplicationRule, existing: Existing) -> Result<()> {
        self.check_rules_suit(bucket, std::slice::from_ref(&rule)).await?;
        let (site, target) = (rule.site.clone(), rule.bucket.clone());
        if self.pair_of(bucket).await?.is_some_and(|pair| (&pair.value.site, &pair.value.target) == (&site, &target)) {
            return Err(Error::Invalid(
                "the bucket is in a two-way replication with this target: stop that replication first",
            ));
        }
        let new = self.new_link(bucket, &site, &target)?;
        let removes_others = existing == Existing::Overwrite && rule.removes;
        let replication = Replication { role: String::new(), rules: vec![rule] };
        let change = |link: &mut Link| {
            if (&link.site, &link.target) == (&site, &target) {
                link.configure(Some(&replication), existing);
                (link.existing, link.base) = (existing, None);
            }
        };
        let mut link = Stored::find(&self.store, &new.name).await?.unwrap_or(new).value;
        change(&mut link);
        let there = Target::of(&*self.connect(&site).await?, &link);
        self.in_time(there.inspect(bucket, &link)).await?;
        if there.is_plain && removes_others {
            self.check_plain_takeover(bucket, &there.peer).await?;
        }
        self.change_links(bucket, vec![(site.clone(), target.clone())], change).await?;
        self.pauses().end_pauses(bucket.id, |name| name == pause::name(bucket.id, &site, &target)).await
    }

    /// Removes a bucket's replication rules that refer to `site`, and ends its two-way replication with that site.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] if it has neither.
    pub async fn stop(&self, bucket: &Bucket, site: &str) -> Result<()> {
        let was_paired = self.stop_pair(bucket, site).await?;
        if self.rules(bucket).await?.is_none_or(|all| all.rules.iter().all(|rule| rule.site != site)) {
            return if was_paired {
                self.pauses().end_unused_pauses(bucket).await
            } else {
                Err(Error::Invalid("the bucket is not replicated to this site"))
            };
        }
        let change = |link: &mut Link| {
            if link.site == site {
                link.configure(None, Existing::Refuse);
            }
        };
        self.change_links(bucket, Vec::new(), change).await?;
        self.pauses().end_unused_pauses(bucket).await
    }

    /// Returns whether a replication from or to `bucket` pins snapshots of it under this holder id. Only the upper 32
    /// bits are compared, because the holders of conflict snapshots share them with their pair's holder.
    ///
    /// # Errors
    ///
    /// [`Error::Store`].
    pub async fn is_holder(&self, bucket: &Bucket, holder: u64) -> Result<bool> {
        let bound = self.store.records().describe(bucket).await?.binding.map(FencingToken::holder);
        let mut holders = self.links(bucket).await?.into_iter().map(|link| link.value.holder).chain(bound);
        Ok(holders.any(|known| known >> 32 == holder >> 32))
    }

    pub(crate) async fn links(&self, bucket: &Bucket) -> Result<Vec<Stored<Link>>> {
        Stored::list(&self.store, &format!("{}{}/", Link::PREFIX, bucket.id.0)).await
    }

    /// Atomically applies `change` to all replication links of a bucket, creating the missing links to `targets` first.
    async fn change_links(
        &self,
        bucket: &Bucket,
        targets: Vec<(String, String)>,
        change: impl Fn(&mut Link),
    ) -> Result<()> {
        self.store.records().require_level()?;
        for _ in 0..ATTEMPTS_MAX {
            let mut links = self.links(bucket).await?;
            for (site, target) in &targets {
                let new = self.new_link(bucket, site, target)?;
                if links.iter().all(|link| link.name != new.name) {
                    links.push(new);
                }
            }
            for Stored { value: link, .. } in &mut links {
                change(link);
                if link.existing == Existing::RefuseEvenEmpty && self.store.require_level(EVEN_EMPTY_LEVEL).is_err() {
                    link.existing = Existing::Refuse;
                }
            }
            if TARGETS_MAX < links.iter().filter(|link| link.value.configuration.is_some()).count() {
                return Err(Error::Invalid("a bucket can be replicated to at most 16 targets"));
            }
            match self.store.documents().replace(links.iter().map(Stored::document).collect()).await {
                Err(store::Error::ConcurrentChange) => {}
                replaced => return Ok(replaced?),
            }
        }
        Err(store::Error::ConcurrentChange.into())
    }

    fn new_link(&self, bucket: &Bucket, site: &str, target: &str) -> Result<Stored<Link>> {
        check_target_name(target)?;
        let binding = FencingToken { source: self.env.random_u128(), round: 0 };
        let link = Link {
            bucket_id: bucket.id,
            bucket: bucket.name.clone(),
            site: site.to_owned(),
            target: target.to_owned(),
            configuration: None,
            existing: Existing::Refuse,
            holder: binding.holder(),
            binding,
            has_acquired: false,
            kept_under: None,
            base: None,
            error: None,
            failures: Failures::default(),
            follows_acls: false,
        };
        Ok(Stored::new(format!("{}{}/{site}/{target}", Link::PREFIX, bucket.id.0), link))
    }
}

pub(crate) fn check_target_name(target: &str) -> Result<()> {
    let is_valid = s3_wire::is_valid_bucket_name(target) && !target.contains(SNAPSHOT_SEPARATOR);
    if is_valid { Ok(()) } else { Err(Error::Invalid("the name of the target bucket is invalid")) }
}
