//! The table of routes.

use futures_util::future::BoxFuture;
use http::Method;
use minio_wire::Operation;

use crate::api::Reply;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::{attachment, group, key, key_listing, policy, server, usage, user};

/// A route below `/minio/admin/v3/` and `/minio/admin/v4/`.
pub struct Route {
    /// The name of the operation in logs, traces and metrics.
    pub name: &'static str,
    operation: Operation,
    pub(crate) handler: for<'a> fn(&'a Call<'a>) -> BoxFuture<'a, Result<Reply>>,
}

macro_rules! routes {
    ($($name:ident $handler:path;)*) => {
        &[$(Route {
            name: concat!("Minio", stringify!($name)),
            operation: Operation::$name,
            handler: |call| Box::pin($handler(call)),
        },)*]
    };
}

const ROUTES: &[Route] = routes! {
    AddUser user::add;
    GetUser user::describe;
    ListUsers user::list;
    SetUserStatus user::set_status;
    RemoveUser user::remove;
    UpdateGroupMembers group::update_members;
    GetGroup group::describe;
    ListGroups group::list;
    SetGroupStatus group::set_status;
    AddPolicy policy::add;
    GetPolicy policy::describe;
    ListPolicies policy::list;
    RemovePolicy policy::remove;
    AttachPolicy attachment::attach;
    DetachPolicy attachment::detach;
    SetPolicies attachment::replace;
    ListPolicyEntities attachment::list;
    AddServiceAccount key::add;
    UpdateServiceAccount key::update;
    DeleteServiceAccount key::delete;
    GetServiceAccount key_listing::describe_service_account;
    GetAccessKey key_listing::describe_access_key;
    ListServiceAccounts key_listing::list;
    ListAccessKeys key_listing::list_of_users;
    SetBucketQuota usage::set_quota;
    GetBucketQuota usage::quota;
    DataUsageInfo usage::of_cluster;
    AccountInfo usage::of_caller;
    ServerInfo server::describe;
    StorageInfo server::describe_storage;
};

impl Route {
    /// Returns the route for the part of a path that follows the protocol version.
    ///
    /// # Errors
    ///
    /// Status 501, with a message that names the equivalent command.
    pub fn find(method: &Method, path: &str) -> Result<&'static Self> {
        ROUTES.iter().find(|route| route.operation.route() == (method.as_str(), path)).ok_or_else(|| {
            let advice = minio_wire::equivalent(path);
            Error::not_implemented(format!(
                "This server does not implement this route of MinIO's admin API: use {advice}"
            ))
        })
    }
}
