//! The description and the form of a CORS rule.

use maud::{Html, html};
use s3_client::configuration::{Node, cors};
use s3_client::printable;

use super::Kind;
use super::field::{edited, replace};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::{form, hint};

pub(super) const KIND: Kind = Kind {
    name: "cors",
    title: "CORS",
    about: "Allows web pages from other origins to send requests to this bucket. The first matching rule applies.",
    root: cors::ROOT,
    element: "CORSRule",
    example: r#"{"CORSRules": [{"AllowedOrigins": ["https://app.example.com"], "AllowedMethods": ["GET"]}]}"#,
    parse: cors::parse,
    to_json: |document| cors::to_json(&document),
    describe,
    fields,
    apply,
    mistake,
};

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];
const METHOD: &str = "AllowedMethod";
const ORIGIN: &str = "AllowedOrigin";
const MAX_AGE: &str = "MaxAgeSeconds";
/// The label and the element of each list of headers.
const HEADERS: [(&str, &str); 2] =
    [("Allowed request headers", "AllowedHeader"), ("Exposed response headers", "ExposeHeader")];

fn joined(rule: &Node, name: &str) -> String {
    rule.texts(name).join(", ")
}

fn describe(rule: &Node) -> Vec<String> {
    let origins = if rule.texts(ORIGIN).contains(&"*") { "any origin".to_owned() } else { joined(rule, ORIGIN) };
    let mut sentences = vec![format!("Allow {} from {origins}.", joined(rule, METHOD))];
    let present = HEADERS.into_iter().filter(|(_, name)| rule.find(name).is_some());
    sentences.extend(present.map(|(label, name)| format!("{label}: {}.", joined(rule, name))));
    sentences.extend(rule.find(MAX_AGE).map(|age| format!("Browsers cache a preflight response for {} s.", age.text)));
    sentences
}

fn fields(rule: &Node) -> Html {
    let methods = if rule.children.is_empty() { METHODS[..2].to_vec() } else { rule.texts(METHOD) };
    html! {
        (form::input("Rule name (optional)", "ID", &printable(rule.text_at("ID"))))
        (form::required("Allowed origins", ORIGIN, &printable(&joined(rule, ORIGIN))))
        (hint("For example, https://app.example.com, or * for any origin. Separate values with commas."))
        .row role="group" aria-label="Allowed methods" {
            @for method in METHODS { (form::checkbox(method, method, methods.contains(&method))) }
        }
        @for (label, name) in HEADERS { (form::input(label, name, &printable(&joined(rule, name)))) }
        (hint("Uploads from a browser usually need the request header * and the response header ETag."))
        (form::number("Preflight cache time in seconds", MAX_AGE, rule.text_at(MAX_AGE)))
    }
}

fn apply(request: &PageRequest, rule: &mut Node) -> Result<()> {
    for name in ["ID", MAX_AGE] {
        if let Some(text) = edited(request, name, rule.text_at(name))? {
            replace(rule, name, text.trim());
        }
    }
    for name in [ORIGIN, HEADERS[0].1, HEADERS[1].1] {
        let Some(text) = edited(request, name, &joined(rule, name))? else { continue };
        rule.remove(name);
        for value in text.split([',', ';']).flat_map(str::split_whitespace) {
            rule.children.push(Node::leaf(name, if name == ORIGIN { origin(value)? } else { value }));
        }
    }
    rule.children.retain(|child| child.name != METHOD || request.form.has(&child.text));
    for method in METHODS {
        if request.form.has(method) && !rule.texts(METHOD).contains(&method) {
            rule.children.push(Node::leaf(METHOD, method));
        }
    }
    Ok(())
}

fn mistake(rule: &Node) -> Option<&'static str> {
    rule.find(METHOD).and(rule.find(ORIGIN)).is_none().then_some("A rule needs at least one origin and one method.")
}

/// Removes the slash of a copied address, and rejects a value that no `Origin` header can match.
fn origin(value: &str) -> Result<&str> {
    let origin = value.trim_end_matches('/');
    let (has_scheme, host) = origin.split_once("://").map_or((false, origin), |(_, host)| (true, host));
    if (has_scheme || origin.contains('*') || origin == "null") && !host.contains('/') {
        return Ok(origin);
    }
    Err(Failure::invalid(format!("“{value}” is not an origin. Use the form https://app.example.com, without a path.")))
}
