//! `diff --inventory`: writes the changes between two states of a bucket as an S3 Inventory report.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use s3_client::{Checksum, ChecksumKind, printable};
use s3_wire::inventory::{File, Layout, Report};
use s3_wire::snapshots::Change;
use serde_json::json;

use super::Snapshots;
use super::changes::word;
use crate::Result;
use crate::services::place::Remote;

const COLUMNS: [&str; 4] = ["Size", "LastModifiedDate", "ETag", "Change"];

impl Snapshots {
    /// Writes the changes that [`Snapshots::diff_changes`] lists into the folder `target`, which may be in another
    /// service.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn diff_into_inventory(&self, first: &str, second: &str, target: &str) -> Result<()> {
        let (first, second) = self.folders_named(first, second)?;
        let target = Remote::parse(&self.services, target)?.in_bucket()?;
        let layout = Layout {
            source: second.bucket.clone(),
            destination: target.bucket.clone(),
            prefix: target.key.clone(),
            id: format!("since-{}", first.bucket),
            columns: COLUMNS.to_vec(),
        };
        let mut report = Report::new(layout, self.env.clock.now(), self.env.random_u128());
        let mut pages = second.diff_from(&first.bucket);
        while let Some(changes) = second.next_of(&mut pages).await? {
            for change in changes {
                if let Some(list) = report.add(&change.key, &row(&change)) {
                    put(&target, list).await?;
                }
            }
        }
        let manifest = target.shown_key(&report.manifest_key());
        for file in report.finish() {
            put(&target, file).await?;
        }
        let event = json!({ "manifest": manifest, "changes": pages.totals.keys.changed() });
        self.output.report(&event, || format!("{}: {}", pages.totals.keys.text(), printable(&manifest)))
    }
}

/// Returns the inventory report's columns for a changed key. A deleted object is described by its former state.
fn row(change: &Change) -> [String; COLUMNS.len()] {
    let side = change.after.clone().or_else(|| change.before.clone());
    let (size, modified, etag) = side.map(|side| (side.size.to_string(), side.modified, side.etag)).unwrap_or_default();
    [size, modified, etag, word(change).to_owned()]
}

async fn put(folder: &Remote, File { key, content_type, body }: File) -> Result<()> {
    let (target, sum) = (folder.at(key), Checksum::of(ChecksumKind::Crc64Nvme, &body));
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
    target.service.put(target.name(), body.into(), headers, sum).await.map(drop).map_err(target.error())
}
