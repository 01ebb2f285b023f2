//! [`Field`]: the optional columns of an inventory report.

macro_rules! fields {
    ($($variant:ident,)*) => {
        /// An optional column of an inventory report. Reports list the columns in this order, regardless of the order
        /// in the configuration.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "the names are those of the S3 reference")]
        pub enum Field { $($variant,)* }

        impl Field {
            /// Returns the name of the column in configurations and manifests.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)* }
            }

            pub(super) fn parse(name: &str) -> Option<Self> {
                [$(Self::$variant,)*].into_iter().find(|field| field.name() == name)
            }
        }
    };
}

fields! {
    Size,
    LastModifiedDate,
    ETag,
    StorageClass,
    IsMultipartUploaded,
    ReplicationStatus,
    EncryptionStatus,
    ObjectLockRetainUntilDate,
    ObjectLockMode,
    ObjectLockLegalHoldStatus,
    ObjectLockEventHoldStatus,
    ObjectLockEventHoldDuration,
    IntelligentTieringAccessTier,
    BucketKeyStatus,
    ChecksumAlgorithm,
    ObjectAccessControlList,
    ObjectOwner,
    LifecycleExpirationDate,
    IntelligentTieringReferenceDate,
}
