//! The IAM actions on groups and their members.

use identity::Group;
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::Result;
use crate::extension::{sole_status, write_status};
use crate::response::{write_end, write_page, write_time};
use crate::user;

/// Handles CreateGroup.
pub(crate) async fn create_group(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let name = call.parameters.required("GroupName")?.to_owned();
    let group = call.directory().users().create_group(call.account(), name, call.parameters.path()).await?;
    document.open("Group");
    write(document, &group);
    document.close();
    Ok(())
}

/// Handles GetGroup.
pub(crate) async fn get_group(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let name = call.parameters.required("GroupName")?.to_owned();
    let (group, users) = call.directory().users().find_group(call.account(), name, call.parameters.listing()?).await?;
    document.open("Group");
    write(document, &group);
    document.close();
    document.open("Users");
    for user in &users.entries {
        document.open("member");
        user::write_listed(document, user);
        document.close();
    }
    document.close();
    write_end(document, &users);
    Ok(())
}

/// Handles UpdateGroup, which also requires the permission on the group's new ARN.
pub(crate) async fn update_group(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let name = parameters.required("GroupName")?.to_owned();
    if let Some(status) = sole_status(call)? {
        write_status(document, status);
        return Ok(call.directory().users().set_group_status(call.account(), name, status).await?);
    }
    let (new_name, new_path) = (parameters.owned("NewGroupName"), parameters.owned("NewPath"));
    let (group, _) = call.directory().users().find_group(call.account(), name.clone(), parameters.listing()?).await?;
    let path = new_path.as_deref().unwrap_or(&group.path);
    let will_be = format!("arn:aws:iam::{}:group{path}{}", call.account(), new_name.as_deref().unwrap_or(&group.name));
    call.check(iam::Action::UpdateGroup, &will_be, &Default::default())?;
    Ok(call.directory().users().update_group(call.account(), name, new_name, new_path).await?)
}

/// Handles DeleteGroup.
pub(crate) async fn delete_group(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("GroupName")?.to_owned();
    Ok(call.directory().users().delete_group(call.account(), name).await?)
}

/// Handles ListGroups.
pub(crate) async fn list_groups(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let page = call.directory().users().list_groups(call.account(), call.parameters.listing()?).await?;
    write_page(document, "Groups", &page, write);
    Ok(())
}

/// Handles ListGroupsForUser.
pub(crate) async fn list_groups_for_user(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    let page = call.directory().users().list_groups_of_user(call.account(), name, call.parameters.listing()?).await?;
    write_page(document, "Groups", &page, write);
    Ok(())
}

/// Handles AddUserToGroup.
pub(crate) async fn add_user_to_group(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let (group, user) = (call.parameters.required("GroupName")?, call.parameters.required("UserName")?);
    Ok(call.directory().users().add_to_group(call.account(), group.to_owned(), user.to_owned()).await?)
}

/// Handles RemoveUserFromGroup.
pub(crate) async fn remove_user_from_group(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let (group, user) = (call.parameters.required("GroupName")?, call.parameters.required("UserName")?);
    Ok(call.directory().users().remove_from_group(call.account(), group.to_owned(), user.to_owned()).await?)
}

fn write(document: &mut Writer, group: &Group) {
    document.text("Path", &group.path);
    document.text("GroupName", &group.name);
    document.text("GroupId", &group.id);
    document.text("Arn", &group.arn);
    write_time(document, "CreateDate", group.created);
    write_status(document, group.status);
}
