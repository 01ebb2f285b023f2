//! Comparing, restoring and merging buckets. What goes key by key does one page a request.

use bucket_config::Document;
use iam::Action;
use s3_wire::past::{Change, ChangeKind, ChangePage, Outcome, Side};
use s3_wire::timestamp::iso_8601;
use store::bucket::Bucket;
use store::lifecycle::{self, Lifecycle};
use store::past::{ChangedKey, Conflicts, Fate, KeySelection, ObjectBase, Plan, TakeSnapshot};

use crate::error::{Error, Result};
use crate::frontend::Frontend;
use crate::operation::snapshot::{chosen_name, taken};
use crate::request::Request;
use crate::response::{self, Response};

/// Most keys of a page.
const PAGE_SIZE: u16 = 1000;
/// The parameters that select keys.
const SELECTING: [&str; 4] = ["key", "prefix", "after", "max-keys"];

/// `GET ?stonecrop-diff`.
pub(super) async fn diff_bucket(frontend: &Frontend, mut request: Request) -> Result<Response> {
    let selection = selection(&request, &["from"])?;
    let from = request.required("from")?.to_owned();
    let from = frontend.authorize_other(&mut request, &from, Action::ListBucketVersions).await?;
    let page = frontend.store.past().diff(&from.bucket, request.found(), selection).await?;
    let changes = page.changes.into_iter().map(|change| encode(change, None)).collect();
    Ok(response::json(&ChangePage { changes, next: page.next, ..ChangePage::default() }))
}

/// `POST ?stonecrop-restore`.
pub(super) async fn restore_bucket(frontend: &Frontend, request: Request) -> Result<Response> {
    let selection = selection(&request, &["to", "undo", "keep-lifecycle"])?;
    let (past, bucket, keeps_lifecycle) = (frontend.store.past(), request.found(), request.flag("keep-lifecycle")?);
    let undo = chosen_name(&bucket.name, request.required("undo")?)?;
    let to = request.required("to")?;
    let snapshot = past.find(bucket, to).await?.bucket;
    // Key by key no version is removed, so no locked one is.
    if bucket.lock.is_some() || SELECTING.iter().any(|name| request.query.has(name)) {
        return carry_out(frontend, bucket, past.plan_restore(bucket, &snapshot, selection).await?, undo).await;
    }
    let warning = if keeps_lifecycle { None } else { frontend.sites.check_restore(bucket).await? };
    // The objects come back with their old dates, by which the rules would expire them again.
    let acting = request.settings().lifecycle.clone().filter(|rules| !keeps_lifecycle && !rules.enabled().is_empty());
    let disabled = acting.map(|mut document| {
        document.disable();
        let rules = lifecycle::rules(frontend.config.lifecycle_day, document.enabled());
        Lifecycle { document: document.write().into_bytes(), rules }
    });
    let lifecycle_disabled = disabled.is_some();
    past.restore(bucket, &snapshot, &undo, disabled).await.map_err(taken(&undo))?;
    Ok(response::json(&ChangePage { atomic: true, lifecycle_disabled, warning, ..ChangePage::default() }))
}

/// `POST ?stonecrop-merge`.
pub(super) async fn merge_bucket(frontend: &Frontend, mut request: Request) -> Result<Response> {
    let selection = selection(&request, &["from", "conflicts", "undo", "dry-run"])?;
    let conflicts = match request.query.get("conflicts") {
        None => Conflicts::Report,
        Some("source") => Conflicts::Source,
        Some("target") => Conflicts::Target,
        Some("newest") => Conflicts::Newest,
        Some(other) => return Err(Error::invalid_argument("Must be source, target or newest", "conflicts", other)),
    };
    let undo =
        if request.flag("dry-run")? { None } else { Some(chosen_name(request.bucket(), request.required("undo")?)?) };
    let from = request.required("from")?.to_owned();
    let from = frontend.authorize_other(&mut request, &from, Action::ListBucketVersions).await?;
    frontend.check_reads_all(&request, &from)?;
    let plan = frontend.store.past().plan_merge(request.found(), &from.bucket, selection, conflicts).await?;
    match undo {
        Some(undo) => carry_out(frontend, request.found(), plan, undo).await,
        None => Ok(encode_plan(plan)),
    }
}

/// Copies the keys of a page, after the snapshot `undo`, which the first page takes that changes anything.
async fn carry_out(frontend: &Frontend, bucket: &Bucket, mut plan: Plan, undo: String) -> Result<Response> {
    if plan.keys.iter().any(|(_, fate)| *fate == Fate::Copied) {
        match frontend.store.past().take(TakeSnapshot::undo(bucket.id, undo)).await {
            Ok(()) | Err(store::Error::BucketExists) => frontend.store.past().carry_out(&mut plan).await?,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(encode_plan(plan))
}

/// Which keys a request is about, whose other parameters are `others`.
fn selection(request: &Request, others: &[&str]) -> Result<KeySelection> {
    if request.query.has("key") {
        // Policies decide by `prefix`, so it must not stand beside a key that lies outside of it.
        request.check_parameters(&[others, &["key"]].concat())?;
        return Ok(KeySelection::Key(request.required("key")?.to_owned()));
    }
    request.check_parameters(&[others, &SELECTING].concat())?;
    let text = |name| request.query.get(name).map(str::to_owned);
    let limit = request.limit("max-keys", PAGE_SIZE)?.max(1).into();
    Ok(KeySelection::Page { prefix: text("prefix").unwrap_or_default(), after: text("after"), limit })
}

fn encode_plan(plan: Plan) -> Response {
    let changes = plan.keys.into_iter().map(|(change, fate)| encode(change, Some(fate))).collect();
    response::json(&ChangePage { changes, next: plan.next, ..ChangePage::default() })
}

fn encode(ChangedKey { key, before, after }: ChangedKey, fate: Option<Fate>) -> Change {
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
    let outcome = fate.map(|fate| match fate {
        Fate::Copied => Outcome::Applied,
        Fate::Kept => Outcome::Kept,
        Fate::Conflict => Outcome::Conflict,
        Fate::Skipped => Outcome::Skipped,
    });
    Change { change, key, before: before.map(side), after: after.map(side), outcome }
}
