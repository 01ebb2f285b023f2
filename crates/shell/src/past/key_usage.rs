//! `key usage`: the buckets, forks and snapshots that need an encryption key.

use std::collections::BTreeMap;

use http::Method;
use s3_wire::past::{KeyUsage, KeyUsagePage};
use s3_wire::uri::encode;

use super::{Past, refused};
use crate::place::Remote;
use crate::text::{count, number, printable};
use crate::{Error, Result};

impl Past {
    /// Lists what needs the key called `name`, or any key.
    ///
    /// # Errors
    ///
    /// Fails if the service refuses or does not know the request.
    pub async fn key_usage(&self, name: Option<&str>) -> Result<()> {
        let service = Remote::parse(&self.services, "s3://")?;
        let (mut rows, mut next) = (BTreeMap::<_, KeyUsage>::new(), Some(String::new()));
        while let Some(after) = next {
            let page = page(&service, &after).await?;
            for row in page.usage.into_iter().filter(|row| name.is_none_or(|name| name == row.key)) {
                let entry = rows.entry((row.key.clone(), row.bucket.clone()));
                let sum = entry.or_insert_with(|| KeyUsage { versions: 0, unreadable: 0, ..row.clone() });
                sum.versions += row.versions;
                sum.unreadable += row.unreadable;
            }
            next = page.next;
        }
        if rows.is_empty() {
            let wanted = name.map_or("a key".to_owned(), |name| format!("a key called {}", printable(name)));
            self.output.notice(&format!("no bucket, fork or snapshot needs {wanted}"));
        }
        let width = rows.keys().map(|(key, _)| key.len()).max().unwrap_or_default();
        rows.values().try_for_each(|row| self.output.tell(row, || line(row, width)))
    }
}

async fn page(service: &Remote, after: &str) -> Result<KeyUsagePage> {
    let path = format!("/?stonecrop-keys&after={}", encode(after));
    let answer = service.service.administer(Method::GET, &path, Vec::new()).await;
    serde_json::from_slice(&answer.map_err(|error| refused(service, error))?).map_err(|_| Error::Refused {
        place: service.service.endpoint().to_string(),
        message: "this service cannot list the use of encryption keys".to_owned(),
    })
}

fn line(KeyUsage { key, bucket, kind, versions, unreadable }: &KeyUsage, width: usize) -> String {
    let missing = if 0 < *unreadable {
        format!(", {} unreadable: the key is missing", number(*unreadable))
    } else {
        String::new()
    };
    let (key, kind, bucket) = (printable(key), printable(kind), printable(bucket));
    format!("{key:width$}  {kind:8}  {bucket}: {}{missing}", count(*versions, "version"))
}
