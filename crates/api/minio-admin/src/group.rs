//! The routes for groups.

use iam::Action;
use serde::Deserialize;
use serde_json::json;

use crate::api::Reply;
use crate::call::{Call, list_or_null, parse_status, time};
use crate::error::{Error, Result};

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
    call.permit(Action::AdminAddUserToGroup)?;
    let MemberChange { group, members, group_status, is_remove } = call.body()?;
    // Some SDKs send `enabled` with each change, and MinIO does not enable a group for it.
    let status = group_status.as_deref().map(parse_status).transpose()?.filter(|status| !status.is_enabled());
    if status.is_some() {
        call.permit(Action::AdminEnableGroup)?;
    }
    let changed = match (is_remove, members.is_empty()) {
        (false, _) => call.identities().add_members(group, members, status).await,
        (true, false) => call.identities().remove_members(group, members).await,
        (true, true) => call.identities().delete_group(group).await,
    };
    match changed {
        Err(identity::Error::DeleteConflict(_)) => {
            Err(Error::bad_request("XMinioAdminGroupNotEmpty", "The specified group is not empty - cannot remove it."))
        }
        changed => Ok(changed.map(|()| Reply::Empty)?),
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminGetGroup)?;
    let name = call.required("group")?;
    let group = call.identities().group(name.clone()).await?;
    Ok(Reply::from(json!({
        "name": name,
        "status": group.status,
        "members": group.members,
        "policy": group.policies.join(","),
        "updatedAt": time(group.created),
    })))
}

pub(crate) async fn list(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminListGroups)?;
    Ok(list_or_null(call.identities().groups().await?.into_keys().collect()).into())
}

pub(crate) async fn set_status(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminEnableGroup)?;
    call.identities().set_group_status(call.required("group")?, parse_status(&call.required("status")?)?).await?;
    Ok(Reply::Empty)
}
