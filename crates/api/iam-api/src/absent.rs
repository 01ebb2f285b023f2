//! Actions on features that Stonecrop does not have: instance profiles, passwords, MFA devices, signing certificates
//! and credentials for other services. They respond as AWS does when none exist, because tools call them before
//! deleting a user or role.

use identity::Page;
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::Result;
use crate::response::write_page;

/// Handles ListInstanceProfilesForRole.
pub(crate) async fn list_instance_profiles_for_role(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    call.directory().roles().find(call.account(), call.parameters.required("RoleName")?.to_owned()).await?;
    write_none(document, "InstanceProfiles");
    Ok(())
}

/// Handles GetLoginProfile and DeleteLoginProfile, which always fail because no login profile exists.
pub(crate) async fn login_profile(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.user_name()?.unwrap_or_else(|| call.account());
    Err(identity::Error::NoSuchEntity { what: "Login Profile for User", name }.into())
}

/// Handles ListMFADevices.
pub(crate) async fn list_mfa_devices(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    of_user(call, document, "MFADevices").await
}

/// Handles ListVirtualMFADevices.
pub(crate) async fn list_virtual_mfa_devices(_: &Call<'_>, document: &mut Writer) -> Result<()> {
    write_none(document, "VirtualMFADevices");
    Ok(())
}

/// Handles ListSigningCertificates.
pub(crate) async fn list_signing_certificates(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    of_user(call, document, "Certificates").await
}

/// Handles ListSSHPublicKeys.
pub(crate) async fn list_ssh_public_keys(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    of_user(call, document, "SSHPublicKeys").await
}

/// Handles ListServiceSpecificCredentials.
pub(crate) async fn list_service_specific_credentials(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    of_user(call, document, "ServiceSpecificCredentials").await
}

async fn of_user(call: &Call<'_>, document: &mut Writer, list: &'static str) -> Result<()> {
    if let Some(name) = call.user_name()? {
        call.directory().users().find(call.account(), name).await?;
    }
    write_none(document, list);
    Ok(())
}

fn write_none(document: &mut Writer, list: &'static str) {
    write_page(document, list, &Page::<()> { entries: Vec::new(), marker: None }, |_, ()| {});
}
