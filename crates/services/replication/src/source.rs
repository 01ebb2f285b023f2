//! [`Selection`]: the versions of a snapshot that the replication rules for one target select.

use std::sync::Arc;

use bucket_config::ReplicationRule;
use env::{Env, UnixMillis};
use futures_util::{StreamExt, TryStreamExt, stream};
use replication_client::{Bytestream, Error, ReadabilityStatus, Result, Source};
use replication_wire::protocol::Excerpt;
use replication_wire::{Name, Page, Record, SetDigest, Span, SseC};
use store::Store;
use store::bucket::Bucket;

use crate::limit::Limiter;
use crate::link::Link;
use crate::losses::{KEPT, Losses};
use crate::owners::Owners;

/// The enabled replication rules for one target.
pub(crate) struct Rules(Vec<ReplicationRule>);

/// The versions that one replication round sends.
pub(crate) struct Selection<'a> {
    pub(crate) store: &'a Store,
    pub(crate) bucket: &'a Bucket,
    pub(crate) snapshot: Bucket,
    /// The range of changes from the last replicated snapshot to the one that is sent.
    pub(crate) span: Span,
    pub(crate) rules: Rules,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) losses: Losses<'a>,
    pub(crate) sse_c: SseC,
    /// The time of the target's last takeover, if its snapshot does not expire and SSE-C versions are copied.
    pub(crate) preserved_at: Option<UnixMillis>,
    pub(crate) owners: Owners,
}

impl Rules {
    pub(crate) fn of(link: &Link) -> crate::Result<Self> {
        Ok(Self(link.replication()?.rules.into_iter().filter(|rule| rule.is_enabled).collect()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the rules make the target an exact copy: all keys, delete markers and deletions.
    pub(crate) fn are_exact(&self) -> bool {
        self.of_key("").is_some() && self.0.iter().all(|rule| rule.sends_markers && rule.removes)
    }

    /// Returns whether the rules of `link` replicate deletions for a key for which those of its last round did not.
    pub(crate) fn remove_kept(link: &Link) -> crate::Result<bool> {
        if link.kept_under.is_none() {
            return Ok(false);
        }
        let before = Self::of(&Link { configuration: link.kept_under.clone(), ..link.clone() })?;
        let now = Self::of(link)?;
        // Testing the rules' prefixes is sufficient: every key behaves like the longest of them that it starts with.
        Ok(now.0.iter().chain(&before.0).any(|rule| now.remove(&rule.prefix) && !before.remove(&rule.prefix)))
    }

    fn remove(&self, key: &str) -> bool {
        self.of_key(key).is_some_and(|rule| rule.removes)
    }

    pub(crate) fn of_key(&self, key: &str) -> Option<&ReplicationRule> {
        self.0.iter().filter(|rule| key.starts_with(&rule.prefix)).max_by_key(|rule| rule.priority)
    }

    pub(crate) fn select(&self, record: &Record) -> bool {
        self.of_key(&record.name.key).is_some_and(|rule| record.object.is_some() || rule.sends_markers)
    }
}

impl Selection<'_> {
    /// Returns the set digest of all selected versions, given the digest of the last replicated state. Also returns
    /// whether a changed version has an [inherited owner](Owners::is_inherited).
    pub(crate) async fn compute_digest(&self, env: &Env, mut set_digest: SetDigest) -> Result<(SetDigest, bool)> {
        let (mut after, mut inherits) = (None, false);
        loop {
            let Page { changes, next } = self.page(after).await?;
            inherits |= changes.iter().filter_map(|it| it.after.as_ref()).any(|it| self.owners.is_inherited(it));
            set_digest.add(&env.blocking(move || SetDigest::of(&changes)).await);
            after = next;
            if after.is_none() {
                return Ok((set_digest, inherits));
            }
        }
    }
}

impl Source for Selection<'_> {
    async fn page(&self, after: Option<Name>) -> Result<Page> {
        let page = self.store.records().changes(self.bucket, Span { after, ..self.span.clone() }).await;
        Ok(self.sse_c.page(page.map_err(Error::of_source)?).filtered(|record| self.rules.select(record)))
    }

    async fn find(&self, name: &Name) -> Result<Option<Record>> {
        let mut found = self.store.records().find(&self.snapshot, name).await.map_err(Error::of_source)?;
        found.iter_mut().for_each(|record| self.sse_c.apply(record));
        Ok(found.filter(|record| self.rules.select(record)))
    }

    fn read(&self, excerpt: Excerpt) -> Bytestream {
        self.limiter.clone().slow(read(self.store, &self.snapshot, excerpt))
    }

    fn reads_ranges(&self) -> bool {
        true
    }

    fn removes(&self, name: &Name) -> bool {
        self.rules.remove(&name.key)
    }

    fn has_preserved(&self, had: &Record) -> bool {
        self.preserved_at.is_some_and(|taken| had.modified <= taken.0)
    }

    async fn objection(&self, had: &Record, new: Option<&Record>) -> Result<Option<&'static str>> {
        Ok(self.losses.forbid(had, new).await?.then_some(KEPT))
    }

    async fn belongs_to_tables(&self, key: &str) -> Result<bool> {
        self.store.warehouses().belongs_to_tables(&self.snapshot, key).await.map_err(Error::of_source)
    }

    fn acl(&self, stored: String) -> Option<String> {
        self.owners.acl(&stored)
    }

    fn revised_acl(&self, stored: &str, had: Option<&str>) -> Option<String> {
        self.owners.revised_acl(stored, had)
    }
}

/// Returns whether all versions of a local bucket are readable. The cost is bounded, so every round can call this.
pub(crate) async fn readability_status(store: &Store, bucket: &Bucket) -> store::Result<ReadabilityStatus> {
    ReadabilityStatus::settled(|| async move { store.records().readability(bucket).await.map(Some) }).await
}

/// Streams an excerpt of a local snapshot. Nothing is read before the stream is polled.
pub(crate) fn read(store: &Store, snapshot: &Bucket, excerpt: Excerpt) -> Bytestream {
    let (store, snapshot) = (store.clone(), snapshot.clone());
    let chunks = stream::once(async move { store.records().read(&snapshot, excerpt).await }).try_flatten();
    chunks.map_err(Error::of_source).boxed()
}

#[cfg(test)]
mod tests {
    use bucket_config::{Document, Replication};

    use super::*;
    use crate::samples::{link, record};

    /// Returns a rule that replicates everything below `prefix`. A longer prefix takes precedence.
    fn exact(prefix: &str) -> ReplicationRule {
        let [id, prefix, site, bucket] = [&format!("rule-{prefix}"), prefix, "site", "target"].map(str::to_owned);
        let priority = prefix.len().try_into().unwrap();
        ReplicationRule { id, priority, is_enabled: true, prefix, site, bucket, sends_markers: true, removes: true }
    }

    fn keeping(prefix: &str) -> ReplicationRule {
        ReplicationRule { removes: false, ..exact(prefix) }
    }

    fn document(rules: &[ReplicationRule]) -> String {
        Replication { role: String::new(), rules: rules.to_vec() }.write()
    }

    fn rules(rules: &[ReplicationRule]) -> Rules {
        Rules::of(&Link { configuration: Some(document(rules)), ..link() }).unwrap()
    }

    #[test]
    fn the_enabled_rule_with_the_highest_priority_decides_about_a_key() {
        let archive = ReplicationRule { sends_markers: false, ..keeping("data/archive/") };
        let rules = rules(&[exact("data/"), archive, ReplicationRule { is_enabled: false, ..exact("logs/") }]);
        for (key, expected) in [("data/a", [true; 3]), ("data/archive/a", [true, false, false]), ("logs/a", [false; 3])]
        {
            let (object, marker) = (record(key, 1), Record { object: None, ..record(key, 1) });
            assert_eq!([rules.select(&object), rules.select(&marker), rules.remove(key)], expected, "{key}");
        }
    }

    #[test]
    fn a_copy_is_exact_only_with_all_keys_delete_markers_and_deletions() {
        assert!(rules(&[exact(""), exact("a/")]).are_exact());
        assert!(!rules(&[exact("a/")]).are_exact());
        assert!(!rules(&[exact(""), keeping("a/")]).are_exact());
        assert!(!rules(&[ReplicationRule { sends_markers: false, ..exact("") }]).are_exact());
    }

    #[test]
    fn new_rules_that_would_remove_kept_versions_are_detected() {
        for (before, now, expected) in [
            (vec![keeping("")], vec![exact("")], true),
            (vec![keeping("")], vec![keeping(""), exact("a/")], true),
            (vec![exact(""), keeping("a/")], vec![exact("")], true),
            (vec![exact("a/")], vec![exact("")], true),
            (vec![exact("a/")], vec![exact("a/b/")], false),
            (vec![exact("a/")], vec![keeping("")], false),
        ] {
            let link = Link { kept_under: Some(document(&before)), configuration: Some(document(&now)), ..link() };
            assert_eq!(Rules::remove_kept(&link).unwrap(), expected, "{before:?} to {now:?}");
        }
    }
}
