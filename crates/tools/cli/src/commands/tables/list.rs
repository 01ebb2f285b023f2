//! `table list`: a depth-first traversal of namespaces, which holds one page per level.

use catalog_client::Route;
use s3_client::printable;

use super::{KINDS, Name, event, fetch};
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
            let route = Route::list(self.kind, &self.namespace, &token, PAGE_SIZE);
            let page = catalog_client::Listing::of(&fetch(bucket, &route).await?);
            (self.names, self.token) = (page.names, page.next);
            self.names.reverse();
        }
        Ok(self.names.pop())
    }
}
