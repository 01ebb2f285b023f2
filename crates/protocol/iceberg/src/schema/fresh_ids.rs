//! Renumbers the columns of a new table in the order that clients predict: siblings before their children.

use std::collections::BTreeMap;

use super::IDENTIFIERS;
use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};

/// Maps the field IDs of a request to those of the table.
pub(crate) struct FreshIds(BTreeMap<i64, i64>);

impl FreshIds {
    pub(crate) fn assign(schema: &mut Object<'_>) -> Result<Self> {
        let mut ids = Self(BTreeMap::new());
        ids.assign_children(schema)?;
        if schema.has(IDENTIFIERS) {
            for id in schema.array_mut(IDENTIFIERS)? {
                ids.translate(id, IDENTIFIERS)?;
            }
        }
        Ok(ids)
    }

    /// Renumbers the source columns of a partition spec or a sort order, and removes the IDs of partition fields.
    pub(crate) fn translate_sources(&self, definition: &mut Object<'_>) -> Result<()> {
        for field in definition.array_mut("fields")? {
            let field = field.object_mut("fields")?;
            self.translate(field.value_mut("source-id")?, "source-id")?;
            field.remove("field-id");
        }
        Ok(())
    }

    fn translate(&self, id: &mut Json<'_>, member: &str) -> Result<()> {
        let old = id.as_int(member)?;
        *id = Json::Integer(*self.0.get(&old).ok_or_else(|| invalid!("field {old} in {member} does not exist"))?);
        Ok(())
    }

    fn assign_children(&mut self, nested: &mut Object<'_>) -> Result<()> {
        let parts: &[&str] = match nested.str("type")? {
            "list" => &["element"],
            "map" => &["key", "value"],
            _ => return self.assign_fields(nested.array_mut("fields")?),
        };
        for part in parts {
            self.assign_next(nested, &format!("{part}-id"))?;
        }
        parts.iter().try_for_each(|part| self.descend(nested, part))
    }

    fn assign_fields(&mut self, fields: &mut [Json<'_>]) -> Result<()> {
        for field in &mut *fields {
            self.assign_next(field.object_mut("fields")?, "id")?;
        }
        fields.iter_mut().try_for_each(|field| self.descend(field.object_mut("fields")?, "type"))
    }

    fn descend(&mut self, parent: &mut Object<'_>, member: &str) -> Result<()> {
        if let Json::Object(nested) = parent.value_mut(member)? { self.assign_children(nested) } else { Ok(()) }
    }

    fn assign_next(&mut self, parent: &mut Object<'_>, member: &str) -> Result<()> {
        let (old, new) = (parent.int(member)?, self.0.len() as i64 + 1);
        ensure!(self.0.insert(old, new).is_none(), "field ID {old} occurs twice");
        *parent.value_mut(member)? = Json::Integer(new);
        Ok(())
    }
}
