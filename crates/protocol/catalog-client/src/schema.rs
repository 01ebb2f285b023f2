//! [`Field`]: the columns of an Iceberg schema, and the partition specs and sort orders that refer to them.

use serde_json::Value;

use super::{elements, scalar};

/// The number of terms, and of sources of a term, that are formatted. Each takes a search of the schema.
const TERMS_MAX: usize = 32;

/// A column, or a part of a nested type.
#[derive(Debug)]
pub struct Field {
    id: Option<i64>,
    /// The name. The parts of lists and maps are named `element`, `key` and `value`.
    pub name: String,
    /// The name of a primitive type, or `struct`, `list` or `map`.
    pub kind: String,
    /// Whether the value cannot be null.
    pub is_required: bool,
    /// The comment, which may be empty.
    pub comment: String,
    /// The parts of a nested type.
    pub children: Vec<Field>,
}

impl Field {
    fn new(id: &Value, name: String, kind: &Value, required: &Value) -> Self {
        Self {
            id: id.as_i64(),
            name,
            kind: scalar(kind.get("type").unwrap_or(kind)),
            is_required: *required == true,
            comment: String::new(),
            children: fields(kind),
        }
    }

    /// Formats the whole type, as in `list<struct<id: long>>`.
    pub fn type_name(&self) -> String {
        let part: fn(&Self) -> String = match self.kind.as_str() {
            "struct" => |child| format!("{}: {}", child.name, child.type_name()),
            "list" | "map" => Self::type_name,
            _ => return self.kind.clone(),
        };
        format!("{}<{}>", self.kind, Vec::from_iter(self.children.iter().map(part)).join(", "))
    }
}

/// Returns the parts of a schema or a type. The JSON parser limits the depth of the recursion.
pub(super) fn fields(kind: &Value) -> Vec<Field> {
    let part = |name: &str, required| Field::new(&kind[format!("{name}-id")], name.to_owned(), &kind[name], required);
    let member = |field: &Value| Field {
        comment: scalar(&field["doc"]),
        ..Field::new(&field["id"], scalar(&field["name"]), &field["type"], &field["required"])
    };
    match kind["type"].as_str() {
        Some("list") => vec![part("element", &kind["element-required"])],
        Some("map") => vec![part("key", &Value::Bool(true)), part("value", &kind["value-required"])],
        _ => elements(&kind["fields"]).iter().map(member).collect(),
    }
}

/// Formats a partition spec or a sort order, as in `day(created), id desc`.
pub(super) fn terms(spec: &Value, columns: &[Field]) -> String {
    let term = |field: &Value| {
        let ids = field.get("source-id").map_or(elements(&field["source-ids"]), std::slice::from_ref);
        let sources = joined(ids, &|id| path(columns, id.as_i64()).unwrap_or_else(|| format!("#{id}")));
        let direction = if field["direction"] == "desc" { " desc" } else { "" };
        match scalar(&field["transform"]).as_str() {
            "identity" => format!("{sources}{direction}"),
            transform => format!("{transform}({sources}){direction}"),
        }
    };
    joined(elements(&spec["fields"]), &term)
}

/// Returns the dotted name of the field `id`. Its levels are truncated, because each term repeats them.
fn path(fields: &[Field], id: Option<i64>) -> Option<String> {
    fields.iter().find_map(|field| {
        let rest = if field.id == id { String::new() } else { format!(".{}", path(&field.children, id)?) };
        Some(format!("{:.255}{rest}", field.name))
    })
}

fn joined(values: &[Value], format: &dyn Fn(&Value) -> String) -> String {
    let rest = (TERMS_MAX < values.len()).then(|| "…".to_owned());
    Vec::from_iter(values.iter().take(TERMS_MAX).map(format).chain(rest)).join(", ")
}
