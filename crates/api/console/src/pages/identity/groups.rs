//! The pages for groups and their members.

use axum::response::Response;
use maud::{Markup, html};
use s3_wire::xml::Element;

use super::{GROUP, Holder, USER, grants, page_of};
use crate::api::Xml;
use crate::failure::Result;
use crate::view::table::pager;
use crate::view::{Page, card, form, hint};
use crate::visit::Visit;

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    GROUP.list(visit).await
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    GROUP.create(visit).await
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let group = GROUP.call(visit, "GetGroup", &page_of(visit)).await?;
    let content = html! {
        (hint(group.at("*/Group/Arn")))
        .columns { (grants::card(visit).await?) (card("Members", memberships(visit, USER, &group).await?)) }
    };
    Ok(Page::new(visit, group.at("*/Group/GroupName"))
        .tools(form::action(visit, "delete", "Delete group", &[]))
        .render(content))
}

/// Renders the groups of a user or the users of a group: the entries of kind `other` in `listed`.
pub(super) async fn memberships(visit: &Visit, other: Holder, listed: &Element) -> Result<Markup> {
    let field = other.field(visit).await?;
    Ok(html! {
        @for name in listed.texts(&format!("*/*/member/{}", other.parameter)) {
            .split { (other.link(name)) (form::action(visit, "leave", "Remove", &[(other.page, name)])) }
        }
        (pager(visit, Some(listed.at("*/Marker"))))
        (form::post(visit, html! { .row { (field) (form::button("join", "Add")) } }))
    })
}

pub(crate) async fn join(visit: &Visit) -> Result<Response> {
    GROUP.call(visit, "AddUserToGroup", &[("UserName", visit.required("user")?)]).await?;
    visit.done("The user was added to the group.")
}

pub(crate) async fn leave(visit: &Visit) -> Result<Response> {
    GROUP.call(visit, "RemoveUserFromGroup", &[("UserName", visit.required("user")?)]).await?;
    visit.done("The user was removed from the group.")
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    if !GROUP.try_delete(visit, "inline policies").await? {
        GROUP.clear(visit, ["GetGroup", "UserName", "RemoveUserFromGroup"]).await?;
        grants::clear(visit, GROUP).await?;
        GROUP.call(visit, "DeleteGroup", &[]).await?;
    }
    visit.done_at("/console/groups", "The group was deleted. Its users were not deleted.")
}
