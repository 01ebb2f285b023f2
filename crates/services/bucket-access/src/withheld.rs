//! The test for the private objects of other accounts, which copies of a bucket withhold (decision 0030).

use iam::acl::{Grant, Grantee, Permission};

/// Returns whether the object with the stored `acl` belongs to another account that withholds it from `bucket_owner`.
pub fn is_withheld(acl: Option<&str>, bucket_owner: &str) -> bool {
    let Some(text) = acl else { return false };
    let Ok(acl) = bucket_config::acl::of_object(text) else { return true };
    let lets_read = |grant: &Grant| {
        matches!(&grant.grantee, Grantee::Account(id) if id == bucket_owner)
            && matches!(grant.permission, Permission::Read | Permission::FullControl)
    };
    acl.owner != bucket_owner && !acl.grants.iter().any(lets_read)
}
