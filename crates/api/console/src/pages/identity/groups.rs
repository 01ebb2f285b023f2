//! The pages for groups and their members.

use axum::response::Response;
use maud::{Html, html};
use s3_wire::xml::Element;

use super::{GROUP, Holder, USER, grants, page_of};
use crate::api::Xml;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::pager;
use crate::view::{Page, card, form, hint};

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    GROUP.list(request).await
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    GROUP.create(request).await
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let group = GROUP.call(request, "GetGroup", &page_of(request)).await?;
    let policies = permitted(grants::card(request).await)?.unwrap_or_default();
    let content = html! {
        (hint(group.at("*/Group/Arn")))
        .columns { (policies) (card("Members", memberships(request, USER, &group).await?)) }
    };
    Ok(Page::new(request, group.at("*/Group/GroupName")).tools(GROUP.tools(request, &group)).render(content))
}

/// Renders the groups of a user or the users of a group: the entries of kind `other` in `listed`.
pub(super) async fn memberships(request: &PageRequest, other: Holder, listed: &Element) -> Result<Html> {
    let field = other.field(request).await?;
    Ok(html! {
        @for name in listed.texts(&format!("*/*/member/{}", other.parameter)) {
            .split { (other.link(request, name)) (form::action(request, "leave", "Remove", &[(other.page, name)])) }
        }
        (pager(request, Some(listed.at("*/Marker"))))
        @if request.may_submit("join") {
            (form::post(request, html! { .row { (field) (form::button("join", "Add")) } }))
        }
    })
}

pub(crate) async fn join(request: &PageRequest) -> Result<Response> {
    GROUP.call(request, "AddUserToGroup", &[("UserName", request.required("user")?)]).await?;
    request.done("The user was added to the group.")
}

pub(crate) async fn leave(request: &PageRequest) -> Result<Response> {
    GROUP.call(request, "RemoveUserFromGroup", &[("UserName", request.required("user")?)]).await?;
    request.done("The user was removed from the group.")
}

pub(crate) async fn switch(request: &PageRequest) -> Result<Response> {
    GROUP.switch(request, "Its members will lose all their permissions.").await
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    if !GROUP.try_delete(request, "inline policies").await? {
        GROUP.clear(request, ["GetGroup", "UserName", "RemoveUserFromGroup"]).await?;
        grants::clear(request, GROUP).await?;
        GROUP.call(request, "DeleteGroup", &[]).await?;
    }
    request.done_at("/console/groups", "The group was deleted. Its users were not deleted.")
}
