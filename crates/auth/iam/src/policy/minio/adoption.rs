//! The rule by which a bucket policy without a dialect may receive MinIO's.

use serde_json::Value as Json;

use super::action::Service;
use super::parse::texts;
use crate::policy::json::Json as UniqueKeys;
use crate::{Action, Policy};

/// MinIO writes `Id` as `ID`.
const DOCUMENT_ELEMENTS: [&str; 4] = ["Version", "Id", "ID", "Statement"];

const STATEMENT_ELEMENTS: [&str; 8] =
    ["Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"];

impl Policy {
    /// Returns `document` with the mark of MinIO's dialect, if a MinIO client needs that dialect and loses no
    /// restriction by it. `former` is the present policy of `bucket`.
    ///
    /// A client needs the dialect if only MinIO accepts the document, or if the former policy has it. The dialect
    /// ignores unknown and repeated elements, so a document with one gets no mark. It also exempts users from a `Deny`,
    /// so a document with a `Deny` gets the mark only in place of a marked policy with a `Deny`.
    pub fn marked_as_minio(document: &str, bucket: &str, former: Option<&str>) -> Option<String> {
        let new: Json = serde_json::from_str(document).ok()?;
        let former =
            former.and_then(|text| serde_json::from_str::<Json>(text).ok()).filter(|own| own["Dialect"] == "MinIO");
        let is_needed = former.is_some() || Self::of_bucket(document, bucket).is_err();
        let is_known = UniqueKeys::parse(document).is_ok()
            && has_only(&new, &DOCUMENT_ELEMENTS)
            && new["Statement"].as_array()?.iter().all(keeps_restrictions);
        let keeps_denials = !has_denial(&new) || former.as_ref().is_some_and(has_denial);
        let marked = document.replacen('{', r#"{"Dialect":"MinIO","#, 1);
        (is_needed && is_known && keeps_denials && Self::of_bucket(&marked, bucket).is_ok()).then_some(marked)
    }
}

/// Returns whether the dialect reads every element and action that limits access in `statement`.
fn keeps_restrictions(statement: &Json) -> bool {
    let withheld = texts(statement, if statement["Effect"] == "Deny" { "Action" } else { "NotAction" });
    let exists = |name: &str| {
        Service::S3.has(name)
            || Action::ALL.iter().any(|action| action.name() == name && !action.is_of_tables() && !action.is_of_kms())
    };
    has_only(statement, &STATEMENT_ELEMENTS)
        && !statement.get("Condition").is_some_and(Json::is_null)
        && withheld.is_ok_and(|names| names.into_iter().all(exists))
}

fn has_only(object: &Json, elements: &[&str]) -> bool {
    object.as_object().is_some_and(|fields| fields.keys().all(|name| elements.contains(&name.as_str())))
}

fn has_denial(document: &Json) -> bool {
    document["Statement"].as_array().into_iter().flatten().any(|statement| statement["Effect"] == "Deny")
}
