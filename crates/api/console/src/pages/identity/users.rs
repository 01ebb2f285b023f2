//! The user list and the page of one user.

use axum::response::Response;
use maud::html;

use super::{GROUP, USER, grants, groups, keys};
use crate::api::Xml;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::view::{Page, card, hint};

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    USER.list(request).await
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    USER.create(request).await
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let user = USER.call(request, "GetUser", &[]).await?;
    let groups = permitted(USER.call(request, "ListGroupsForUser", &[]).await)?;
    let boundary = user.at("*/User/*/PermissionsBoundaryArn");
    let content = html! {
        (hint(user.at("*/User/Arn")))
        @if !boundary.is_empty() { (hint(&format!("Permissions boundary: {boundary}"))) }
        (permitted(keys::card(request).await)?.unwrap_or_default())
        .columns {
            (permitted(grants::card(request).await)?.unwrap_or_default())
            @if let Some(groups) = &groups { (card("Groups", groups::memberships(request, GROUP, groups).await?)) }
        }
    };
    Ok(Page::new(request, user.at("*/User/UserName")).tools(USER.tools(request, &user)).render(content))
}

pub(crate) async fn switch(request: &PageRequest) -> Result<Response> {
    USER.switch(request, "Its access keys and sessions will be rejected.").await
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    if !USER.try_delete(request, "keys and inline policies").await? {
        USER.clear(request, ["ListAccessKeys", "AccessKeyId", "DeleteAccessKey"]).await?;
        USER.clear(request, ["ListGroupsForUser", "GroupName", "RemoveUserFromGroup"]).await?;
        grants::clear(request, USER).await?;
        USER.call(request, "DeleteUser", &[]).await?;
    }
    request.done_at("/console/users", "The user was deleted.")
}
