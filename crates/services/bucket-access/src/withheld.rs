//! The tests for the objects of other accounts, which copies of a bucket restrict (decision 0030).

use bucket_config::Document;
use iam::acl::{Grant, Grantee, Permission};

/// The canonical user ID of no account. It owns the copy of an object that another account shares with the bucket's
/// owner, so that the bucket policy grants no more than at the source.
pub const OTHER_ACCOUNT: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// Returns the stored `acl` of such a copy without the grants to others than `bucket_owner`. `None` for any other ACL.
pub fn copy_for_owner(acl: &str, bucket_owner: &str) -> Option<String> {
    let mut acl = bucket_config::acl::of_object(acl).ok().filter(|acl| acl.owner == OTHER_ACCOUNT)?;
    acl.grants.retain(|grant| matches!(&grant.grantee, Grantee::Account(id) if id == bucket_owner));
    Some(acl.write())
}

/// Returns whether `grant` lets `account` read an object.
pub fn lets_read(grant: &Grant, account: &str) -> bool {
    matches!(&grant.grantee, Grantee::Account(id) if id == account)
        && matches!(grant.permission, Permission::Read | Permission::FullControl)
}

/// Returns whether the object with the stored `acl` belongs to another account that withholds it from `bucket_owner`.
pub fn is_withheld(acl: Option<&str>, bucket_owner: &str) -> bool {
    let Some(text) = acl else { return false };
    let Ok(acl) = bucket_config::acl::of_object(text) else { return true };
    acl.owner != bucket_owner && !acl.grants.iter().any(|grant| lets_read(grant, bucket_owner))
}
