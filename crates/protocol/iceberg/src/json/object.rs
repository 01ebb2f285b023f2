//! A JSON object, with accessors that name the member in their errors.

use std::borrow::Cow;

use super::Json;
use crate::error::{Result, invalid};

type Member<'a> = (Cow<'a, str>, Json<'a>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Object<'a>(Vec<Member<'a>>);

impl<'a> Object<'a> {
    /// Keeps the last member of each name, as the parsers of the clients do.
    pub(crate) fn new(mut members: Vec<Member<'a>>) -> Self {
        if !members.is_sorted_by(|left, right| left.0 < right.0) {
            members.reverse();
            members.sort_by(|left, right| left.0.cmp(&right.0));
            members.dedup_by(|left, right| left.0 == right.0);
        }
        Self(members)
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self> {
        Self::parse(str::from_utf8(bytes).map_err(|error| invalid!("malformed JSON: {error}"))?)
    }

    pub(crate) fn parse(text: &'a str) -> Result<Self> {
        Json::parse(text)?.into_object("the document")
    }

    /// Parses the result of [`Self::to_text`] for an object that the parser has produced.
    pub(crate) fn restore(text: &'a str) -> Self {
        Self::parse(text).expect("the text is a serialized object")
    }

    pub(crate) fn members(&self) -> &[Member<'a>] {
        &self.0
    }

    pub(crate) fn into_members(self) -> Vec<Member<'a>> {
        self.0
    }

    pub(super) fn remove_nulls(&mut self) {
        self.0.retain(|(_, value)| !matches!(value, Json::Null));
    }

    pub(crate) fn set(&mut self, name: &'a str, value: Json<'a>) {
        match self.position(name) {
            Ok(index) => self.0[index].1 = value,
            Err(index) => self.0.insert(index, (name.into(), value)),
        }
    }

    pub(crate) fn set_integer(&mut self, name: &'a str, value: i64) {
        self.set(name, Json::Integer(value));
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<Json<'a>> {
        self.position(name).ok().map(|index| self.0.remove(index).1)
    }

    pub(crate) fn take(&mut self, name: &str) -> Result<Json<'a>> {
        self.remove(name).ok_or_else(|| invalid!("{name} is missing"))
    }

    pub(crate) fn take_object(&mut self, name: &str) -> Result<Self> {
        self.take(name)?.into_object(name)
    }

    pub(crate) fn take_int(&mut self, name: &str) -> Result<i64> {
        self.take(name)?.as_int(name)
    }

    pub(crate) fn take_long(&mut self, name: &str) -> Result<i64> {
        self.take(name)?.as_long(name)
    }

    /// Removes an array. A missing one is empty.
    pub(crate) fn take_array(&mut self, name: &str) -> Result<Vec<Json<'a>>> {
        match self.remove(name) {
            Some(Json::Array(elements)) => Ok(elements),
            Some(_) => Err(invalid!("expected an array in {name}")),
            None => Ok(Vec::new()),
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.position(name).is_ok()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Json<'a>> {
        self.position(name).ok().map(|index| &self.0[index].1)
    }

    pub(crate) fn value(&self, name: &str) -> Result<&Json<'a>> {
        self.get(name).ok_or_else(|| invalid!("{name} is missing"))
    }

    pub(crate) fn value_mut(&mut self, name: &str) -> Result<&mut Json<'a>> {
        let index = self.position(name).map_err(|_| invalid!("{name} is missing"))?;
        Ok(&mut self.0[index].1)
    }

    pub(crate) fn bool(&self, name: &str) -> Result<bool> {
        if let Json::Bool(value) = self.value(name)? {
            Ok(*value)
        } else {
            Err(invalid!("expected a Boolean in {name}"))
        }
    }

    pub(crate) fn int(&self, name: &str) -> Result<i64> {
        self.value(name)?.as_int(name)
    }

    pub(crate) fn long(&self, name: &str) -> Result<i64> {
        self.value(name)?.as_long(name)
    }

    pub(crate) fn str(&self, name: &str) -> Result<&str> {
        self.value(name)?.as_str(name)
    }

    pub(crate) fn optional_int(&self, name: &str) -> Result<Option<i64>> {
        self.get(name).map(|value| value.as_int(name)).transpose()
    }

    pub(crate) fn optional_long(&self, name: &str) -> Result<Option<i64>> {
        self.get(name).map(|value| value.as_long(name)).transpose()
    }

    pub(crate) fn optional_str(&self, name: &str) -> Result<Option<&str>> {
        self.get(name).map(|value| value.as_str(name)).transpose()
    }

    pub(crate) fn array(&self, name: &str) -> Result<&[Json<'a>]> {
        let Json::Array(elements) = self.value(name)? else { return Err(invalid!("expected an array in {name}")) };
        Ok(elements)
    }

    pub(crate) fn array_mut(&mut self, name: &str) -> Result<&mut [Json<'a>]> {
        let Json::Array(elements) = self.value_mut(name)? else { return Err(invalid!("expected an array in {name}")) };
        Ok(elements)
    }

    pub(crate) fn strings(&self, name: &str) -> Result<Vec<String>> {
        self.array(name)?.iter().map(|value| value.as_str(name).map(str::to_owned)).collect()
    }

    /// Returns the entries of an object of strings. A missing one is empty.
    pub(crate) fn string_map(&self, name: &str) -> Result<Vec<(&str, &str)>> {
        match self.get(name) {
            Some(Json::Object(map)) => map.0.iter().map(|(key, value)| Ok((&**key, value.as_str(key)?))).collect(),
            Some(_) => Err(invalid!("expected an object in {name}")),
            None => Ok(Vec::new()),
        }
    }

    fn position(&self, name: &str) -> std::result::Result<usize, usize> {
        self.0.binary_search_by(|(key, _)| (**key).cmp(name))
    }
}
