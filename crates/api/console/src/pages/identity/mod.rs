//! The pages for the users, groups, policies and access keys of the logged-in user's account.

pub(super) mod grants;
pub(super) mod groups;
pub(super) mod keys;
pub(super) mod policies;
pub(super) mod users;

use axum::response::Response;
use maud::{Markup, html};
use s3_wire::xml::Element;

use crate::api::{Parameters, Xml};
use crate::failure::{Result, permitted};
use crate::view::table::{Column, pager, table};
use crate::view::text::{date, name};
use crate::view::{Icon, Page, form, url};
use crate::visit::Visit;

/// A kind of identity that can hold policies: user or group.
#[derive(Clone, Copy)]
struct Holder {
    /// The kind as spelled in IAM action names.
    kind: &'static str,
    /// The IAM parameter for the identity's name.
    parameter: &'static str,
    /// The name of the identity's page, which is also the query parameter that selects the identity.
    page: &'static str,
    icon: Icon,
}

const USER: Holder = Holder { kind: "User", parameter: "UserName", page: "user", icon: Icon::USER };
const GROUP: Holder = Holder { kind: "Group", parameter: "GroupName", page: "group", icon: Icon::GROUP };

impl Holder {
    /// Returns the kind of identity that the URL refers to.
    fn of(visit: &Visit) -> Self {
        if visit.page() != USER.page && visit.query.has(GROUP.page) { GROUP } else { USER }
    }

    /// Calls an IAM action on the identity that `visit` selects. `_` in `action` is replaced by the kind.
    async fn call(self, visit: &Visit, action: &str, more: Parameters<'_>) -> Result<Element> {
        let parameters = [&[(self.parameter, visit.required(self.page)?)], more].concat();
        visit.api().iam(&action.replace('_', self.kind), &parameters).await
    }

    fn link(self, own: &str) -> Markup {
        html! { a.entry href=(url(self.page, &[(self.page, own)])) { (self.icon) (name(own)) } }
    }

    /// Renders a name field that suggests the first hundred identities.
    async fn field(self, visit: &Visit) -> Result<Markup> {
        let all = permitted(visit.api().iam(&format!("List{}s", self.kind), &[]).await)?.unwrap_or_default();
        Ok(form::suggesting(self.kind, self.page, "", &all.texts(&format!("*/*/member/{}", self.parameter))))
    }

    async fn list(self, visit: &Visit) -> Result<Response> {
        let Self { kind, parameter, page, .. } = self;
        let listed = visit.api().iam(&format!("List{kind}s"), &page_of(visit)).await?;
        let row =
            |one: &Element| html! { td { (self.link(one.at(parameter))) } td.number { (date(one.at("CreateDate"))) } };
        let rows: Vec<_> = listed.all("*/*/member").into_iter().map(row).collect();
        let creator =
            form::dialog(visit, "create", [&format!("New {page}"), "Create"], form::required("Name", page, ""));
        Ok(Page::new(visit, &format!("{kind}s")).tools(creator).render(html! {
            section.card {
                (table(&[Column::Text("Name"), Column::Number("Created")], &rows, &format!("No {page}s yet.")))
                (pager(visit, Some(listed.at("*/Marker"))))
            }
        }))
    }

    async fn create(self, visit: &Visit) -> Result<Response> {
        self.call(visit, "Create_", &[]).await?;
        let notice = format!("The {} was created. It has no permissions yet.", self.page);
        visit.done_at(&url(self.page, &[(self.page, visit.required(self.page)?)]), notice)
    }

    /// Asks for confirmation and tries to delete the identity, which fails if it has dependent resources. Returns
    /// whether it was deleted. Trying this first stops a caller without the delete permission from removing its keys
    /// and policies.
    async fn try_delete(self, visit: &Visit, with: &str) -> Result<bool> {
        visit.confirm(format!("Delete the {} {}, including its {with}?", self.page, visit.required(self.page)?))?;
        match self.call(visit, "Delete_", &[]).await {
            Err(failure) if failure.code == "DeleteConflict" => Ok(false),
            deleted => deleted.map(|_| true),
        }
    }

    /// Calls the action `remove` for each `field` that the action `list` returns, until none remain.
    async fn clear(self, visit: &Visit, [list, field, remove]: [&str; 3]) -> Result<()> {
        loop {
            let listed = self.call(visit, list, &[]).await?;
            for entry in listed.all("*/*/member") {
                let name = if entry.at(field).is_empty() { entry.text() } else { entry.at(field) };
                self.call(visit, remove, &[(field, name)]).await?;
            }
            if listed.at("*/IsTruncated") != "true" {
                return Ok(());
            }
        }
    }
}

fn page_of(visit: &Visit) -> [(&str, &str); 2] {
    [("MaxItems", "50"), ("Marker", visit.parameter("after"))]
}
