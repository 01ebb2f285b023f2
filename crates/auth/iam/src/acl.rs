//! Access control lists (ACLs): the permissions that the owner of a bucket or object grants to accounts and groups.

use crate::action::Action;
use crate::principal::Principal;

/// Maximum number of grants in one ACL (S3 user guide, "Access control list overview").
pub const GRANTS_MAX: usize = 100;

/// The recipient of an ACL grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grantee {
    /// A grantee that is an account, identified by its canonical user ID.
    Account(String),
    /// A grantee that is an account, identified by its email address. It matches no caller until it is resolved to a
    /// canonical user ID.
    Mail(String),
    /// A predefined group.
    Group(Group),
}

/// The groups of ACL grantees that AWS has predefined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The ACL group of all callers, including anonymous ones.
    AllUsers,
    /// The ACL group of all authenticated callers, from any account.
    AuthenticatedUsers,
    /// The ACL group of the service that writes access logs.
    LogDelivery,
}

/// The permission that an ACL grant confers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// All other permissions.
    FullControl,
    /// The permission to list a bucket or to read an object.
    Read,
    /// The permission to create, overwrite and delete the objects of a bucket.
    Write,
    /// The permission to read the ACL itself.
    ReadAcp,
    /// The permission to change the ACL itself.
    WriteAcp,
}

/// One entry of an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The recipient of the grant.
    pub grantee: Grantee,
    /// The granted permission.
    pub permission: Permission,
}

/// An access control list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    /// The canonical user ID of the account that owns the bucket or object.
    pub owner: String,
    /// The grants of the ACL. The owner can always change the ACL, regardless of them.
    pub grants: Vec<Grant>,
}

/// The predefined ACLs that requests select by name (S3 user guide, "Canned ACL").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the S3 reference")]
pub enum CannedAcl {
    Private,
    PublicRead,
    PublicReadWrite,
    AuthenticatedRead,
    AwsExecRead,
    BucketOwnerRead,
    BucketOwnerFullControl,
    LogDeliveryWrite,
}

/// The kind of resource that an ACL is attached to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    Bucket,
    Object,
}

impl Group {
    const NAMES: [(Self, &'static str); 3] = [
        (Self::AllUsers, "http://acs.amazonaws.com/groups/global/AllUsers"),
        (Self::AuthenticatedUsers, "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"),
        (Self::LogDelivery, "http://acs.amazonaws.com/groups/s3/LogDelivery"),
    ];

    /// Parses the URI of a predefined ACL group.
    pub fn parse(uri: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, name)| *name == uri).map(|(group, _)| *group)
    }

    /// Returns the URI of the predefined ACL group.
    pub fn uri(self) -> &'static str {
        Self::NAMES.iter().find(|(group, _)| *group == self).map(|(_, name)| *name).expect("every group has a name")
    }
}

impl Permission {
    const NAMES: [(Self, &'static str); 5] = [
        (Self::FullControl, "FULL_CONTROL"),
        (Self::Read, "READ"),
        (Self::Write, "WRITE"),
        (Self::ReadAcp, "READ_ACP"),
        (Self::WriteAcp, "WRITE_ACP"),
    ];

    /// Parses the name of an ACL permission.
    pub fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, own)| *own == name).map(|(permission, _)| *permission)
    }

    /// Returns the name of the ACL permission in XML.
    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(own, _)| *own == self).map(|(_, name)| *name).expect("every permission has a name")
    }

    /// Returns the permission, other than full control, that an ACL must grant for `action` (S3 user guide, "Mapping of
    /// ACL permissions and access policy permissions").
    pub(crate) fn needed(holder: Holder, action: Action) -> Option<Self> {
        use Action as A;
        match (holder, action) {
            (Holder::Bucket, A::ListBucket | A::ListBucketVersions | A::ListBucketMultipartUploads) => Some(Self::Read),
            (Holder::Bucket, A::PutObject | A::DeleteObject | A::DeleteObjectVersion) => Some(Self::Write),
            (Holder::Bucket, A::GetBucketAcl) => Some(Self::ReadAcp),
            (Holder::Bucket, A::PutBucketAcl) => Some(Self::WriteAcp),
            (Holder::Object, A::GetObject | A::GetObjectVersion | A::GetObjectTorrent | A::GetObjectVersionTorrent) => {
                Some(Self::Read)
            }
            (Holder::Object, A::GetObjectAttributes | A::GetObjectVersionAttributes) => Some(Self::Read),
            (Holder::Object, A::GetObjectAcl | A::GetObjectVersionAcl) => Some(Self::ReadAcp),
            (Holder::Object, A::PutObjectAcl | A::PutObjectVersionAcl) => Some(Self::WriteAcp),
            _ => None,
        }
    }
}

impl Acl {
    /// Returns an ACL that grants full control to `owner` and nothing to anyone else.
    pub fn private(owner: &str) -> Self {
        CannedAcl::Private.acl(owner, owner)
    }

    /// Returns whether the ACL has a grant for anyone other than its owner.
    pub fn shares(&self) -> bool {
        self.grants.iter().any(|grant| grant.grantee != Grantee::Account(self.owner.clone()))
    }

    /// Returns whether the ACL has a grant for all users or for all authenticated users.
    pub fn is_public(&self) -> bool {
        self.grants.iter().any(Grant::is_public)
    }

    /// Returns whether the ACL grants `action` to `caller` through its account or through a group, or `None` if it does
    /// not grant it. The grants that `ignored` selects are skipped.
    pub(crate) fn allows(
        &self,
        holder: Holder,
        action: Action,
        caller: &Principal,
        ignored: IgnoredGrants,
    ) -> Option<AclNaming> {
        let needed = Permission::needed(holder, action)?;
        let permits = |grant: &&Grant| grant.permission == needed || grant.permission == Permission::FullControl;
        let counts = |grant: &&Grant| ignored == IgnoredGrants::None || !grant.is_public();
        let namings =
            self.grants.iter().filter(permits).filter(counts).filter_map(|grant| grant.grantee.naming(caller));
        namings.max()
    }
}

/// Selects the grants that ACL evaluation ignores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IgnoredGrants {
    None,
    Public,
}

/// The way in which an ACL grant matches a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AclNaming {
    /// The grant is for the caller's account, which must still delegate the permission to the caller.
    Account,
    /// The grant is for a predefined group that includes the caller.
    Everyone,
}

impl Grant {
    fn is_public(&self) -> bool {
        matches!(self.grantee, Grantee::Group(Group::AllUsers | Group::AuthenticatedUsers))
    }
}

impl Grantee {
    fn naming(&self, caller: &Principal) -> Option<AclNaming> {
        match self {
            Self::Account(id) => (caller.canonical_id() == Some(id)).then_some(AclNaming::Account),
            Self::Mail(_) => None,
            Self::Group(Group::AllUsers) => Some(AclNaming::Everyone),
            Self::Group(Group::AuthenticatedUsers) => caller.canonical_id().map(|_| AclNaming::Everyone),
            Self::Group(Group::LogDelivery) => {
                (caller.service_name() == Some("logging.s3.amazonaws.com")).then_some(AclNaming::Everyone)
            }
        }
    }
}

impl CannedAcl {
    const NAMES: [(Self, &'static str); 8] = [
        (Self::Private, "private"),
        (Self::PublicRead, "public-read"),
        (Self::PublicReadWrite, "public-read-write"),
        (Self::AuthenticatedRead, "authenticated-read"),
        (Self::AwsExecRead, "aws-exec-read"),
        (Self::BucketOwnerRead, "bucket-owner-read"),
        (Self::BucketOwnerFullControl, "bucket-owner-full-control"),
        (Self::LogDeliveryWrite, "log-delivery-write"),
    ];

    /// Parses the name of a canned ACL.
    pub fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, own)| *own == name).map(|(acl, _)| *acl)
    }

    /// Expands the canned ACL for a bucket or object of `owner`. `bucket_owner` owns the bucket.
    pub fn acl(self, owner: &str, bucket_owner: &str) -> Acl {
        let to_group = |group, permission| Grant { grantee: Grantee::Group(group), permission };
        let to_bucket_owner = |permission| Grant { grantee: Grantee::Account(bucket_owner.to_owned()), permission };
        let mut grants = Vec::new();
        match self {
            // The canned ACL `aws-exec-read` adds no grant, because its grantee does not exist outside AWS.
            Self::Private | Self::AwsExecRead => {}
            Self::PublicRead => grants.push(to_group(Group::AllUsers, Permission::Read)),
            Self::PublicReadWrite => {
                grants.push(to_group(Group::AllUsers, Permission::Read));
                grants.push(to_group(Group::AllUsers, Permission::Write));
            }
            Self::AuthenticatedRead => grants.push(to_group(Group::AuthenticatedUsers, Permission::Read)),
            Self::BucketOwnerRead if bucket_owner != owner => grants.push(to_bucket_owner(Permission::Read)),
            Self::BucketOwnerFullControl if bucket_owner != owner => {
                grants.push(to_bucket_owner(Permission::FullControl));
            }
            Self::BucketOwnerRead | Self::BucketOwnerFullControl => {}
            Self::LogDeliveryWrite => {
                grants.push(to_group(Group::LogDelivery, Permission::Write));
                grants.push(to_group(Group::LogDelivery, Permission::ReadAcp));
            }
        }
        // The owner's grant comes last, because clients expect it there.
        grants.push(Grant { grantee: Grantee::Account(owner.to_owned()), permission: Permission::FullControl });
        Acl { owner: owner.to_owned(), grants }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Account;

    #[test]
    fn names_are_read_back() {
        for (canned, name) in CannedAcl::NAMES {
            assert_eq!(CannedAcl::parse(name), Some(canned));
        }
        for (permission, name) in Permission::NAMES {
            assert_eq!((Permission::parse(name), permission.name()), (Some(permission), name));
        }
        for (group, uri) in Group::NAMES {
            assert_eq!((Group::parse(uri), group.uri()), (Some(group), uri));
        }
        assert_eq!(CannedAcl::parse("Private"), None);
        assert_eq!(Group::parse("http://acs.amazonaws.com/groups/global/allusers"), None);
    }

    #[test]
    fn permissions_of_acls_stand_for_actions() {
        use Permission::{Read, ReadAcp, Write, WriteAcp};
        let account = Account::root();
        let caller = Principal::root(&account);
        for (holder, permission, action, expected) in [
            (Holder::Bucket, Read, Action::ListBucket, true),
            (Holder::Bucket, Read, Action::ListBucketVersions, true),
            (Holder::Bucket, Read, Action::GetObject, false),
            (Holder::Bucket, Write, Action::PutObject, true),
            (Holder::Bucket, Write, Action::DeleteObject, true),
            (Holder::Bucket, Write, Action::ListBucket, false),
            (Holder::Bucket, ReadAcp, Action::GetBucketAcl, true),
            (Holder::Bucket, WriteAcp, Action::PutBucketAcl, true),
            (Holder::Bucket, WriteAcp, Action::PutBucketPolicy, false),
            (Holder::Object, Read, Action::GetObject, true),
            (Holder::Object, Read, Action::GetObjectVersion, true),
            (Holder::Object, Write, Action::PutObject, false),
            (Holder::Object, ReadAcp, Action::GetObjectAcl, true),
            (Holder::Object, WriteAcp, Action::PutObjectAcl, true),
            (Holder::Object, WriteAcp, Action::GetObjectTagging, false),
        ] {
            let grantee = Grantee::Account(account.canonical_id().to_owned());
            for (permission, expected) in
                [(permission, expected), (Permission::FullControl, Permission::needed(holder, action).is_some())]
            {
                let acl = Acl { owner: "other".into(), grants: vec![Grant { grantee: grantee.clone(), permission }] };
                let found = acl.allows(holder, action, &caller, IgnoredGrants::None);
                assert_eq!(found.is_some(), expected, "{holder:?} {permission:?} {action:?}");
            }
        }
    }

    #[test]
    fn canned_lists_grant_what_their_names_say() {
        let count = |canned: CannedAcl, bucket_owner: &str| canned.acl("owner", bucket_owner).grants.len();
        for (canned, own, of_other, public) in [
            (CannedAcl::Private, 1, 1, false),
            (CannedAcl::PublicRead, 2, 2, true),
            (CannedAcl::PublicReadWrite, 3, 3, true),
            (CannedAcl::AuthenticatedRead, 2, 2, true),
            (CannedAcl::AwsExecRead, 1, 1, false),
            (CannedAcl::BucketOwnerRead, 1, 2, false),
            (CannedAcl::BucketOwnerFullControl, 1, 2, false),
            (CannedAcl::LogDeliveryWrite, 3, 3, false),
        ] {
            assert_eq!((count(canned, "owner"), count(canned, "other")), (own, of_other), "{canned:?}");
            assert_eq!(canned.acl("owner", "other").is_public(), public, "{canned:?}");
        }
    }
}
