//! The IAM actions on users.

use std::collections::BTreeMap;

use identity::User;
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::Result;
use crate::extension::{sole_status, write_status};
use crate::response::{page_of, write_boundary, write_page, write_tags, write_time};

/// Handles CreateUser.
pub(crate) async fn create_user(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let (name, path) = (parameters.required("UserName")?.to_owned(), parameters.path());
    let boundary = parameters.owned("PermissionsBoundary");
    let user = call.directory().users().create(call.account(), name, path, parameters.tags()?, boundary).await?;
    document.open("User");
    write(document, &user);
    document.close();
    Ok(())
}

/// Handles GetUser. Without `UserName`, it describes the caller.
pub(crate) async fn get_user(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    document.open("User");
    match call.user_name()? {
        Some(name) => write(document, &call.directory().users().find(call.account(), name).await?),
        None => {
            document.text("Path", "/");
            document.text("UserId", &call.account());
            document.value("Arn", format_args!("arn:aws:iam::{}:root", call.account()));
            let accounts = call.directory().accounts().list().await?;
            let own = accounts.iter().find(|entry| entry.account == call.caller.account);
            write_time(document, "CreateDate", own.map(|entry| entry.created).unwrap_or_default());
        }
    }
    document.close();
    Ok(())
}

/// Handles UpdateUser, which also requires the permission on the user's new ARN.
pub(crate) async fn update_user(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    let name = parameters.required("UserName")?.to_owned();
    if let Some(status) = sole_status(call)? {
        write_status(document, status);
        return Ok(call.directory().users().set_status(call.account(), name, status).await?);
    }
    let (new_name, new_path) = (parameters.owned("NewUserName"), parameters.owned("NewPath"));
    let user = call.directory().users().find(call.account(), name.clone()).await?;
    let path = new_path.as_deref().unwrap_or(&user.path);
    let will_be = format!("arn:aws:iam::{}:user{path}{}", call.account(), new_name.as_deref().unwrap_or(&user.name));
    call.check(iam::Action::UpdateUser, &will_be, &user.tags)?;
    Ok(call.directory().users().update(call.account(), name, new_name, new_path).await?)
}

/// Handles DeleteUser.
pub(crate) async fn delete_user(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    Ok(call.directory().users().delete(call.account(), name).await?)
}

/// Handles ListUsers.
pub(crate) async fn list_users(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let page = call.directory().users().list(call.account(), call.parameters.listing()?).await?;
    write_page(document, "Users", &page, write_listed);
    Ok(())
}

/// Handles TagUser.
pub(crate) async fn tag_user(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    let tags = call.parameters.tags()?;
    Ok(call.directory().users().tag(call.account(), name, tags, Vec::new()).await?)
}

/// Handles UntagUser.
pub(crate) async fn untag_user(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    let keys = call.parameters.list("TagKeys");
    Ok(call.directory().users().tag(call.account(), name, BTreeMap::new(), keys).await?)
}

/// Handles ListUserTags.
pub(crate) async fn list_user_tags(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    let user = call.directory().users().find(call.account(), name).await?;
    write_tag_page(call, document, user.tags)
}

/// Handles PutUserPermissionsBoundary.
pub(crate) async fn put_boundary(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    let boundary = call.parameters.required("PermissionsBoundary")?.to_owned();
    Ok(call.directory().users().set_boundary(call.account(), name, Some(boundary)).await?)
}

/// Handles DeleteUserPermissionsBoundary.
pub(crate) async fn delete_boundary(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let name = call.parameters.required("UserName")?.to_owned();
    Ok(call.directory().users().set_boundary(call.account(), name, None).await?)
}

/// Writes the page of `tags` that `call` requests.
pub(crate) fn write_tag_page(call: &Call<'_>, document: &mut Writer, tags: BTreeMap<String, String>) -> Result<()> {
    let page = page_of(tags.into_iter().collect(), &call.parameters.listing()?, |(key, _)| key.clone());
    write_page(document, "Tags", &page, |document, (key, value)| {
        document.text("Key", key);
        document.text("Value", value);
    });
    Ok(())
}

/// Writes the fields of a user that listings include.
pub(crate) fn write_listed(document: &mut Writer, user: &User) {
    document.text("Path", &user.path);
    document.text("UserName", &user.name);
    document.text("UserId", &user.id);
    document.text("Arn", &user.arn);
    write_time(document, "CreateDate", user.created);
    write_status(document, user.status);
}

fn write(document: &mut Writer, user: &User) {
    write_listed(document, user);
    write_boundary(document, user.boundary.as_deref());
    write_tags(document, &user.tags);
}
