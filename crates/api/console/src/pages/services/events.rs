//! The notification rules of a bucket. A form changes one rule, and writes the others back as it has just read them.

use admin_wire::request;
use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Html, html};
use s3_client::configuration::Node;
use s3_client::{count, hex_md5};
use s3_wire::xml::Element;
use sha2::{Digest, Sha256};

use super::{event_rule, notifications};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::{card, form, url};

const COLUMNS: [Column; 3] = [Column::Text("Rule"), Column::Text("Events"), Column::Controls("Actions")];
const NO_RULES: &str = "No rules. A rule sends this bucket's events to a webhook, a message broker or a database.";

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let (rules, may_list) = (read(request).await?.0, request.may_open("notifications"));
    let mut targets = if may_list { request.api().admin(request::notify_status()).await?.targets } else { Vec::new() };
    targets.retain(|target| target.server.is_some());
    if !request.parameter("rule").is_empty() && request.may_submit("save") {
        let editor = html! {
            (event_rule::fields(&rules.children[position(request, &rules)?], &targets))
            .tools { (form::primary("save", "Save")) a.button href=(address(request, "")) { "Cancel" } }
        };
        return Ok(
            bucket::page(request).render(html! { .narrow { (card("Edit the rule", form::post(request, editor))) } })
        );
    }
    let lacks_target = may_list && targets.is_empty();
    let (rows, pager) = paged(request, &rules.children, ROWS_SIZE_MAX, |rule| row(request, rule));
    let tools = html! {
        @if !lacks_target {
            (form::dialog(request, "save", ["Add a rule", "Add"], event_rule::fields(&event_rule::blank(), &targets)))
        }
        // Rules whose targets no longer exist can only be deleted together, because the server validates the rest.
        @if 1 < rules.children.len() {
            (form::action(request, "delete", "Delete all rules", &[("rule", &fingerprint(&rules))]))
        }
    };
    Ok(bucket::page(request).tools(tools).render(html! {
        @if lacks_target { p.notice.plain { (notifications::NONE) } }
        section.card { (table(&COLUMNS, &rows, NO_RULES)) (pager) }
    }))
}

fn row(request: &PageRequest, rule: &Node) -> Html {
    let fingerprint = fingerprint(rule);
    html! {
        (event_rule::cells(rule))
        td.controls {
            @if request.may_submit("save") {
                (form::post(request, html! {
                    (form::hidden(&[("rule", &fingerprint)]))
                    a.button href=(address(request, &fingerprint)) { "Edit" }
                    (form::button("delete", "Delete"))
                }))
            }
        }
    }
}

pub(super) async fn save(request: &PageRequest) -> Result<Response> {
    let (mut rules, digest) = read(request).await?;
    let position = if request.parameter("rule").is_empty() {
        rules.children.push(event_rule::blank());
        rules.children.len() - 1
    } else {
        position(request, &rules)?
    };
    event_rule::apply(request, &mut rules.children[position])?;
    write(request, &rules, &digest, "The rule was saved.").await
}

pub(super) async fn delete(request: &PageRequest) -> Result<Response> {
    let (mut rules, digest) = read(request).await?;
    if request.field("rule") == fingerprint(&rules) {
        let all = count(rules.children.len() as u64, "rule");
        request.confirm(format!("Delete all {all}? The bucket will send no more events."))?;
        rules.children.clear();
        return write(request, &rules, &digest, "The rules were deleted.").await;
    }
    let rule = rules.children.remove(position(request, &rules)?);
    request.confirm(format!("Delete the rule {}?", rule.text_at("Id")))?;
    write(request, &rules, &digest, "The rule was deleted.").await
}

/// Returns the rules, and the MD5 of their document.
async fn read(request: &PageRequest) -> Result<(Node, String)> {
    let document = request.bucket(Method::GET, "notification")?.run().await?;
    let rules = Element::parse(&document, "NotificationConfiguration").map_err(|_| Failure::unreadable())?;
    Ok((Node::from(&rules), hex_md5(&document)))
}

async fn write(request: &PageRequest, rules: &Node, replaced: &str, notice: &str) -> Result<Response> {
    request.bucket(Method::PUT, "notification")?.replacing(replaced).body(rules.to_xml()).run().await?;
    request.done_at(&address(request, ""), notice)
}

/// Identifies a rule by its content, so that a stale form cannot undo another user's change.
fn fingerprint(node: &Node) -> String {
    hex::encode(&Sha256::digest(node.to_xml())[..16])
}

fn position(request: &PageRequest, rules: &Node) -> Result<usize> {
    let wanted = request.required("rule")?;
    let stale = || Failure::new(StatusCode::CONFLICT, "The rules have changed meanwhile. Open the Events tab again.");
    rules.children.iter().position(|rule| fingerprint(rule) == wanted).ok_or_else(stale)
}

fn address(request: &PageRequest, rule: &str) -> String {
    url("events", &[("bucket", request.parameter("bucket")), ("rule", rule)])
}
