//! The pages for the users, groups, roles, policies and access keys of the logged-in user's account.

pub(super) mod grants;
pub(super) mod groups;
pub(super) mod key;
pub(super) mod keys;
pub(super) mod policies;
pub(super) mod roles;
pub(super) mod routes;
mod trust;
pub(super) mod users;

use axum::response::Response;
use maud::{Html, html};
use s3_wire::xml::Element;

use crate::api::{Parameters, Xml};
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::{Column, pager, table};
use crate::view::text::{date, name};
use crate::view::{Icon, Page, Tone, form, url};

/// A kind of identity that can hold policies: user, group or role.
#[derive(Clone, Copy)]
struct Holder {
    /// The kind of identity, as spelled in IAM action names.
    kind: &'static str,
    /// The IAM parameter for the identity's name.
    parameter: &'static str,
    /// The name of the identity's page, which is also the query parameter that selects the identity.
    page: &'static str,
    icon: Icon,
}

const USER: Holder = Holder { kind: "User", parameter: "UserName", page: "user", icon: Icon::USER };
const GROUP: Holder = Holder { kind: "Group", parameter: "GroupName", page: "group", icon: Icon::GROUP };
const ROLE: Holder = Holder { kind: "Role", parameter: "RoleName", page: "role", icon: Icon::ROLE };

impl Holder {
    /// Returns the kind of identity that the URL refers to.
    fn of(request: &PageRequest) -> Self {
        let all = [ROLE, GROUP, USER];
        let of_page = all.into_iter().find(|holder| holder.page == request.page());
        of_page.or_else(|| all.into_iter().find(|holder| request.query.has(holder.page))).unwrap_or(USER)
    }

    /// Calls an IAM action on the identity that `request` selects. `_` in `action` is replaced by the kind.
    async fn call(self, request: &PageRequest, action: &str, more: Parameters<'_>) -> Result<Element> {
        let parameters = [&[(self.parameter, request.required(self.page)?)], more].concat();
        request.api().iam(&action.replace('_', self.kind), &parameters).await
    }

    fn link(self, request: &PageRequest, own: &str) -> Html {
        let address = request.may_open(self.page).then(|| url(self.page, &[(self.page, own)]));
        entry(address, html! { (self.icon) (name(own)) })
    }

    /// Renders a name field that suggests the first hundred identities.
    async fn field(self, request: &PageRequest) -> Result<Html> {
        let all = permitted(request.api().iam(&format!("List{}s", self.kind), &[]).await)?.unwrap_or_default();
        Ok(form::suggesting(self.kind, self.page, "", &all.texts(&format!("*/*/member/{}", self.parameter))))
    }

    async fn list(self, request: &PageRequest) -> Result<Response> {
        let Self { kind, parameter, page, .. } = self;
        let listed = request.api().iam(&format!("List{kind}s"), &page_of(request)).await?;
        let row = |one: &Element| {
            html! {
                td { (self.link(request, one.at(parameter))) }
                td { @if is_disabled(one, "Status") { (Tone::Plain.badge("Disabled")) } @else { "Enabled" } }
                td.number { (date(one.at("CreateDate"))) }
            }
        };
        let columns = [Column::Text("Name"), Column::Text("Status"), Column::Number("Created")];
        let rows: Vec<_> = listed.all("*/*/member").into_iter().map(row).collect();
        let creator =
            form::dialog(request, "create", [&format!("New {page}"), "Create"], form::required("Name", page, ""));
        Ok(Page::new(request, &format!("{kind}s")).tools(creator).render(html! {
            section.card {
                (table(&columns, &rows, &format!("No {page}s yet.")))
                (pager(request, Some(listed.at("*/Marker"))))
            }
        }))
    }

    async fn create(self, request: &PageRequest) -> Result<Response> {
        self.call(request, "Create_", &[]).await?;
        let notice = format!("The {} was created. It has no permissions yet.", self.page);
        request.done_at(&url(self.page, &[(self.page, request.required(self.page)?)]), notice)
    }

    /// Renders the status and the buttons of the identity in `response`.
    fn tools(self, request: &PageRequest, response: &Element) -> Html {
        let is_disabled = is_disabled(response, &format!("*/{}/Status", self.kind));
        let (verb, status) = if is_disabled { ("Enable", "Active") } else { ("Disable", "Inactive") };
        html! {
            @if is_disabled { (Tone::Fair.badge("Disabled")) }
            (form::action(request, "switch", &format!("{verb} {}", self.page), &[("status", status)]))
            (form::action(request, "delete", &format!("Delete {}", self.page), &[]))
        }
    }

    /// Enables or disables the identity. `effect` describes the consequence of disabling it.
    async fn switch(self, request: &PageRequest, effect: &str) -> Result<Response> {
        let status = request.required("status")?;
        if status != "Active" {
            request.confirm(format!("Disable the {} {}? {effect}", self.page, request.required(self.page)?))?;
        }
        self.call(request, "Update_", &[("Status", status)]).await?;
        request.done(format!("The {} was {}.", self.page, if status == "Active" { "enabled" } else { "disabled" }))
    }

    /// Asks for confirmation and tries to delete the identity, which fails if it has dependent resources. Returns
    /// whether it was deleted. Trying this first stops a caller without the delete permission from removing its keys
    /// and policies.
    async fn try_delete(self, request: &PageRequest, with: &str) -> Result<bool> {
        request.confirm(format!("Delete the {} {}, including its {with}?", self.page, request.required(self.page)?))?;
        match self.call(request, "Delete_", &[]).await {
            Err(failure) if failure.code == "DeleteConflict" => Ok(false),
            deleted => deleted.map(|_| true),
        }
    }

    /// Removes an identity's dependent resources: calls the IAM action `remove` for each `field` that the action `list`
    /// returns, until none remain.
    async fn clear(self, request: &PageRequest, [list, field, remove]: [&str; 3]) -> Result<()> {
        loop {
            let listed = self.call(request, list, &[]).await?;
            for entry in listed.all("*/*/member") {
                let name = if entry.at(field).is_empty() { entry.text() } else { entry.at(field) };
                self.call(request, remove, &[(field, name)]).await?;
            }
            if listed.at("*/IsTruncated") != "true" {
                return Ok(());
            }
        }
    }
}

/// Renders the name of an identity or a policy. It has an `address` if the user may open its page.
fn entry(address: Option<String>, label: Html) -> Html {
    html! { @if let Some(address) = address { a.entry href=(address) { (label) } } @else { span.entry { (label) } } }
}

fn is_disabled(element: &Element, path: &str) -> bool {
    element.at(path) == "Inactive"
}

fn page_of(request: &PageRequest) -> [(&str, &str); 2] {
    [("MaxItems", "50"), ("Marker", request.parameter("after"))]
}
