//! The routes for groups.

use iam::{Action, AdminRule, Grant};
use identity::minio::Intent;
use serde::Deserialize;
use serde_json::json;

use crate::api::Reply;
use crate::call::{Call, list_or_null, parse_status, time};
use crate::error::{Error, Result};

/// MinIO requires `admin:EnableGroup` for both directions.
const DISABLING: AdminRule<'static> = AdminRule {
    action: Action::AdminEnableGroup,
    alternatives: &[],
    synonyms: &[Action::AdminDisableGroup],
    grant: Grant::Explicit,
};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct MemberChange {
    group: String,
    members: Vec<String>,
    group_status: Option<String>,
    is_remove: bool,
}

/// Adds or removes members. An addition creates the group, and a removal of no members deletes it.
pub(crate) async fn update_members(call: &Call<'_>) -> Result<Reply> {
    // MinIO checks this action for removals too.
    let candidate = call.require(Action::AdminAddUserToGroup)?;
    let MemberChange { group, members, group_status, is_remove } = call.body()?;
    // Some SDKs send `enabled` with each change, and MinIO does not enable a group for it.
    let status = group_status.as_deref().map(parse_status).transpose()?.filter(|status| !status.is_enabled());
    if status.is_some() {
        call.require(DISABLING)?.on(Intent::Group(Action::UpdateGroup, group.clone())).await?;
    }
    let changed = match (is_remove, members.is_empty()) {
        (false, _) => {
            let permit = candidate.on(Intent::AddMembers(group.clone(), members.clone())).await?;
            call.identities(&permit).add_members(group, members, status).await
        }
        (true, false) => {
            let permit = candidate.on(Intent::Group(Action::RemoveUserFromGroup, group.clone())).await?;
            call.identities(&permit).remove_members(group, members).await
        }
        (true, true) => {
            let permit = candidate.on(Intent::DeleteGroup(group.clone())).await?;
            call.identities(&permit).delete_group(group).await
        }
    };
    match changed {
        Err(identity::Error::DeleteConflict(_)) => {
            Err(Error::bad_request("XMinioAdminGroupNotEmpty", "The specified group is not empty - cannot remove it."))
        }
        changed => Ok(changed.map(|()| Reply::Empty)?),
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Reply> {
    let permit =
        call.require(Action::AdminGetGroup)?.on(Intent::Group(Action::GetGroup, call.required("group")?)).await?;
    let name = call.required("group")?;
    let group = call.identities(&permit).group(name.clone()).await?;
    Ok(Reply::from(json!({
        "name": name,
        "status": group.status,
        "members": group.members,
        "policy": group.policies.join(","),
        "updatedAt": time(group.created),
    })))
}

pub(crate) async fn list(call: &Call<'_>) -> Result<Reply> {
    let permit = call.require(Action::AdminListGroups)?.on(Intent::List(Action::ListGroups, "group")).await?;
    Ok(list_or_null(call.identities(&permit).groups().await?.into_keys().collect()).into())
}

pub(crate) async fn set_status(call: &Call<'_>) -> Result<Reply> {
    let candidate = call.require(Action::AdminEnableGroup)?;
    let group = call.required("group")?;
    let status = parse_status(&call.required("status")?)?;
    let candidate = if status.is_enabled() { candidate } else { call.require(DISABLING)? };
    let permit = candidate.on(Intent::Group(Action::UpdateGroup, group.clone())).await?;
    call.identities(&permit).set_group_status(group, status).await?;
    Ok(Reply::Empty)
}
