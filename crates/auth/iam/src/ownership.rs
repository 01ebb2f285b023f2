//! The object ownership and Block Public Access settings of a bucket.

/// The bucket setting that determines the owner of new objects and whether ACLs apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectOwnership {
    /// The bucket owner owns all objects, and ACLs are disabled.
    BucketOwnerEnforced,
    /// The bucket owner owns an object if the writer grants it full control.
    BucketOwnerPreferred,
    /// The account that writes an object owns it.
    ObjectWriter,
}

impl ObjectOwnership {
    const NAMES: [(Self, &'static str); 3] = [
        (Self::BucketOwnerEnforced, "BucketOwnerEnforced"),
        (Self::BucketOwnerPreferred, "BucketOwnerPreferred"),
        (Self::ObjectWriter, "ObjectWriter"),
    ];

    /// Parses the name of an object ownership setting.
    pub fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, own)| *own == name).map(|(ownership, _)| *ownership)
    }

    /// Returns the name of the object ownership setting in the S3 API.
    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(own, _)| *own == self).map(|(_, name)| *name).expect("every setting has a name")
    }

    /// Returns whether ACLs are enabled.
    pub fn has_acls(self) -> bool {
        self != Self::BucketOwnerEnforced
    }
}

/// The four Block Public Access settings of a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicAccessBlock {
    /// Whether new ACLs that have public grants are rejected.
    pub block_public_acls: bool,
    /// Whether the public grants of all ACLs are ignored.
    pub ignore_public_acls: bool,
    /// Whether new bucket policies that are public are rejected.
    pub block_public_policy: bool,
    /// Whether a public bucket policy is restricted to services and the bucket owner's account.
    pub restrict_public_buckets: bool,
}
