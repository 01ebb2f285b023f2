//! Authorizes and executes the plans that restore or merge tables (decision 0069).
//!
//! A request copies one page of files. Only a request that starts at the first file and reaches the last one sets the
//! records, so the copies of earlier requests are never trusted.

use std::collections::BTreeSet;

use http::HeaderMap;
use iam::Action;
use s3_wire::snapshots::{Change, ChangePage};
use store::snapshot::{Attempt, ChangedKey, Growth, KeyOutcome, KeySelection, Plan, SettledRecords};
use tables::{Scope, Transfer, TransferPlan};

use super::client::policy_action;
use super::rights::Rights;
use crate::error::{Error, ErrorCode, Result};
use crate::frontend::Frontend;
use crate::operation::extension::change_checks::{Progress, check_page, check_quota, encryption_warning};
use crate::operation::extension::changes::{PAGE_SIZE, encode, joined};
use crate::operation::extension::table_step::{Presence, TableStep};
use crate::request::Request;
use crate::settings::protection;

const ATTEMPTS_MAX: usize = 10;

/// The state of one request.
struct Run<'a> {
    frontend: &'a Frontend,
    transfer: &'a Transfer<'a>,
    page: ChangePage,
    /// The growth of the bucket that a dry run has counted.
    growth: Growth,
}

/// Runs one request of the step. The result is that of [`TableStep::run`].
pub(crate) async fn transfer_tables(
    frontend: &Frontend,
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
        protection: protection(&HeaderMap::new(), request.settings())?,
        after: file.as_deref(),
        files_max: request.limit("max-keys", PAGE_SIZE)?.max(1).into(),
    };
    let mut run = Run { frontend, transfer, page: ChangePage::default(), growth };
    let (catalog, mut pause) = (&frontend.iceberg.catalog, None);
    for _ in 0..ATTEMPTS_MAX {
        let Some(plan) = catalog.plan_transfer(transfer).await.map_err(|error| run.convert(error))? else { continue };
        authorize(frontend, request, &plan).map_err(|reason| Error::with_message(ErrorCode::AccessDenied, reason))?;
        if step.attempt.is_some() && run.is_last(&plan) && !plan.record_keys().is_empty() && pause.is_none() {
            // Busy tables would invalidate each attempt.
            pause = Some(catalog.pause_changes(target, &plan).await);
        } else if run.attempt(request, plan, step.attempt).await? {
            return Ok((run.page, run.growth));
        }
    }
    Err(Error::with_message(ErrorCode::ServiceUnavailable, "The tables have too many concurrent changes. Please retry"))
}

impl Run<'_> {
    fn is_last(&self, plan: &TransferPlan) -> bool {
        self.transfer.after.is_none() && plan.next.is_none()
    }

    /// Returns `false` if a concurrent change has invalidated `plan`.
    async fn attempt(
        &mut self,
        request: &mut Request,
        mut plan: TransferPlan,
        attempt: Option<&Attempt>,
    ) -> Result<bool> {
        let has_ended = if attempt.is_some() { self.is_last(&plan) } else { plan.next.is_none() };
        let records = if has_ended { self.diff_records(&plan).await? } else { Vec::new() };
        let (files, growth) = self.check(request, &mut plan, &records).await?;
        if let Some(attempt) = attempt {
            if !self.execute(&mut plan, files, attempt).await? {
                return Ok(false);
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
        let (store, catalog) = (&self.frontend.store, &self.frontend.iceberg.catalog);
        let mut is_skipped = plan.has(KeyOutcome::Conflict);
        let is_empty = plan.entries.is_empty() && files.keys.is_empty();
        if !is_skipped && !is_empty {
            let undo = store.warehouses().undo_snapshot(target, attempt).await?;
            store.snapshots().carry_out(&mut files).await?;
            let copied = files.keys.iter().filter(|(_, outcome)| *outcome == KeyOutcome::Copied).count();
            self.page.table_files += copied as u64;
            if self.is_last(plan) {
                is_skipped = !catalog.can_undo(plan, &undo).await.map_err(|error| self.convert(error))?;
                let is_invalid = copied < files.keys.len()
                    || !is_skipped && !catalog.commit_transfer(plan).await.map_err(|error| self.convert(error))?;
                if is_invalid {
                    return Ok(false);
                }
            }
        }
        if is_skipped {
            plan.settled.clear();
            for (_, outcome) in plan.entries.values_mut().filter(|(_, outcome)| *outcome != KeyOutcome::Conflict) {
                *outcome = KeyOutcome::Skipped;
            }
        }
        if self.is_last(plan) {
            let is_last = !matches!(scope, Scope::Prefix(_));
            let settled = SettledRecords { prefixes: std::mem::take(&mut plan.settled), is_last };
            let bases = merge.map(|(bases, _)| bases);
            self.page.undo = store.warehouses().settle([target, source], bases, &settled, attempt).await?;
        }
        Ok(true)
    }

    fn convert(&self, error: tables::Error) -> Error {
        let (code, message) = match error {
            tables::Error::NoSuchEntry(..) => {
                (ErrorCode::InvalidArgument, format!("{error} in {}", self.transfer.source.name))
            }
            tables::Error::NoSuchWarehouse(message) => (ErrorCode::NoSuchBucket, message),
            _ if error.status().is_server_error() => (ErrorCode::ServiceUnavailable, error.to_string()),
            _ => (ErrorCode::InvalidBucketState, error.to_string()),
        };
        Error::with_message(code, message)
    }
}

/// Requires the permissions that a client of the catalog would need for the same changes.
fn authorize(frontend: &Frontend, request: &Request, plan: &TransferPlan) -> Result<(), String> {
    if plan.actions.is_empty() {
        return Ok(());
    }
    let rights = Rights::new(frontend, &request.caller, request.access(), (&request.headers, request.remote))?;
    for (action, resource) in &plan.actions {
        rights.check(policy_action(*action), resource)?;
        rights.check_denials(policy_action(*action), resource)?;
    }
    if let Some(folder) = plan.purged.iter().find(|folder| rights.may_deny_below(Action::DeleteObject, folder)) {
        return Err(format!(
            "This operation would purge {folder}, where a policy may deny s3:DeleteObject. Drop that table first"
        ));
    }
    plan.folders.iter().try_for_each(|folder| rights.check_folder(folder))
}
