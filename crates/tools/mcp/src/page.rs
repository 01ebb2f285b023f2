//! [`Page`]: a list of bounded size, and the continuation of a truncated result.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::schema::Arguments;

/// The maximum size of a tool's result in JSON.
pub(crate) const RESULT_SIZE_MAX: usize = 64 << 10;

/// The maximum size of the items or the content of a result. The remainder is for the continuation and other fields.
pub(crate) const PAYLOAD_SIZE_MAX: usize = 48 << 10;

/// The items of one result.
pub(crate) struct Page {
    items: Vec<Value>,
    size: usize,
    limit: u64,
    /// The cursor after the last item.
    cursor: Value,
    is_truncated: bool,
}

impl Page {
    pub(crate) fn new(limit: u64) -> Self {
        Self { items: Vec::new(), size: 0, limit, cursor: Value::Null, is_truncated: false }
    }

    /// Returns the page of named items that the arguments `after` and `limit` select.
    pub(crate) fn of_names(items: BTreeMap<String, Value>, arguments: &Arguments) -> Self {
        let mut page = Self::new(arguments.integer("limit"));
        for (name, item) in items {
            if arguments.text("after") < name.as_str() && !page.push(name.into(), item) {
                break;
            }
        }
        page
    }

    /// Adds an item, after which `cursor` continues. Returns false once an item has not fitted.
    pub(crate) fn push(&mut self, cursor: Value, item: Value) -> bool {
        self.size += item.to_string().len() + 1;
        self.is_truncated |= PAYLOAD_SIZE_MAX < self.size || self.limit <= self.items.len() as u64;
        if !self.is_truncated {
            self.items.push(item);
            self.cursor = cursor;
        }
        !self.is_truncated
    }

    /// Records that the source continues after `cursor`, if there is one. An item that did not fit takes precedence.
    pub(crate) fn continue_after(&mut self, cursor: Option<String>) {
        if let Some(cursor) = cursor.filter(|_| !self.is_truncated) {
            (self.cursor, self.is_truncated) = (cursor.into(), true);
        }
    }

    /// Returns the result, with the items in `field` and the cursor as the argument `cursor_name`.
    pub(crate) fn finish(self, field: &str, cursor_name: &str) -> Value {
        with_continuation(json!({ field: self.items }), self.is_truncated.then(|| json!({ cursor_name: self.cursor })))
    }
}

/// States whether a result is truncated, and which arguments return the remainder.
pub(crate) fn with_continuation(mut result: Value, next: Option<Value>) -> Value {
    result["truncated"] = next.is_some().into();
    if let Some(next) = next {
        result["next"] = next;
        result["hint"] =
            "This result is partial. To continue, repeat the call with the arguments in `next` added.".into();
    }
    result
}
