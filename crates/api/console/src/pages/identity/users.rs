//! The user list and the page of one user.

use axum::response::Response;
use maud::html;

use super::{GROUP, USER, grants, groups, keys};
use crate::api::Xml;
use crate::failure::Result;
use crate::view::{Page, card, form, hint};
use crate::visit::Visit;

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    USER.list(visit).await
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    USER.create(visit).await
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let user = USER.call(visit, "GetUser", &[]).await?;
    let groups = USER.call(visit, "ListGroupsForUser", &[]).await?;
    let boundary = user.at("*/User/*/PermissionsBoundaryArn");
    let content = html! {
        (hint(user.at("*/User/Arn")))
        @if !boundary.is_empty() { (hint(&format!("Permissions boundary: {boundary}"))) }
        (keys::card(visit).await?)
        .columns { (grants::card(visit).await?) (card("Groups", groups::memberships(visit, GROUP, &groups).await?)) }
    };
    Ok(Page::new(visit, user.at("*/User/UserName"))
        .tools(form::action(visit, "delete", "Delete user", &[]))
        .render(content))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    if !USER.try_delete(visit, "keys and inline policies").await? {
        USER.clear(visit, ["ListAccessKeys", "AccessKeyId", "DeleteAccessKey"]).await?;
        USER.clear(visit, ["ListGroupsForUser", "GroupName", "RemoveUserFromGroup"]).await?;
        grants::clear(visit, USER).await?;
        USER.call(visit, "DeleteUser", &[]).await?;
    }
    visit.done_at("/console/users", "The user was deleted.")
}
