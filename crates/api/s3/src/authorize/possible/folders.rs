//! Finds the buckets and folders that policies grant to a caller by name.
//!
//! Wildcards are never expanded, because that would list buckets without `s3:ListAllMyBuckets`.

use std::collections::BTreeSet;
use std::sync::Arc;

use http::request::Parts;
use iam::condition::{ConditionKey, Context, Values};
use iam::partial::{GrantedNames, Scope, granted_names, may_allow};
use iam::{AccessRequest, Action, Policy, Resource, authorize};
use serde_json::{Value, json};

use super::Viewer;
use crate::authorize::{AdminContext, Authorizer, resource_name};
use crate::error::Result;
use crate::request::BucketAccess;

/// Maximum number of buckets that one request examines.
const BUCKETS_MAX: usize = 100;
/// Maximum number of folders in a response, and of candidates of one kind in a bucket.
const FOLDERS_MAX: usize = 50;

/// Returns the folders, and whether the caller's policies are limited to one bucket.
pub(crate) async fn list(authorizer: &Authorizer, mut head: Parts) -> Result<Value> {
    let viewer = Viewer::authenticate(authorizer, &mut head).await?;
    let layers = layers(&viewer);
    let wanted = viewer.query.get_non_empty("bucket");
    let mut names: BTreeSet<String> = match wanted {
        Some(name) => BTreeSet::from([name.to_owned()]),
        None => layers.iter().flat_map(buckets).map(str::to_owned).collect(),
    };
    let is_searched = names.is_empty() && !viewer.known.principal.is_root();
    if is_searched {
        // Only bucket policies can give this caller access, and only those of its own account suffice.
        let owner = viewer.known.principal.canonical_id().unwrap_or_default();
        let first = authorizer.backend.store.buckets().list_owned(owner, |_| true, "", None, BUCKETS_MAX).await?;
        names.extend(first.into_iter().map(|bucket| bucket.name));
    }
    names.retain(|name| s3_wire::is_valid_bucket_name(name));
    let (mut folders, mut bucket_count) = (Vec::new(), 0);
    for name in names.into_iter().take(BUCKETS_MAX) {
        let Some(access) = viewer.bucket(&name).await? else { continue };
        let own = granted_names(&viewer.known.principal, &viewer.context, access.policies().policy);
        if is_searched && own.resources.is_empty() {
            continue;
        }
        let prefixes = prefixes(&viewer, &access, &layers.iter().chain([&own]).collect::<Vec<_>>());
        bucket_count += usize::from(!prefixes.is_empty());
        folders.extend(prefixes.into_iter().map(|prefix| json!({ "bucket": name, "prefix": prefix })));
    }
    folders.truncate(FOLDERS_MAX);
    let is_limited = is_searched || layers.iter().map(buckets).any(|names| names.len() == 1 && !names.contains(""));
    Ok(json!({ "folders": folders, "is_one_bucket": is_limited && bucket_count == 1 }))
}

/// Returns the names in the identity-based policies, the session policies and the boundary. Each limits the others.
fn layers(viewer: &Viewer<'_>) -> [GrantedNames; 3] {
    let (principal, context, policies) =
        (&viewer.known.principal, &viewer.context, viewer.known.policies.as_identity());
    let of = |all: &[Arc<Policy>]| granted_names(principal, context, all.iter().map(Arc::as_ref));
    [
        of(policies.granted),
        of(policies.session.unwrap_or_default()),
        granted_names(principal, context, policies.boundary),
    ]
}

fn buckets(names: &GrantedNames) -> BTreeSet<&str> {
    names.resources.iter().filter_map(|name| name.split('/').next()).collect()
}

/// Returns the outermost prefixes that the caller can use. Those with access to both the listing and the objects are
/// preferred, because many policies allow listing the folders above them too.
fn prefixes(viewer: &Viewer<'_>, access: &BucketAccess, names: &[&GrantedNames]) -> Vec<String> {
    let (principal, identity, policies) =
        (&viewer.known.principal, viewer.known.policies.as_identity(), access.policies());
    let bucket = access.bucket.plain_name();
    let may_list = |prefix: &str| may_list(viewer, access, Action::ListBucket, prefix);
    let may_write = |prefix: &str| {
        let name = resource_name(bucket, Some(prefix));
        let request = AccessRequest {
            principal,
            action: Action::PutObject,
            resource: Resource::S3(&name),
            context: &viewer.context,
        };
        may_allow(&request, Scope::Prefix, &identity, Some(&policies))
    };
    let resources = names.iter().flat_map(|names| &names.resources);
    let of_objects = candidates(resources.filter_map(|name| name.strip_prefix(bucket)?.strip_prefix('/')));
    let of_listings = candidates(names.iter().flat_map(|names| &names.prefixes).map(String::as_str).chain([""]));
    outermost(&of_objects, &may_list)
        .or_else(|| outermost(&of_listings, &may_list))
        .or_else(|| outermost(&of_objects, &may_write))
        .unwrap_or_default()
}

/// Returns whether a condition on `s3:prefix` limits the listing `action` to some folders of the bucket.
pub(super) fn is_confined(viewer: &Viewer<'_>, access: &BucketAccess, action: Action) -> bool {
    if may_list(viewer, access, action, "") {
        return false;
    }
    let own = granted_names(&viewer.known.principal, &viewer.context, access.policies().policy);
    let prefixes = layers(viewer).into_iter().chain([own]).flat_map(|names| names.prefixes);
    prefixes.take(FOLDERS_MAX).any(|prefix| may_list(viewer, access, action, &prefix))
}

fn may_list(viewer: &Viewer<'_>, access: &BucketAccess, action: Action, prefix: &str) -> bool {
    let context = ListingContext { context: &viewer.context, prefix };
    let resource = Resource::S3(access.bucket.plain_name());
    let request = AccessRequest { principal: &viewer.known.principal, action, resource, context: &context };
    authorize(&request.into(), &viewer.known.policies.as_identity(), Some(&access.policies())).is_ok()
}

/// Returns each of `stems` and the folder that contains it.
fn candidates<'a>(stems: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    stems.flat_map(|stem| [stem.trim_end_matches(|character: char| character != '/'), stem]).collect()
}

fn outermost(candidates: &BTreeSet<&str>, is_usable: &dyn Fn(&str) -> bool) -> Option<Vec<String>> {
    let mut found: Vec<String> = Vec::new();
    for &prefix in candidates.iter().take(FOLDERS_MAX) {
        // A policy may name a folder both without and with its slash.
        let folder = format!("{prefix}/");
        let is_folder_name = !prefix.is_empty() && candidates.contains(folder.as_str()) && is_usable(&folder);
        if !is_folder_name && found.last().is_none_or(|outer| !prefix.starts_with(outer.as_str())) && is_usable(prefix)
        {
            found.push(prefix.to_owned());
        }
    }
    Some(found).filter(|found| !found.is_empty())
}

/// The condition context of the console's listing of one folder.
struct ListingContext<'a> {
    context: &'a AdminContext,
    prefix: &'a str,
}

impl Context for ListingContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        match key {
            ConditionKey::Prefix => Values::of_text(Some(self.prefix).filter(|prefix| !prefix.is_empty())),
            ConditionKey::Delimiter => Values::of_text(Some("/")),
            ConditionKey::MaxKeys => Values::of_text(Some("100")),
            _ => self.context.values(key),
        }
    }
}
