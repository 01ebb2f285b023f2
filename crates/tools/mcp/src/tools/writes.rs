//! The tools that change the sandbox: `write_object`, `copy_object` and `delete_object`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue};
use s3_client::{Checksum, ChecksumKind, Details, ObjectName};
use serde_json::{Value, json};

use super::{Workspace, expected_etag};
use crate::schema::Arguments;
use crate::{Error, Result};

/// The metadata in which mc, rclone and s3cmd record the time and the digest of the content.
const OF_CONTENT: [&str; 4] =
    ["x-amz-meta-mc-attrs", "x-amz-meta-mtime", "x-amz-meta-md5chksum", "x-amz-meta-s3cmd-attrs"];

pub(crate) async fn write_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let content = arguments.text("content");
    let body = match arguments.text("encoding") {
        "base64" => STANDARD.decode(content).map_err(|_| Error::argument("content", "the value is not base64"))?,
        _ => content.as_bytes().to_vec(),
    };
    let target = target(workspace, arguments).await?;
    let mut headers = attributes_of_replaced(workspace, target).await?;
    // Text is never compressed, so an encoding such as gzip would make it unreadable.
    if arguments.text("encoding") != "base64" {
        headers.remove(CONTENT_ENCODING);
    }
    let guessed = mime_guess::from_path(target.key).first_raw().filter(|_| !headers.contains_key(CONTENT_TYPE));
    if let Some(content_type) = arguments.optional_text("content_type").or(guessed) {
        headers.insert(CONTENT_TYPE, header("content_type", content_type)?);
    }
    match (expected_etag(arguments), arguments.flag("overwrite")) {
        (Some(_), Some(false)) => return Err(Error::argument("if_match", "it contradicts overwrite=false")),
        (Some(etag), _) => headers.insert(IF_MATCH, header("if_match", &format!("\"{etag}\""))?),
        (None, Some(false)) => headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*")),
        (None, _) => None,
    };
    let (size, checksum) = (body.len(), Checksum::of(ChecksumKind::Crc64Nvme, &body));
    let etag = workspace.service.put(target, body.into(), headers, checksum).await?;
    Ok(json!({ "fork": target.bucket, "key": target.key, "size": size, "etag": etag }))
}

pub(crate) async fn copy_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let target = target(workspace, arguments).await?;
    let bucket = workspace.resolve(arguments.text("source_bucket"));
    let source = ObjectName { bucket, key: arguments.text("source_key"), version: None };
    // The copy of an encrypted object stays encrypted.
    let mut encryption = workspace.service.head_explained(source).await?.encryption();
    if encryption.is_empty() {
        encryption = encryption_of_replaced(workspace, target).await?;
    }
    workspace.service.copy(source, target, encryption).await?;
    Ok(json!({ "fork": target.bucket, "key": target.key }))
}

pub(crate) async fn delete_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let target = target(workspace, arguments).await?;
    // S3 reports success for a missing key, which would hide a misspelled key or a folder name.
    // Other errors, such as a missing customer key, do not prevent a deletion.
    if let Err(error) = workspace.service.head_explained(target).await
        && error.is_not_found()
    {
        return Err(error.into());
    }
    workspace.service.delete_same(target, expected_etag(arguments)).await?;
    Ok(json!({ "fork": target.bucket, "key": target.key }))
}

async fn target<'a>(workspace: &'a Workspace, arguments: &'a Arguments) -> Result<ObjectName<'a>> {
    let sandbox = workspace.sandbox.as_ref().expect("tools that write exist only in a sandbox");
    sandbox.target(&workspace.service, arguments.text("bucket"), arguments.text("key")).await
}

/// Returns the headers that keep the metadata, tags, storage class and encryption of `target`, if it exists.
async fn attributes_of_replaced(workspace: &Workspace, target: ObjectName<'_>) -> Result<HeaderMap> {
    let found = match workspace.service.head_explained(target).await {
        Err(error) if error.is_not_found() => return Ok(HeaderMap::new()),
        found => found?,
    };
    // A HEAD response hides the tags from a caller who may not read them. This request fails instead.
    let tags = workspace.service.read_tags(target).await?;
    let details = Details::new(&found, tags, workspace.env.clock.now())?;
    // A lock belongs to one version, and a fork cannot set one.
    let mut headers = Details { retention: None, is_held: false, ..details }.headers()?;
    headers.extend(found.encryption());
    for name in OF_CONTENT {
        headers.remove(name);
    }
    Ok(headers)
}

/// Returns the headers that keep `target` encrypted. Without them, a merge would bring plaintext to the origin.
async fn encryption_of_replaced(workspace: &Workspace, target: ObjectName<'_>) -> Result<HeaderMap> {
    match workspace.service.head_explained(target).await {
        Err(error) if error.is_not_found() => Ok(HeaderMap::new()),
        found => Ok(found?.encryption()),
    }
}

fn header(argument: &str, value: &str) -> Result<HeaderValue> {
    HeaderValue::from_bytes(value.as_bytes())
        .map_err(|_| Error::argument(argument, "the value cannot have control characters"))
}
