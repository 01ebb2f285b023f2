//! The table of routes.

use futures_util::future::BoxFuture;
use http::Method;

use crate::api::Reply;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::{attachment, group, key, key_listing, policy, server, usage, user};

/// A route below `/minio/admin/v3/` and `/minio/admin/v4/`.
pub struct Route {
    /// The name of the operation in logs, traces and metrics.
    pub name: &'static str,
    method: &'static str,
    path: &'static str,
    pub(crate) handler: for<'a> fn(&'a Call<'a>) -> BoxFuture<'a, Result<Reply>>,
}

macro_rules! routes {
    ($($method:ident $path:literal $name:ident $handler:path;)*) => {
        &[$(Route {
            name: concat!("Minio", stringify!($name)),
            method: stringify!($method),
            path: $path,
            handler: |call| Box::pin($handler(call)),
        },)*]
    };
}

const ROUTES: &[Route] = routes! {
    PUT "add-user" AddUser user::add;
    GET "user-info" GetUser user::describe;
    GET "list-users" ListUsers user::list;
    PUT "set-user-status" SetUserStatus user::set_status;
    DELETE "remove-user" RemoveUser user::remove;
    PUT "update-group-members" UpdateGroupMembers group::update_members;
    GET "group" GetGroup group::describe;
    GET "groups" ListGroups group::list;
    PUT "set-group-status" SetGroupStatus group::set_status;
    PUT "add-canned-policy" AddPolicy policy::add;
    GET "info-canned-policy" GetPolicy policy::describe;
    GET "list-canned-policies" ListPolicies policy::list;
    DELETE "remove-canned-policy" RemovePolicy policy::remove;
    POST "idp/builtin/policy/attach" AttachPolicy attachment::attach;
    POST "idp/builtin/policy/detach" DetachPolicy attachment::detach;
    PUT "set-user-or-group-policy" SetPolicies attachment::replace;
    GET "idp/builtin/policy-entities" ListPolicyEntities attachment::list;
    PUT "add-service-account" AddServiceAccount key::add;
    POST "update-service-account" UpdateServiceAccount key::update;
    DELETE "delete-service-account" DeleteServiceAccount key::delete;
    GET "info-service-account" GetServiceAccount key_listing::describe_service_account;
    GET "info-access-key" GetAccessKey key_listing::describe_access_key;
    GET "list-service-accounts" ListServiceAccounts key_listing::list;
    GET "list-access-keys-bulk" ListAccessKeys key_listing::list_of_users;
    PUT "set-bucket-quota" SetBucketQuota usage::set_quota;
    GET "get-bucket-quota" GetBucketQuota usage::quota;
    GET "datausageinfo" DataUsageInfo usage::of_cluster;
    GET "accountinfo" AccountInfo usage::of_caller;
    GET "info" ServerInfo server::describe;
    GET "storageinfo" StorageInfo server::describe_storage;
};

impl Route {
    /// Returns the route for the part of a path that follows the protocol version.
    ///
    /// # Errors
    ///
    /// Status 501, with a message that names the equivalent command.
    pub fn find(method: &Method, path: &str) -> Result<&'static Self> {
        ROUTES.iter().find(|route| route.path == path && route.method == method).ok_or_else(|| {
            let advice = minio_wire::equivalent(path);
            Error::not_implemented(format!(
                "This server does not implement this route of MinIO's admin API: use {advice}"
            ))
        })
    }
}
