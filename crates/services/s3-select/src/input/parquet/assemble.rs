//! [`Assembler`]: record assembly from columns, using their repetition and definition levels (Melnik et al., "Dremel",
//! VLDB 2010).

use std::rc::Rc;

use super::column::Column;
use super::schema::{Field, Shape};
use crate::error::Result;
use crate::memory::RecordMeter;
use crate::value::Value;

pub(super) struct Assembler<'a> {
    pub(super) columns: Vec<Column<'a>>,
    pub(super) meter: RecordMeter<'a>,
}

impl Assembler<'_> {
    pub(super) fn row(&mut self, fields: &[Field]) -> Result<Value> {
        self.meter.reset();
        self.columns.iter_mut().try_for_each(Column::check_row_begins)?;
        self.members(fields)
    }

    fn members(&mut self, fields: &[Field]) -> Result<Value> {
        let members = fields.iter().map(|field| Ok((field.name.clone(), self.field(field)?)));
        members.collect::<Result<_>>().map(Value::Struct)
    }

    fn field(&mut self, field: &Field) -> Result<Value> {
        self.meter.add(0)?;
        if field.is_repeated {
            self.repeat(field, Self::content).map(Value::List)
        } else if self.skip_absent(field)? {
            Ok(Value::Null)
        } else {
            self.content(field)
        }
    }

    /// Reads one occurrence of a Parquet field that is not absent from the record.
    fn content(&mut self, field: &Field) -> Result<Value> {
        match field.shape {
            Shape::Leaf => self.columns[field.leaves.start].take(&mut self.meter),
            Shape::Struct => self.members(&field.children),
            Shape::Wrapper => self.field(&field.children[0]),
            Shape::Map => self.repeat(&field.children[0], Self::entry).map(Value::Struct),
        }
    }

    fn entry(&mut self, entry: &Field) -> Result<(Rc<str>, Value)> {
        let key: Rc<str> = self.field(&entry.children[0])?.to_text()?.into();
        self.meter.add(key.len())?;
        Ok((key, self.field(&entry.children[1])?))
    }

    fn repeat<T>(&mut self, field: &Field, read: fn(&mut Self, &Field) -> Result<T>) -> Result<Rc<[T]>> {
        let (mut items, mut goes_on) = (Vec::new(), !self.skip_absent(field)?);
        while goes_on {
            items.push(read(self, field)?);
            let next = self.columns[field.leaves.start].peek()?;
            goes_on = next.is_some_and(|next| field.levels.repetition <= next.repetition);
        }
        Ok(items.into())
    }

    /// Skips a Parquet field if it is absent, and returns whether it was. An absent field has one entry without a value
    /// in each of its columns.
    fn skip_absent(&mut self, field: &Field) -> Result<bool> {
        let columns = &mut self.columns[field.leaves.clone()];
        let is_absent = columns[0].peek()?.is_some_and(|next| next.definition < field.levels.definition);
        if is_absent {
            columns.iter_mut().try_for_each(|column| column.take(&mut self.meter).map(drop))?;
        }
        Ok(is_absent)
    }
}
