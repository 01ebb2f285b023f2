//! The `ls` and `versions` commands.

use s3_client::{Object, Scope, Version, printable, size};
use serde::Serialize;

use crate::services::place::Remote;
use crate::terminal::text::time_column;
use crate::{Error, Result, Shell};

/// The options of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListOptions {
    /// Whether everything below a name is listed, not only the next level.
    pub(crate) is_recursive: bool,
    /// Whether all versions and delete markers are listed.
    pub(crate) with_versions: bool,
}

/// One entry in the JSON output of `ls`, with the field names of `mc`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry<'a> {
    pub(crate) status: &'static str,
    #[serde(rename = "type")]
    pub(crate) kind: &'static str,
    pub(crate) key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_modified: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) etag: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) storage_class: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_latest: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_delete_marker: Option<bool>,
}

impl<'a> Entry<'a> {
    /// Creates the entry for an object or a version.
    pub(crate) fn of(object: &'a Object) -> Self {
        let Object { key, size, modified, etag, storage_class, version, .. } = object;
        let version = version.as_ref();
        Self {
            status: "success",
            kind: "file",
            key,
            size: Some(*size),
            last_modified: Some(s3_wire::timestamp::iso_8601(*modified)),
            etag,
            storage_class,
            version_id: version.map(|version| version.id.as_str()),
            is_latest: version.map(|version| version.is_latest),
            is_delete_marker: version.map(|version| version.is_marker),
        }
    }
}

impl Shell {
    /// Lists the buckets, or the content of one bucket. A key that is not a folder is used as a prefix.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or a request fails.
    pub(crate) async fn list(&self, target: &str, options: ListOptions) -> Result<()> {
        let target = Remote::parse(&self.services, target)?;
        if target.bucket.is_empty() {
            return list_buckets(self, &target).await;
        }
        let scope = Scope { prefix: &target.key, is_folded: !options.is_recursive };
        // Names are shown relative to the last folder, as in `ls`.
        let folder = target.key.rfind('/').map_or(0, |at| at + 1);
        let (mut next, mut is_empty) = (None, true);
        loop {
            let page = if options.with_versions {
                target.service.list_versions(&target.bucket, scope, next.as_ref()).await
            } else {
                target.service.list(&target.bucket, scope, next.as_ref()).await
            };
            let page = page.map_err(target.error())?;
            is_empty &= page.folders.is_empty() && page.objects.is_empty();
            for key in &page.folders {
                let entry = Entry { status: "success", kind: "folder", key, ..Entry::default() };
                self.output.report(&entry, || format!("{:20} {:>10}  {}", "", "folder", printable(&key[folder..])))?;
            }
            for object in &page.objects {
                self.output.report(&Entry::of(object), || line(object, &object.key[folder..]))?;
            }
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        // An empty bucket is valid, but a prefix without keys is probably a mistake.
        if is_empty && !target.key.is_empty() { Err(Error::Nothing { name: target.shown() }) } else { Ok(()) }
    }
}

async fn list_buckets(shell: &Shell, target: &Remote) -> Result<()> {
    for bucket in target.service.buckets().await.map_err(target.error())? {
        let last_modified = Some(s3_wire::timestamp::iso_8601(bucket.created));
        let entry = Entry { status: "success", kind: "bucket", key: &bucket.name, last_modified, ..Entry::default() };
        let text = || format!("{} {:>10}  {}", time_column(bucket.created), "bucket", printable(&bucket.name));
        shell.output.report(&entry, text)?;
    }
    Ok(())
}

/// Formats the modification time, size and name of an object or version.
fn line(object: &Object, name: &str) -> String {
    let (when, name) = (time_column(object.modified), printable(name));
    match &object.version {
        None => format!("{when} {:>10}  {name}", size(object.size)),
        Some(Version { id, is_latest, is_marker }) => {
            let what = if *is_marker { "deleted".to_owned() } else { size(object.size) };
            format!("{when} {what:>10}  {} {}  {name}", printable(id), if *is_latest { "now" } else { "   " })
        }
    }
}
