//! The `s3tables:` actions that a caller may be allowed. This is the partial evaluation of `table_rights.rs`.

use iam::partial::{Scope, always_denies, may_allow};
use iam::{AccessRequest, Action, Resource};
use store::bucket::Bucket;

use super::Viewer;
use crate::request::BucketAccess;

/// Returns the possible actions on the warehouse `access` and on any of its tables.
pub(super) async fn actions(viewer: &Viewer<'_>, access: &BucketAccess) -> Vec<Action> {
    let (principal, policies, bucket) = (&viewer.known.principal, viewer.known.policies.as_identity(), &access.bucket);
    let account = &viewer.known.credential.account;
    if !cfg!(feature = "tables") || account.canonical_id() != bucket.owner {
        return Vec::new();
    }
    // The pages of a snapshot link to the live bucket. Nobody can change the tables of a replica.
    let live = Bucket { id: bucket.snapshot_of.unwrap_or(bucket.id), ..bucket.clone() };
    let is_changeable = viewer.authorizer.backend.store.warehouses().check_changeable(&live).await.is_ok();
    let prefixes: &[&str] = if is_changeable { &["s3tables:"] } else { &["s3tables:Get", "s3tables:List"] };
    let applies = |action: &Action| prefixes.iter().any(|prefix| action.name().starts_with(prefix));
    let region = bucket.region.as_deref().unwrap_or(&viewer.authorizer.config.region);
    let warehouse = format!("arn:aws:s3tables:{region}:{}:bucket/{}", account.account_id(), bucket.plain_name());
    let tables = format!("{warehouse}/table/");
    let request = |action, resource| AccessRequest { principal, action, resource, context: &viewer.context };
    let listing = request(Action::ListBucket, Resource::S3(bucket.plain_name()));
    let is_possible = |action: &Action| {
        let (arn, scope) = match action {
            Action::ListNamespaces | Action::ListTables if always_denies(&listing, Scope::Exact, &policies) => {
                return false;
            }
            Action::GetTable
            | Action::GetTableData
            | Action::GetTableMetadataLocation
            | Action::PutTableData
            | Action::UpdateTableMetadataLocation
            | Action::RenameTable
            | Action::DeleteTable => (&tables, Scope::Prefix),
            _ => (&warehouse, Scope::Exact),
        };
        may_allow(&request(*action, Resource::Arn(arn)), scope, &policies, None)
    };
    Action::ALL.iter().copied().filter(applies).filter(is_possible).collect()
}
