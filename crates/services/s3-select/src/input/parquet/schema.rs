//! [`Schema`]: the tree of those Parquet fields that an SQL statement needs.

use std::ops::Range;
use std::rc::Rc;

use parquet_file::thrift::Struct;

use super::leaf::Leaf;
use crate::memory::DEPTH_MAX;

/// Fields of `SchemaElement`.
const REPETITION_TYPE: usize = 3;
const NAME: usize = 4;
const NUM_CHILDREN: usize = 5;
pub(super) const CONVERTED_TYPE: usize = 6;
pub(super) const LOGICAL_TYPE: usize = 10;

/// Variants of `FieldRepetitionType`.
const REQUIRED: i64 = 0;
const REPEATED: i64 = 2;

/// The maximum size of a field name. Names do not count towards the record size, but they may be compared for each item
/// of a record.
const NAME_SIZE_MAX: usize = 4096;

/// The elements of a Parquet schema in preorder.
type Elements<'a, 'b> = &'b mut dyn Iterator<Item = Struct<'a>>;

#[derive(Default)]
pub(super) struct Schema {
    pub(super) fields: Vec<Field>,
    pub(super) leaves: Vec<Leaf>,
    /// The number of columns in the Parquet file, including those that the statement does not need.
    pub(super) column_count: usize,
}

pub(super) struct Field {
    pub(super) name: Rc<str>,
    pub(super) is_repeated: bool,
    pub(super) levels: Levels,
    /// The range of [`Schema::leaves`] below this field. It is never empty.
    pub(super) leaves: Range<usize>,
    pub(super) shape: Shape,
    pub(super) children: Vec<Field>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Leaf,
    Struct,
    /// A Parquet group that yields the value of its only child, like the two outer levels of a list.
    Wrapper,
    /// A Parquet map: a group whose only child is a repeated pair of key and value.
    Map,
}

/// The definition and repetition levels: how many fields on a path may be absent, and how many repeat.
#[derive(Clone, Copy, Default)]
pub(super) struct Levels {
    pub(super) definition: u64,
    pub(super) repetition: u64,
}

impl Schema {
    pub(super) fn read(elements: Elements<'_, '_>, is_needed: &dyn Fn(&str) -> bool) -> Option<Self> {
        let mut schema = Self::default();
        for _ in 0..elements.next()?.size(NUM_CHILDREN)? {
            let field = schema.field(elements, Levels::default(), 0)?;
            if is_needed(&field.name) {
                schema.fields.push(field);
            } else {
                schema.leaves.truncate(field.leaves.start);
            }
        }
        Some(schema)
    }

    fn field(&mut self, elements: Elements<'_, '_>, parent: Levels, depth: usize) -> Option<Field> {
        let element = elements.next().filter(|_| depth < DEPTH_MAX)?;
        let name: Rc<str> = element.text(NAME).filter(|name| name.len() <= NAME_SIZE_MAX)?.into();
        let repetition = element.int(REPETITION_TYPE)?;
        let (is_repeated, first_leaf) = (repetition == REPEATED, self.leaves.len());
        let levels = Levels {
            definition: parent.definition + u64::from(repetition != REQUIRED),
            repetition: parent.repetition + u64::from(is_repeated),
        };
        let mut children = Vec::new();
        for _ in 0..element.size(NUM_CHILDREN).unwrap_or(0) {
            children.push(self.field(elements, levels, depth + 1)?);
        }
        let shape = shape(&element, &name, &mut children);
        if shape == Shape::Leaf {
            self.leaves.push(Leaf::read(&element, name.clone(), self.column_count, levels)?);
            self.column_count += 1;
        }
        Some(Field { name, is_repeated, levels, leaves: first_leaf..self.leaves.len(), shape, children })
    }
}

/// Determines whether a Parquet field is a list, a map or another shape. It follows the "backward-compatibility rules"
/// of `LogicalTypes.md`, which also decide the shape of a list's child.
fn shape(element: &Struct<'_>, name: &str, children: &mut [Field]) -> Shape {
    let annotation = (element.variant(LOGICAL_TYPE).map(|(variant, _)| variant), element.int(CONVERTED_TYPE));
    let is_map = matches!(annotation, (Some(2), _) | (_, Some(1 | 2)));
    let is_list = matches!(annotation, (Some(3), _) | (_, Some(3)));
    match children {
        [] => Shape::Leaf,
        [entry] if is_map && entry.is_repeated && entry.children.len() == 2 => Shape::Map,
        [item] if (is_list || is_map) && item.is_repeated => {
            let is_tuple = &*item.name == "array" || item.name.strip_suffix("_tuple") == Some(name);
            if !is_tuple && matches!(&item.children[..], [only] if !only.is_repeated) {
                item.shape = Shape::Wrapper;
            }
            Shape::Wrapper
        }
        _ => Shape::Struct,
    }
}
