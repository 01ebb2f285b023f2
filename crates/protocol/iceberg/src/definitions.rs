//! A list of schemas, partition specs or sort orders. The server assigns their IDs, and reuses that of an equal one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};

/// In an update, this ID stands for the one that the commit has added last.
const LAST_ADDED: i64 = -1;

#[derive(Clone, Debug)]
pub(crate) struct Definitions {
    id_member: &'static str,
    /// The text of each definition, without its ID.
    texts: BTreeMap<i64, Arc<str>>,
    ids: BTreeMap<Arc<str>, i64>,
}

impl PartialEq for Definitions {
    fn eq(&self, other: &Self) -> bool {
        self.texts == other.texts
    }
}

impl Definitions {
    pub(crate) fn new(id_member: &'static str) -> Self {
        Self { id_member, texts: BTreeMap::new(), ids: BTreeMap::new() }
    }

    /// Inserts a definition of a metadata file under its own ID.
    pub(crate) fn load(&mut self, mut definition: Object<'_>) -> Result<()> {
        let id = definition.take_int(self.id_member)?;
        self.insert(id, definition.to_text().into())
    }

    /// Adds a definition under a new ID of at least `id_min`, unless an equal one exists. Returns the ID.
    pub(crate) fn add(&mut self, mut definition: Object<'_>, id_min: i64) -> Result<i64> {
        definition.optional_int(self.id_member)?;
        definition.remove(self.id_member);
        let text = definition.to_text();
        if let Some(id) = self.ids.get(&*text) {
            return Ok(*id);
        }
        let id = self.texts.last_key_value().map_or(0, |(id, _)| id + 1).max(id_min);
        self.insert(id, text.into())?;
        Ok(id)
    }

    pub(crate) fn remove(&mut self, id: i64) {
        if let Some(text) = self.texts.remove(&id) {
            self.ids.remove(&text);
        }
    }

    pub(crate) fn contains(&self, id: i64) -> bool {
        self.texts.contains_key(&id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    /// Returns the ID of the existing definition that an update means by `id`.
    pub(crate) fn resolve(&self, id: i64, last_added: Option<i64>) -> Result<i64> {
        let id = resolve_last_added(self.id_member, id, last_added)?;
        ensure!(self.contains(id), "{} {id} does not exist", self.id_member);
        Ok(id)
    }

    pub(crate) fn get(&self, id: i64) -> Result<Object<'_>> {
        let text = self.texts.get(&id).ok_or_else(|| invalid!("{} {id} does not exist", self.id_member))?;
        let mut definition = Object::parse(text)?;
        definition.set_integer(self.id_member, id);
        Ok(definition)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = i64> {
        self.texts.keys().copied()
    }

    pub(crate) fn to_json(&self) -> Json<'_> {
        // Each text has at least the member `fields`, so a comma can follow the ID.
        let with_id = |(id, text): (&i64, &Arc<str>)| [&format!("{{\"{}\":{id},", self.id_member), &text[1..]].concat();
        Json::Array(self.texts.iter().map(|entry| Json::Raw(with_id(entry).into())).collect())
    }

    fn insert(&mut self, id: i64, text: Arc<str>) -> Result<()> {
        ensure!((0..=i32::MAX.into()).contains(&id), "{} {id} is out of range", self.id_member);
        ensure!(self.texts.insert(id, text.clone()).is_none(), "{} {id} occurs twice", self.id_member);
        self.ids.entry(text).or_insert(id);
        Ok(())
    }
}

pub(crate) fn resolve_last_added(member: &str, id: i64, last_added: Option<i64>) -> Result<i64> {
    if id != LAST_ADDED {
        return Ok(id);
    }
    last_added.ok_or_else(|| invalid!("{member} {id} means the last added one, but the commit has added none"))
}
