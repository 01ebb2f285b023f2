//! Diff, restore and merge of buckets. Key-by-key operations process one page per request.

use std::collections::BTreeSet;

use bucket_config::Document;
use iam::Action;
use s3_wire::Reason;
use s3_wire::extension::snapshots::{Diff, KeyPage, Merge, Restore, Selection, Step, TableName, Winner};
use s3_wire::extension::{Limit, Request as _};
use s3_wire::snapshots::{Change, ChangeKind, ChangePage, Outcome, RemovedVersions, Side};
use s3_wire::timestamp::iso_8601;
use store::bucket::Bucket;
use store::lifecycle::{self, Lifecycle};
use store::snapshot::{Attempt, ChangedKey, Conflicts, Growth, KeyOutcome, KeySelection, ObjectBase, SnapshotKind};

use crate::authorize::denial::is_denied;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::extension::change_checks::{
    Progress, Whole, check_page, check_whole, encryption_warning, skip_widening,
};
use crate::operate::extension::snapshot::{chosen_name, taken};
use crate::operate::extension::table_step::{
    Presence, TableStep, apply_keys, journal_key, levels, released_folders, transfer_tables,
};
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum number of keys in one page of a diff, a restore or a merge.
pub(crate) const PAGE_SIZE: u16 = Limit::MAX.0;
const LOST_BASE: &str = "a merge base was deleted. Each key that differs from the snapshot 'forked' and from the \
                         target is a conflict. A key that the fork has changed back to that snapshot, or has added and \
                         deleted, is not merged";

/// `GET ?stonecrop-diff`.
pub(crate) async fn diff_bucket(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let Diff { from, keys, is_sandbox } = Diff::parse(&request.query)?;
    let (from, _) = frontend.authorize_other(&mut request, &from, Action::ListBucketVersions).await?;
    let page = frontend.store.snapshots().diff(&from.bucket, request.found(), selection(keys)).await?;
    if is_sandbox {
        super::sandbox::confine(frontend, &mut request, &from).await?;
    }
    let changes = page.changes.into_iter().map(|change| encode(change, None)).collect();
    Ok(response::json(&ChangePage { changes, next: page.next, ..ChangePage::default() }))
}

/// `POST ?stonecrop-restore`.
pub(crate) async fn restore_bucket(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let restore = Restore::parse(&request.query)?;
    let undo = undo_name(&request, &restore.step)?;
    if let Some(TableName(name)) = &restore.table {
        return Box::pin(restore_table(frontend, request, &restore, name, undo)).await;
    }
    let Restore { to, keys, keeps_lifecycle, step, .. } = restore;
    let has_selection = keys != Selection::default();
    let selection = selection(keys);
    let (snapshots, bucket) = (frontend.store.snapshots(), request.found().clone());
    let snapshot = snapshots.find(&bucket, &to).await?.bucket;
    snapshots.check_writable(&bucket).await?;
    // An atomic restore must disable the active lifecycle rules: restored objects keep their old timestamps, so the
    // rules would expire them again.
    let acting = request.settings().lifecycle.clone().filter(|rules| !keeps_lifecycle && !rules.enabled().is_empty());
    let keeps_rules = acting.is_some() && is_denied(frontend, &request, Action::PutLifecycleConfiguration);
    // A key-by-key restore removes no version, so it cannot remove a locked one. It also gives objects new timestamps,
    // so no lifecycle rule has to be disabled.
    let is_paged = has_selection || Progress::of(&request).is_ok_and(|progress| progress.file.is_some());
    let is_whole = bucket.lock.is_none() && !keeps_rules && !is_paged;
    let whole = if is_whole { check_whole(frontend, &mut request, &snapshot).await? } else { Whole::ByKey };
    let Whole::Atomic { checked, warning: of_encryption } = whole else {
        let attempt = undo.map(|undo| Attempt::new(&snapshot, &selection, undo));
        let (source, selection, attempt) = (&snapshot, &selection, attempt.as_ref());
        let step = TableStep { source, selection, table: None, merge: None, attempt };
        let page = Box::pin(carry_out(frontend, request, step));
        let Some(attempt) = attempt else { return page.await };
        return snapshots.with_lease(&bucket, Box::pin(unless_undone(frontend, &bucket, attempt, page))).await?;
    };
    // A dry run of a restore queries the replication partner only in its last request.
    let of_partner = if keeps_lifecycle || undo.is_none() && checked.is_some() {
        None
    } else {
        frontend.sites.check_restore(&bucket).await?
    };
    let warning = joined([of_partner, of_encryption]);
    let Some(undo) = undo else {
        let mut page = ChangePage { atomic: true, checked, warning, ..ChangePage::default() };
        if bucket.versioning.is_some() && step.checked.is_none() {
            let (count, exact) = snapshots.count_removed_versions(&bucket, &snapshot).await?;
            page.removed_versions = Some(RemovedVersions { count, exact });
        }
        return Ok(response::json(&page));
    };
    let disabled = acting.map(|mut document| {
        document.disable();
        let rules = lifecycle::rules(frontend.config.lifecycle_day, document.enabled());
        Lifecycle { document: document.write().into_bytes(), rules }
    });
    let lifecycle_disabled = disabled.is_some();
    let attempt = Attempt::new(&snapshot, &selection, undo.clone());
    let restore = Box::pin(snapshots.restore_whole(&bucket, &snapshot, &attempt, disabled));
    let undo = snapshots.with_lease(&bucket, restore).await?.map_err(taken(&undo))?;
    Ok(response::json(&ChangePage { atomic: true, lifecycle_disabled, undo, warning, ..ChangePage::default() }))
}

/// `POST ?stonecrop-restore&table`.
async fn restore_table(
    frontend: &Permitted<'_>,
    mut request: Request,
    restore: &Restore,
    name: &str,
    undo: Option<String>,
) -> Result<Response> {
    if restore.keeps_lifecycle || !matches!(restore.keys, Selection::Page(KeyPage { prefix: None, .. })) {
        return Err(Error::invalid_argument(
            "The parameter excludes key, prefix and keep-lifecycle",
            "parameter",
            "table",
        ));
    }
    frontend.store.require_level(meta::level::TABLES)?;
    let (snapshots, bucket) = (frontend.store.snapshots(), request.found().clone());
    let snapshot = snapshots.find(&bucket, &restore.to).await?;
    snapshots.check_writable(&bucket).await?;
    let presence = if snapshot.kind == SnapshotKind::Undo { Presence::Optional } else { Presence::Required };
    let table = Some((levels(name), presence));
    let (source, selection) = (&snapshot.bucket, &KeySelection::Key(journal_key(name)));
    let attempt = undo.map(|undo| Attempt::new(source, selection, undo));
    let step = TableStep { source, selection, table, merge: None, attempt: attempt.as_ref() };
    let transfer = Box::pin(transfer_tables(frontend, &mut request, &step));
    let (page, _) = match &attempt {
        Some(attempt) => {
            snapshots.with_lease(&bucket, Box::pin(unless_undone(frontend, &bucket, attempt, transfer))).await??
        }
        None => transfer.await?,
    };
    Ok(response::json(&page))
}

/// `POST ?stonecrop-merge`.
pub(crate) async fn merge_bucket(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let Merge { from, conflicts, keys, step } = Merge::parse(&request.query)?;
    let selection = selection(keys);
    let conflicts = match conflicts {
        None => Conflicts::Report,
        Some(Winner::Source) => Conflicts::Source,
        Some(Winner::Target) => Conflicts::Target,
        Some(Winner::Newest) => Conflicts::Newest,
    };
    let undo = undo_name(&request, &step)?;
    let (from, _) = frontend.authorize_other(&mut request, &from, Action::ListBucketVersions).await?;
    frontend.check_reads_all(&request, &from)?;
    let (snapshots, attempt) =
        (frontend.store.snapshots(), undo.map(|undo| Attempt::new(&from.bucket, &selection, undo)));
    let (bucket, from) = (request.found().clone(), from.bucket);
    snapshots.check_writable(&bucket).await?;
    let step = TableStep { source: &from, selection: &selection, table: None, merge: Some(conflicts), attempt: None };
    let Some(attempt) = &attempt else { return carry_out(frontend, request, step).await };
    let page = Box::pin(async {
        let source = &snapshots.pin_source(&bucket, &from, attempt).await?;
        carry_out(frontend, request, TableStep { source, attempt: Some(attempt), ..step }).await
    });
    snapshots.with_merge_lease(&bucket, &from, Box::pin(unless_undone(frontend, &bucket, attempt, page))).await?
}

/// Runs one `page` of a restore or a merge, unless that was undone since an earlier page.
async fn unless_undone<T>(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    attempt: &Attempt,
    page: impl Future<Output = Result<T>>,
) -> Result<T> {
    if frontend.store.snapshots().is_undone(bucket, attempt).await? {
        let message = "This operation has stopped, because a later one reverses it. The list of snapshots shows whether \
                       it is left unfinished.";
        return Err(
            Error::with_message(ErrorCode::InvalidBucketState, message).detail(Reason::ELEMENT, Reason::Undone.name())
        );
    }
    page.await
}

/// Continues the tables of a restore or a merge. Once they are done, checks one page of other keys and copies them.
async fn carry_out(frontend: &Permitted<'_>, mut request: Request, step: TableStep<'_>) -> Result<Response> {
    let (mut page, earlier) = step.run(frontend, &mut request).await?;
    // The tables determine which keys are ordinary, so no merge base of a key may move while they are unresolved.
    let is_unresolved = page.changes.iter().any(|it| matches!(it.outcome, Some(Outcome::Conflict | Outcome::Skipped)));
    if page.next.is_some() || is_unresolved && step.attempt.is_some() {
        return Ok(response::json(&page));
    }
    let (snapshots, bucket, selection) = (frontend.store.snapshots(), request.found().clone(), step.selection.clone());
    let sides = [&bucket, step.source];
    let mut plan = snapshots.plan_page(sides, selection.clone(), step.merge, BTreeSet::new()).await?;
    if step.attempt.is_none() && plan.omissions.depends_on_drops {
        // A dry run has dropped no table.
        let released = Box::pin(released_folders(frontend, &bucket, &step)).await?;
        plan = snapshots.plan_page(sides, selection, step.merge, released).await?;
    }
    let of_skipped = Box::pin(skip_widening(frontend, &mut request, &step, &mut plan)).await?;
    let growth = check_page(frontend, &mut request, &plan, earlier).await?;
    let of_encryption = encryption_warning(&request, plan.effects());
    if let Some(attempt) = step.attempt {
        page.undo = Box::pin(apply_keys(frontend, &mut request, step.source, &mut plan, attempt)).await?;
    } else if plan.next.is_some() && bucket.quota.is_some() {
        page.checked = Some(Progress { growth, file: None }.encode());
    }
    page.changes.extend(plan.keys.into_iter().map(|(change, key_outcome)| encode(change, Some(key_outcome))));
    let warning =
        joined([plan.lacks_base.then(|| LOST_BASE.to_owned()), page.warning.take(), of_skipped, of_encryption]);
    Ok(response::json(&ChangePage { next: plan.next, warning, ..page }))
}

pub(crate) fn joined(warnings: impl IntoIterator<Item = Option<String>>) -> Option<String> {
    warnings.into_iter().flatten().reduce(|one, other| format!("{one}; {other}"))
}

/// Returns the name of the undo snapshot, which is taken before the first change, or `None` for a dry run.
fn undo_name(request: &Request, step: &Step) -> Result<Option<String>> {
    if step.is_dry_run {
        return Ok(None);
    }
    let is_file_cursor = |progress: Progress| progress.file.is_some() && progress.growth == Growth::default();
    if let Some(checked) = step.checked.as_ref().filter(|it| !Progress::decode(it).is_some_and(is_file_cursor)) {
        return Err(Error::invalid_argument("This parameter is valid only in a dry run", "checked", checked));
    }
    chosen_name(request.bucket(), request.required("undo")?).map(Some)
}

fn selection(keys: Selection) -> KeySelection {
    match keys {
        Selection::Key(key) => KeySelection::Key(key),
        Selection::Page(KeyPage { prefix, after, limit }) => KeySelection::Page {
            prefix: prefix.unwrap_or_default(),
            after,
            limit: limit.unwrap_or(Limit::MAX).0.into(),
        },
    }
}

pub(crate) fn encode(ChangedKey { key, before, after }: ChangedKey, key_outcome: Option<KeyOutcome>) -> Change {
    let change = match (&before, &after) {
        (None, _) => ChangeKind::Added,
        (_, None) => ChangeKind::Deleted,
        _ => ChangeKind::Replaced,
    };
    let side = |ObjectBase { modified, etag, size }| Side {
        size,
        etag: etag.to_string(),
        modified: iso_8601(modified.millis()),
    };
    let outcome = key_outcome.map(|key_outcome| match key_outcome {
        KeyOutcome::Copied => Outcome::Applied,
        KeyOutcome::Kept => Outcome::Kept,
        KeyOutcome::Conflict => Outcome::Conflict,
        KeyOutcome::Skipped => Outcome::Skipped,
    });
    Change { change, key, before: before.map(side), after: after.map(side), outcome, entry: None }
}
