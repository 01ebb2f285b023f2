//! The IAM actions on managed policies and their versions.

use identity::{Dialect, HolderKind, ManagedPolicy, PolicyFilter, PolicyScope, PolicyUse, PolicyVersion};
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::{CallError, Result};
use crate::extension::{policy_text, write_dialect};
use crate::response::{page_of, write_end, write_page, write_policy, write_tags, write_time};

/// Handles CreatePolicy.
pub(crate) async fn create_policy(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let name = (parameters.required("PolicyName")?.to_owned(), parameters.path());
    let (text, description) = (policy_text(call, Dialect::Amazon)?, parameters.owned("Description"));
    let dialect = text.dialect;
    let policy =
        call.directory().policies().create(call.account(), name, text, description, parameters.tags()?).await?;
    document.open("Policy");
    write(document, &policy);
    write_dialect(document, dialect);
    document.close();
    Ok(())
}

/// Handles GetPolicy.
pub(crate) async fn get_policy(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let policy = call.directory().policies().find(call.account(), arn(call)?).await?;
    document.open("Policy");
    write(document, &policy);
    document.close();
    Ok(())
}

/// Handles DeletePolicy.
pub(crate) async fn delete_policy(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().policies().delete(call.account(), arn(call)?).await?)
}

/// Handles ListPolicies.
pub(crate) async fn list_policies(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let scopes = [("All", PolicyScope::All), ("AWS", PolicyScope::Server), ("Local", PolicyScope::Account)];
    let scope = parameters.word("Scope", &scopes)?.unwrap_or(PolicyScope::All);
    let (only_attached, how) = (parameters.is_true("OnlyAttached"), usage(call)?);
    let filter = PolicyFilter { scope, only_attached, how };
    let page = call.directory().policies().list(call.account(), filter, parameters.listing()?).await?;
    write_page(document, "Policies", &page, write);
    Ok(())
}

/// Handles CreatePolicyVersion.
pub(crate) async fn create_policy_version(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let text = policy_text(call, Dialect::Amazon)?;
    let becomes_default = call.parameters.is_true("SetAsDefault");
    let version = call.directory().policies().create_version(call.account(), arn(call)?, text, becomes_default).await?;
    document.open("PolicyVersion");
    write_version(document, &version);
    document.close();
    Ok(())
}

/// Handles GetPolicyVersion.
pub(crate) async fn get_policy_version(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let number = version_number(call)?;
    let versions = call.directory().policies().list_versions(call.account(), arn(call)?).await?;
    let version = versions.into_iter().find(|version| version.number == number);
    let version = version.ok_or_else(|| {
        CallError::from(identity::Error::NoSuchEntity { what: "policy version", name: format!("v{number}") })
    })?;
    document.open("PolicyVersion");
    write_policy(document, "Document", &version.document);
    write_version(document, &version);
    document.close();
    Ok(())
}

/// Handles ListPolicyVersions.
pub(crate) async fn list_policy_versions(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let versions = call.directory().policies().list_versions(call.account(), arn(call)?).await?;
    let page = page_of(versions, &call.parameters.listing()?, |version| format!("v{}", version.number));
    write_page(document, "Versions", &page, write_version);
    Ok(())
}

/// Handles DeletePolicyVersion.
pub(crate) async fn delete_policy_version(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().policies().delete_version(call.account(), arn(call)?, version_number(call)?).await?)
}

/// Handles SetDefaultPolicyVersion.
pub(crate) async fn set_default_policy_version(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().policies().set_default_version(call.account(), arn(call)?, version_number(call)?).await?)
}

/// Handles ListEntitiesForPolicy.
pub(crate) async fn list_entities_for_policy(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let kinds = [("User", HolderKind::User), ("Role", HolderKind::Role), ("Group", HolderKind::Group)];
    let (kind, how) = (call.parameters.word("EntityFilter", &kinds)?, usage(call)?);
    let listing = call.parameters.listing()?;
    let page = call.directory().policies().list_users(call.account(), arn(call)?, (kind, how), listing).await?;
    for (list, kind, name_element, id_element) in [
        ("PolicyGroups", HolderKind::Group, "GroupName", "GroupId"),
        ("PolicyUsers", HolderKind::User, "UserName", "UserId"),
        ("PolicyRoles", HolderKind::Role, "RoleName", "RoleId"),
    ] {
        document.open(list);
        for user in page.entries.iter().filter(|user| user.kind == kind) {
            document.open("member");
            document.text(name_element, &user.name);
            document.text(id_element, &user.id);
            document.close();
        }
        document.close();
    }
    write_end(document, &page);
    Ok(())
}

/// Parses the `PolicyUsageFilter` parameter.
fn usage(call: &Call<'_>) -> Result<Option<PolicyUse>> {
    let usages = [("PermissionsPolicy", PolicyUse::Attached), ("PermissionsBoundary", PolicyUse::Boundary)];
    call.parameters.word("PolicyUsageFilter", &usages)
}

fn arn(call: &Call<'_>) -> Result<String> {
    Ok(call.parameters.required("PolicyArn")?.to_owned())
}

fn version_number(call: &Call<'_>) -> Result<u32> {
    let text = call.parameters.required("VersionId")?;
    let number = text.strip_prefix('v').and_then(|number| number.parse().ok());
    number.ok_or_else(|| CallError::validation(format!("VersionId must be a version ID such as v1, not {text}")))
}

fn write(document: &mut Writer, policy: &ManagedPolicy) {
    document.text("PolicyName", &policy.name);
    document.text("PolicyId", &policy.id);
    document.text("Arn", &policy.arn);
    document.text("Path", &policy.path);
    document.value("DefaultVersionId", format_args!("v{}", policy.default_version));
    document.value("AttachmentCount", policy.attachments);
    document.value("PermissionsBoundaryUsageCount", policy.boundaries);
    document.value("IsAttachable", true);
    if let Some(description) = &policy.description {
        document.text("Description", description);
    }
    write_time(document, "CreateDate", policy.created);
    write_time(document, "UpdateDate", policy.updated);
    write_tags(document, &policy.tags);
}

fn write_version(document: &mut Writer, version: &PolicyVersion) {
    document.value("VersionId", format_args!("v{}", version.number));
    document.value("IsDefaultVersion", version.is_default);
    write_time(document, "CreateDate", version.created);
    write_dialect(document, version.dialect);
}
