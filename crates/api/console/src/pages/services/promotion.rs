//! The promotion of a replica to an ordinary bucket, with the same checks as `stonecrop replicate promote`.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use replication_client::{Peer, PromotionChecks};
use replication_wire::protocol::{FencingToken, SnapshotPin};
use replication_wire::settings::{Comparison, Difference, SSE_C_OBJECTS};
use s3_wire::extension::snapshots::ListSnapshots;
use s3_wire::sites::ReplicationStatus;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::date;
use crate::view::{card, form, hint};

/// The key of the record that every table catalog has.
const WAREHOUSE_KEY: &str = ".stonecrop/catalog/warehouse.json";

/// Renders the card with the button, if the bucket can be promoted.
pub(super) async fn offer(request: &PageRequest, status: &ReplicationStatus) -> Option<Html> {
    let (title, text) = if status.replica {
        (
            "Read-only replica",
            "This bucket receives its contents from another cluster or a backup. The source shows the status.",
        )
    } else if status.paired {
        (
            "Two-way partner",
            "Another cluster replicates this bucket in both directions, and shows the status and conflicts.",
        )
    } else if request.may_submit("promote") && is_unfinished(&peer(request).ok()?.compare_settings().await.ok()??) {
        ("Unfinished promotion", "An earlier promotion or restore has left settings of the source unapplied.")
    } else {
        return None;
    };
    let received = if status.replica { last_round(request).await } else { None };
    let body = html! {
        p { (text) }
        @if let Some(time) = &received { dl { dt { "Last complete update" } dd { (date(time)) } } }
        (hint("Promotion makes this an ordinary, writable bucket. For a planned switchover, first stop the writers \
               and wait until the source shows “Proven”."))
        (form::action(request, "promote", "Promote", &[]))
    };
    Some(card(title, body))
}

pub(super) async fn promote(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let peer = peer(request)?;
    let binding = peer.describe().await?.binding;
    let mut planned = peer.compare_settings().await?.ok_or_else(Failure::unreadable)?;
    if binding.is_none() && !is_unfinished(&planned) {
        return request.done(format!("{bucket} already is an ordinary bucket."));
    }
    let mut warnings = match binding {
        Some(binding) if !request.form.has("confirmed") => check(request, &peer, binding).await.warnings(),
        _ => Vec::new(),
    };
    warnings.extend(planned.take_warning());
    request.confirm(format!(
        "Make {bucket} writable and stop replication from its source? It will lack changes that have not arrived.{}{}",
        warnings.iter().map(|warning| format!(" Warning: {warning}.")).collect::<String>(),
        settings(&planned, "will be applied"),
    ))?;
    let applied = peer.promote_with_settings().await?;
    request.done(format!("{bucket} is now an ordinary bucket.{}", settings(&applied, "was applied")))
}

/// Returns the time of the last verified round that sent changes, if there is one and the user may read it.
async fn last_round(request: &PageRequest) -> Option<String> {
    let holder = peer(request).ok()?.describe().await.ok()?.binding?.holder();
    let mut pins = request.call(ListSnapshots::default()).await.ok()?.snapshots;
    pins.retain(|snapshot| SnapshotPin::tag_of(holder, &snapshot.name).is_some());
    // Verified rounds with tables do not expire. Otherwise the oldest counts, because a newer one may be unverified.
    pins.iter().rfind(|pin| pin.expires.is_none()).or(pins.first()).map(|pin| pin.taken.clone())
}

fn peer(request: &PageRequest) -> Result<Peer> {
    Ok(Peer { service: request.api().service(), bucket: request.required("bucket")?.to_owned() })
}

fn is_unfinished(comparison: &Comparison) -> bool {
    comparison.stamp.is_some() || !comparison.differences.is_empty()
}

async fn check(request: &PageRequest, peer: &Peer, binding: FencingToken) -> PromotionChecks {
    let readability = peer.readability_status().await.map_err(|error| Failure::from(error).message);
    let snapshots = match request.call(ListSnapshots::default()).await {
        Ok(list) => Ok(list.snapshots.into_iter().map(|it| (it.name, it.taken, it.expires)).collect()),
        Err(failure) => Err(failure.message),
    };
    let has_catalog = request.api().object(Method::HEAD, &peer.bucket, WAREHOUSE_KEY).run().await.is_ok();
    let may_lack_sse_c = peer.may_lack_sse_c().await;
    PromotionChecks { binding, readability, snapshots, has_catalog, may_lack_sse_c }
}

/// Returns a sentence for each setting that differs. `verb` describes those that promotion applies.
fn settings(comparison: &Comparison, verb: &str) -> String {
    let sentence = |Difference { setting, is_pending, note }: &Difference| {
        let note = if note.is_empty() { String::new() } else { format!(" ({note})") };
        format!(
            " The source's setting “{setting}” {}{note}.",
            if *is_pending { verb } else { "differs from this bucket's" }
        )
    };
    comparison.differences.iter().filter(|difference| difference.setting != SSE_C_OBJECTS).map(sentence).collect()
}
