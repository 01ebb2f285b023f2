//! Partition specs and sort orders, and the transforms that both apply to columns.

use std::collections::BTreeSet;

use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};
use crate::schema::{Columns, Type, parse_digits};

pub(super) const PARTITION_ID_FIRST: i64 = 1000;
pub(super) const UNSORTED_ID: i64 = 0;

#[derive(Clone, Copy, PartialEq)]
enum Transform {
    Identity,
    Bucket,
    Truncate,
    /// `year`, `month` or `day`.
    Calendar,
    Hour,
    Void,
    /// A transform of a later specification. Clients can read such a table, but not write to it.
    Unknown,
}

impl Transform {
    fn of(field: &Object<'_>) -> Result<Self> {
        let text = field.str("transform")?;
        for (name, transform) in [("bucket", Self::Bucket), ("truncate", Self::Truncate)] {
            if let Some(rest) = text.strip_prefix(name) {
                let width = rest.strip_prefix('[').and_then(|rest| parse_digits(rest.strip_suffix(']')?));
                ensure!(width.is_some_and(|width| 0 < width), "expected {name}[N] with a positive N, but found {text}");
                return Ok(transform);
            }
        }
        Ok(match text {
            "identity" => Self::Identity,
            "year" | "month" | "day" => Self::Calendar,
            "hour" => Self::Hour,
            "void" => Self::Void,
            _ => Self::Unknown,
        })
    }

    fn accepts(self, kind: Type) -> bool {
        let is_timestamp = matches!(kind, Type::Timestamp { .. });
        match self {
            Self::Identity => kind.is_primitive() && kind != Type::Spatial,
            Self::Bucket => {
                Self::Identity.accepts(kind) && !matches!(kind, Type::Boolean | Type::Float | Type::Unknown)
            }
            Self::Truncate => {
                matches!(kind, Type::Int | Type::Long | Type::Decimal { .. } | Type::String | Type::Binary)
            }
            Self::Calendar => is_timestamp || kind == Type::Date,
            Self::Hour => is_timestamp,
            Self::Void | Self::Unknown => kind.is_primitive(),
        }
    }
}

/// Returns the spec of an unpartitioned table, or the order of an unsorted one.
pub(super) fn without_fields() -> Object<'static> {
    Object::restore(r#"{"fields":[]}"#)
}

/// Validates a spec by itself, and returns its highest field ID. Fields without IDs are numbered by position.
pub(super) fn check_spec(spec: &mut Object<'_>) -> Result<i64> {
    let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
    for (field, positional_id) in spec.array_mut("fields")?.iter_mut().zip(PARTITION_ID_FIRST..) {
        let field = check_field(field)?;
        let id = field.optional_int("field-id")?.unwrap_or(positional_id);
        field.set_integer("field-id", id);
        ensure!(0 <= id && ids.insert(id), "partition field ID {id} is negative or occurs twice");
        let name = field.str("name")?;
        ensure!(!name.is_empty(), "the name of partition field {id} is empty");
        ensure!(names.insert(name.to_owned()), "Cannot use partition name more than once: {name}");
    }
    Ok(ids.last().copied().unwrap_or(PARTITION_ID_FIRST - 1))
}

/// Validates a sort order by itself.
pub(super) fn check_order(order: &mut Object<'_>) -> Result<()> {
    for field in order.array_mut("fields")? {
        let field = check_field(field)?;
        for (member, [one, other]) in [("direction", ["asc", "desc"]), ("null-order", ["nulls-first", "nulls-last"])] {
            lowercase(field, member)?;
            ensure!([one, other].contains(&field.str(member)?), "{member} must be {one} or {other}");
        }
    }
    Ok(())
}

/// Makes the additional checks for a spec or an order that a request adds.
pub(super) fn check_added(definition: &mut Object<'_>, last_column_id: i64) -> Result<()> {
    for field in definition.array_mut("fields")? {
        let field = check_field(field)?;
        let source = field.int("source-id")?;
        ensure!((0..=last_column_id).contains(&source), "source column {source} does not exist");
        ensure!(Transform::of(field)? != Transform::Unknown, "unknown transform: {}", field.str("transform")?);
    }
    Ok(())
}

/// Checks a spec against the current schema. The Java library binds all specs to it, not only the default one.
pub(super) fn bind_spec(mut spec: Object<'_>, columns: &Columns, default_id: i64) -> Result<()> {
    let is_default = spec.int("spec-id")? == default_id;
    for field in spec.array_mut("fields")? {
        let field = field.object_mut("fields")?;
        let (name, source, transform) = (field.str("name")?, field.int("source-id")?, Transform::of(field)?);
        let Some(column) = columns.get(source) else {
            ensure!(
                !is_default || transform == Transform::Void,
                "Cannot find source column for partition field: {name}"
            );
            continue;
        };
        let is_distinct = columns.id_of(name).is_none_or(|id| id == source);
        ensure!(is_distinct, "partition field {name} has the name of a column that is not its source");
        if transform != Transform::Void {
            check_source_type(field, column.kind)?;
            ensure!(!is_default || !column.is_repeated, "the source of partition field {name} is in a list or a map");
        }
    }
    Ok(())
}

/// Checks the default sort order against the current schema.
pub(super) fn bind_order(mut order: Object<'_>, columns: &Columns) -> Result<()> {
    for field in order.array_mut("fields")? {
        let field = field.object_mut("fields")?;
        let source = field.int("source-id")?;
        let column =
            columns.get(source).ok_or_else(|| invalid!("Cannot find source column for sort field: {source}"))?;
        check_source_type(field, column.kind)?;
    }
    Ok(())
}

fn check_source_type(field: &Object<'_>, kind: Type) -> Result<()> {
    let (transform, source) = (field.str("transform")?, field.int("source-id")?);
    ensure!(
        Transform::of(field)?.accepts(kind),
        "the transform {transform} does not accept the type of column {source}"
    );
    Ok(())
}

fn check_field<'f, 'a>(field: &'f mut Json<'a>) -> Result<&'f mut Object<'a>> {
    let field = field.object_mut("fields")?;
    field.int("source-id")?;
    lowercase(field, "transform")?;
    Transform::of(field)?;
    Ok(field)
}

fn lowercase<'a>(field: &mut Object<'a>, member: &'a str) -> Result<()> {
    field.set(member, Json::String(field.str(member)?.to_lowercase().into()));
    Ok(())
}
