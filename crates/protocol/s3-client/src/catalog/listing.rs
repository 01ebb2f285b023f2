//! [`Listing`]: one page of the namespaces, the tables or the views in a namespace.

use s3_wire::uri::encode;
use serde_json::Value;

use super::{Name, elements};

/// One page of names.
#[derive(Debug)]
pub struct Listing {
    /// The last level of each name.
    pub names: Vec<String>,
    /// The token of the next page.
    pub next: Option<String>,
}

impl Listing {
    /// Returns the route of a page. `kind` is `namespace`, `table` or `view`. The empty token selects the first page.
    pub fn route(kind: &str, namespace: &Name, token: &str, page_size: usize) -> String {
        let page = format!("pageSize={page_size}&pageToken={}", encode(token));
        match (kind, namespace.encoded().as_str()) {
            ("namespace", "") => format!("namespaces?{page}"),
            ("namespace", parent) => format!("namespaces?{page}&parent={parent}"),
            (kind, namespace) => format!("namespaces/{namespace}/{kind}s?{page}"),
        }
    }

    /// Reads the response to [`Listing::route`].
    pub fn of(page: &Value) -> Self {
        let namespaces = elements(&page["namespaces"]).iter().filter_map(|levels| elements(levels).last());
        let others = elements(&page["identifiers"]).iter().map(|identifier| &identifier["name"]);
        Self {
            names: namespaces.chain(others).filter_map(Value::as_str).map(str::to_owned).collect(),
            next: page["next-page-token"].as_str().filter(|next| !next.is_empty()).map(str::to_owned),
        }
    }
}
