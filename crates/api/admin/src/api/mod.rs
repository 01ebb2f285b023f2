//! The admin API, `/admin/v2`: one function a route, which says in its comment what the document of the API says.
//!
//! A route that is added here is in the document by that, and clients are written by the document: a path, a member or
//! a code that was released stays.

pub(crate) mod accounts;
mod activity;
pub(crate) mod buckets;
pub(crate) mod cluster;
pub(crate) mod disks;
mod imports;
pub(crate) mod nodes;
pub(crate) mod root;
mod sent;
mod shadows;
mod speed;
mod targets;
pub(crate) mod trace;
pub(crate) mod work;

use std::net::SocketAddr;
use std::sync::Arc;

use ::cluster::Cluster;
use admin_wire::Refusal;
use admin_wire::refusal::Code;
use axum::middleware::{map_response, map_response_with_state};
use axum::routing::any;
use axum::{Json, Router};
use futures_util::future::BoxFuture;
use http::StatusCode;
use identity::Directory;
use store::{Maintenance, Store};
use utoipa::OpenApi;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::refused::{Refused, in_json, name_missing};
pub(crate) use sent::Sent;

/// What operators ask about, and change.
#[derive(Clone)]
pub struct AdminState {
    /// Nodes and disks.
    pub cluster: Arc<Cluster>,
    /// Buckets.
    pub store: Store,
    /// Where shadows begin.
    pub old_stores: Arc<shadow::OldStores>,
    /// Targets of notifications.
    pub notifier: Arc<notify::Notifier>,
    /// Background work.
    pub maintenance: Maintenance,
    /// Accounts.
    pub directory: Arc<Directory>,
    /// Requests of clients.
    pub trace: trace::TraceReader,
    /// The last hour of them, and the growth of what is stored.
    pub history: Arc<crate::History>,
    /// Tells which certificates clients are shown.
    pub certificates: Arc<dyn Fn() -> Vec<admin_wire::activity::Certificate> + Send + Sync>,
    /// Tells whether a bucket is public.
    pub is_public: buckets::PublicReader,
    /// Rotates the root secret.
    pub rotate_root: root::RootRotator,
    /// Tells which replication, notification targets and backups fail.
    pub warnings: Arc<dyn Fn() -> BoxFuture<'static, Vec<String>> + Send + Sync>,
    /// Where this node serves S3.
    pub s3_address: SocketAddr,
}

/// What a route answers.
pub(crate) type Answer<T> = Result<Json<T>, Refused>;

/// The beginning of the document; the rest follows from the routes.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Stonecrop admin API",
        version = "2",
        description = "Every request is signed with the root key by AWS Signature Version 4 (service `s3`), and \
            `x-amz-content-sha256` is the SHA-256 of its body. All nodes answer alike. Answers may have further members \
            in later releases.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(Refusal))
)]
struct Document;

/// The routes with their document.
fn documented() -> OpenApiRouter<AdminState> {
    OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(cluster::overview))
        .routes(routes!(cluster::create_join_token))
        .routes(routes!(cluster::create_metrics_token))
        .routes(routes!(cluster::table))
        .routes(routes!(activity::activity))
        .routes(routes!(activity::certificates))
        .routes(routes!(cluster::upgrade))
        .routes(routes!(cluster::finish_upgrade))
        .routes(routes!(nodes::remove_node))
        .routes(routes!(nodes::drain_node))
        .routes(routes!(nodes::undrain_node))
        .routes(routes!(nodes::safe_to_stop))
        .routes(routes!(speed::own_node))
        .routes(routes!(speed::measure_disk))
        .routes(routes!(speed::measure_link))
        .routes(routes!(disks::add_disk))
        .routes(routes!(disks::remove_disk))
        .routes(routes!(disks::drain_disk))
        .routes(routes!(disks::undrain_disk))
        .routes(routes!(disks::take_disk_offline))
        .routes(routes!(disks::take_disk_online))
        .routes(routes!(accounts::list_accounts, accounts::create_account))
        .routes(routes!(accounts::remove_account))
        .routes(routes!(root::rotate_root_secret))
        .routes(routes!(buckets::list_buckets))
        .routes(routes!(buckets::bucket_quota, buckets::set_bucket_quota))
        .routes(routes!(shadows::shadow_status, shadows::begin_shadow, shadows::pace_shadow, shadows::abandon_shadow))
        .routes(routes!(imports::import_identity))
        .routes(routes!(work::heal_status))
        .routes(routes!(work::lost_versions))
        .routes(routes!(work::start_heal))
        .routes(routes!(work::stop_heal))
        .routes(routes!(work::reclaim))
        .routes(routes!(work::held))
        .routes(routes!(work::rebalance_status))
        .routes(routes!(work::pause_rebalance))
        .routes(routes!(work::resume_rebalance))
        .routes(routes!(work::scrub_status))
        .routes(routes!(work::start_scrub))
        .routes(routes!(targets::notify_status))
        .routes(routes!(targets::test_target))
        .routes(routes!(targets::discard_events))
        .routes(routes!(trace::trace))
}

/// The admin API. Whoever mounts these routes says who may use them, and sees to it that they have signed the body.
pub fn api_routes(state: AdminState) -> Router {
    let (routes, _) = documented().split_for_parts();
    let no_such_route = async || Refused::new(StatusCode::NOT_FOUND, Code::NoSuchRoute, "there is no such path");
    let named = map_response_with_state(state.maintenance.clone(), name_missing);
    routes.route("/admin/v2/{*path}", any(no_such_route)).layer(map_response(in_json)).layer(named).with_state(state)
}

/// What needs no signature, because it says nothing about the cluster.
pub(crate) fn open_routes<S: Clone + Send + Sync + 'static>() -> OpenApiRouter<S> {
    OpenApiRouter::new().routes(routes!(document)).layer(map_response(in_json))
}

/// This document.
#[utoipa::path(get, path = "/admin/v2/openapi.json", tag = "document", responses((status = 200, description = "OpenAPI 3.1")))]
async fn document() -> Json<utoipa::openapi::OpenApi> {
    let mut document = documented().merge(open_routes()).into_openapi();
    for item in document.paths.paths.values_mut() {
        let operations = [&mut item.get, &mut item.put, &mut item.post, &mut item.delete];
        for operation in operations.into_iter().flatten() {
            let responses = &mut operation.responses.responses;
            for response in responses.values_mut() {
                if let RefOr::T(response) = response
                    && response.description.is_empty()
                {
                    response.description = "It is done, or this is the answer.".to_owned();
                }
            }
            responses.insert("default".to_owned(), refusal().into());
        }
    }
    Json(document)
}

/// What every route may answer instead.
fn refusal() -> Response {
    let content = Content::new(Some(Ref::from_schema_name("Refusal")));
    ResponseBuilder::new().description("It is refused, or fails.").content("application/json", content).build()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_is_in_the_document_and_the_other_way_round() {
        let (router, document) = documented().merge(open_routes()).split_for_parts();
        // A router tells its paths in this way only.
        let router = format!("{router:?}");
        let routed: BTreeSet<&str> = router.split('"').filter(|text| text.starts_with("/admin/")).collect();
        let documented: BTreeSet<&str> = document.paths.paths.keys().map(String::as_str).collect();
        assert_eq!(routed, documented);
        assert!(20 < routed.len());
    }
}
