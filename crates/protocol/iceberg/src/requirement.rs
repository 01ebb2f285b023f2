//! The requirements of a commit.

use crate::error::{Result, conflict, invalid};
use crate::json::Object;
use crate::metadata::Content;
use crate::table::Table;
use crate::{Kind, Metadata};

#[derive(Clone, Debug)]
pub(crate) enum Requirement {
    Create,
    Uuid(String),
    Reference { name: String, snapshot_id: Option<i64> },
    Id { subject: &'static str, expected: i64, actual: fn(&Table) -> i64 },
}

impl Requirement {
    pub(crate) fn parse(kind: Kind, entry: &Object<'_>) -> Result<Self> {
        let id = |member, subject, actual| Ok(Self::Id { subject, expected: entry.int(member)?, actual });
        match (kind, entry.str("type")?) {
            (Kind::Table, "assert-table-uuid") | (Kind::View, "assert-view-uuid") => {
                Ok(Self::Uuid(entry.str("uuid")?.to_owned()))
            }
            (Kind::View, other) => Err(invalid!("unknown requirement for a view: {other}")),
            (_, "assert-create") => Ok(Self::Create),
            (_, "assert-ref-snapshot-id") => Ok(Self::Reference {
                name: entry.str("ref")?.to_owned(),
                snapshot_id: entry.optional_long("snapshot-id")?,
            }),
            (_, "assert-last-assigned-field-id") => {
                id("last-assigned-field-id", "last assigned field id", |table| table.last_column_id)
            }
            (_, "assert-current-schema-id") => id("current-schema-id", "current schema", |table| table.schema_id),
            (_, "assert-last-assigned-partition-id") => {
                id("last-assigned-partition-id", "last assigned partition id", |table| table.last_partition_id)
            }
            (_, "assert-default-spec-id") => id("default-spec-id", "default partition spec", |table| table.spec_id),
            (_, "assert-default-sort-order-id") => {
                id("default-sort-order-id", "default sort order", |table| table.order_id)
            }
            (_, other) => Err(invalid!("unknown requirement for a table: {other}")),
        }
    }

    pub(crate) fn check(&self, base: &Metadata) -> Result<()> {
        let failure = match (self, &base.0) {
            (Self::Uuid(uuid), _) if uuid.eq_ignore_ascii_case(base.uuid()) => return Ok(()),
            (Self::Uuid(uuid), _) => format!("UUID does not match: expected {uuid} != {}", base.uuid()),
            (_, Content::View(_)) => "the name belongs to a view".to_owned(),
            (Self::Create, _) => "table already exists".to_owned(),
            (Self::Id { subject, expected, actual }, Content::Table(table)) => match actual(table) {
                actual if actual == *expected => return Ok(()),
                actual => format!("{subject} changed: expected id {expected} != {actual}"),
            },
            (Self::Reference { name, snapshot_id }, Content::Table(table)) => {
                match (table.references.get(name).map(|found| (found.kind(), found.snapshot_id)), *snapshot_id) {
                    (None, None) => return Ok(()),
                    (Some((_, actual)), Some(id)) if actual == id => return Ok(()),
                    (Some((kind, actual)), Some(id)) => {
                        format!("{kind} {name} has changed: expected id {id} != {actual}")
                    }
                    (Some((kind, _)), None) => format!("{kind} {name} was created concurrently"),
                    (None, Some(id)) => format!("branch or tag {name} is missing, expected {id}"),
                }
            }
        };
        Err(conflict!("Requirement failed: {failure}"))
    }
}
