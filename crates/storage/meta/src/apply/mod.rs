//! The state machine: what each command does.
//!
//! Pure and deterministic: the same view, command and stamp give the same outcome and the same edits, byte for byte.
//! `bucket`, `object`, `append`, `rename`, `annotation`, `upload`, `repair` and `internal` decide one family of
//! commands each; `manifest` holds what commits have in common: which manifests are admitted, and what follows from
//! naming or dropping a segment; `version` holds where the versions of a key are; `lock` what keeps them from being
//! removed; `lifecycle` what expires them when their time has come; `quota` how many there may be. `snapshot`,
//! `restore` and `fork` copy trees, `copy` single records, and `unnamed` retires what nothing names any more when the
//! copies are gone. `replica` writes what comes from another store, `shadow` notes what still is only there.
//! `event` and `restore_events` enter changes into the queues that `queue` begins and trims.
//! `binding` gives a bucket to a site or a backup, or pairs it with one of a site; `receive` writes their versions,
//! and `arrange` puts these among the others.

mod annotation;
mod append;
mod arrange;
mod binding;
mod bucket;
mod copy;
mod deleted_bucket;
mod draft;
mod event;
mod fork;
mod internal;
mod lifecycle;
mod lifecycle_index_build;
mod lock;
mod manifest;
mod object;
mod queue;
mod quota;
mod receive;
mod rename;
mod repair;
mod replica;
mod restore;
mod restore_events;
mod shadow;
mod snapshot;
#[cfg(test)]
mod tests;
mod unnamed;
mod upload;
mod version;

use std::collections::BTreeMap;

use env::UnixMillis;

use self::draft::{Draft, Stop};
use crate::command::{Command, LogStamp};
use crate::error::Result;
use crate::outcome::{Outcome, Refusal};
use crate::view::{Edits, View};

/// Most bytes of an object key.
const KEY_SIZE_MAX: usize = 1024;

/// Decides `command` in the state `view` and returns its answer and its effect. A refused command has no edits.
///
/// The caller applies the edits before it applies the next command, also within one log entry.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read. The command has then not been decided: the caller must stop.
pub fn apply(view: &dyn View, command: &Command, stamp: LogStamp) -> Result<(Outcome, Edits)> {
    let mut draft = Draft::new(view, stamp)?;
    let command = match command {
        Command::Caused(caused) => {
            draft.cause = Some(&caused.cause);
            &caused.command
        }
        plain => plain,
    };
    let decision = match command {
        Command::CreateBucket(command) => bucket::create(&mut draft, command),
        Command::DeleteBucket(command) => bucket::delete(&mut draft, command),
        Command::PutObject(command) => object::put(&mut draft, command, &BTreeMap::new()),
        Command::DeleteObject(command) => object::delete(&mut draft, command),
        Command::CreateUpload(command) => upload::create(&mut draft, command),
        Command::PutPart(command) => upload::put_part(&mut draft, command),
        Command::CompleteUpload(command) => upload::complete(&mut draft, command),
        Command::AbortUpload(command) => upload::abort(&mut draft, command),
        Command::DrainUploads(command) => bucket::drain_uploads(&mut draft, command),
        Command::PinWrite(command) => internal::pin_write(&mut draft, command),
        Command::UnpinWrite(command) => internal::unpin_write(&mut draft, command),
        Command::AdvanceIntentEpoch(command) => internal::advance_intent_epoch(&mut draft, command),
        Command::SetTable(command) => internal::set_table(&mut draft, command),
        Command::SetDocument(command) => internal::set_document(&mut draft, command),
        Command::SetDocuments(command) => internal::set_documents(&mut draft, command),
        Command::ReportMissing(command) => repair::report_missing(&mut draft, command),
        Command::RepairDone(command) => repair::repair_done(&mut draft, command),
        Command::FreeRetired(command) => internal::free_retired(&mut draft, command),
        Command::SetBucketVersioning(command) => bucket::set_versioning(&mut draft, command),
        Command::DeleteVersion(command) => object::delete_version(&mut draft, command),
        Command::SetBucketConfiguration(command) => bucket::set_configuration(&mut draft, command),
        Command::ChangeBucketConfiguration(command) => bucket::change_configuration(&mut draft, command),
        Command::SetObjectDetail(command) => object::set_detail(&mut draft, command),
        Command::SetBucketLock(command) => lock::set_bucket_lock(&mut draft, command),
        Command::SetLifecycle(command) => lifecycle_index_build::set(&mut draft, command),
        Command::StepLifecycle(command) => lifecycle_index_build::step(&mut draft, command),
        Command::Expire(command) => lifecycle::expire(&mut draft, command),
        Command::SetBucketQuota(command) => quota::set(&mut draft, command),
        Command::StripeBody(command) => append::stripe_body(&mut draft, command),
        Command::AppendObject(command) => append::append(&mut draft, command),
        Command::RenameObject(command) => rename::rename(&mut draft, command),
        Command::PutAnnotation(command) => annotation::put(&mut draft, command),
        Command::DeleteAnnotation(command) => annotation::delete(&mut draft, command),
        Command::PutAnnotated(command) => object::put(&mut draft, &command.put, &command.annotations),
        Command::BindBucket(command) => binding::bind(&mut draft, command),
        Command::ReceiveVersion(command) => receive::receive(&mut draft, command),
        Command::PairBucket(command) => binding::pair(&mut draft, command),
        Command::SwapVersion(command) => receive::swap(&mut draft, command),
        Command::PutReplica(command) => replica::put(&mut draft, command),
        Command::SetShadow(command) => shadow::set(&mut draft, command),
        Command::DrainShadow(command) => shadow::drain(&mut draft, command),
        Command::Queue(command) => queue::apply(&mut draft, command),
        Command::Caused(_) => unreachable!("a command has one cause at most"),
        Command::RaiseLevel(command) => internal::raise_level(&mut draft, command),
        Command::TakeSnapshot(command) => snapshot::take(&mut draft, command),
        Command::DropSnapshot(command) => snapshot::drop(&mut draft, command),
        Command::GatherManifests(command) => unnamed::gather(&mut draft, command),
        Command::RetireUnnamed(command) => unnamed::retire(&mut draft, command),
        Command::EndWalk(command) => unnamed::end_walk(&mut draft, command),
        Command::SetSnapshot(command) => snapshot::set(&mut draft, command),
        Command::RestoreBucket(command) => restore::restore(&mut draft, command),
        Command::ForkBucket(command) => fork::create(&mut draft, command),
        Command::RemoveBucket(command) => bucket::remove(&mut draft, command),
        Command::CopyObject(command) => copy::object(&mut draft, command),
        Command::CopyPart(command) => copy::part(&mut draft, command),
        Command::CopyKey(command) => copy::key(&mut draft, command),
    };
    let decision = decision.and_then(|reply| binding::settle(&draft, command).map(|()| reply));
    let decision = decision.and_then(|reply| quota::settle(&mut draft, command).map(|()| reply));
    let decision = decision.and_then(|reply| shadow::settle(&mut draft, command, &reply).map(|()| reply));
    let decision = decision.and_then(|reply| event::settle(&mut draft, command).map(|()| reply));
    match decision {
        Ok(reply) => Ok((Ok(reply), draft.finish())),
        Err(Stop::Refused(refusal)) => Ok((Err(refusal), Edits::new())),
        Err(Stop::Failed(error)) => Err(error),
    }
}

/// Why a command has to wait that would expire or unlock something at level 1, where the log's clock decides, before
/// its time: only `proven` has certainly passed. `None` lets it pass. `time` is the present.
///
/// # Errors
///
/// As [`apply`].
pub fn early(view: &dyn View, command: &Command, time: UnixMillis, proven: UnixMillis) -> Result<Option<Refusal>> {
    let at = |proven| apply(view, command, LogStamp { index: 0, time, proven });
    let (Ok(_), by_clock) = at(None)? else { return Ok(None) };
    match at(Some(proven))? {
        (Err(refusal), _) => Ok(Some(refusal)),
        // It may expire something by a rule whose time has not come. What it writes may differ in dates only: then it
        // waits, too.
        (Ok(_), by_proven) if matches!(command, Command::Expire(_)) && by_clock != by_proven => {
            Ok(Some(Refusal::NotDue))
        }
        (Ok(_), _) => Ok(None),
    }
}

/// Refuses names that no key can hold.
fn check_name(name: &str, size_max: usize) -> std::result::Result<(), Refusal> {
    let valid = !name.is_empty() && name.len() <= size_max;
    if valid { Ok(()) } else { Err(Refusal::InvalidName) }
}
