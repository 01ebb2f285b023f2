//! [`Selection`]: the objects and folders that an operation applies to, and the traversal of their keys.

use std::collections::BTreeSet;

use maud::{Html, html};
use s3_client::count;
use s3_wire::uri::{decode, encode};

use crate::api::listing::{Kind, Listing};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;

/// Maximum number of selected entries. A page has fewer.
const ITEMS_MAX: usize = 200;

/// One selected entry. The key of a folder is its prefix.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    pub(super) key: String,
    pub(super) is_folder: bool,
}

impl Item {
    pub(super) fn contains(&self, key: &str) -> bool {
        if self.is_folder { key.starts_with(&self.key) } else { key == self.key }
    }
}

/// At least one entry below the page's folder, in key order.
pub(super) struct Selection(pub(super) Vec<Item>);

/// Consecutive keys of a selection.
pub(super) struct Keys {
    pub(super) keys: Vec<String>,
    /// The key after which the traversal continues.
    pub(super) last: String,
}

impl Selection {
    /// Reads the checked entries of a listing. On the page of an object, the selection is that object.
    pub(super) fn of(request: &PageRequest) -> Result<Self> {
        if request.page() == "object" {
            if !request.parameter("version").is_empty() {
                return Err(Failure::invalid("This operation applies only to the current version."));
            }
            return Self::new(request, vec![Item { key: request.parameter("key").to_owned(), is_folder: false }]);
        }
        let mut items = BTreeSet::new();
        for (field, is_folder) in [("object", false), ("folder", true)] {
            for key in request.fields(field) {
                items.insert(Item { key: decode(key)?, is_folder });
            }
        }
        Self::new(request, items.into_iter().collect())
    }

    fn new(request: &PageRequest, items: Vec<Item>) -> Result<Self> {
        if items.is_empty() || items.iter().any(|item| item.key.is_empty()) {
            return Err(Failure::invalid("Select an object or a folder first."));
        }
        if ITEMS_MAX < items.len() || !items.iter().all(|item| item.key.starts_with(super::prefix(request))) {
            return Err(Failure::invalid(format!("Select at most {ITEMS_MAX} entries of this folder.")));
        }
        Ok(Self(items))
    }

    /// Describes the selection as the object of a sentence.
    pub(super) fn describe(&self) -> String {
        let folders = self.0.iter().filter(|item| item.is_folder).count() as u64;
        match (self.0.len() as u64 - folders, folders) {
            (objects, 0) => count(objects, "object"),
            (0, folders) => format!("everything in {}", count(folders, "folder")),
            (objects, folders) => {
                format!("{} and everything in {}", count(objects, "object"), count(folders, "folder"))
            }
        }
    }

    /// Renders the hidden fields that pass the selection to the next form.
    pub(super) fn fields(&self) -> Html {
        html! {
            @for Item { key, is_folder } in &self.0 {
                input type="hidden" name=(if *is_folder { "folder" } else { "object" }) value=(encode(key));
            }
        }
    }

    /// Returns the next keys above `after`, or `None` at the end. A folder yields the keys whose latest entry is of
    /// `kind`, so the result may be empty before the end.
    pub(super) async fn keys_after(&self, request: &PageRequest, after: &str, kind: Kind) -> Result<Option<Keys>> {
        let is_done = |item: &&Item| item.key.as_str() <= after && !(item.is_folder && item.contains(after));
        let left: Vec<_> = self.0.iter().filter(|item| !is_done(item)).collect();
        let mut left = left.into_iter().peekable();
        while let Some(folder) = left.next_if(|item| item.is_folder) {
            let page = match kind {
                Kind::DeleteMarker => {
                    Listing::versions(request, &[("prefix", &folder.key), ("key-marker", after)]).await?
                }
                _ => Listing::keys(request, &[("prefix", &folder.key), ("marker", after)]).await?,
            };
            if let Some(last) = page.last_key() {
                let wanted = page.entries.into_iter().filter(|entry| entry.is_latest && entry.kind == kind);
                return Ok(Some(Keys { keys: wanted.map(|entry| entry.key).collect(), last }));
            }
            if page.has_more {
                return Err(Failure::unreadable());
            }
        }
        let keys: Vec<_> = left.take_while(|item| !item.is_folder).map(|item| item.key.clone()).collect();
        Ok(keys.last().cloned().map(|last| Keys { keys, last }))
    }
}
