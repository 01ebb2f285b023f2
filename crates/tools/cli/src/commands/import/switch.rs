//! Keeps an import from undoing the changes that clients have made since their switch to the target (decision 0022).
//!
//! A mark shows whether the objects of a bucket have changed. The target also records the name of each imported bucket,
//! and a digest of each setting as the import has left it. The admin API does the same for identities.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use s3_client::{Checksum, ChecksumKind};
use s3_wire::extension::snapshots::{FindImport, ImportStep, MarkImport};
use s3_wire::snapshots::ImportMark;

use super::objects::Pair;
use super::settings::SETTINGS;
use super::{Import, is_lasting};
use crate::services::place::Remote;
use crate::{Error, Result};

/// The detail of a setting that [`Import::may_change`] protects.
pub(super) const CHANGED_SETTING: &str =
    "the setting may have been changed in the target after an earlier import: --allow-changed-target permits a change";

/// The entry of an import record which shows that a setting without a digest was absent at the first import.
const BASELINE: &str = "baseline";

/// The entry of an import record which shows that an earlier import has left no records, as in release 0.8. A
/// [`BASELINE`] overrides it.
const UNRECORDED: &str = "unrecorded";

/// The entry of an import record which shows that the bucket had unrelated objects before its first import.
const OWN_OBJECTS: &str = "own-objects";

/// The reason why an item is not created after such an import.
pub(super) const MAYBE_DELETED: &str = "it may have been deleted after an earlier import, which left no record: \
                                        --no-objects --allow-changed-target creates it";

const RISK: &str = "If clients have switched to it, an import restores what they have deleted, and --exact deletes \
                    what they have written";

/// The known origin of the objects in a target bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// They may include changes of clients, which a new mark would hide.
    None,
    /// The bucket has no version that the source lacks.
    Imported,
    /// The import has suspended the mark in order to change them.
    Changing,
    /// They may include changes of clients, and the import has the consent to change them. The mark stays as it is.
    Overriding,
}

impl Import {
    /// Fails unless the target bucket is known to have no change by a client. It must precede each change of an object.
    pub(super) async fn begin_changes(&self, pair: &Pair) -> Result<()> {
        // The lock makes concurrent tasks wait for the first request.
        let mut knowledge = pair.knowledge.lock().await;
        if matches!(*knowledge, Knowledge::Changing | Knowledge::Overriding) {
            return Ok(());
        }
        // Only an exact import removes all changes of clients. After any other, they still need their protection.
        let is_allowed = self.options.allows_changed_target;
        let obstacle = match self.obstacle(pair, *knowledge, ImportStep::Check).await? {
            None => self.obstacle(pair, Knowledge::Imported, ImportStep::Begin).await?,
            Some(_) if is_allowed && self.options.is_exact => {
                self.obstacle(pair, Knowledge::Imported, ImportStep::Force).await?;
                if pair.has_own_objects() {
                    self.record_setting(pair, OWN_OBJECTS, &[]).await?;
                }
                None
            }
            obstacle => obstacle,
        };
        *knowledge = match obstacle {
            None => Knowledge::Changing,
            Some(_) if is_allowed => Knowledge::Overriding,
            Some(obstacle) => {
                let advice = "Review the differences with --dry-run, and add --allow-changed-target to proceed";
                let message = format!("{obstacle}. {RISK}. {advice}");
                return Err(Error::Refused { place: pair.target.shown(), message });
            }
        };
        Ok(())
    }

    /// Warns in a dry run if [`Self::begin_changes`] would refuse the bucket.
    pub(super) async fn predict_refusal(&self, pair: &Pair) -> Result<()> {
        if !self.options.allows_changed_target
            && pair.exists
            && let Some(obstacle) = self.obstacle(pair, Knowledge::None, ImportStep::Check).await?
        {
            let place = pair.target.shown();
            self.report.notice_once(format!(
                "an import would refuse {place} without --allow-changed-target: {obstacle}. {RISK}"
            ));
        }
        Ok(())
    }

    /// Takes `step`. Returns the reason why the bucket may have changes of clients, if there is one.
    async fn obstacle(&self, pair: &Pair, knowledge: Knowledge, step: ImportStep) -> Result<Option<&'static str>> {
        let is_exact = self.options.is_exact;
        let is_checked = match send(pair, step).await {
            Ok(mark) => mark.checked,
            Err(error) if error.has_code(&["PreconditionFailed"]) => {
                return Ok(Some("its objects have changed since the last import"));
            }
            Err(error) if !is_unsupported(&error) => return Err(pair.target.error()(error)),
            Err(_) if knowledge == Knowledge::Imported => false,
            Err(_) => return Ok(Some("the target does not tell whether clients have changed it")),
        };
        if is_exact && pair.has_own_objects() {
            return Ok(Some("it had objects of its own before the first import"));
        }
        if is_checked || knowledge == Knowledge::Imported {
            return Ok(None);
        }
        // Without a common key, nothing suggests an earlier migration, and no copy replaces an object.
        if is_exact || self.shares_key(pair, |_| true).await? {
            return Ok(Some("it has objects, and no record of an import"));
        }
        self.record_setting(pair, OWN_OBJECTS, &[OWN_OBJECTS.to_owned()]).await.map(|()| None)
    }

    /// Fails if the absent bucket `target` was deleted after an earlier import.
    pub(super) async fn refuse_deleted_bucket(&self, target: &Remote) -> Result<()> {
        if self.options.allows_changed_target {
            return Ok(());
        }
        if self.may_revive() {
            return Err(Error::Refused { place: target.shown(), message: MAYBE_DELETED.to_owned() });
        }
        match target.service.call("", &FindImport { bucket: target.bucket.clone() }).await {
            Ok(found) if found.imported => {
                let message = "it was deleted after an earlier import: --allow-changed-target restores it".to_owned();
                Err(Error::Refused { place: target.shown(), message })
            }
            Err(error) if error.has_code(&["AccessDenied"]) => Err(unchecked(target, "s3:ListAllMyBuckets")),
            Err(error) if !is_unsupported(&error) => Err(target.error()(error)),
            _ => Ok(()),
        }
    }

    /// Records the import in the bucket `target`. Returns the recorded digests of its settings.
    pub(super) async fn record_bucket(&self, target: &Remote) -> Result<BTreeMap<String, String>> {
        if self.acts() { self.record(target, None).await } else { Ok(BTreeMap::new()) }
    }

    /// Returns whether an absent bucket or identity must not be created, because no record tells if it was deleted.
    pub(super) fn may_revive(&self) -> bool {
        self.follows_unrecorded.load(Relaxed) && !self.options.allows_changed_target
    }

    /// Returns whether the import may write the setting `name`, which has the values `found` in the target.
    pub(super) fn may_change(&self, pair: &Pair, name: &str, found: &[String]) -> bool {
        let digests = pair.digests.lock();
        let is_unchanged = match digests.get(name) {
            Some(known) => *known == digest(found),
            None if digests.contains_key(UNRECORDED) && !digests.contains_key(BASELINE) => false,
            // A resumed conversion may find a part of the rules that it has set.
            None => found.is_empty() || !digests.contains_key(BASELINE) || self.report.is_conversion(),
        };
        self.options.allows_changed_target || is_unchanged
    }

    /// Records the settings that the target has at its first import, so that a later one recognizes any other.
    pub(super) async fn record_baseline(&self, pair: &Pair) -> Result<()> {
        if pair.has_entry(BASELINE) {
            return Ok(());
        }
        // A forced import of everything creates all that an earlier one may have brought, so it completes the records.
        let is_complete = self.options.allows_changed_target && self.options.buckets.is_empty();
        if !is_complete && self.follows_migration(pair).await? {
            self.follows_unrecorded.store(true, Relaxed);
            return Ok(());
        }
        for setting in &SETTINGS {
            // The import reports a setting that it needs and cannot read.
            let present = pair.target.service.known_document(&pair.target.bucket, setting.name).await.ok().flatten();
            let found = setting.content(present.as_deref());
            let is_known = pair.digests.lock().contains_key(setting.name);
            if !found.is_empty() && !is_known {
                self.record_setting(pair, setting.name, &found).await?;
            }
        }
        // The entry applies from the next import on, so this one may still replace a quota.
        self.record(&pair.target, Some((BASELINE.to_owned(), digest(&[])))).await.map(drop)
    }

    /// Returns whether a migration has filled the bucket without leaving records.
    async fn follows_migration(&self, pair: &Pair) -> Result<bool> {
        // A conversion or an interrupted import of release 0.8 has left no mark either, only versions of the source. So
        // has a shadow, whose users `--no-objects` may still fetch from the service.
        let is_suspect = self.options.with_objects || self.source.remote("").is_none();
        let is_unknown = pair.existed && is_suspect && !pair.has_entry(UNRECORDED);
        if is_unknown && self.shares_key(pair, |plan| !plan.same.is_empty()).await? {
            let digests = self.record(&pair.target, Some((UNRECORDED.to_owned(), digest(&[])))).await?;
            *pair.digests.lock() = digests;
        }
        Ok(pair.has_entry(UNRECORDED))
    }

    /// Records that the import leaves the setting `name` with the values `found`.
    pub(super) async fn record_setting(&self, pair: &Pair, name: &str, found: &[String]) -> Result<()> {
        self.record_entry(pair, name, digest(found)).await
    }

    pub(super) async fn record_entry(&self, pair: &Pair, name: &str, digest: String) -> Result<()> {
        let is_known = pair.digests.lock().get(name) == Some(&digest);
        if self.acts() && !is_known {
            self.record(&pair.target, Some((name.to_owned(), digest.clone()))).await?;
            pair.digests.lock().insert(name.to_owned(), digest);
        }
        Ok(())
    }

    /// Returns whether the setting `name`, which has the values `found`, is a copy of an earlier one of this source.
    pub(super) fn is_copied(&self, pair: &Pair, name: &str, found: &[String]) -> bool {
        pair.digests.lock().get(&copy_entry(name)) == Some(&digest(&self.with_source(pair, found)))
    }

    /// Records that the setting `name`, which has the values `found`, follows that of the source.
    pub(super) async fn record_copy(&self, pair: &Pair, name: &str, found: &[String]) -> Result<()> {
        self.record_setting(pair, &copy_entry(name), &self.with_source(pair, found)).await
    }

    fn with_source(&self, pair: &Pair, found: &[String]) -> Vec<String> {
        [&[self.source.shown(&pair.target.bucket)], found].concat()
    }

    async fn record(&self, target: &Remote, setting: Option<(String, String)>) -> Result<BTreeMap<String, String>> {
        let (setting, digest) = setting.unzip();
        match target.service.call(&target.bucket, &MarkImport { step: ImportStep::Record, setting, digest }).await {
            Err(error) if error.has_code(&["AccessDenied"]) && !self.options.allows_changed_target => {
                Err(unchecked(target, "s3:PutBucketTagging"))
            }
            Err(error) if is_unsupported(&error) => Ok(BTreeMap::new()),
            recorded => recorded.map(|mark| mark.settings).map_err(target.error()),
        }
    }

    /// Names an item that the import has added to a target in use.
    pub(super) fn note_addition(&self, subject: &str) {
        let advice = "If it was removed there on purpose, remove it again";
        self.report.notice_once(format!("added {} to the target. {advice}", s3_client::printable(subject)));
    }

    /// Marks the present state of the target buckets as the result of an import, where it is known to be one.
    pub(super) async fn end_changes(&self, pairs: &[Arc<Pair>]) {
        if !self.acts() {
            return;
        }
        for pair in pairs {
            let mut knowledge = pair.knowledge.lock().await;
            // A failure is ignored, because the mark of a running import protects the bucket too.
            let is_known = matches!(*knowledge, Knowledge::Imported | Knowledge::Changing);
            if is_known && send(pair, ImportStep::End).await.is_ok() {
                *knowledge = Knowledge::None;
            }
        }
    }
}

impl Pair {
    fn has_own_objects(&self) -> bool {
        self.digests.lock().get(OWN_OBJECTS).is_some_and(|known| *known != digest(&[]))
    }

    /// Returns whether an import has followed the source's setting `name`.
    pub(super) fn has_followed(&self, name: &str) -> bool {
        self.has_entry(&copy_entry(name))
    }

    fn has_entry(&self, name: &str) -> bool {
        self.digests.lock().contains_key(name)
    }

    /// Notes that a complete listing has shown no version that only the target has.
    pub(super) async fn note_imported(&self) {
        let mut knowledge = self.knowledge.lock().await;
        if matches!(*knowledge, Knowledge::None | Knowledge::Overriding) {
            *knowledge = Knowledge::Imported;
        }
    }

    /// Makes the next change check the mark again, because a client may have caused a failed precondition.
    pub(super) async fn note_overtaken(&self) {
        let mut knowledge = self.knowledge.lock().await;
        if *knowledge == Knowledge::Changing {
            *knowledge = Knowledge::Imported;
        }
    }
}

async fn send(pair: &Pair, step: ImportStep) -> s3_client::Result<ImportMark> {
    pair.target.service.call(&pair.target.bucket, &MarkImport { step, setting: None, digest: None }).await
}

fn unchecked(target: &Remote, action: &str) -> Error {
    let message = format!("the import needs the permission {action} in order to undo no change in the target");
    Error::Refused { place: target.shown(), message }
}

/// Returns whether the target keeps no records for this caller.
fn is_unsupported(error: &s3_client::Error) -> bool {
    is_lasting(error) || matches!(error, s3_client::Error::NotStonecrop)
}

/// Returns the entry of an import record with the digest of the source and of the setting that was copied from it.
fn copy_entry(name: &str) -> String {
    format!("copied-{name}")
}

pub(super) fn digest(values: &[String]) -> String {
    Checksum::of(ChecksumKind::Crc64Nvme, values.join("\n").as_bytes()).encode()
}
