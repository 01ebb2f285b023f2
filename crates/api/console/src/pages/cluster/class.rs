//! The page of one storage class, with the forms that define, change and remove it.

use std::collections::BTreeSet;

use admin_wire::class_change::{ANY_DISK, AUTO_ERASURE, NewClass, Tier};
use admin_wire::classes::{CLASS_NAMES, Classes, Medium};
use admin_wire::cluster::{DiskState, Overview};
use admin_wire::query::ChangeOptions;
use admin_wire::request;
use axum::response::Response;
use maud::{Html, html};
use s3_client::{count, size};

use super::classes;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{Column, table};
use crate::view::text::short;
use crate::view::{Page, card, form, hint, url};

/// The largest numbers of data and parity shards that are offered. The form accepts any erasure code.
const DATA_MAX: u64 = 8;
const PARITY_MAX: u64 = 4;
const COLUMNS: [Column; 3] = [Column::Text("Code"), Column::Text("Tolerance at best"), Column::Number("Usable space")];

/// Returns the URL of a storage class's page. Its form proposes `erasure`, unless that is empty.
pub(crate) fn link(class: &str, erasure: &str) -> String {
    url("class", &[("class", class), ("erasure", erasure)])
}

fn name(request: &PageRequest) -> Result<&'static str> {
    CLASS_NAMES.into_iter().find(|name| *name == request.parameter("class")).ok_or_else(|| missing("storage class"))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (name, api) = (name(request)?, request.api());
    let (seen, cluster): (Classes, Overview) =
        (api.admin(request::list_classes()).await?, api.admin(request::overview()).await?);
    let present = seen.classes.iter().find(|class| class.name == name).map(|class| &class.pool);
    let is_standard = name == "STANDARD";
    let tools = html! { @if present.is_some() && !is_standard { (form::action(request, "delete", "Remove", &[])) } };
    let medium = present.map(|pool| pool.medium.clone()).unwrap_or_default();
    Ok(Page::new(request, name).tools(tools).render(html! {
        p {
            @if present.is_some() { "This class is stored as " (short(&medium.to_string(), 300)) ". " }
            @else { "This class is not defined. " }
            @if let Some(losses) = present.and_then(|pool| pool.tolerance) {
                "It now tolerates the loss of " (losses) ". "
            }
            "A change applies to new objects at once, and existing data is rewritten in the background."
        }
        @if let Some(obstacle) = &cluster.heal_obstacle {
            p.notice.fair {
                "Redundancy is reduced: " (obstacle) ". A new erasure code must fit the available disks, so "
                a href="/console/nodes" { "check the disks" } " first."
            }
        }
        @if request.may_submit("disks") {
            .columns {
                (card("Store on disks", disk_form(request, &cluster, &medium, is_standard)))
                (choices(name, &cluster, &medium))
            }
        }
        @if !is_standard && request.may_submit("tier") { (card("Store at a remote tier", tier_form(request, &medium))) }
    }))
}

/// Renders, for each number of parity shards, the most economical erasure code that fits on the disks of the class.
fn choices(class: &str, cluster: &Overview, medium: &Medium) -> Html {
    let stores_shards = |id| cluster.nodes.iter().any(|node| node.id == id && node.stores_shards());
    let usable = cluster.disks.iter().filter(|disk| disk.state == DiskState::In && stores_shards(disk.node));
    let disks = usable.filter(|disk| medium.disk_kind.is_none() || disk.kind == medium.disk_kind).count() as u64;
    let row = |parity: u64| {
        let data = (disks - parity).min(DATA_MAX);
        let code = format!("{data}+{parity}");
        html! {
            td {
                @if medium.erasure.as_ref() == Some(&code) { (code) " (current)" }
                @else { a href=(link(class, &code)) { "Choose " (code) } }
            }
            td { (count(parity, "disk")) }
            td.number { (100 * data / (data + parity)) "%" }
        }
    };
    let rows: Vec<_> = (1..disks.min(PARITY_MAX + 1)).map(row).collect();
    let content = html! {
        (table(&COLUMNS, &rows, "Redundancy requires at least 2 disks."))
        p.hint {
            "Disks on one node or file system can fail together. The preview shows the exact tolerance. "
            "For more choices, "
            a href="/console/nodes" { "add disks" } "."
        }
    };
    card(&format!("Choices for {}", count(disks, "disk")), content)
}

fn disk_form(request: &PageRequest, cluster: &Overview, medium: &Medium, is_standard: bool) -> Html {
    let proposed = Some(request.parameter("erasure")).filter(|erasure| !erasure.is_empty());
    let auto = (is_standard && cluster.profile_follows).then_some(AUTO_ERASURE);
    let erasure = proposed.or(auto).or(medium.erasure.as_deref()).unwrap_or(&cluster.profile);
    let kinds: BTreeSet<&str> = cluster.disks.iter().filter_map(|disk| disk.kind.as_deref()).collect();
    let kinds: Vec<_> =
        [(ANY_DISK, "All disks")].into_iter().chain(kinds.into_iter().map(|kind| (kind, kind))).collect();
    let fields = html! {
        (form::required("Erasure code", "erasure", erasure))
        (hint("Data and parity shards. For example, 4+2 needs 6 disks and tolerates the loss of 2."))
        @if is_standard { (hint("With auto, the erasure code follows the hardware.")) }
        (form::select("Kind of disks", "disks", medium.disk_kind.as_deref().unwrap_or(ANY_DISK), &kinds))
        (form::checkbox("Compress with LZ4", "compress", medium.compress))
        (form::checkbox("Require that the loss of a rack is tolerated", "survive-rack", medium.survive_rack))
        (form::primary("disks", "Preview the change"))
    };
    form::post(request, fields)
}

fn tier_form(request: &PageRequest, medium: &Medium) -> Html {
    let fields = html! {
        (form::required("Bucket URL", "url", medium.tier.as_deref().unwrap_or_default()))
        (hint("An S3 bucket and an optional prefix, such as https://s3.example.com/cold/stonecrop."))
        (form::input("Region", "region", ""))
        (form::required("Access key", "access-key", ""))
        (form::secret_key())
        (form::primary("tier", "Test the tier and preview"))
    };
    form::post(request, fields)
}

pub(crate) async fn set_disks(request: &PageRequest) -> Result<Response> {
    let new = NewClass {
        erasure: Some(request.required("erasure")?.to_owned()),
        disk_kind: Some(request.required("disks")?.to_owned()),
        compress: Some(request.form.has("compress")),
        survive_rack: Some(request.form.has("survive-rack")),
        tier: None,
    };
    change(request, Some(new)).await
}

pub(crate) async fn set_tier(request: &PageRequest) -> Result<Response> {
    let tier = Tier {
        url: request.required("url")?.to_owned(),
        region: Some(request.field("region").to_owned()).filter(|region| !region.is_empty()),
        access_key: request.required("access-key")?.to_owned(),
        secret_key: request.required(form::SECRET_KEY)?.to_owned(),
    };
    change(request, Some(NewClass { tier: Some(tier), ..NewClass::default() })).await
}

pub(crate) async fn remove(request: &PageRequest) -> Result<Response> {
    change(request, None).await
}

/// Shows the effects of a change as a prompt, and makes the change once the user has confirmed it.
/// `None` removes the class.
async fn change(request: &PageRequest, new: Option<NewClass>) -> Result<Response> {
    let name = name(request)?;
    let call = |options| match &new {
        Some(new) => request.api().admin(request::set_class(name, &options, new)),
        None => request.api().admin(request::remove_class(name, &options)),
    };
    let plan = call(ChangeOptions { dry_run: true, lower_tolerance: false }).await?;
    if !plan.unchanged {
        request.confirm(format!("{} Make this change?", plan.sentences(size).join(" ")))?;
    }
    let plan = call(ChangeOptions { dry_run: false, lower_tolerance: plan.needs_confirmation() }).await?;
    // The list shows the last count, which may be far older than the plan. The change is made even if this call fails.
    drop(request.api().admin(request::count_pools()).await);
    request.done_at(classes::LINK, plan.sentences(size).join(" "))
}
