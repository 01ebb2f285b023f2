//! An Avro schema, reduced to what it takes to skip values and to find fields by ID.

use std::collections::BTreeMap;

use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};

/// Names inherit a namespace, so each lookup may compare it.
const NAMESPACE_SIZE_MAX: usize = 1024;

pub(super) struct Schema {
    /// A node refers to other nodes by index, and only to earlier ones.
    pub(super) nodes: Vec<Node>,
    pub(super) root: usize,
}

#[derive(Clone)]
pub(super) enum Node {
    Fixed(usize),
    Integer,
    Bytes,
    Record(Vec<Field>),
    Union(Vec<usize>),
    Array(usize),
    Map(usize),
    Selected(Role),
    /// The null branch of a selected field.
    Forbidden,
}

#[derive(Clone, Copy)]
pub(super) struct Field {
    id: Option<i64>,
    pub(super) node: usize,
}

#[derive(Clone, Copy)]
pub(super) enum Role {
    Status,
    Path,
    Size,
    /// This field may be absent or null. Format version 1 has only data files.
    Content,
}

/// The nodes of the complete named types, by namespace and name. A recursive type does not find itself here.
type Names<'a> = BTreeMap<(&'a str, &'a str), usize>;

impl Schema {
    pub(super) fn parse(text: &[u8]) -> Result<Self> {
        let mut schema = Self { nodes: Vec::new(), root: 0 };
        schema.root = schema.add_complex(&Object::decode(text)?, "", &mut Names::new())?;
        Ok(schema)
    }

    /// Returns a copy of `node` in which the field at the path `ids` has a role. Other fields may share the original.
    pub(super) fn select(&mut self, node: usize, ids: &[i64], role: Role) -> Result<usize> {
        let selected = match (self.nodes[node].clone(), ids, role) {
            (Node::Integer, [], Role::Status | Role::Size | Role::Content) | (Node::Bytes, [], Role::Path) => {
                Node::Selected(role)
            }
            (Node::Record(fields), [id], Role::Content) if fields.iter().all(|it| it.id != Some(*id)) => {
                return Ok(node);
            }
            (Node::Fixed(0), [], Role::Content) | (Node::Forbidden, ..) => return Ok(node),
            (Node::Record(mut fields), [id, rest @ ..], _) => {
                let mut matching = fields.iter_mut().filter(|field| field.id == Some(*id));
                let (Some(field), None) = (matching.next(), matching.next()) else {
                    return Err(invalid!("the Avro schema must have exactly one field with the field-id {id}"));
                };
                field.node = self.select(field.node, rest, role)?;
                Node::Record(fields)
            }
            // Some writers declare every field as optional.
            (Node::Union(mut branches), ..) if branches.len() <= 2 => {
                for branch in &mut branches {
                    let is_optional = matches!((ids, role), ([], Role::Content));
                    let is_forbidden = matches!(self.nodes[*branch], Node::Fixed(0)) && !is_optional;
                    *branch = if is_forbidden { self.push(Node::Forbidden) } else { self.select(*branch, ids, role)? };
                }
                Node::Union(branches)
            }
            _ => return Err(invalid!("a field has the wrong type in the Avro schema")),
        };
        Ok(self.push(selected))
    }

    fn add<'a>(&mut self, kind: &'a Json<'a>, namespace: &'a str, names: &mut Names<'a>) -> Result<usize> {
        match kind {
            Json::Object(complex) => self.add_complex(complex, namespace, names),
            Json::Array(kinds) => {
                let mut branches = Vec::new();
                for kind in kinds {
                    ensure!(!matches!(kind, Json::Array(_)), "an Avro union contains a union");
                    branches.push(self.add(kind, namespace, names)?);
                }
                Ok(self.push(Node::Union(branches)))
            }
            _ => self.add_by_name(kind.as_str("type")?, namespace, names),
        }
    }

    fn add_by_name(&mut self, name: &str, namespace: &str, names: &Names<'_>) -> Result<usize> {
        Ok(self.push(match name {
            "null" => Node::Fixed(0),
            "boolean" => Node::Fixed(1),
            "float" => Node::Fixed(4),
            "double" => Node::Fixed(8),
            "int" | "long" => Node::Integer,
            "bytes" | "string" => Node::Bytes,
            _ => {
                let node = names.get(&qualify(namespace, name)).or_else(|| names.get(&("", name)));
                return node.copied().ok_or_else(|| invalid!("the Avro type {name} is undefined or recursive"));
            }
        }))
    }

    fn add_complex<'a>(&mut self, complex: &'a Object<'a>, namespace: &'a str, names: &mut Names<'a>) -> Result<usize> {
        let node = match complex.str("type")? {
            "array" => Node::Array(self.add(complex.value("items")?, namespace, names)?),
            "map" => Node::Map(self.add(complex.value("values")?, namespace, names)?),
            "record" | "enum" | "fixed" => return self.define(complex, namespace, names),
            name => return self.add_by_name(name, namespace, names),
        };
        Ok(self.push(node))
    }

    fn define<'a>(&mut self, complex: &'a Object<'a>, inherited: &'a str, names: &mut Names<'a>) -> Result<usize> {
        let namespace = if let Some(Json::String(own)) = complex.get("namespace") { own } else { inherited };
        let (namespace, name) = qualify(namespace, complex.str("name")?);
        ensure!(namespace.len() <= NAMESPACE_SIZE_MAX, "an Avro namespace is longer than {NAMESPACE_SIZE_MAX} bytes");
        let node = match complex.str("type")? {
            "enum" => Node::Integer,
            "fixed" => {
                Node::Fixed(complex.int("size")?.try_into().map_err(|_| invalid!("{name} has a negative size"))?)
            }
            _ => {
                let mut fields = Vec::new();
                for field in complex.array("fields")? {
                    let Json::Object(field) = field else { return Err(invalid!("expected an object in fields")) };
                    let node = self.add(field.value("type")?, namespace, names)?;
                    fields.push(Field { id: field.optional_int("field-id")?, node });
                }
                Node::Record(fields)
            }
        };
        let index = self.push(node);
        names.insert((namespace, name), index);
        Ok(index)
    }

    fn push(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }
}

fn qualify<'a>(namespace: &'a str, name: &'a str) -> (&'a str, &'a str) {
    name.rsplit_once('.').unwrap_or((namespace, name))
}
