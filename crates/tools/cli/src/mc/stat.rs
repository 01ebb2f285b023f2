//! `mc stat`: the metadata of objects, folders and local files.

use std::collections::BTreeMap;

use clap::Args;
use env::{FileKind, UserFiles};
use http::HeaderMap;
use s3_client::{Description, printable};
use s3_wire::timestamp::iso_8601_seconds;
use serde_json::{Value, json};

use super::paths::Past;
use super::{stat_bucket, success, text, with_native};
use crate::arguments::CustomerKeyArguments;
use crate::bulk::entries::{Entries, Entry, Revision, View};
use crate::commands::stat::object_headers;
use crate::services::place::{Place, last_part};
use crate::transfer::{file_attributes, headers_of};
use crate::{Error, Result, Shell};

/// The starts of the headers that are shown as metadata, in addition to the attributes that a copy keeps.
const METADATA: [&str; 5] = [
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
    "x-amz-storage-class",
    "x-amz-tagging-count",
    "x-amz-website-",
];

#[derive(Debug, Args)]
pub(super) struct Stat {
    /// Objects, buckets, folders or local files. A folder with a trailing slash stands for its entries.
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<String>,
    /// Show all objects below each path.
    #[arg(long, short)]
    recursive: bool,
    #[command(flatten)]
    past: Past,
    /// Show this version of the object.
    #[arg(long, alias = "vid", value_name = "ID", conflicts_with_all = ["recursive", "versions", "rewind"])]
    version_id: Option<String>,
    /// Accept only an object with exactly this name, and send no listing request.
    #[arg(long, conflicts_with_all = ["recursive", "versions", "rewind"])]
    no_list: bool,
    #[command(flatten)]
    keys: CustomerKeyArguments,
}

impl Stat {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        self.keys.apply(shell)?;
        let view = View { is_recursive: self.recursive, ..self.past.view(shell) };
        let is_plain = !view.is_recursive && !view.with_versions && view.at.is_none();
        let revision = self.version_id.clone().map(Revision::Id).unwrap_or_default();
        let is_exact = self.no_list || self.version_id.is_some();
        for path in &self.paths {
            let place = revision.of(shell, &Place::parse(&shell.services, path)?).await?;
            match &place {
                Place::Remote(bucket)
                    if bucket.key.is_empty() && !bucket.bucket.is_empty() && is_plain && !path.ends_with('/') =>
                {
                    stat_bucket::report(shell, bucket).await?;
                }
                Place::Remote(whole) if whole.key.is_empty() => report_entries(shell, &place, view).await?,
                _ if !is_exact && (!is_plain || path.ends_with('/')) => report_entries(shell, &place, view).await?,
                _ => match describe(&place).await {
                    Err(Error::Service { source, .. }) if source.is_not_found() && !is_exact => {
                        report_entries(shell, &place, view).await?;
                    }
                    found => report(shell, &own_name(&place), &found?)?,
                },
            }
        }
        Ok(())
    }
}

fn own_name(place: &Place) -> String {
    let is_folder = match place {
        Place::Local(path) => UserFiles.stat(path).is_ok_and(|found| found.kind == FileKind::Directory),
        Place::Remote(remote) => remote.is_folder(),
    };
    format!("{}{}", last_part(place).unwrap_or_else(|_| place.shown()), if is_folder { "/" } else { "" })
}

async fn describe(place: &Place) -> Result<Description> {
    match place {
        Place::Remote(object) => object.service.head_explained(object.name()).await.map_err(object.error()),
        Place::Local(path) => {
            let found = UserFiles.stat(path).map_err(Error::file("read", path))?;
            let mut headers = headers_of(path);
            if found.kind == FileKind::File {
                headers.extend(file_attributes::read(path)?);
            }
            Ok(Description { size: found.size, modified: found.modified, etag: String::new(), headers })
        }
    }
}

async fn report_entries(shell: &Shell, place: &Place, view: View) -> Result<()> {
    let mut entries = Entries::open(shell, place, view).await?;
    let mut exists = !matches!(place, Place::Remote(remote) if !remote.key.is_empty());
    while let Some(entry) = entries.next(shell).await? {
        exists = true;
        match &entry.place {
            Place::Remote(bucket) if bucket.key.is_empty() => stat_bucket::report(shell, bucket).await?,
            _ if entry.is_folder() || entry.object.is_marker() => {
                report(shell, &entry.name, &as_listed(shell, &entry))?
            }
            place => report(shell, &entry.name, &describe(place).await?)?,
        }
    }
    if exists { Ok(()) } else { Err(Error::Nothing { name: place.shown() }) }
}

/// Describes a folder or a delete marker, for which a HEAD request fails.
fn as_listed(shell: &Shell, Entry { object, .. }: &Entry) -> Description {
    let mut headers = HeaderMap::new();
    let own =
        [("x-amz-version-id", object.version_id()), ("x-amz-delete-marker", object.is_marker().then_some("true"))];
    for (name, value) in own.into_iter().filter_map(|(name, value)| Some((name, value?.as_bytes().try_into().ok()?))) {
        headers.insert(name, value);
    }
    let modified = if object.modified.0 == 0 { shell.env.clock.now() } else { object.modified };
    Description { size: object.size, modified, etag: object.etag.clone(), headers }
}

fn report(shell: &Shell, name: &str, found: &Description) -> Result<()> {
    let header = |name: &str| found.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_folder = name.is_empty() || name.ends_with('/');
    let (kind, metadata) = (if is_folder { "folder" } else { "file" }, metadata(found));
    let (version, is_marker) = (header("x-amz-version-id"), header("x-amz-delete-marker") == "true");
    let encryption = match header("x-amz-server-side-encryption") {
        "AES256" => "SSE-S3",
        "" if header("x-amz-server-side-encryption-customer-algorithm").is_empty() => "",
        "" => "SSE-C",
        _ => "SSE-KMS",
    };
    let rows = [
        ("Name", name.to_owned()),
        ("Date", text::date(found.modified)),
        ("Size", if is_folder { String::new() } else { text::size(found.size) }),
        ("ETag", found.etag.clone()),
        ("VersionID", format!("{version}{}", if is_marker { " (delete-marker)" } else { "" })),
        ("Type", kind.to_owned()),
        ("Encryption", encryption.to_owned()),
        ("Replication Status", header("x-amz-replication-status").to_owned()),
    ];
    let rows = rows.iter().filter(|(_, value)| !value.is_empty());
    let mut text: String = rows.map(|(label, value)| format!("{label:<10}: {}\n", printable(value))).collect();
    let modified = iso_8601_seconds(found.modified);
    let mut fields =
        json!({ "name": name, "lastModified": modified, "size": found.size, "etag": found.etag, "type": kind });
    if let Some(width) = metadata.keys().map(String::len).max() {
        text.push_str("Metadata  :\n");
        text.extend(metadata.iter().map(|(name, value)| format!("  {name:width$}: {value}\n")));
        fields["metadata"] = json!(metadata);
    }
    let optional: [(&str, Value); 3] = [
        ("versionID", version.into()),
        ("deleteMarker", is_marker.into()),
        ("replicationStatus", header("x-amz-replication-status").into()),
    ];
    for (name, value) in optional.into_iter().filter(|(_, value)| *value != "" && *value != false) {
        fields[name] = value;
    }
    success(shell, with_native(fields, json!({ "metadata": object_headers(found) })), &text)
}

/// Returns the metadata with the capitalization of Go's HTTP library, as in `X-Amz-Meta-Owner`.
fn metadata(found: &Description) -> BTreeMap<String, String> {
    let attributes = found.attributes();
    let more = found.headers.iter().filter(|(name, _)| METADATA.iter().any(|start| name.as_str().starts_with(start)));
    let capitalized = |word: &str| word[..1].to_ascii_uppercase() + &word[1..];
    let pairs = attributes.iter().chain(more).map(|(name, value)| {
        let name = name.as_str().split_inclusive('-').map(capitalized).collect();
        (name, String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    pairs.collect()
}
