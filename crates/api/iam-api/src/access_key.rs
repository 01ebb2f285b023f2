//! The IAM actions on access keys.

use std::time::Duration;

use env::UnixMillis;
use identity::{AccessKeyEntry, KeyHolder};
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::{CallError, Result};
use crate::response::{page_of, write_page, write_time};

/// Handles CreateAccessKey. The optional `DurationSeconds`, a Stonecrop extension, makes the key expire.
pub(crate) async fn create_access_key(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let expires = call.parameters.number("DurationSeconds")?.map(|seconds| {
        let duration = Duration::from_secs(seconds.into());
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        UnixMillis(call.api.env.clock.now().0.saturating_add(millis))
    });
    let created = call.directory().users().create_access_key(call.key_holder()?, expires).await?;
    document.open("AccessKey");
    write(document, &created.entry, &call.account());
    document.text("SecretAccessKey", &created.secret_key);
    document.close();
    Ok(())
}

/// Handles UpdateAccessKey.
pub(crate) async fn update_access_key(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let id = call.parameters.required("AccessKeyId")?.to_owned();
    let active = match call.parameters.required("Status")? {
        "Active" => true,
        "Inactive" => false,
        other => return Err(CallError::validation(format!("Status must be Active or Inactive, not {other}"))),
    };
    Ok(call.directory().users().set_access_key_active(call.key_holder()?, id, active).await?)
}

/// Handles DeleteAccessKey.
pub(crate) async fn delete_access_key(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let id = call.parameters.required("AccessKeyId")?.to_owned();
    Ok(call.directory().users().delete_access_key(call.key_holder()?, id).await?)
}

/// Handles ListAccessKeys.
pub(crate) async fn list_access_keys(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let (holder, listing) = (call.key_holder()?, call.parameters.listing()?);
    let page = page_of(call.directory().users().list_access_keys(holder).await?, &listing, |key| key.id.clone());
    let account = call.account();
    write_page(document, "AccessKeyMetadata", &page, |document, key| write(document, key, &account));
    Ok(())
}

/// Handles GetAccessKeyLastUsed. Uses on other nodes appear with a delay of some minutes.
pub(crate) async fn get_access_key_last_used(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let id = call.parameters.required("AccessKeyId")?.to_owned();
    let KeyHolder { account, user } = call.directory().users().find_key_holder(id.clone()).await?;
    if account != call.account() {
        return Err(identity::Error::NoSuchEntity { what: "Access Key", name: id }.into());
    }
    document.text("UserName", user.as_deref().unwrap_or(&account));
    document.open("AccessKeyLastUsed");
    let last = call.directory().last_use(&id).await?;
    if let Some(last) = &last {
        write_time(document, "LastUsedDate", last.at);
    }
    document.text("ServiceName", last.as_ref().map_or("N/A", |last| &last.service));
    document.text("Region", last.as_ref().map_or("N/A", |last| &last.region));
    document.close();
    Ok(())
}

fn write(document: &mut Writer, key: &AccessKeyEntry, account: &str) {
    // AWS reports the account ID as the name of the root user.
    document.text("UserName", key.user.as_deref().unwrap_or(account));
    document.text("AccessKeyId", &key.id);
    document.text("Status", if key.active { "Active" } else { "Inactive" });
    write_time(document, "CreateDate", key.created);
    if let Some(expires) = key.expires {
        write_time(document, "ExpirationDate", expires);
    }
}
