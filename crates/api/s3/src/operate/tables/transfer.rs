//! Authorizes and executes the plans that restore or merge tables (decision 0069).
//!
//! A request copies one page of files. Only a request that starts at the first file and reaches the last one sets the
//! records, so the copies of earlier requests are never trusted.

use std::collections::BTreeSet;

use iam::Action;
use s3_wire::snapshots::{Change, ChangePage};
use store::bucket::Bucket;
use store::snapshot::{
    Attempt, ChangedKey, Growth, KeyOutcome, KeySelection, Plan, SettledRecords, SnapshotKind, UndoSnapshots,
};
use tables::{Scope, Transfer, TransferPlan};

use crate::authorize::Rights;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::extension::change_checks::{Progress, check_page, check_quota, encryption_warning};
use crate::operate::extension::changes::{PAGE_SIZE, encode, joined};
use crate::operate::extension::table_step::{Presence, TableStep, journal_key, levels};
use crate::request::Request;

const ATTEMPTS_MAX: usize = 10;
const SUSPENDED: &str = "a table whose files are being replaced stays unavailable until you repeat or undo the restore";

/// The state of one request.
struct Run<'a> {
    frontend: &'a Permitted<'a>,
    transfer: &'a Transfer<'a>,
    page: ChangePage,
    /// The growth of the bucket that a dry run has counted.
    growth: Growth,
    /// Whether the step ends with this request, because it would overwrite a file that a client has begun to use.
    is_stopped: bool,
    /// Whether this request or an earlier one has suspended a table that has not returned yet.
    has_suspended: bool,
}

/// Runs one request of the step. The result is that of [`TableStep::run`].
pub(crate) async fn transfer_tables(
    frontend: &Permitted<'_>,
    request: &mut Request,
    step: &TableStep<'_>,
) -> Result<(ChangePage, Growth)> {
    let (target, Progress { growth, file }) = (&request.found().clone(), Progress::of(request)?);
    let bases = match step.merge {
        Some(_) => Some(frontend.store.warehouses().record_bases(target, step.source).await?),
        None => None,
    };
    let scope = match (&step.table, step.selection) {
        (Some((name, Presence::Required)), _) => Scope::Existing(name),
        (Some((name, Presence::Optional)), _) => Scope::Any(name),
        (None, KeySelection::Page { prefix, .. } | KeySelection::Key(prefix)) => Scope::Prefix(prefix),
    };
    let transfer = &Transfer {
        target,
        source: step.source,
        merge: bases.as_ref().zip(step.merge),
        scope,
        protection: request.settings().default_protection(),
        after: file.as_deref(),
        files_max: request.limit("max-keys", PAGE_SIZE)?.max(1).into(),
    };
    let mut run =
        Run { frontend, transfer, page: ChangePage::default(), growth, is_stopped: false, has_suspended: false };
    match Box::pin(run.repeat(request, step)).await {
        Ok(()) => Ok((run.page, run.growth)),
        Err(error) if run.has_suspended => {
            let message = format!("{}. Note that {SUSPENDED}", error.message().trim_end_matches('.'));
            Err(Error::with_message(error.code(), message))
        }
        Err(error) => Err(error),
    }
}

/// Returns the folders whose keys would be ordinary after the tables of a dry run.
pub(crate) async fn released_folders(
    frontend: &Permitted<'_>,
    target: &Bucket,
    &TableStep { source, selection, merge, .. }: &TableStep<'_>,
) -> Result<BTreeSet<String>> {
    let KeySelection::Page { prefix, .. } = selection else { return Ok(BTreeSet::new()) };
    let bases = match merge {
        Some(_) => Some(frontend.store.warehouses().record_bases(target, source).await?),
        None => None,
    };
    let (merge, scope) = (bases.as_ref().zip(merge), Scope::Prefix(prefix));
    let transfer = Transfer { target, source, merge, scope, protection: None, after: None, files_max: 1 };
    frontend.catalog.released_folders(&transfer).await.map_err(|error| convert(error, source))
}

/// Copies a page of ordinary keys. The files of dropped tables among them stay guarded by their markers.
pub(crate) async fn apply_keys(
    frontend: &Permitted<'_>,
    request: &mut Request,
    source: &Bucket,
    plan: &mut Plan,
    attempt: &Attempt,
) -> Result<Option<String>> {
    let (catalog, target) = (frontend.catalog, &request.found().clone());
    let protection = request.settings().default_protection();
    catalog.guard_files([target, source], plan, protection).await.map_err(|error| convert(error, source))?;
    let undo = frontend.store.snapshots().apply(plan, attempt).await?;
    catalog.remove_idle_markers(target, plan).await.map_err(|error| convert(error, source))?;
    Ok(undo)
}

/// Returns the undo snapshot of the last restore or merge that has selected `table`, by its name or by its location.
pub(crate) async fn table_undo_target(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    table: &str,
) -> Result<Option<String>> {
    let (snapshots, catalog) = (frontend.store.snapshots(), frontend.catalog);
    let mut undos = snapshots.list(bucket).await?;
    undos.retain(|snapshot| snapshot.kind == SnapshotKind::Undo);
    let mut names = Vec::from_iter(snapshots.undo_target(bucket, &KeySelection::Key(journal_key(table))).await?);
    // Only a snapshot has the location of a dropped table.
    let sides = Vec::from_iter(undos.iter().map(|undo| &undo.bucket).chain([bucket]).rev());
    for side in sides {
        if let Some(prefix) = catalog.locate(side, levels(table)).await.map_err(|error| convert(error, side))? {
            names.extend(snapshots.undo_target(bucket, &KeySelection::Page { prefix, after: None, limit: 0 }).await?);
            break;
        }
    }
    Ok(undos.iter().map(|undo| undo.name().to_owned()).rfind(|name| names.contains(name)))
}

/// Returns whether a policy may deny a change that restoring all of `source` makes to a table or a namespace.
pub(crate) async fn may_deny_tables(frontend: &Permitted<'_>, request: &mut Request, source: &Bucket) -> Result<bool> {
    let (warehouses, target) = (frontend.store.warehouses(), &request.found().clone());
    let rights = Rights::new(frontend, &request.caller, request.access(), (&request.headers, request.remote));
    let Some(rights) = rights.ok().filter(Rights::may_deny_changes) else { return Ok(false) };
    if !warehouses.has_catalog(target).await? && !warehouses.has_catalog(source).await? {
        return Ok(false);
    }
    let transfer =
        Transfer { target, source, merge: None, scope: Scope::Prefix(""), protection: None, after: None, files_max: 1 };
    for _ in 0..ATTEMPTS_MAX {
        let plan = match frontend.catalog.plan_transfer(&transfer).await {
            Ok(Some(plan)) => plan,
            Ok(None) => continue,
            // The changes are unknown. The key-by-key restore plans them again, and reports the reason.
            Err(tables::Error::Invalid(_)) => return Ok(true),
            Err(error) => return Err(convert(error, source)),
        };
        return Ok(plan.actions.iter().any(|(action, table)| rights.denies(*action, table)));
    }
    Err(contended())
}

impl Run<'_> {
    fn is_last(&self, plan: &TransferPlan) -> bool {
        self.is_stopped || self.transfer.after.is_none() && plan.next.is_none()
    }

    /// Plans and executes the request until no concurrent change invalidates it.
    async fn repeat(&mut self, request: &mut Request, step: &TableStep<'_>) -> Result<()> {
        let (frontend, transfer) = (self.frontend, self.transfer);
        let (catalog, mut pause) = (frontend.catalog, None);
        for _ in 0..ATTEMPTS_MAX {
            let Some(plan) = catalog.plan_transfer(transfer).await.map_err(|error| convert(error, step.source))? else {
                continue;
            };
            self.has_suspended = plan.ends_suspension && step.attempt.is_some();
            authorize(frontend, request, step, &plan)
                .map_err(|reason| Error::with_message(ErrorCode::AccessDenied, reason))?;
            if step.attempt.is_some() && self.is_last(&plan) && !plan.record_keys().is_empty() && pause.is_none() {
                // Busy tables would invalidate each attempt.
                pause = Some(catalog.pause_changes(transfer.target, &plan).await);
            } else if self.attempt(request, plan, step.attempt).await? {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Returns `false` if a concurrent change has invalidated `plan`.
    async fn attempt(
        &mut self,
        request: &mut Request,
        mut plan: TransferPlan,
        attempt: Option<&Attempt>,
    ) -> Result<bool> {
        let mut has_ended = if attempt.is_some() { self.is_last(&plan) } else { plan.next.is_none() };
        if attempt.is_none() && !has_ended && request.query.has("after") && self.transfer.after.is_none() {
            // The command line of release 0.6 drops the cursor, and would request this page forever.
            let message = "A dry run with tables needs 'checked' from the previous response. Upgrade the client";
            return Err(Error::with_message(ErrorCode::InvalidArgument, message));
        }
        let mut records = if has_ended { self.diff_records(&plan).await? } else { Vec::new() };
        let (files, growth) = self.check(request, &mut plan, &records).await?;
        if let Some(attempt) = attempt {
            if !self.execute(&mut plan, files, attempt).await? {
                return Ok(false);
            }
            if self.is_stopped {
                (has_ended, records) = (true, self.diff_records(&plan).await?);
            }
        } else {
            (self.page.table_files, self.growth) = (files.keys.len() as u64, growth);
        }
        for record in records {
            if let Some((entry, outcome)) = plan.entries.remove(&record.key) {
                self.page.changes.push(Change { entry: Some(entry), ..encode(record, Some(outcome)) });
            }
        }
        if !has_ended {
            self.page.next = Some(String::new());
            self.page.checked = plan.next.map(|file| Progress { growth: self.growth, file: Some(file) }.encode());
        }
        Ok(true)
    }

    /// Compares the records that `plan` reports or changes.
    async fn diff_records(&self, plan: &TransferPlan) -> Result<Vec<ChangedKey>> {
        let (&Transfer { target, source, .. }, mut records) = (self.transfer, Vec::new());
        for key in BTreeSet::from_iter(plan.entries.keys().chain(plan.record_keys())) {
            let page = self.frontend.store.snapshots().diff(target, source, KeySelection::Key(key.clone())).await?;
            records.extend(page.changes);
        }
        Ok(records)
    }

    /// Runs the checks of all restores and merges. Returns the plan for the files, and the growth so far.
    async fn check(
        &mut self,
        request: &mut Request,
        plan: &mut TransferPlan,
        records: &[ChangedKey],
    ) -> Result<(Plan, Growth)> {
        let (&Transfer { target, source, .. }, warehouses) = (self.transfer, self.frontend.store.warehouses());
        if !plan.record_keys().is_empty() {
            warehouses.check_changeable(target).await?;
        }
        if plan.creates_catalog {
            self.frontend.sites.check_allows_catalog(target).await?;
        }
        let files = warehouses.plan_copies(target, source, std::mem::take(&mut plan.files)).await?;
        let growth = check_page(self.frontend, request, &files, self.growth).await?;
        // The source's records have the sizes of those that the command writes.
        let written = records.iter().filter(|record| plan.record_keys().contains(&record.key)).cloned().collect();
        let growth = check_quota(&warehouses.plan_copies(target, source, written).await?, growth)?;
        self.page.warning =
            joined(plan.warnings.drain(..).map(Some).chain([encryption_warning(request, files.effects())]));
        Ok((files, growth))
    }

    /// Copies the files. In the last request, also sets the records and moves their merge bases.
    async fn execute(&mut self, plan: &mut TransferPlan, mut files: Plan, attempt: &Attempt) -> Result<bool> {
        let &Transfer { target, source, merge, scope, .. } = self.transfer;
        let (store, catalog) = (self.frontend.store, self.frontend.catalog);
        let mut is_skipped = plan.has(KeyOutcome::Conflict);
        let is_empty = plan.entries.is_empty() && files.keys.is_empty();
        if !is_skipped && !is_empty {
            let undo = store.warehouses().undo_snapshots(target, attempt).await?;
            is_skipped = self.skip_if_unsaved(plan, &mut files, &undo.own).await?;
            if !is_skipped && !plan.suspended.is_empty() {
                self.has_suspended = true;
                Box::pin(catalog.suspend(target, plan)).await.map_err(|error| convert(error, source))?;
                return Ok(false);
            }
            let guarding = catalog.guard_files([target, source], &files, self.transfer.protection.clone());
            Box::pin(guarding).await.map_err(|error| convert(error, source))?;
            store.snapshots().carry_out(&mut files).await?;
            let copied = files.keys.iter().filter(|(_, outcome)| *outcome == KeyOutcome::Copied).count();
            self.page.table_files += copied as u64;
            if is_skipped {
                self.page.warning = plan.ends_suspension.then(|| SUSPENDED.to_owned());
            } else if self.is_last(plan) {
                if copied < files.keys.len()
                    || !catalog.commit_transfer(plan).await.map_err(|error| convert(error, source))?
                {
                    return Ok(false);
                }
                self.has_suspended = false;
                self.warn_of_older_undo(plan, &undo).await;
            }
        }
        if is_skipped {
            plan.settled.clear();
            for (_, outcome) in plan.entries.values_mut().filter(|(_, outcome)| *outcome != KeyOutcome::Conflict) {
                *outcome = KeyOutcome::Skipped;
            }
        }
        if self.is_last(plan) {
            let is_last = match scope {
                Scope::Prefix(_) => false,
                // The repetition of an unfinished restore keeps the undo snapshot that has the suspended table.
                Scope::Existing(_) => !(is_skipped && plan.ends_suspension),
                // The next `--undo` repeats an unfinished undo, but would revert a finished one.
                Scope::Any(_) => !is_skipped,
            };
            let settled = SettledRecords { prefixes: std::mem::take(&mut plan.settled), is_last };
            let bases = merge.map(|(bases, _)| bases);
            self.page.undo = store.warehouses().settle([target, source], bases, &settled, attempt).await?;
        }
        Ok(true)
    }

    /// Returns whether the step ends as skipped, because `undo` lacks a table or an object that it would replace.
    ///
    /// If `files` would then overwrite an object, they are emptied and the step stops. Additions alone never stop it,
    /// so that a repetition on a busy table needs only one request.
    async fn skip_if_unsaved(&mut self, plan: &TransferPlan, files: &mut Plan, undo: &Bucket) -> Result<bool> {
        let replaces = files.replaced_keys().next().is_some();
        if !replaces && !self.is_last(plan) {
            return Ok(false);
        }
        let (store, catalog) = (self.frontend.store, self.frontend.catalog);
        store.snapshots().skip_unsaved(files, undo, &BTreeSet::new()).await?;
        let is_unsaved = files.has(KeyOutcome::Skipped)
            || !catalog.can_undo(plan, undo).await.map_err(|error| convert(error, self.transfer.source))?;
        self.is_stopped = is_unsaved && replaces;
        if self.is_stopped {
            let skipped = files.keys.drain(..).filter(|(_, outcome)| *outcome == KeyOutcome::Skipped);
            self.page.changes.extend(skipped.map(|(file, outcome)| encode(file, Some(outcome))));
        }
        Ok(is_unsaved)
    }

    /// A repeated operation reports the undo snapshot of its first attempt. Warns if that lacks a replaced commit.
    async fn warn_of_older_undo(&mut self, plan: &TransferPlan, UndoSnapshots { own, earlier }: &UndoSnapshots) {
        let first = earlier.first().unwrap_or(own);
        if first.id != own.id && self.frontend.catalog.can_undo(plan, first).await != Ok(true) {
            let warning = format!(
                "clients have changed tables since the first attempt, so an undo does not bring back their commits. \
                 They are in the snapshot {}",
                own.name
            );
            self.page.warning = joined([self.page.warning.take(), Some(warning)]);
        }
    }
}

fn contended() -> Error {
    Error::with_message(ErrorCode::ServiceUnavailable, "The tables have too many concurrent changes. Please retry")
}

fn convert(error: tables::Error, source: &Bucket) -> Error {
    let (code, message) = match error {
        tables::Error::NoSuchEntry(..) => (ErrorCode::InvalidArgument, format!("{error} in {}", source.name)),
        tables::Error::NoSuchWarehouse(message) => (ErrorCode::NoSuchBucket, message),
        _ if error.status().is_server_error() => (ErrorCode::ServiceUnavailable, error.to_string()),
        _ => (ErrorCode::InvalidBucketState, error.to_string()),
    };
    Error::with_message(code, message)
}

/// Requires the permissions that a client of the catalog would need for the same changes.
fn authorize(
    frontend: &Permitted<'_>,
    request: &Request,
    step: &TableStep<'_>,
    plan: &TransferPlan,
) -> Result<(), String> {
    if plan.actions.is_empty() {
        return Ok(());
    }
    let rights = Rights::new(frontend, &request.caller, request.access(), (&request.headers, request.remote))?;
    for (action, resource) in &plan.actions {
        // A restore may change a metadata table, because it returns to a state that the server has written.
        let check = if step.merge.is_some() { Rights::check } else { Rights::check_policies };
        check(&rights, *action, resource)?;
        rights.check_denials(*action, resource)?;
    }
    if let Some(folder) = plan.purged.iter().find(|folder| rights.may_deny_below(Action::DeleteObject, folder)) {
        return Err(format!(
            "This operation would purge {folder}, where a policy may deny s3:DeleteObject. Drop that table first"
        ));
    }
    plan.folders.iter().try_for_each(|folder| rights.check_folder(folder))
}
