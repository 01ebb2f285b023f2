//! The policy editor. It shows the JSON document next to a plain-language explanation.

mod sentence;

use iam::{Policy, PolicyError};
use maud::{Html, html};
pub(super) use s3_client::configuration::template;
use s3_client::printable_json;
use serde_json::Value;

use crate::page_request::PageRequest;
use crate::view::table::fitting;
use crate::view::text::short;
use crate::view::{Tone, card, form, hint};

/// Maximum size of an indented policy in the editor, in bytes. `SENTENCES_SIZE_MAX` limits its explanation.
const INDENTED_SIZE_MAX: usize = 16 << 10;
const SENTENCES_SIZE_MAX: usize = 16 << 10;

/// Renders the editor for `document`, with `controls` below it. `parsed` is the result of the server's policy parser.
pub(super) fn editor(
    request: &PageRequest,
    document: &str,
    parsed: Result<Policy, PolicyError>,
    controls: Html,
) -> Html {
    let value: Value = serde_json::from_str(document).unwrap_or_default();
    let indented = format!("{value:#}");
    let is_indented = parsed.is_ok() && !document.contains('\n') && indented.len() <= INDENTED_SIZE_MAX;
    let shown = if is_indented { indented } else { document.replace('\r', "").replace('\t', "  ") };
    let meaning = match parsed {
        _ if document.is_empty() => hint("No policy is set."),
        Err(error) => html! { p.notice.bad { "This is not a valid policy: " (short(&error.to_string(), 500)) } },
        Ok(policy) => meaning(&policy, &value),
    };
    let fields = html! {
        (form::editor("Policy (JSON)", &printable_json(&shown)))
        (controls)
        noscript { (form::button("explain", "Explain")) }
    };
    html! {
        .columns {
            section.card { (form::post(request, fields)) }
            (card("Explanation", html! { .stack id="meaning" aria-live="polite" { (meaning) } }))
        }
    }
}

fn meaning(policy: &Policy, document: &Value) -> Html {
    let statements = sentence::list(&document["Statement"]);
    let item = |statement: &Value| {
        html! {
            @if statement["Effect"] == "Deny" { (Tone::Bad.badge("Deny")) } @else { (Tone::Good.badge("Allow")) }
            (short(&sentence::of(statement), 2000))
        }
    };
    let items = fitting(statements.iter().map(item), SENTENCES_SIZE_MAX);
    html! {
        @if policy.is_public() && !statements.iter().any(sentence::is_trust) {
            p.notice.fair { "This policy makes the bucket public." }
        }
        @if document["Dialect"] == "MinIO" { p { "As in MinIO, this policy applies only to anonymous requests." } }
        ul.sentences { @for item in &items { li { (item) } } }
        @if items.len() < statements.len() { p { "Statements not shown: " (statements.len() - items.len()) } }
        (hint("An explicit Deny takes precedence over every Allow, including those in other policies."))
    }
}
