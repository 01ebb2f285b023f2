//! The log of a table's current snapshots, or of a view's current versions.

use std::sync::Arc;

use crate::Result;
use crate::json::{Json, Object};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct History {
    id_member: &'static str,
    pub(crate) entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) id: i64,
    pub(crate) timestamp_millis: i64,
    text: Arc<str>,
}

impl History {
    pub(crate) fn new(id_member: &'static str) -> Self {
        Self { id_member, entries: Vec::new() }
    }

    pub(crate) fn load(&mut self, document: &mut Object<'_>, member: &str) -> Result<()> {
        let entries = document.take_array(member)?;
        self.entries.reserve_exact(entries.len());
        for entry in entries {
            let entry = entry.into_object(member)?;
            let (id, timestamp_millis) = (entry.long(self.id_member)?, entry.long("timestamp-ms")?);
            self.entries.push(Entry { id, timestamp_millis, text: entry.to_text().into() });
        }
        Ok(())
    }

    pub(crate) fn push(&mut self, id: i64, timestamp_millis: i64) {
        let mut entry = Object::default();
        entry.set_integer(self.id_member, id);
        entry.set_integer("timestamp-ms", timestamp_millis);
        self.entries.reserve_exact(1);
        self.entries.push(Entry { id, timestamp_millis, text: entry.to_text().into() });
    }

    /// Removes all entries up to the last one whose ID is gone. With a gap, a query by time would find the wrong one.
    pub(crate) fn trim(&mut self, exists: &dyn Fn(i64) -> bool) {
        if let Some(index) = self.entries.iter().rposition(|entry| !exists(entry.id)) {
            self.entries.drain(..=index);
        }
    }

    pub(crate) fn to_json(&self) -> Json<'_> {
        Json::Array(self.entries.iter().map(|entry| Json::raw(&entry.text)).collect())
    }
}
