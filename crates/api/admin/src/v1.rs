//! `/admin/v1`, which the command line of release 0.1 uses. It is an adapter for the handlers in [`crate::api`].
//!
//! All parameters are in the path, because the signature of that release does not cover the body. Directories and email
//! addresses are encoded in hexadecimal. Errors have a message but no code.

use admin_wire::Refusal;
use admin_wire::accounts::{CreatedAccount, NewAccount};
use admin_wire::buckets::{BucketQuota, NewQuota};
use admin_wire::disks::{ChangedDisk, ChangedNode, Directory, NewDisk};
use admin_wire::refusal::Code;
use axum::extract::{Path, Query, State};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use axum::{Json, Router};
use http::StatusCode;
use iam::{Action, Guarded};
use serde_json::{Value, json};

use crate::api::{AdminState, ApiResult, Sent, accounts, buckets, cluster, disks, nodes, work};
use crate::permission::Caller;
use crate::permission::Permission::{AnyOf, Root};
use crate::refused::Refused;

/// The URL path segment that stands for a quota limit that is not set.
const UNBOUNDED: &str = "none";

/// Returns the routes below `/admin/v1`. The caller must authenticate requests, as for [`crate::api_routes`].
pub fn command_routes(state: AdminState) -> Router {
    let table = [
        ("/admin/v1/info", get(cluster::overview), AnyOf(&[Action::AdminServerInfo])),
        ("/admin/v1/token", post(cluster::create_join_token), Root),
        ("/admin/v1/accounts", get(accounts::list_accounts), AnyOf(&[Action::AdminConfigUpdate])),
        ("/admin/v1/account/{name}/create", post(create_account), AnyOf(&[Action::AdminConfigUpdate])),
        (
            "/admin/v1/account/{name}/create/{email}",
            post(create_account_with_email),
            AnyOf(&[Action::AdminConfigUpdate]),
        ),
        ("/admin/v1/account/{name}/remove", post(accounts::remove_account), AnyOf(&[Action::AdminConfigUpdate])),
        ("/admin/v1/disk/{disk}/{command}", post(disk), AnyOf(&[Action::AdminDecommission])),
        ("/admin/v1/node/{node}/add-disk/{directory}", post(add_disk), AnyOf(&[Action::AdminConfigUpdate])),
        ("/admin/v1/node/{node}/{command}", post(node), AnyOf(&[Action::AdminDecommission])),
        ("/admin/v1/node/{node}/safe-to-stop", get(nodes::safe_to_stop), AnyOf(&[Action::AdminServerInfo])),
        ("/admin/v1/bucket/{bucket}/quota", get(buckets::bucket_quota), AnyOf(&[Action::AdminGetBucketQuota])),
        ("/admin/v1/bucket/{bucket}/quota/{bytes}/{objects}", post(set_quota), AnyOf(&[Action::AdminSetBucketQuota])),
        ("/admin/v1/table", get(cluster::table), AnyOf(&[Action::AdminServerInfo, Action::AdminStorageInfo])),
        ("/admin/v1/upgrade", get(cluster::upgrade), AnyOf(&[Action::AdminServerInfo, Action::AdminServerUpdate])),
        ("/admin/v1/upgrade/finish", post(cluster::finish_upgrade), AnyOf(&[Action::AdminServerUpdate])),
        ("/admin/v1/heal", get(work::heal_status), AnyOf(&[Action::AdminServerInfo, Action::AdminHeal])),
        ("/admin/v1/heal/{command}", post(order_heal), AnyOf(&[Action::AdminHeal])),
        ("/admin/v1/rebalance", get(work::rebalance_status), AnyOf(&[Action::AdminServerInfo, Action::AdminRebalance])),
        ("/admin/v1/rebalance/{command}", post(order_rebalance), AnyOf(&[Action::AdminRebalance])),
        ("/admin/v1/scrub", get(scrub), AnyOf(&[Action::AdminServerInfo, Action::AdminHeal])),
        ("/admin/v1/scrub/{command}", post(order_scrub), AnyOf(&[Action::AdminHeal])),
    ];
    table
        .into_iter()
        .fold(Router::new(), |router, (path, route, needed)| router.route(path, any(needed.guard(route))))
        .layer(map_response(without_code))
        .with_state(Guarded::new(state))
}

async fn without_code(mut response: Response) -> Response {
    match response.extensions_mut().remove::<Refusal>() {
        // Scripts look for the code of this error in the output of the command line.
        Some(refusal) if response.status() == StatusCode::FORBIDDEN => {
            (response.status(), format!("AccessDenied: {}\n", refusal.message)).into_response()
        }
        Some(refusal) => (response.status(), Json(json!({ "error": refusal.message }))).into_response(),
        None => response,
    }
}

async fn create_account(
    state: State<AdminState>,
    caller: Caller,
    Path(name): Path<String>,
) -> ApiResult<CreatedAccount> {
    accounts::create_account(state, caller, Sent(NewAccount { name, email: None })).await
}

async fn create_account_with_email(
    state: State<AdminState>,
    caller: Caller,
    Path((name, email)): Path<(String, String)>,
) -> ApiResult<CreatedAccount> {
    let email = hex::decode(email).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let email = email.ok_or_else(|| Refused::invalid("the email address must be hex-encoded UTF-8"))?;
    accounts::create_account(state, caller, Sent(NewAccount { name, email: Some(email) })).await
}

async fn disk(state: State<AdminState>, Path((disk, command)): Path<(String, String)>) -> ApiResult<ChangedDisk> {
    let disk = Path(disk);
    match command.as_str() {
        "drain" => disks::drain_disk(state, disk, Query::default()).await,
        "undrain" => disks::undrain_disk(state, disk).await,
        "offline" => disks::take_disk_offline(state, disk).await,
        "online" => disks::take_disk_online(state, disk).await,
        "remove" => disks::remove_disk(state, disk, Query::default()).await,
        _ => Err(no_such_command()),
    }
}

async fn node(state: State<AdminState>, Path((node, command)): Path<(u64, String)>) -> ApiResult<ChangedNode> {
    let node = Path(node);
    match command.as_str() {
        "drain" => nodes::drain_node(state, node, Query::default()).await,
        "undrain" => nodes::undrain_node(state, node).await,
        "remove" => nodes::remove_node(state, node, Query::default(), Query::default()).await,
        _ => Err(no_such_command()),
    }
}

async fn add_disk(state: State<AdminState>, Path((node, directory)): Path<(u64, String)>) -> ApiResult<ChangedDisk> {
    let directory = hex::decode(directory).map_err(|_| Refused::invalid("the directory must be hex-encoded"))?;
    disks::add_disk(
        state,
        Path(node),
        Query::default(),
        Sent(NewDisk { directory: Directory::from_bytes(directory), kind: None }),
    )
    .await
}

async fn set_quota(
    state: State<AdminState>,
    Path((bucket, bytes, objects)): Path<(String, String, String)>,
) -> ApiResult<BucketQuota> {
    let (Ok(bytes), Ok(objects)) = (limit(&bytes), limit(&objects)) else {
        return Err(Refused::invalid("a limit must be a non-negative integer or `none`"));
    };
    buckets::set_bucket_quota(state, Path(bucket), Sent(NewQuota { bytes, objects })).await
}

fn limit(text: &str) -> Result<Option<u64>, std::num::ParseIntError> {
    if text == UNBOUNDED { Ok(None) } else { text.parse().map(Some) }
}

async fn order_heal(state: State<AdminState>, Path(command): Path<String>) -> Response {
    match command.as_str() {
        "start" => work::start_heal(state).await.into_response(),
        "stop" => work::stop_heal(state).await.into_response(),
        _ => no_such_command().into_response(),
    }
}

async fn order_rebalance(state: State<AdminState>, Path(command): Path<String>) -> Response {
    match command.as_str() {
        "pause" => work::pause_rebalance(state).await.into_response(),
        "resume" => work::resume_rebalance(state).await.into_response(),
        _ => no_such_command().into_response(),
    }
}

/// Returns the scrub status with its fields in alphabetical order, as this route always has.
async fn scrub(state: State<AdminState>) -> ApiResult<Value> {
    let Json(status) = work::scrub_status(state).await?;
    Ok(Json(json!(status)))
}

async fn order_scrub(state: State<AdminState>, Path(command): Path<String>) -> Response {
    match command.as_str() {
        "start" => work::start_scrub(state).await.into_response(),
        _ => no_such_command().into_response(),
    }
}

fn no_such_command() -> Refused {
    Refused::new(StatusCode::NOT_FOUND, Code::NoSuchRoute, "there is no such command")
}
