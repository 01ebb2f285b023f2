//! The IAM actions that attach managed policies to users, groups and roles.

use identity::HolderKind;
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::Result;
use crate::response::write_page;

/// Handles AttachUserPolicy.
pub(crate) async fn attach_user_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    attach(call, HolderKind::User, "UserName").await
}

/// Handles DetachUserPolicy.
pub(crate) async fn detach_user_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    detach(call, HolderKind::User, "UserName").await
}

/// Handles ListAttachedUserPolicies.
pub(crate) async fn list_attached_user_policies(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    list(call, HolderKind::User, "UserName", document).await
}

/// Handles AttachGroupPolicy.
pub(crate) async fn attach_group_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    attach(call, HolderKind::Group, "GroupName").await
}

/// Handles DetachGroupPolicy.
pub(crate) async fn detach_group_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    detach(call, HolderKind::Group, "GroupName").await
}

/// Handles ListAttachedGroupPolicies.
pub(crate) async fn list_attached_group_policies(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    list(call, HolderKind::Group, "GroupName", document).await
}

/// Handles AttachRolePolicy.
pub(crate) async fn attach_role_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    attach(call, HolderKind::Role, "RoleName").await
}

/// Handles DetachRolePolicy.
pub(crate) async fn detach_role_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    detach(call, HolderKind::Role, "RoleName").await
}

/// Handles ListAttachedRolePolicies.
pub(crate) async fn list_attached_role_policies(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    list(call, HolderKind::Role, "RoleName", document).await
}

async fn attach(call: &Call<'_>, kind: HolderKind, parameter: &str) -> Result<()> {
    let name = call.parameters.required(parameter)?.to_owned();
    let policy = call.parameters.required("PolicyArn")?.to_owned();
    Ok(call.directory().policies().attach(call.account(), (kind, name), policy).await?)
}

async fn detach(call: &Call<'_>, kind: HolderKind, parameter: &str) -> Result<()> {
    let name = call.parameters.required(parameter)?.to_owned();
    let policy = call.parameters.required("PolicyArn")?.to_owned();
    Ok(call.directory().policies().detach(call.account(), (kind, name), policy).await?)
}

async fn list(call: &Call<'_>, kind: HolderKind, parameter: &str, document: &mut Writer) -> Result<()> {
    let name = call.parameters.required(parameter)?.to_owned();
    let page =
        call.directory().policies().list_attached(call.account(), (kind, name), call.parameters.listing()?).await?;
    write_page(document, "AttachedPolicies", &page, |document, attached| {
        document.text("PolicyName", &attached.name);
        document.text("PolicyArn", &attached.arn);
    });
    Ok(())
}
