//! The IAM actions on roles.

use std::collections::BTreeMap;

use identity::{NewRole, Role, RoleChange};
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::{CallError, Result};
use crate::response::{write_boundary, write_page, write_policy, write_tags, write_time};
use crate::user::write_tag_page;

/// Handles CreateRole.
pub(crate) async fn create_role(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let role = NewRole {
        name: name(call)?,
        path: parameters.path(),
        trust: parameters.required("AssumeRolePolicyDocument")?.to_owned(),
        description: parameters.owned("Description"),
        session_seconds_max: parameters.number("MaxSessionDuration")?,
        tags: parameters.tags()?,
        boundary: parameters.owned("PermissionsBoundary"),
    };
    let role = call.directory().roles().create(call.account(), role).await?;
    document.open("Role");
    write(document, &role);
    document.close();
    Ok(())
}

/// Handles GetRole.
pub(crate) async fn get_role(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let role = call.directory().roles().find(call.account(), name(call)?).await?;
    document.open("Role");
    write(document, &role);
    document.close();
    Ok(())
}

/// Handles UpdateRole.
pub(crate) async fn update_role(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let change = RoleChange {
        trust: None,
        description: call.parameters.text("Description"),
        session_seconds_max: call.parameters.number("MaxSessionDuration")?,
    };
    call.directory().roles().update(call.account(), name(call)?, change).await?;
    Ok(())
}

/// Handles UpdateRoleDescription.
pub(crate) async fn update_role_description(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let description = Some(call.parameters.text("Description").ok_or_else(|| CallError::missing("Description"))?);
    let change = RoleChange { description, ..RoleChange::default() };
    let role = call.directory().roles().update(call.account(), name(call)?, change).await?;
    document.open("Role");
    write(document, &role);
    document.close();
    Ok(())
}

/// Handles UpdateAssumeRolePolicy.
pub(crate) async fn update_assume_role_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let trust = Some(call.parameters.required("PolicyDocument")?.to_owned());
    let change = RoleChange { trust, ..RoleChange::default() };
    call.directory().roles().update(call.account(), name(call)?, change).await?;
    Ok(())
}

/// Handles DeleteRole.
pub(crate) async fn delete_role(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().roles().delete(call.account(), name(call)?).await?)
}

/// Handles ListRoles.
pub(crate) async fn list_roles(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let page = call.directory().roles().list(call.account(), call.parameters.listing()?).await?;
    write_page(document, "Roles", &page, write_listed);
    Ok(())
}

/// Handles TagRole.
pub(crate) async fn tag_role(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let tags = call.parameters.tags()?;
    Ok(call.directory().roles().tag(call.account(), name(call)?, tags, Vec::new()).await?)
}

/// Handles UntagRole.
pub(crate) async fn untag_role(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let keys = call.parameters.list("TagKeys");
    Ok(call.directory().roles().tag(call.account(), name(call)?, BTreeMap::new(), keys).await?)
}

/// Handles ListRoleTags.
pub(crate) async fn list_role_tags(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let role = call.directory().roles().find(call.account(), name(call)?).await?;
    write_tag_page(call, document, role.tags)
}

/// Handles PutRolePermissionsBoundary.
pub(crate) async fn put_boundary(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let boundary = call.parameters.required("PermissionsBoundary")?.to_owned();
    Ok(call.directory().roles().set_boundary(call.account(), name(call)?, Some(boundary)).await?)
}

/// Handles DeleteRolePermissionsBoundary.
pub(crate) async fn delete_boundary(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().roles().set_boundary(call.account(), name(call)?, None).await?)
}

fn name(call: &Call<'_>) -> Result<String> {
    Ok(call.parameters.required("RoleName")?.to_owned())
}

fn write_listed(document: &mut Writer, role: &Role) {
    document.text("Path", &role.path);
    document.text("RoleName", &role.name);
    document.text("RoleId", &role.id);
    document.text("Arn", &role.arn);
    write_time(document, "CreateDate", role.created);
    write_policy(document, "AssumeRolePolicyDocument", &role.trust);
    if let Some(description) = &role.description {
        document.text("Description", description);
    }
    document.value("MaxSessionDuration", role.session_seconds_max);
}

fn write(document: &mut Writer, role: &Role) {
    write_listed(document, role);
    write_boundary(document, role.boundary.as_deref());
    write_tags(document, &role.tags);
}
