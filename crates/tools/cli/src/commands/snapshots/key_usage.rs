//! `key usage`: the buckets, forks and snapshots that need an encryption key.

use s3_client::{count, number, printable};
use s3_wire::extension::snapshots::ListKeyUsage;
use s3_wire::snapshots::{KeyUsage, KeyUsagePage};

use super::{Snapshots, refused};
use crate::services::place::Remote;
use crate::{Error, Result};

impl Snapshots {
    /// Lists the buckets, forks and snapshots that need the encryption key `name`, or any key.
    ///
    /// # Errors
    ///
    /// Fails if the service refuses or does not support the request.
    pub(crate) async fn key_usage(&self, name: Option<&str>) -> Result<()> {
        let service = Remote::parse(&self.services, "s3://")?;
        let mut rows = KeyUsagePage::sum_all(|after| page(&service, after)).await?;
        // Match key names with and without parentheses, so that `master` also selects the key shown as `(master)`.
        rows.retain(|row| name.is_none_or(|name| name == row.key || name == row.key.trim_matches(['(', ')'])));
        if rows.is_empty() {
            let wanted = name.map_or("a key".to_owned(), |name| format!("a key named {}", printable(name)));
            self.output.notice(&format!("no bucket, fork or snapshot uses {wanted}"));
        }
        let width = rows.iter().map(|row| row.key.len()).max().unwrap_or_default();
        rows.iter().try_for_each(|row| self.output.report(row, || line(row, width)))
    }
}

async fn page(service: &Remote, after: String) -> Result<KeyUsagePage> {
    service.service.call("", &ListKeyUsage { after: Some(after) }).await.map_err(|error| match error {
        s3_client::Error::NotStonecrop => Error::Refused {
            place: service.service.endpoint().to_string(),
            message: "this service cannot report the usage of encryption keys".to_owned(),
        },
        error => refused(service, error),
    })
}

fn line(KeyUsage { key, bucket, kind, versions, unreadable }: &KeyUsage, width: usize) -> String {
    let missing = if 0 < *unreadable {
        format!(", {} unreadable: the key is missing", number(*unreadable))
    } else {
        String::new()
    };
    // A tier holds writes, which are objects and parts.
    let unit = if kind == "tier" { "write" } else { "version" };
    let (key, kind, bucket) = (printable(key), printable(kind), printable(bucket));
    format!("{key:width$}  {kind:8}  {bucket}: {}{missing}", count(*versions, unit))
}
