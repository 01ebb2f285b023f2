//! The rule by which a bucket policy without a dialect may receive MinIO's.

use serde_json::Value as Json;

use crate::Policy;

const ELEMENTS: [&str; 8] =
    ["Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"];

impl Policy {
    /// Returns `document` with the mark of MinIO's dialect, if a MinIO client needs that dialect and loses no
    /// restriction by it. `former` is the present policy of `bucket`.
    ///
    /// A client needs the dialect if only MinIO accepts the document, or if the former policy has it. MinIO ignores a
    /// misspelled element and exempts users from a `Deny`. A document with an unknown element therefore gets no mark,
    /// and one with a `Deny` gets it only in place of a marked policy with a `Deny`.
    pub fn marked_as_minio(document: &str, bucket: &str, former: Option<&str>) -> Option<String> {
        let new: Json = serde_json::from_str(document).ok()?;
        let former =
            former.and_then(|text| serde_json::from_str::<Json>(text).ok()).filter(|own| own["Dialect"] == "MinIO");
        let is_needed =
            new.get("Dialect").is_none() && (former.is_some() || Self::of_bucket(document, bucket).is_err());
        let mut names =
            new["Statement"].as_array()?.iter().filter_map(Json::as_object).flat_map(|fields| fields.keys());
        let is_known = names.all(|name| ELEMENTS.contains(&name.as_str()));
        let keeps_denials = !has_denial(&new) || former.as_ref().is_some_and(has_denial);
        let marked = document.replacen('{', r#"{"Dialect":"MinIO","#, 1);
        (is_needed && is_known && keeps_denials && Self::of_bucket(&marked, bucket).is_ok()).then_some(marked)
    }
}

fn has_denial(document: &Json) -> bool {
    document["Statement"].as_array().into_iter().flatten().any(|statement| statement["Effect"] == "Deny")
}
