//! The `stat` command, which shows the metadata of an object or a bucket.

use std::collections::BTreeMap;

use s3_client::{Description, ObjectName, printable, size};
use s3_wire::xml::Element;
use serde::Serialize;

use crate::services::place::Remote;
use crate::terminal::text::format_time;
use crate::{Result, Shell};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectFacts<'a> {
    status: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    name: &'a str,
    size: u64,
    last_modified: String,
    etag: &'a str,
    /// The response headers that describe the object.
    metadata: &'a BTreeMap<String, String>,
}

#[derive(Serialize)]
struct BucketFacts<'a> {
    status: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    name: &'a str,
    versioning: &'a str,
}

/// Headers that do not describe the object, or that are printed separately.
const OF_CONNECTION: [&str; 11] = [
    "content-length",
    "last-modified",
    "etag",
    "date",
    "server",
    "connection",
    "keep-alive",
    "accept-ranges",
    "vary",
    "x-amz-request-id",
    "x-amz-id-2",
];

impl Shell {
    /// Prints the metadata of objects and buckets.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn stat(&self, targets: &[String], version: Option<&str>) -> Result<()> {
        for target in targets {
            let target = Remote::parse(&self.services, target)?.in_bucket()?;
            if target.key.is_empty() {
                stat_bucket(self, &target).await?;
            } else {
                stat_object(self, &target, version).await?;
            }
        }
        Ok(())
    }
}

async fn stat_object(shell: &Shell, target: &Remote, version: Option<&str>) -> Result<()> {
    let name = ObjectName { version, ..target.name() };
    let found = target.service.head_explained(name).await.map_err(target.error())?;
    let metadata = object_headers(&found);
    let shown = target.shown();
    let facts = ObjectFacts {
        status: "success",
        kind: "file",
        name: &shown,
        size: found.size,
        last_modified: s3_wire::timestamp::iso_8601(found.modified),
        etag: &found.etag,
        metadata: &metadata,
    };
    shell.output.report(&facts, || {
        let size = format!("{} ({} bytes)", size(found.size), found.size);
        let head = [("size", size), ("modified", format_time(found.modified)), ("etag", found.etag.clone())];
        let rest = metadata.iter().map(|(name, value)| (name.as_str(), value.clone()));
        let lines = head.into_iter().chain(rest);
        let lines = lines.map(|(name, value)| format!("\n  {:<28} {}", printable(name), printable(&value)));
        format!("{}{}", printable(&shown), lines.collect::<String>())
    })
}

async fn stat_bucket(shell: &Shell, target: &Remote) -> Result<()> {
    let document = target.service.bucket_document(&target.bucket, "versioning").await.map_err(target.error())?;
    let document = document.and_then(|document| Element::parse(&document, "VersioningConfiguration").ok());
    let status = document.as_ref().and_then(|document| document.child_text("Status").ok()?);
    let versioning = match status {
        Some("Enabled") => "enabled",
        Some(_) => "suspended",
        None => "off",
    };
    let shown = target.shown();
    let facts = BucketFacts { status: "success", kind: "bucket", name: &shown, versioning };
    shell.output.report(&facts, || format!("{}\n  {:<28} {versioning}", printable(&shown), "versioning"))
}

/// Returns the response headers that describe the object, with lowercase names.
pub(crate) fn object_headers(found: &Description) -> BTreeMap<String, String> {
    let is_about_object = |name: &str| !OF_CONNECTION.contains(&name) && !name.starts_with("access-control-");
    let own = found.headers.iter().filter(|(name, _)| is_about_object(name.as_str()));
    let text = |value: &http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    own.map(|(name, value)| (name.to_string(), text(value))).collect()
}
