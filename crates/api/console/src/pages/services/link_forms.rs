//! The forms that start, pause, resume and stop the replication of a bucket.

use admin_wire::services::ListedSite;
use axum::response::Response;
use maud::{Html, html};
use s3_wire::extension::replication::{
    GetReplication, Link, PauseReplication, PreviewOverwrite, ResumeReplication, StartReplication, StopReplication,
};

use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::{form, hint, url};

/// The name of each mode, and its label. The modes after the first two need the root user.
const MODES: [(&str, &str); 4] = [
    ("", "One-way, including deletions"),
    ("keep-deleted", "One-way, keep deleted objects"),
    ("two-way", "Two-way (needs versioning)"),
    ("two-way last-writer-wins", "Two-way, last writer wins"),
];

/// Renders the fields that [`start`] reads. `sites` is empty if the user may not list them.
pub(super) fn fields(request: &PageRequest, sites: &[ListedSite]) -> Html {
    let names: Vec<_> = sites.iter().map(|site| (site.name.as_str(), site.name.as_str())).collect();
    let is_root = request.permissions.root;
    html! {
        @if names.is_empty() { (form::required("Site", "site", "")) }
        @else { (form::select("Site", "site", "", &names)) }
        @if is_root { label { "Target bucket" input name="to" placeholder="The same name" autocapitalize="off"; } }
        (form::select("Mode", "mode", "", if is_root { &MODES } else { &MODES[..2] }))
        @if is_root { (form::checkbox("Overwrite the target if it has other objects", "overwrite", false)) }
        (hint("A missing target bucket is created. A one-way replica on a Stonecrop site is read-only."))
    }
}

pub(super) async fn start(request: &PageRequest) -> Result<Response> {
    let (bucket, site) = (request.required("bucket")?, request.required("site")?);
    check_bucket_name(bucket)?;
    let to = request.required("to").unwrap_or(bucket);
    let start = read(request)?;
    if !request.form.has("confirmed") {
        let risks = risks(request, &start, to).await?;
        if !risks.is_empty() {
            request.confirm(format!("{} Replicate {bucket} to {site}/{to}?", risks.join(" ")))?;
        }
    }
    request.call(start).await?;
    let notice = format!("The replication of {bucket} to {site}/{to} was started.");
    request.done_at(&url("bucket-replication", &[("bucket", bucket)]), notice)
}

/// Rejects a path or a URL in a field for a bucket name.
pub(super) fn check_bucket_name(name: &str) -> Result<()> {
    if name.contains('/') {
        Err(Failure::invalid("Enter only the name of the bucket, such as photos."))
    } else {
        Ok(())
    }
}

/// Returns a sentence for each effect of the form that can lose data.
async fn risks(request: &PageRequest, start: &StartReplication, to: &str) -> Result<Vec<String>> {
    let (site, mut risks) = (start.link.site.as_str(), Vec::new());
    if start.overwrites {
        risks.push(format!("The objects and settings of {site}/{to} will be replaced."));
        let warnings = request.call(PreviewOverwrite { link: start.link.clone() }).await.unwrap_or_else(|failure| {
            vec![format!("the settings could not be compared, and may remain unchanged: {}", failure.message)]
        });
        risks.extend(warnings.iter().map(|warning| format!("Warning: {warning}.")));
    }
    if start.last_writer_wins {
        risks.push(
            "If both sites write a key concurrently without versioning, the older write is discarded.".to_owned(),
        );
    }
    let status = permitted(request.call(GetReplication {}).await)?;
    if let Some(running) = status.iter().flat_map(|it| &it.targets).find(|it| it.site == site && it.bucket == to) {
        let effect = match running.two_way {
            Some(_) => "brings back objects that only one site has deleted so far",
            None => "replaces its rules, including any prefixes",
        };
        risks.push(format!("This replication already exists. Starting it again {effect}."));
    }
    Ok(risks)
}

fn read(request: &PageRequest) -> Result<StartReplication> {
    let mode = MODES.iter().position(|(name, _)| *name == request.field("mode"));
    let mode = mode.ok_or_else(|| Failure::invalid("There is no such mode."))?;
    let [_, keeps_deleted, two_way, last_writer_wins] = std::array::from_fn(|index| index == mode);
    let (overwrites, is_two_way) = (request.form.has("overwrite"), two_way || last_writer_wins);
    if overwrites && is_two_way {
        return Err(Failure::invalid("Two-way replication merges both buckets, so it cannot overwrite the target."));
    }
    let to = Some(request.field("to").to_owned()).filter(|name| !name.is_empty());
    let link = Link { site: request.required("site")?.to_owned(), to, keeps_deleted };
    Ok(StartReplication { link, overwrites, is_two_way, last_writer_wins, recovery: None })
}

pub(super) async fn pause(request: &PageRequest) -> Result<Response> {
    if request.field("mode") == "two-way" {
        request.confirm("Conflicting writes at the two sites are resolved when you resume. Pause both directions?")?;
    }
    request.call(PauseReplication { site: request.required("site")?.to_owned() }).await?;
    request.done(format!("The replication to {} was paused.", request.field("site")))
}

pub(super) async fn resume(request: &PageRequest) -> Result<Response> {
    request.call(ResumeReplication { site: request.required("site")?.to_owned() }).await?;
    request.done(format!("The replication to {} was resumed.", request.field("site")))
}

pub(super) async fn stop(request: &PageRequest) -> Result<Response> {
    let (bucket, site) = (request.required("bucket")?, request.required("site")?);
    let effect = if request.field("mode") == "two-way" {
        "If you start it again, objects that only one site has deleted come back."
    } else {
        "A read-only replica stays read-only until it is promoted there."
    };
    request.confirm(format!("Stop all replication of {bucket} to {site}? The site keeps its data. {effect}"))?;
    request.call(StopReplication { site: site.to_owned() }).await?;
    request.done(format!("{bucket} is no longer replicated to {site}."))
}
