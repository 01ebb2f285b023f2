//! Keeps an import from undoing the changes that clients have made since their switch to the target (decision 0022).
//!
//! A mark shows whether the objects of a bucket have changed. The target also records the name of each imported bucket,
//! and a digest of each setting as the import has left it. The admin API does the same for identities.

use std::collections::BTreeMap;
use std::sync::Arc;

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
    "the setting was changed in the target after an earlier import: --allow-changed-target permits a change";

/// The entry of an import record which shows that a setting without a digest was absent at the first import.
const BASELINE: &str = "baseline";

const RISK: &str = "If clients have switched to it, an import restores what they have deleted, and --exact deletes \
                    what they have written";

/// The known origin of the objects in a target bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// They may include changes of clients, which a new mark would hide.
    None,
    /// The bucket has no version that the source lacks.
    Imported,
    /// The import has removed the mark in order to change them.
    Changing,
}

impl Import {
    /// Fails if the target bucket has changed since an import last ended, and warns if that cannot be told. It must
    /// precede each change of an object.
    pub(super) async fn begin_changes(&self, pair: &Pair) -> Result<()> {
        // The lock makes concurrent tasks wait for the first request, after which the mark is gone.
        let mut knowledge = pair.knowledge.lock().await;
        if *knowledge == Knowledge::Changing {
            return Ok(());
        }
        let (place, is_allowed) = (pair.target.shown(), self.options.allows_changed_target);
        let obstacle = match send(pair, if is_allowed { ImportStep::Force } else { ImportStep::Begin }).await {
            Ok(ImportMark { checked: true, .. }) => None,
            Ok(_) | Err(s3_client::Error::NotStonecrop) => {
                Some("it has objects, and no record of a finished import".to_owned())
            }
            Err(error) if error.has_code(&["PreconditionFailed"]) => {
                let message = format!(
                    "its objects have changed since the last import. {RISK}. Review the differences with --dry-run, \
                     and add --allow-changed-target to proceed"
                );
                return Err(Error::Refused { place, message });
            }
            Err(error) if is_lasting(&error) => Some(error.summary()),
            Err(error) => return Err(pair.target.error()(error)),
        };
        if let Some(obstacle) = obstacle.filter(|_| !is_allowed && *knowledge == Knowledge::None) {
            self.report.notice_once(format!("cannot check whether clients have changed {place}: {obstacle}. {RISK}"));
        }
        *knowledge = Knowledge::Changing;
        Ok(())
    }

    /// Warns in a dry run if [`Self::begin_changes`] would refuse the bucket.
    pub(super) async fn predict_refusal(&self, pair: &Pair) {
        if self.options.allows_changed_target || !pair.exists {
            return;
        }
        // A target that cannot answer would not refuse the import either.
        if send(pair, ImportStep::Check).await.is_err_and(|error| error.has_code(&["PreconditionFailed"])) {
            self.report.notice_once(format!(
                "an import would refuse {} without --allow-changed-target: its objects have changed since the last \
                 import. {RISK}",
                pair.target.shown()
            ));
        }
    }

    /// Fails if the absent bucket `target` was deleted after an earlier import.
    pub(super) async fn refuse_deleted_bucket(&self, target: &Remote) -> Result<()> {
        if self.options.allows_changed_target {
            return Ok(());
        }
        match target.service.call("", &FindImport { bucket: target.bucket.clone() }).await {
            Ok(found) if found.imported => {
                let message = "it was deleted after an earlier import: --allow-changed-target restores it".to_owned();
                Err(Error::Refused { place: target.shown(), message })
            }
            Err(error) if !is_unsupported(&error) => Err(target.error()(error)),
            _ => Ok(()),
        }
    }

    /// Records the import in the bucket `target`. Returns the recorded digests of its settings.
    pub(super) async fn record_bucket(&self, target: &Remote) -> Result<BTreeMap<String, String>> {
        if self.acts() { record(target, None).await } else { Ok(BTreeMap::new()) }
    }

    /// Returns whether the import may write the setting `name`, which has the values `found` in the target.
    pub(super) fn may_change(&self, pair: &Pair, name: &str, found: &[String]) -> bool {
        let digests = pair.digests.lock();
        let is_unchanged = match digests.get(name) {
            Some(known) => *known == digest(found),
            // A resumed conversion may find a part of the rules that it has set.
            None => found.is_empty() || !digests.contains_key(BASELINE) || self.report.is_conversion(),
        };
        self.options.allows_changed_target || is_unchanged
    }

    /// Records the settings that the target has at its first import, so that a later one recognizes any other.
    pub(super) async fn record_baseline(&self, pair: &Pair) -> Result<()> {
        if pair.digests.lock().contains_key(BASELINE) {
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
        record(&pair.target, Some((BASELINE.to_owned(), digest(&[])))).await.map(drop)
    }

    /// Records that the import leaves the setting `name` with the values `found`.
    pub(super) async fn record_setting(&self, pair: &Pair, name: &str, found: &[String]) -> Result<()> {
        let digest = digest(found);
        let is_known = pair.digests.lock().get(name) == Some(&digest);
        if self.acts() && !is_known {
            record(&pair.target, Some((name.to_owned(), digest.clone()))).await?;
            pair.digests.lock().insert(name.to_owned(), digest);
        }
        Ok(())
    }

    /// Names an item that the import has added to a target in use. Imports of release 0.8 have left no records.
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
            // A failure is ignored, because the next import warns about a bucket without a mark.
            if *knowledge != Knowledge::None && send(pair, ImportStep::End).await.is_ok() {
                *knowledge = Knowledge::None;
            }
        }
    }
}

impl Pair {
    /// Notes that a complete listing has shown no version that only the target has.
    pub(super) async fn note_imported(&self) {
        let mut knowledge = self.knowledge.lock().await;
        if *knowledge == Knowledge::None {
            *knowledge = Knowledge::Imported;
        }
    }
}

async fn send(pair: &Pair, step: ImportStep) -> s3_client::Result<ImportMark> {
    pair.target.service.call(&pair.target.bucket, &MarkImport { step, setting: None, digest: None }).await
}

async fn record(target: &Remote, setting: Option<(String, String)>) -> Result<BTreeMap<String, String>> {
    let (setting, digest) = setting.unzip();
    match target.service.call(&target.bucket, &MarkImport { step: ImportStep::Record, setting, digest }).await {
        Err(error) if is_unsupported(&error) => Ok(BTreeMap::new()),
        recorded => recorded.map(|mark| mark.settings).map_err(target.error()),
    }
}

/// Returns whether the target keeps no records for this caller. The import then names what it adds.
fn is_unsupported(error: &s3_client::Error) -> bool {
    is_lasting(error) || matches!(error, s3_client::Error::NotStonecrop)
}

fn digest(values: &[String]) -> String {
    Checksum::of(ChecksumKind::Crc64Nvme, values.join("\n").as_bytes()).encode()
}
