//! `table list`: a depth-first traversal of namespaces, which holds one page per level.

use s3_client::printable;
use s3_wire::uri::encode;
use serde_json::Value;

use super::{KINDS, Name, elements, event, fetch};
use crate::services::place::Remote;
use crate::{Result, Shell};

/// The largest page that the server returns.
const PAGE_SIZE: usize = 1000;

/// Prints all namespaces, tables and views below `start`.
pub(crate) async fn list(shell: &Shell, bucket: &str, start: Name) -> Result<()> {
    let bucket = shell.snapshots().bucket_named(bucket)?;
    let mut pending = Listing::all_of(&start);
    while let Some(listing) = pending.last_mut() {
        match listing.next(&bucket).await {
            Ok(Some(name)) => {
                let (kind, child) = (listing.kind, listing.namespace.child(&name));
                let text = || format!("{kind:<9}  {}", printable(&child.to_string()));
                shell.output.report(&event(kind, &listing.namespace, &name), text)?;
                if kind == "namespace" {
                    pending.extend(Listing::all_of(&child));
                }
                continue;
            }
            Ok(None) => {}
            // The namespace was dropped after it was listed.
            Err(error) if listing.namespace != start && error.has_code(&["NoSuchNamespaceException"]) => {}
            Err(error) if listing.namespace != start && error.has_code(&["ForbiddenException"]) => {
                // Views need the same permission as tables, whose refusal was reported.
                if listing.kind != "view" {
                    shell.fail(&error);
                }
            }
            Err(error) => return Err(error),
        }
        pending.pop();
    }
    Ok(())
}

/// The remaining entries of one kind in one namespace.
struct Listing {
    kind: &'static str,
    namespace: Name,
    /// The rest of the current page, in reverse order.
    names: Vec<String>,
    /// The token of the next page. The empty token requests the first page.
    token: Option<String>,
}

impl Listing {
    /// Returns the listings of `namespace`, in reverse order of output.
    fn all_of(namespace: &Name) -> Vec<Self> {
        let kinds = KINDS.into_iter().filter(|_| !namespace.0.is_empty()).chain(["namespace"]);
        let listing = |kind| Self { kind, namespace: namespace.clone(), names: Vec::new(), token: Some(String::new()) };
        kinds.rev().map(listing).collect()
    }

    async fn next(&mut self, bucket: &Remote) -> Result<Option<String>> {
        while self.names.is_empty()
            && let Some(token) = self.token.take()
        {
            let page = fetch(bucket, &self.route(&token)).await?;
            let namespaces = elements(&page["namespaces"]).iter().filter_map(|levels| elements(levels).last());
            let others = elements(&page["identifiers"]).iter().map(|identifier| &identifier["name"]);
            self.names = namespaces.chain(others).rev().filter_map(Value::as_str).map(str::to_owned).collect();
            self.token = page["next-page-token"].as_str().filter(|next| !next.is_empty()).map(str::to_owned);
        }
        Ok(self.names.pop())
    }

    fn route(&self, token: &str) -> String {
        let page = format!("pageSize={PAGE_SIZE}&pageToken={}", encode(token));
        match (self.kind, self.namespace.encoded().as_str()) {
            ("namespace", "") => format!("namespaces?{page}"),
            ("namespace", parent) => format!("namespaces?{page}&parent={parent}"),
            (kind, namespace) => format!("namespaces/{namespace}/{kind}s?{page}"),
        }
    }
}
