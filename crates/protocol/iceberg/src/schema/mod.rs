//! Validates and normalizes a schema, and indexes its columns.

mod default_value;
mod fresh_ids;
mod kind;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use fresh_ids::FreshIds;
pub(crate) use kind::{Type, parse_digits};

use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};

/// Higher IDs are reserved for metadata columns (table specification, "Reserved Field IDs").
const FIELD_ID_MAX: i64 = 2_147_483_447;
const IDENTIFIERS: &str = "identifier-field-ids";

/// The columns of a valid schema, including the nested ones.
#[derive(Default)]
pub(crate) struct Columns {
    format_version: i64,
    by_id: BTreeMap<i64, Column>,
    by_name: BTreeMap<NameHash, i64>,
    by_short_name: BTreeMap<NameHash, i64>,
}

#[derive(Clone, Copy)]
pub(crate) struct Column {
    pub(crate) kind: Type,
    /// Whether a list or a map encloses the column.
    pub(crate) is_repeated: bool,
    /// Whether the column and all that enclose it are required.
    is_required: bool,
}

/// The position of a column in the schema.
#[derive(Clone, Copy)]
struct Place {
    prefix: NameHash,
    /// The prefix without `element` and `value` before the fields of a struct. The Java library accepts both.
    short_prefix: NameHash,
    is_repeated: bool,
    is_required: bool,
}

/// The FNV-1a hash of a dotted name. The names themselves could take space quadratic in the size of the schema.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NameHash(u128);

impl NameHash {
    const EMPTY: Self = Self(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d);
    const PRIME: u128 = (1 << 88) + 0x13b;

    fn join(self, name: &str) -> Self {
        Self(name.bytes().chain(*b".").fold(self.0, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(Self::PRIME)))
    }
}

impl Columns {
    /// Validates `schema`, and rewrites it so that equal schemas have equal text.
    pub(crate) fn check(schema: &mut Object<'_>, format_version: i64) -> Result<Self> {
        ensure!(schema.str("type")? == "struct", "a schema must be a struct");
        let mut columns = Self { format_version, ..Self::default() };
        let prefix = NameHash::EMPTY;
        columns.add_fields(schema, Place { prefix, short_prefix: prefix, is_repeated: false, is_required: true })?;
        let mut identifiers = BTreeSet::new();
        for id in schema.take_array(IDENTIFIERS)? {
            let id = id.as_int(IDENTIFIERS)?;
            let column = columns.get(id).ok_or_else(|| invalid!("identifier field {id} does not exist"))?;
            let is_exact = column.kind.is_primitive() && column.kind != Type::Float;
            ensure!(is_exact, "identifier field {id} must have a primitive type other than float and double");
            ensure!(column.is_required, "identifier field {id} and the structs that enclose it must be required");
            ensure!(!column.is_repeated, "identifier field {id} must not be in a list or a map");
            identifiers.insert(id);
        }
        if !identifiers.is_empty() {
            schema.set(IDENTIFIERS, Json::Array(identifiers.into_iter().map(Json::Integer).collect()));
        }
        Ok(columns)
    }

    pub(crate) fn get(&self, id: i64) -> Option<Column> {
        self.by_id.get(&id).copied()
    }

    pub(crate) fn id_of(&self, name: &str) -> Option<i64> {
        let name = NameHash::EMPTY.join(name);
        self.by_name.get(&name).or_else(|| self.by_short_name.get(&name)).copied()
    }

    pub(crate) fn id_max(&self) -> i64 {
        self.by_id.last_key_value().map_or(0, |(id, _)| *id)
    }

    fn add_fields(&mut self, parent: &mut Object<'_>, place: Place) -> Result<()> {
        for field in parent.array_mut("fields")? {
            let field = field.object_mut("fields")?;
            let (id, name, is_required) = (field.int("id")?, field.str("name")?.to_owned(), field.bool("required")?);
            field.optional_str("doc")?;
            let place = Place { short_prefix: place.short_prefix.join(&name), ..place };
            self.by_short_name.entry(place.short_prefix).or_insert(id);
            let kind = self.add(id, &name, field.value_mut("type")?, is_required, place)?;
            let is_supported = 3 <= self.format_version || !field.has("initial-default");
            ensure!(is_supported, "Invalid initial default for {name}: non-null default is not supported until v3");
            for member in ["initial-default", "write-default"] {
                let is_valid = !field.has(member) || default_value::normalize(kind, field.value_mut(member)?);
                ensure!(is_valid, "the {member} of {name} is not valid for its type");
            }
        }
        Ok(())
    }

    /// Adds the `element` of a list, or the `key` or `value` of a map.
    fn add_part(&mut self, parent: &mut Object<'_>, name: &str, mut place: Place) -> Result<()> {
        let id = parent.int(&format!("{name}-id"))?;
        let is_required = name == "key" || parent.bool(&format!("{name}-required"))?;
        let kind = parent.value_mut(name)?;
        if name == "key" || !matches!(kind, Json::Object(nested) if nested.has("fields")) {
            place.short_prefix = place.short_prefix.join(name);
        }
        self.add(id, name, kind, is_required, Place { is_repeated: true, ..place }).map(drop)
    }

    fn add(&mut self, id: i64, name: &str, kind: &mut Json<'_>, is_required: bool, place: Place) -> Result<Type> {
        ensure!((0..=FIELD_ID_MAX).contains(&id), "field ID {id} of {name} is out of range");
        let place = Place { prefix: place.prefix.join(name), is_required: place.is_required && is_required, ..place };
        ensure!(self.by_name.insert(place.prefix, id).is_none(), "Invalid schema: multiple fields for name {name}");
        let kind = if let Json::String(text) = kind {
            let kind = Type::normalize(text).ok_or_else(|| invalid!("Invalid type for {name}: {text}"))?;
            let since = kind.format_version_min();
            ensure!(since <= self.format_version, "Invalid type for {name}: {text} is not supported until v{since}");
            kind
        } else {
            self.add_nested(kind.object_mut("type")?, place)?
        };
        ensure!(kind != Type::Unknown || !is_required, "{name} has the type unknown, so it cannot be required");
        let column = Column { kind, is_repeated: place.is_repeated, is_required: place.is_required };
        ensure!(self.by_id.insert(id, column).is_none(), "field ID {id} occurs twice");
        Ok(kind)
    }

    fn add_nested(&mut self, nested: &mut Object<'_>, place: Place) -> Result<Type> {
        let parts: &[&str] = match nested.str("type")? {
            "struct" => return self.add_fields(nested, place).map(|()| Type::Struct),
            "list" => &["element"],
            "map" => &["key", "value"],
            other => return Err(invalid!("unknown nested type: {other}")),
        };
        parts.iter().try_for_each(|name| self.add_part(nested, name, place))?;
        Ok(Type::Collection)
    }
}
