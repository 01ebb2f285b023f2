//! [`Listing`]: one page of the namespaces, the tables or the views in a namespace.

use serde_json::Value;

use crate::elements;

/// One page of names.
#[derive(Debug)]
pub struct Listing {
    /// The last level of each name.
    pub names: Vec<String>,
    /// The token of the next page.
    pub next: Option<String>,
}

impl Listing {
    /// Reads the response to [`Route::list`](crate::Route::list).
    pub fn of(page: &Value) -> Self {
        let namespaces = elements(&page["namespaces"]).iter().filter_map(|levels| elements(levels).last());
        let others = elements(&page["identifiers"]).iter().map(|identifier| &identifier["name"]);
        Self {
            names: namespaces.chain(others).filter_map(Value::as_str).map(str::to_owned).collect(),
            next: page["next-page-token"].as_str().filter(|next| !next.is_empty()).map(str::to_owned),
        }
    }
}
