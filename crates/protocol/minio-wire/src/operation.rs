//! [`Operation`]: the routes of MinIO's admin protocol that Stonecrop serves and sends.

/// The GET route at which MinIO exports its identities. Stonecrop only sends it.
pub const EXPORT_IDENTITIES: &str = "export-iam";
/// The GET route at which MinIO exports the settings of its buckets. Stonecrop only sends it.
pub const EXPORT_BUCKETS: &str = "export-bucket-metadata";

macro_rules! operations {
    ($($method:ident $path:literal $name:ident;)*) => {
        /// A route below `/minio/admin/v3/` and `/minio/admin/v4/`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Operation {
            $(#[doc = concat!("`", stringify!($method), " ", $path, "`")] $name,)*
        }

        impl Operation {
            /// Returns the HTTP method and the path.
            pub fn route(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$name => (stringify!($method), $path),)*
                }
            }
        }
    };
}

operations! {
    PUT "add-user" AddUser;
    GET "user-info" GetUser;
    GET "list-users" ListUsers;
    PUT "set-user-status" SetUserStatus;
    DELETE "remove-user" RemoveUser;
    PUT "update-group-members" UpdateGroupMembers;
    GET "group" GetGroup;
    GET "groups" ListGroups;
    PUT "set-group-status" SetGroupStatus;
    PUT "add-canned-policy" AddPolicy;
    GET "info-canned-policy" GetPolicy;
    GET "list-canned-policies" ListPolicies;
    DELETE "remove-canned-policy" RemovePolicy;
    POST "idp/builtin/policy/attach" AttachPolicy;
    POST "idp/builtin/policy/detach" DetachPolicy;
    PUT "set-user-or-group-policy" SetPolicies;
    GET "idp/builtin/policy-entities" ListPolicyEntities;
    PUT "add-service-account" AddServiceAccount;
    POST "update-service-account" UpdateServiceAccount;
    DELETE "delete-service-account" DeleteServiceAccount;
    GET "info-service-account" GetServiceAccount;
    GET "info-access-key" GetAccessKey;
    GET "list-service-accounts" ListServiceAccounts;
    GET "list-access-keys-bulk" ListAccessKeys;
    PUT "set-bucket-quota" SetBucketQuota;
    GET "get-bucket-quota" GetBucketQuota;
    GET "datausageinfo" DataUsageInfo;
    GET "accountinfo" AccountInfo;
    GET "info" ServerInfo;
    GET "storageinfo" StorageInfo;
}
