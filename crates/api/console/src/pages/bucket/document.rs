//! The website, access log and ACL of a bucket. They are edited as S3 XML, which preserves everything that other tools
//! have set.

use axum::response::Response;
use http::Method;
use iam::Action;
use maud::{Html, html};
use s3_client::printable;
use s3_wire::xml::{Element, Writer};

use super::settings::OWNERSHIP;
use crate::failure::{Result, optional, permitted};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{ROWS_SIZE_MAX, html_size};
use crate::view::{Tone, card, form, hint, snippet, url};

struct Document {
    subresource: &'static str,
    title: &'static str,
    root: &'static str,
    about: &'static str,
    /// The permission to change the setting.
    action: Action,
    /// An example of the bucket setting's XML: the content of its root element.
    example: &'static str,
}

const ALL: [Document; 3] = [
    Document {
        subresource: "website",
        action: Action::PutBucketWebsite,
        title: "Website",
        root: "WebsiteConfiguration",
        about: "Serves public objects as a static website under the server's --website-domain.",
        example: "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>",
    },
    Document {
        subresource: "logging",
        action: Action::PutBucketLogging,
        title: "Access log",
        root: "BucketLoggingStatus",
        about: "Logs each request to a target bucket, which must grant access to logging.s3.amazonaws.com.",
        example: "<LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix>s3/</TargetPrefix></LoggingEnabled>",
    },
    Document {
        subresource: "acl",
        action: Action::PutBucketAcl,
        title: "ACL",
        root: "AccessControlPolicy",
        about: "Grants access to other accounts. A bucket policy is recommended instead.",
        example: "",
    },
];

impl Document {
    fn of(request: &PageRequest) -> Result<&'static Self> {
        ALL.iter()
            .find(|document| document.subresource == request.parameter("setting"))
            .ok_or_else(|| missing("setting"))
    }

    /// Returns the XML document of the bucket setting, or `None` if it is not set.
    async fn read(&self, request: &PageRequest) -> Result<Option<String>> {
        let text = optional(request.bucket(Method::GET, self.subresource)?.text().await)?;
        Ok(text.filter(|text| !Element::parse(text.as_bytes(), self.root).is_ok_and(|root| root.is_empty())))
    }

    async fn write(&self, request: &PageRequest, text: String) -> Result<Response> {
        request.bucket(Method::PUT, self.subresource)?.body(text).run().await?;
        request.done("The rules were saved.")
    }
}

/// Renders a link to each of these settings that the user may read and that has an effect, with its state.
pub(super) async fn list(request: &PageRequest) -> Result<Html> {
    let (bucket, mut links) = (("bucket", request.required("bucket")?), Vec::new());
    for document in &ALL {
        let has_effect = match document.subresource {
            "website" => request.console.config.has_website_domain,
            "acl" => permitted(OWNERSHIP.get(request).await)?.is_none_or(|owner| owner != "BucketOwnerEnforced"),
            _ => true,
        };
        if has_effect && let Some(text) = permitted(document.read(request).await)? {
            let state = if text.is_some() { Tone::Good.badge("Set") } else { Tone::Plain.badge("Not set") };
            let address = url("document", &[bucket, ("setting", document.subresource)]);
            let is_optional = document.subresource != "acl";
            links.push(html! { .split { a href=(address) { (document.title) } @if is_optional { (state) } } });
        }
    }
    Ok(html! { @if !links.is_empty() { (card("Other settings", html! { @for link in &links { (link) } })) } })
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    if let page @ ("lifecycle" | "cors") = request.parameter("setting") {
        return Ok(request.redirect(&url(page, &[("bucket", request.required("bucket")?)])));
    }
    let document @ Document { title, root, about, example, action, .. } = Document::of(request)?;
    let text = document.read(request).await?;
    let editor = form::editor("Rules (XML)", &indent(text.as_deref().unwrap_or_default()));
    let fields = html! {
        (hint(about))
        @if ROWS_SIZE_MAX < html_size(&editor) { p { "These rules are too long for this editor. Use an S3 client." } }
        @else {
            (editor)
            @if request.may(*action) {
                .tools {
                    (form::primary("save", "Save"))
                    @if text.is_some() { (form::button("delete", "Remove all")) }
                }
            }
        }
    };
    Ok(super::page(request).render(html! {
        .columns {
            (card(title, form::post(request, fields)))
            .stack {
                @if !example.is_empty() { (snippet("Example", &indent(&format!("<{root}>{example}</{root}>")))) }
            }
        }
    }))
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    Document::of(request)?.write(request, request.required("document")?.to_owned()).await
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let Document { subresource, title, root, .. } = Document::of(request)?;
    request.confirm(format!("{title}: remove all rules?"))?;
    let call = match *subresource {
        "acl" => request.bucket(Method::PUT, subresource)?.header("x-amz-acl", "private"),
        "logging" => request.bucket(Method::PUT, subresource)?.body(Writer::new(root).finish()),
        _ => request.bucket(Method::DELETE, subresource)?,
    };
    call.run().await?;
    request.done("The rules were removed.")
}

fn without_declaration(xml: &str) -> &str {
    xml.split_once("?>").map_or(xml, |(_, rest)| rest).trim()
}

/// Formats the server's XML with one element per line. Invisible characters become character references, which
/// preserves the meaning of the text.
fn indent(xml: &str) -> String {
    let (mut text, mut depth, mut is_after_start) = (String::new(), 0_usize, false);
    for piece in without_declaration(xml).split('<').skip(1) {
        let is_end = piece.starts_with('/');
        depth = depth.saturating_sub(is_end.into());
        let ends_leaf = is_end && is_after_start;
        if !text.is_empty() && !ends_leaf {
            text.push_str(&format!("\n{}", "  ".repeat(depth)));
        }
        text.push('<');
        for character in piece.chars() {
            let is_visible = printable(character.encode_utf8(&mut [0; 4])).starts_with(character);
            if is_visible { text.push(character) } else { text.push_str(&format!("&#{};", u32::from(character))) }
        }
        is_after_start = !is_end && !piece.ends_with("/>");
        depth += usize::from(is_after_start);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_changes_no_text() {
        let indented = indent("<?xml?>\n<A><B></B><C><D> a\n\u{202e}</D><E/></C></A>");
        assert_eq!(indented, "<A>\n  <B></B>\n  <C>\n    <D> a&#10;&#8238;</D>\n    <E/>\n  </C>\n</A>");
    }
}
