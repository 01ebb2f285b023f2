//! [`Page`]: the layout around the content, with the menu, the heading and the notice about the last change.

use axum::response::{IntoResponse, Response};
use maud::{DOCTYPE, Html, html};

use super::text::{cut, short};
use super::{Icon, form};
use crate::assets;
use crate::page_request::PageRequest;
use crate::permissions::BUCKET_PAGES;
use crate::session::Session;

/// A menu entry: label, icon and the pages that belong to it. It links to the first page.
type Entry = (&'static str, Icon, &'static [&'static str]);

const STORAGE: [Entry; 3] = [
    ("Overview", Icon::OVERVIEW, &[""]),
    ("Buckets", Icon::BUCKET, BUCKET_PAGES),
    ("Connect", Icon::PLUG, &["connect"]),
];
const SERVICES: [Entry; 4] = [
    ("Replication", Icon::SITES, &["replication", "site"]),
    ("Notifications", Icon::BELL, &["notifications"]),
    ("Backups", Icon::ARCHIVE, &["backups"]),
    ("Migration", Icon::IMPORT, &["shadows"]),
];
const IDENTITIES: [Entry; 5] = [
    ("Users", Icon::USER, &["users", "user"]),
    ("Groups", Icon::GROUP, &["groups", "group"]),
    ("Roles", Icon::ROLE, &["roles", "role"]),
    ("Policies", Icon::SHIELD, &["policies", "policy"]),
    ("My keys", Icon::KEY, &["keys"]),
];
const OPERATIONS: [Entry; 7] = [
    ("Nodes and disks", Icon::DISKS, &["nodes", "node", "disk"]),
    ("Storage classes", Icon::LAYERS, &["classes", "class"]),
    ("Background work", Icon::CYCLE, &["work", "jobs"]),
    ("Live trace", Icon::PULSE, &["trace"]),
    ("Rate limits", Icon::GAUGE, &["limits", "limit"]),
    ("Certificates", Icon::LOCK, &["certificates"]),
    ("Accounts", Icon::HOUSE, &["accounts"]),
];

/// The layout of a page, without its content.
pub(crate) struct Page<'a> {
    request: &'a PageRequest,
    title: &'a str,
    tools: Html,
    tabs: Html,
}

impl<'a> Page<'a> {
    pub(crate) fn new(request: &'a PageRequest, title: &'a str) -> Self {
        Self { request, title, tools: html! {}, tabs: html! {} }
    }

    /// Sets the buttons beside the heading.
    pub(crate) fn tools(self, tools: Html) -> Self {
        Self { tools, ..self }
    }

    /// Sets the tabs below the heading.
    pub(crate) fn tabs(self, tabs: Html) -> Self {
        Self { tabs, ..self }
    }

    pub(crate) fn render(self, content: Html) -> Response {
        let session = self.request.session.as_deref();
        let notice = session.filter(|_| !self.request.is_scripted()).and_then(|session| session.notice.lock().take());
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                (head(self.title))
                body.outside[session.is_none()] data-token=(session.map_or("", |session| &session.token)) {
                    header.side {
                        a.skip href="#main" { "Skip to content" }
                        a.brand href="/console/" { img src=(assets::url("icon.svg")) alt=""; "Stonecrop" }
                        @if let Some(session) = session { (self.menu(session)) }
                    }
                    main id="main" tabindex="-1" {
                        .heading { h1 { (short(self.title, 200)) } .tools { (self.tools) } }
                        (self.tabs)
                        @if let Some(notice) = notice { p.notice.good role="status" { (short(&notice, 1000)) } }
                        (content)
                    }
                    (confirmation())
                }
            }
        };
        axum::response::Html(page.into_string()).into_response()
    }

    fn menu(&self, session: &Session) -> Html {
        let links = |heading: Option<&str>, entries: &[Entry]| {
            let entries: Vec<_> = entries.iter().filter(|(.., pages)| self.request.may_open(pages[0])).collect();
            html! {
                @if let Some(heading) = heading.filter(|_| !entries.is_empty()) { p { (heading) } }
                @for (label, icon, pages) in entries {
                    @let current = pages.contains(&self.request.page()).then_some("page");
                    a href={ "/console/" (pages[0]) } aria-current=[current] { (icon) (label) }
                }
            }
        };
        html! {
            button.opener popovertarget="menu" { "Menu" }
            nav id="menu" popover aria-label="Main" {
                (links(None, &STORAGE))
                (links(Some("Services"), &SERVICES))
                (links(Some("Identities"), &IDENTITIES))
                (links(Some("Operations"), &OPERATIONS))
                (form::post(self.request, html! { (short(&session.name, 64)) (form::button("log-out", "Log out")) }))
            }
        }
    }
}

fn head(title: &str) -> Html {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { (cut(title, 100)) " · Stonecrop" }
            link rel="icon" href=(assets::url("icon.svg"));
            link rel="stylesheet" href=(assets::url("console.css"));
            script type="module" src=(assets::url("console.js")) {}
        }
    }
}

/// Renders the dialog in which the script shows the prompts of [`PageRequest::confirm`].
fn confirmation() -> Html {
    html! {
        dialog id="confirm" aria-labelledby="question" {
            form method="dialog" {
                p id="question" {}
                .tools { button value="" { "Cancel" } button.danger value="yes" { "Confirm" } }
            }
        }
    }
}
