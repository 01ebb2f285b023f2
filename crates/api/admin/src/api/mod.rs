//! The admin API, `/admin/v2`. Each route has one handler, whose doc comment is published in the OpenAPI document.
//!
//! A route that is added here appears in the document automatically. Clients are written against the document, so a
//! released path, field or error code must not change.

pub(crate) mod accounts;
mod activity;
mod authority;
pub(crate) mod buckets;
mod bundles;
mod classes;
pub(crate) mod cluster;
pub(crate) mod disks;
mod imports;
pub(crate) mod jobs;
mod limits;
pub(crate) mod master_key;
mod metadata;
pub(crate) mod minio_volume;
pub(crate) mod nodes;
mod permissions;
mod plans;
mod preview;
pub(crate) mod root;
mod sent;
pub(crate) mod services;
mod shadows;
mod speed;
mod targets;
pub(crate) mod trace;
pub(crate) mod work;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::cluster::Cluster;
use admin_wire::Refusal;
use admin_wire::refusal::Code;
use axum::middleware::{map_response, map_response_with_state};
use axum::routing::any;
use axum::{Json, Router};
use futures_util::future::BoxFuture;
use http::StatusCode;
use iam::{Action, Guarded};
use identity::Directory;
use store::{Maintenance, Store};
use utoipa::OpenApi;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::permission::Permission::{AnyOf, Root, Signature, UnlessDenied};
use crate::refused::{Refused, in_json, name_missing};
pub(crate) use sent::Sent;

/// The components that the admin API queries and changes.
#[derive(Clone)]
pub struct AdminState {
    /// The clock and the tasks of this node.
    pub env: env::Env,
    /// Nodes and disks.
    pub cluster: Arc<Cluster>,
    /// Buckets.
    pub store: Store,
    /// The migration sources, which the admin API needs to make a bucket a shadow bucket.
    pub migration_sources: Arc<shadow::MigrationSources>,
    /// Notification targets.
    pub notifier: Arc<notify::Notifier>,
    /// Background work.
    pub maintenance: Maintenance,
    /// Accounts.
    pub directory: Arc<Directory>,
    /// The admission gate of this node, which measures the usage of access keys.
    pub gate: Arc<admission::Gate>,
    /// The reader of the live trace of client requests.
    pub trace: trace::TraceReader,
    /// The request statistics of the last hour, and the growth of the used space.
    pub history: Arc<crate::History>,
    /// Returns the TLS certificates that this node presents to clients.
    pub certificates: Arc<dyn Fn() -> Vec<admin_wire::activity::Certificate> + Send + Sync>,
    /// Reports and rotates the master key.
    pub master_keys: Arc<keyring::MasterKeys>,
    /// Frees the MinIO volume on which this node was started, if there is one.
    pub minio_volume: Option<Arc<dyn minio_volume::MinioVolumeAdmin>>,
    /// Returns whether a bucket is public.
    pub is_public: buckets::PublicReader,
    /// The length of a day in the lifecycle rules of provisioning files.
    pub lifecycle_day: Duration,
    /// Rotates the root secret.
    pub rotate_root: keyring::RootRotator,
    /// Returns remarks for the health status that are not faults.
    pub notes: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// Returns warnings about failing replication, notification targets and backups.
    pub warnings: Arc<dyn Fn() -> BoxFuture<'static, Vec<String>> + Send + Sync>,
    /// The replication and the backups of all buckets.
    pub reports: Arc<dyn services::ServiceReports>,
    /// The S3 address of this node.
    pub s3_address: SocketAddr,
    /// The storage directories that the start command of this node names.
    pub named_directories: crate::NamedDirectories,
}

/// The result of an admin API handler: a JSON body or an error.
pub(crate) type ApiResult<T> = Result<Json<T>, Refused>;

/// The header of the OpenAPI document. The rest is generated from the routes.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Stonecrop admin API",
        version = "2",
        description = "Sign every request with AWS Signature Version 4 (service `s3`). Each operation states the \
            permission that it requires. \
            `x-amz-content-sha256` must be the SHA-256 of the request body. Every node serves the same API. Later \
            releases may add fields to responses.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(Refusal))
)]
struct Document;

/// Returns the routes of the admin API, each with its permission, together with their OpenAPI document.
fn documented() -> OpenApiRouter<Guarded<AdminState>> {
    let table = [
        (routes!(cluster::overview), AnyOf(&[Action::AdminServerInfo])),
        (routes!(authority::ca_rotation), AnyOf(&[Action::AdminServerInfo])),
        (routes!(authority::rotate_ca), Root),
        (routes!(cluster::create_join_token), Root),
        (routes!(cluster::create_metrics_token), AnyOf(&[Action::AdminPrometheus])),
        (routes!(cluster::table), AnyOf(&[Action::AdminServerInfo, Action::AdminStorageInfo])),
        (routes!(activity::activity), AnyOf(&[Action::AdminServerInfo])),
        (routes!(activity::certificates), AnyOf(&[Action::AdminServerInfo])),
        (routes!(jobs::list_jobs), AnyOf(&[Action::AdminServerInfo])),
        (routes!(cluster::confirm_clock), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(cluster::upgrade), AnyOf(&[Action::AdminServerInfo, Action::AdminServerUpdate])),
        (routes!(cluster::finish_upgrade), AnyOf(&[Action::AdminServerUpdate])),
        (routes!(master_key::master_key_status), UnlessDenied(Action::AdminServerInfo, &[Action::AdminKMSKeyStatus])),
        (routes!(master_key::rotate_master_key), Root),
        (routes!(metadata::list_doubts), AnyOf(&[Action::AdminServerInfo, Action::AdminConfigUpdate])),
        (routes!(metadata::confirm_metadata), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(metadata::claim_store), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(minio_volume::minio_volume_status), Root),
        (routes!(minio_volume::free_minio_volume), Root),
        (routes!(nodes::remove_node), AnyOf(&[Action::AdminDecommission])),
        (routes!(nodes::drain_node), AnyOf(&[Action::AdminDecommission])),
        (routes!(nodes::undrain_node), AnyOf(&[Action::AdminDecommission])),
        (routes!(nodes::safe_to_stop), AnyOf(&[Action::AdminServerInfo])),
        (routes!(speed::own_node), AnyOf(&[Action::AdminServerInfo])),
        (routes!(speed::measure_disk), AnyOf(&[Action::AdminOBDInfo])),
        (routes!(speed::measure_link), AnyOf(&[Action::AdminOBDInfo])),
        (routes!(disks::add_disk), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(disks::remove_disk), AnyOf(&[Action::AdminDecommission])),
        (routes!(disks::drain_disk), AnyOf(&[Action::AdminDecommission])),
        (routes!(disks::undrain_disk), AnyOf(&[Action::AdminDecommission])),
        (routes!(disks::take_disk_offline), AnyOf(&[Action::AdminDecommission])),
        (routes!(disks::take_disk_online), AnyOf(&[Action::AdminDecommission])),
        (routes!(disks::label_disk), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(preview::preview_hardware), AnyOf(&[Action::AdminConfigUpdate, Action::AdminDecommission])),
        (
            routes!(classes::list_classes),
            AnyOf(&[Action::AdminServerInfo, Action::AdminListTier, Action::AdminConfigUpdate]),
        ),
        (routes!(classes::set_class), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(classes::remove_class), AnyOf(&[Action::AdminConfigUpdate])),
        (
            routes!(classes::count_pools),
            AnyOf(&[Action::AdminServerInfo, Action::AdminListTier, Action::AdminConfigUpdate]),
        ),
        (routes!(classes::set_rewrite_rate), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(classes::sweep_tier), AnyOf(&[Action::AdminSetTier])),
        (routes!(accounts::list_accounts), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(accounts::create_account), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(accounts::create_account_key), Root),
        (routes!(accounts::remove_account), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(permissions::own_permissions), Signature),
        (routes!(plans::apply_plan), Root),
        (routes!(root::rotate_root_secret), Root),
        (routes!(buckets::list_buckets), AnyOf(&[Action::AdminDataUsageInfo])),
        (routes!(buckets::bucket_quota), AnyOf(&[Action::AdminGetBucketQuota])),
        (routes!(buckets::set_bucket_quota), AnyOf(&[Action::AdminSetBucketQuota])),
        (routes!(limits::list_limits), AnyOf(&[Action::AdminServerTrace, Action::AdminConfigUpdate])),
        (routes!(limits::set_limit), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(limits::delete_limit), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(limits::usage::active_keys), AnyOf(&[Action::AdminServerTrace, Action::AdminConfigUpdate])),
        (
            routes!(services::list_replications),
            UnlessDenied(Action::AdminServerInfo, &[Action::AdminSiteReplicationInfo, Action::AdminGetBucketTarget]),
        ),
        (routes!(services::list_backups), AnyOf(&[Action::AdminServerInfo])),
        (routes!(services::list_shadows), UnlessDenied(Action::AdminDescribeBatchJob, &[Action::AdminListBatchJobs])),
        (routes!(shadows::shadow_status), AnyOf(&[Action::AdminDescribeBatchJob])),
        (routes!(shadows::begin_shadow), AnyOf(&[Action::AdminStartBatchJob])),
        (routes!(shadows::pace_shadow), AnyOf(&[Action::AdminStartBatchJob])),
        (routes!(shadows::abandon_shadow), AnyOf(&[Action::AdminCancelBatchJob])),
        (routes!(imports::import_identity), AnyOf(&[Action::AdminImportIAM])),
        (routes!(imports::revoke_imported), AnyOf(&[Action::AdminImportIAM])),
        (routes!(work::heal_status), AnyOf(&[Action::AdminServerInfo, Action::AdminHeal])),
        (routes!(work::lost_versions), AnyOf(&[Action::AdminHeal])),
        (routes!(work::start_heal), AnyOf(&[Action::AdminHeal])),
        (routes!(work::stop_heal), AnyOf(&[Action::AdminHeal])),
        (routes!(work::reclaim), AnyOf(&[Action::AdminHeal])),
        (routes!(work::reclaim_progress), AnyOf(&[Action::AdminHeal])),
        (routes!(bundles::convert), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(work::held), AnyOf(&[Action::AdminDataUsageInfo])),
        (routes!(work::rebalance_status), AnyOf(&[Action::AdminServerInfo, Action::AdminRebalance])),
        (routes!(work::pause_rebalance), AnyOf(&[Action::AdminRebalance])),
        (routes!(work::resume_rebalance), AnyOf(&[Action::AdminRebalance])),
        (routes!(work::scrub_status), AnyOf(&[Action::AdminServerInfo, Action::AdminHeal])),
        (routes!(work::start_scrub), AnyOf(&[Action::AdminHeal])),
        (routes!(targets::notify_status), AnyOf(&[Action::AdminServerInfo, Action::AdminConfigUpdate])),
        (routes!(targets::test_target), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(targets::discard_events), AnyOf(&[Action::AdminConfigUpdate])),
        (routes!(trace::cluster_trace), AnyOf(&[Action::AdminServerTrace])),
        (routes!(trace::trace), AnyOf(&[Action::AdminServerTrace])),
    ];
    let guarded = table.into_iter().map(|(route, needed)| permissions::guard(route, needed));
    guarded.fold(OpenApiRouter::with_openapi(Document::openapi()), OpenApiRouter::routes)
}

/// Returns the routes of the admin API. The caller must verify a signature that covers the body, and must add the
/// signer and the condition context to each request as extensions.
pub fn api_routes(state: AdminState) -> Router {
    let (routes, _) = documented().split_for_parts();
    let no_such_route =
        async || Refused::new(StatusCode::NOT_FOUND, Code::NoSuchRoute, "the admin API has no such path");
    let named = map_response_with_state(state.maintenance.clone(), name_missing);
    routes
        .route("/admin/v2/{*path}", any(no_such_route))
        .layer(map_response(in_json))
        .layer(named)
        .with_state(Guarded::new(state))
}

/// Returns the routes that need no signature, because they reveal nothing about the cluster.
pub(crate) fn open_routes<S: Clone + Send + Sync + 'static>() -> OpenApiRouter<S> {
    OpenApiRouter::new().routes(routes!(document)).layer(map_response(in_json))
}

/// Returns this OpenAPI document.
#[utoipa::path(get, path = "/admin/v2/openapi.json", tag = "document", responses((status = 200, description = "OpenAPI 3.1")))]
async fn document() -> Json<utoipa::openapi::OpenApi> {
    let mut document = documented().merge(open_routes()).into_openapi();
    for item in document.paths.paths.values_mut() {
        let operations = [&mut item.get, &mut item.put, &mut item.post, &mut item.patch, &mut item.delete];
        for operation in operations.into_iter().flatten() {
            let responses = &mut operation.responses.responses;
            for response in responses.values_mut() {
                if let RefOr::T(response) = response
                    && response.description.is_empty()
                {
                    response.description = "The request succeeded.".to_owned();
                }
            }
            responses.insert("default".to_owned(), refusal().into());
        }
    }
    Json(document)
}

/// Describes the error response that every route can return.
fn refusal() -> Response {
    let content = Content::new(Some(Ref::from_schema_name("Refusal")));
    ResponseBuilder::new()
        .description("The request was rejected or has failed.")
        .content("application/json", content)
        .build()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_is_in_the_document_and_the_other_way_round() {
        let (router, document) = documented().merge(open_routes()).split_for_parts();
        // Read the paths from the router's `Debug` output, because a router exposes them in no other way.
        let router = format!("{router:?}");
        let routed: BTreeSet<&str> = router.split('"').filter(|text| text.starts_with("/admin/")).collect();
        let documented: BTreeSet<&str> = document.paths.paths.keys().map(String::as_str).collect();
        assert_eq!(routed, documented);
        assert!(20 < routed.len());
    }

    #[test]
    fn the_clients_have_the_methods_and_the_types_of_the_handlers() {
        let document = serde_json::to_value(documented().into_openapi()).unwrap();
        let schema = |part: &serde_json::Value| {
            let reference = part["content"]["application/json"]["schema"]["$ref"].as_str().unwrap_or_default();
            reference.rsplit('/').next().unwrap().to_owned()
        };
        let operations = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap());
        let served = BTreeSet::from_iter(operations.map(|(method, it)| {
            let name = it["operationId"].as_str().unwrap().to_owned();
            [name, method.to_uppercase(), schema(&it["requestBody"]), schema(&it["responses"]["200"])]
        }));
        assert_eq!(served, admin_wire::request::ROUTES.iter().map(|route| route.map(str::to_owned)).collect());
    }
}
