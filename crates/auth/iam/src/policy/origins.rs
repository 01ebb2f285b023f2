//! The restrictions that follow data into a fork (decision 0030).
//!
//! A fork has the objects of its origins under another bucket name. A resource pattern that *withholds* access, in the
//! `Resource` of a `Deny` or the `NotResource` of an `Allow`, therefore also matches the fork under each origin's name.
//! A pattern that gives access matches only the fork's own name. Writing and deleting objects reveals nothing of an
//! origin, and is the purpose of a fork, so only the fork's own name counts for those actions.
//!
//! For the same actions, a `Deny` in the current bucket policy of an origin applies to the fork, unless the fork's own
//! bucket policy allows the request.

use super::{AccessQuery, Effect, Resource};
use crate::Action;

/// The part of a table's ARN that precedes the name of its bucket.
const TABLE_BUCKET: &str = ":bucket/";

impl AccessQuery<'_> {
    /// Returns whether a statement with `effect` applies, if `matches` tests it under one name. `is_negated` means that
    /// it has a `NotResource`.
    pub(super) fn matches_with_origins(
        &self,
        (effect, is_negated): (Effect, bool),
        matches: impl Fn(&AccessQuery<'_>) -> bool,
    ) -> bool {
        let mut origins = self.restricting_origins().iter();
        let matches_origin = |origin: &String| self.in_origin(origin, &matches);
        match (effect, is_negated) {
            (Effect::Deny, false) => matches(self) || origins.any(matches_origin),
            (Effect::Allow, true) => matches(self) && origins.all(matches_origin),
            (Effect::Deny, true) | (Effect::Allow, false) => matches(self),
        }
    }

    /// Calls `evaluate` with the same request in the bucket `origin`.
    pub(crate) fn in_origin<T>(&self, origin: &str, evaluate: impl FnOnce(&AccessQuery<'_>) -> T) -> T {
        let name = renamed(self.resource, origin);
        let resource = match self.resource {
            Resource::S3(_) => Resource::S3(&name),
            Resource::Arn(_) => Resource::Arn(&name),
        };
        evaluate(&AccessQuery { resource, origins: &[], ..*self })
    }

    /// Returns the origins whose restrictions apply to the action.
    pub(crate) fn restricting_origins(&self) -> &[String] {
        if self.origins.is_empty() || only_changes_contents(self.action) { &[] } else { self.origins }
    }
}

fn only_changes_contents(action: Action) -> bool {
    use Action as A;
    let name = action.name();
    action.is_of_tables() && !name.starts_with("s3tables:Get") && !name.starts_with("s3tables:List")
        || matches!(
            action,
            A::PutObject
                | A::AbortMultipartUpload
                | A::DeleteObject
                | A::DeleteObjectVersion
                | A::DeleteBucket
                | A::RemoveBucket
        )
}

/// Returns the name or the ARN of `resource` as if it were in `bucket`.
fn renamed(resource: Resource<'_>, bucket: &str) -> String {
    let replace = |path: &str| format!("{bucket}{}", path.find('/').map_or("", |slash| &path[slash..]));
    match resource {
        Resource::S3(path) => replace(path),
        Resource::Arn(arn) => match arn.split_once(TABLE_BUCKET) {
            Some((start, path)) => format!("{start}{TABLE_BUCKET}{}", replace(path)),
            None => arn.to_owned(),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::condition::NoContext;
    use crate::{AccessRequest, Account, IdentityPolicies, Policy, PolicyLimit, Principal, ResourcePolicies, evaluate};

    use super::*;

    /// Returns whether `policy` allows a request in the bucket `fork`, which descends from `company`.
    fn allows(policy: Policy, action: Action, resource: Resource<'_>) -> bool {
        let (account, granted) = (Account::root(), [Arc::new(policy)]);
        let (principal, origins) =
            (&Principal::user(&account, "/", "ann", "AIDA"), ["old", "company"].map(String::from));
        let bucket = ResourcePolicies {
            policy: None,
            origins: &origins,
            ..ResourcePolicies::of_role(account.canonical_id(), &granted[0])
        };
        let request = AccessRequest { principal, action, resource, context: &NoContext };
        evaluate(&request, &IdentityPolicies { granted: &granted, ..Default::default() }, Some(&bucket)).is_allowed()
    }

    fn statement(effect: &str, element: &str, pattern: &str) -> String {
        format!(r#"{{"Effect":"{effect}","Action":"s3:*","{element}":"arn:aws:s3:::{pattern}"}}"#)
    }

    #[test]
    fn restrictions_follow_into_a_fork_and_grants_do_not() {
        let all = statement("Allow", "Resource", "*");
        // The columns are the statements, and whether they allow reading `secret/a`, reading `menu`, and writing.
        for (statements, expected) in [
            (format!("{all},{}", statement("Deny", "Resource", "company/secret/*")), [false, true, true]),
            (format!("{all},{}", statement("Deny", "Resource", "comp*")), [false, false, true]),
            (format!("{all},{}", statement("Deny", "Resource", "other/*")), [true, true, true]),
            (format!("{all},{}", statement("Deny", "NotResource", "fork/*")), [true, true, true]),
            (statement("Allow", "NotResource", "company/secret/*"), [false, true, true]),
            (statement("Allow", "Resource", "company/*"), [false, false, false]),
            (statement("Allow", "Resource", "fork/*"), [true, true, true]),
        ] {
            let text = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
            for policy in [Policy::of_identity(&text, PolicyLimit::Managed), Policy::of_minio(&text)] {
                let policy = policy.unwrap();
                let requests = [
                    (Action::GetObject, "fork/secret/a"),
                    (Action::GetObject, "fork/menu"),
                    (Action::PutObject, "fork/secret/a"),
                ];
                let found = requests.map(|(action, name)| allows(policy.clone(), action, Resource::S3(name)));
                assert_eq!(found, expected, "{text}");
            }
        }
    }

    #[test]
    fn a_denied_table_stays_denied_in_a_fork() {
        let text = r#"{"Statement":[{"Effect":"Allow","Action":"s3tables:*","Resource":"*"},
            {"Effect":"Deny","Action":"s3tables:*","Resource":"arn:aws:s3tables:*:*:bucket/company/table/1"}]}"#;
        let policy = Policy::of_identity(text, PolicyLimit::Managed).unwrap();
        for (table, expected) in [(1, false), (2, true)] {
            let arn = format!("arn:aws:s3tables:us-east-1:1:bucket/fork/table/{table}");
            assert_eq!(allows(policy.clone(), Action::GetTableData, Resource::Arn(&arn)), expected);
        }
    }
}
