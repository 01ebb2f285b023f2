//! The pages for lifecycle and CORS rules: the list, the form of one rule, and all rules as JSON.
//!
//! Invariants: a form changes only the fields that the user has edited. It identifies its rule by a digest of the
//! rule's content, so it fails if the rule has changed since the form was shown.

mod cors;
mod field;
mod lifecycle;
mod lifecycle_form;
mod stored;

use axum::response::Response;
use maud::{Html, html};
use s3_client::configuration::Node;
use s3_client::{count, printable_json};
use serde_json::Value;

use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, html_size, paged};
use crate::view::text::{cut, short};
use crate::view::{Tone, card, form, hint, snippet, url};
use stored::Rules;

/// The value of the parameter `rule` for a rule that does not exist yet.
const NEW: &str = "new";

/// A configuration that is a list of rules.
struct Kind {
    /// The name of the page and of the S3 subresource.
    name: &'static str,
    title: &'static str,
    about: &'static str,
    /// The XML elements of the configuration and of one rule.
    root: &'static str,
    element: &'static str,
    example: &'static str,
    parse: fn(&str) -> std::result::Result<Node, String>,
    to_json: fn(Node) -> Value,
    /// Describes a rule in sentences.
    describe: fn(&Node) -> Vec<String>,
    /// Renders the form fields of a rule.
    fields: fn(&Node) -> Html,
    /// Applies the submitted form fields to a rule.
    apply: fn(&PageRequest, &mut Node) -> Result<()>,
    /// Explains a mistake in a rule that the S3 API would only call malformed XML.
    mistake: fn(&Node) -> Option<&'static str>,
}

impl Kind {
    fn of(request: &PageRequest) -> &'static Self {
        if request.page() == cors::KIND.name { &cors::KIND } else { &lifecycle::KIND }
    }
}

/// Renders the cards of the settings page that lead to the rules that the user may read.
pub(super) async fn cards(request: &PageRequest) -> Result<Html> {
    Ok(html! {
        @for kind in [&lifecycle::KIND, &cors::KIND] {
            @if let Some(rules) = permitted(Rules::read_kind(request, kind).await)? {
                section.card {
                    .split { h2 { (kind.title) } (Tone::Plain.badge(&count(rules.all.len() as u64, "rule"))) }
                    (hint(kind.about))
                    @let address = url(kind.name, &[("bucket", request.parameter("bucket"))]);
                    .tools { a.button href=(address) { (kind.title) " rules" } }
                }
            }
        }
    })
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let rules = Rules::read(request).await?;
    let content = match request.parameter("rule") {
        "" if request.parameter("view") == "json" => json_editor(request, &rules),
        "" => list(request, &rules),
        NEW => editor(request, &Node::new(rules.kind.element, [])),
        digest => editor(request, &rules.all[rules.position(digest)?]),
    };
    Ok(super::page(request).render(content))
}

fn address(request: &PageRequest, parameter: (&str, &str)) -> String {
    url(request.page(), &[("bucket", request.parameter("bucket")), parameter])
}

fn list_address(request: &PageRequest) -> String {
    address(request, ("rule", ""))
}

fn list(request: &PageRequest, rules: &Rules) -> Html {
    let entries = Vec::from_iter(rules.all.iter().zip(rules.digests()));
    let (items, pager) = paged(request, &entries, ROWS_SIZE_MAX, |(rule, digest)| item(request, rule, digest));
    html! {
        .split {
            div { h2.title { (rules.kind.title) } (hint(rules.kind.about)) }
            .tools {
                a.button href=(address(request, ("view", "json"))) { "JSON" }
                @if request.may_submit("save") {
                    a.button.primary href=(address(request, ("rule", NEW))) { "Add rule" }
                }
            }
        }
        @if items.is_empty() { p.empty { "No rules." } }
        @for item in items { (item) }
        (pager)
    }
}

fn item(request: &PageRequest, rule: &Node, digest: &str) -> Html {
    let (name, status, target) = (rule.text_at("ID"), rule.text_at("Status"), [("rule", digest)]);
    let (tone, switch) = if status == "Enabled" { (Tone::Good, "Disable") } else { (Tone::Plain, "Enable") };
    html! {
        section.card.split {
            div {
                .tools {
                    h2 { (short(if name.is_empty() { "Unnamed rule" } else { name }, 255)) }
                    @if !status.is_empty() { (tone.badge(status)) }
                }
                @for sentence in (Kind::of(request).describe)(rule) { p { (short(&sentence, 600)) } }
            }
            .tools {
                @if request.may_submit("save") { a.button href=(address(request, target[0])) { "Edit" } }
                @if !status.is_empty() { (form::action(request, "toggle", switch, &target)) }
                (form::action(request, "delete", "Delete", &target))
            }
        }
    }
}

fn editor(request: &PageRequest, rule: &Node) -> Html {
    let kind = Kind::of(request);
    html! {
        section.card.narrow {
            h2 { (kind.title) @if rule.children.is_empty() { ": new rule" } @else { ": edit rule" } }
            (form::post(request, html! { ((kind.fields)(rule)) (buttons(request, "save", "Save rule")) }))
        }
    }
}

fn buttons(request: &PageRequest, action: &str, label: &str) -> Html {
    html! {
        .tools {
            @if request.may_submit(action) { (form::primary(action, label)) }
            a.button href=(list_address(request)) { "Cancel" }
        }
    }
}

fn json_editor(request: &PageRequest, rules: &Rules) -> Html {
    const LABEL: &str = "Rules (JSON)";
    let Kind { title, name, to_json, example, .. } = rules.kind;
    let text = if rules.all.is_empty() { String::new() } else { format!("{:#}", to_json(rules.document())) };
    let editor = form::editor(LABEL, &printable_json(&text));
    let fields = html! {
        (hint("Accepts the JSON of the aws CLI and the XML of the S3 API. Saving replaces all rules."))
        (form::hidden(&[("digest", &rules.digest())]))
        @if html_size(&editor) <= ROWS_SIZE_MAX { (editor) } @else {
            p.notice.fair { "The present rules are too long to show. “stonecrop " (name) " export” prints them." }
            (form::editor(LABEL, ""))
        }
        (buttons(request, "import", "Save all rules"))
    };
    let example = format!("{:#}", serde_json::from_str::<Value>(example).unwrap_or_default());
    html! { .columns { (card(title, form::post(request, fields))) .stack { (snippet("Example", &example)) } } }
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let mut rules = Rules::read(request).await?;
    let index = match request.required("rule")? {
        NEW => {
            rules.all.push(Node::new(rules.kind.element, []));
            rules.all.len() - 1
        }
        digest => rules.position(digest)?,
    };
    let old_name = rules.all[index].text_at("ID").to_owned();
    (rules.kind.apply)(request, &mut rules.all[index])?;
    if let Some(mistake) = (rules.kind.mistake)(&rules.all[index]) {
        return Err(Failure::invalid(mistake));
    }
    if rules.kind.name == lifecycle::KIND.name && rules.all[index].text_at("ID").is_empty() {
        // The server would choose 48 random characters.
        let name = rules.unused_name();
        rules.all[index].set("ID", name);
    }
    let name = rules.all[index].text_at("ID");
    if name != old_name && !name.is_empty() && 1 < rules.all.iter().filter(|rule| rule.text_at("ID") == name).count() {
        return Err(Failure::invalid("Another rule has this name."));
    }
    lifecycle::confirm_deletions(request, &rules.all[index]).await?;
    rules.write(request).await?;
    request.done_at(&list_address(request), "The rule was saved.")
}

/// Disables an enabled lifecycle rule, or enables a disabled one.
pub(crate) async fn toggle(request: &PageRequest) -> Result<Response> {
    let mut rules = Rules::read(request).await?;
    let index = rules.position(request.required("rule")?)?;
    let status = if rules.all[index].text_at("Status") == "Enabled" { "Disabled" } else { "Enabled" };
    rules.all[index].set("Status", status);
    lifecycle::confirm_deletions(request, &rules.all[index]).await?;
    rules.write(request).await?;
    request.done(format!("The rule was {}.", status.to_lowercase()))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let mut rules = Rules::read(request).await?;
    let rule = rules.all.remove(rules.position(request.required("rule")?)?);
    request.confirm(format!("Delete this rule? {}", cut(&(rules.kind.describe)(&rule).join(" "), 600)))?;
    rules.write(request).await?;
    request.done_at(&list_address(request), "The rule was deleted.")
}

pub(crate) async fn import(request: &PageRequest) -> Result<Response> {
    let old = Rules::read(request).await?;
    if old.digest() != request.field("digest") {
        return Err(stored::outdated());
    }
    let invalid = |reason| Failure::invalid(format!("The rules are not valid: {reason}."));
    let document = match request.field("document") {
        "" => Node::new(old.kind.root, []),
        text => (old.kind.parse)(text).map_err(invalid)?,
    };
    let mut new = Rules::new(old.kind, document);
    new.replaces.clone_from(&old.replaces);
    for (index, rule) in new.all.iter().enumerate() {
        if let Some(mistake) = (new.kind.mistake)(rule) {
            return Err(Failure::invalid(format!("Rule {} is not valid. {mistake}", index + 1)));
        }
    }
    let [before, after] = [&old, &new].map(|rules| count(rules.all.len() as u64, "rule"));
    let warning = lifecycle::deletion_warning(&new.all);
    request.confirm(format!("Replace {before} with {after}?{warning}"))?;
    new.write(request).await?;
    request.done_at(&list_address(request), "The rules were saved.")
}
