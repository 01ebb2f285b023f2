//! [`Request`], and one function for each route that builds it.
//!
//! A function has the name of its handler, which is also the operation ID in the OpenAPI document. The handler takes
//! its path from here. A test compares the methods and the types with the document.

use std::fmt::Display;
use std::marker::PhantomData;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::Value;

use crate::query::{
    BucketSelection, ChangeOptions, ClusterTraceQuery, Continuation, LossConsent, ReclaimScope, ReplicationScope,
    TraceQuery,
};

/// Every byte that Signature Version 4 escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A request before it is signed. `T` is the type of its response.
pub struct Request<T = Value> {
    /// The HTTP method.
    pub method: &'static str,
    /// The escaped path and query.
    pub path: String,
    /// The JSON body, which may be empty.
    pub body: Vec<u8>,
    response: PhantomData<fn() -> T>,
}

impl<T> Request<T> {
    /// Fills the placeholders of `template`. Each name stays one segment.
    pub(crate) fn new(method: &'static str, template: &str, names: &[&dyn Display]) -> Self {
        let mut names = names.iter();
        let fill = |segment: &str| match segment.starts_with('{').then(|| names.next()).flatten() {
            Some(name) => escape(&name.to_string()),
            None => segment.to_owned(),
        };
        let path = Vec::from_iter(template.split('/').map(fill)).join("/");
        Self { method, path, body: Vec::new(), response: PhantomData }
    }

    /// Appends the fields of `query` that are not `None`.
    #[must_use]
    pub fn with_query(mut self, query: &impl Serialize) -> Self {
        let fields = serde_json::to_value(query).expect("requests are plain values, which always encode");
        for (name, value) in fields.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            let separator = if self.path.contains('?') { '&' } else { '?' };
            let value = value.as_str().map_or_else(|| value.to_string(), escape);
            self.path += &format!("{separator}{name}={value}");
        }
        self
    }

    fn with_body(self, body: &impl Serialize) -> Self {
        Self { body: serde_json::to_vec(body).expect("requests are plain values, which always encode"), ..self }
    }

    /// Returns a copy whose response is read as plain JSON, which keeps the fields of later releases.
    pub fn untyped(&self) -> Request {
        Request { method: self.method, path: self.path.clone(), body: self.body.clone(), response: PhantomData }
    }
}

pub(crate) fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

macro_rules! routes {
    ($(
        $name:ident($($segment:ident),*) $(query $query:ident)? $(body $module:ident::$body:ident)?
            = $method:ident $path:literal -> $response_module:ident::$response:ident;
    )*) => {
        $(
            #[doc = concat!("`", stringify!($method), " /admin/v2/", $path, "`")]
            pub fn $name(
                $($segment: impl Display,)* $(query: &$query,)? $($module: &crate::$module::$body,)?
            ) -> Request<crate::$response_module::$response> {
                Request::new(stringify!($method), $name::PATH, &[$(&$segment),*])
                    $(.with_query(query as &$query))?$(.with_body($module))?
            }

            #[doc = concat!("The route of [`", stringify!($name), "()`].")]
            pub mod $name {
                /// The path, with placeholders.
                pub const PATH: &str = concat!("/admin/v2/", $path);
            }
        )*

        /// The name, the method, the type of the body or an empty string, and the type of the response of each route.
        pub const ROUTES: &[[&str; 4]] = &[$(
            [stringify!($name), stringify!($method), concat!("" $(, stringify!($body))?), stringify!($response)]
        ),*];
    };
}

routes! {
    list_accounts() = GET "accounts" -> accounts::Accounts;
    create_account() body accounts::NewAccount = POST "accounts" -> accounts::CreatedAccount;
    create_account_key(name) = POST "accounts/{name}/keys" -> accounts::CreatedAccount;
    remove_account(name) = DELETE "accounts/{name}" -> accounts::ChangedAccount;
    active_keys() = GET "active-keys" -> limits::ActiveKeys;
    activity() = GET "activity" -> activity::Activity;
    list_backups() = GET "backups" -> services::Backups;
    list_buckets() query BucketSelection = GET "buckets" -> buckets::Buckets;
    bucket_quota(bucket) = GET "buckets/{bucket}/quota" -> buckets::BucketQuota;
    set_bucket_quota(bucket) body buckets::NewQuota = PUT "buckets/{bucket}/quota" -> buckets::BucketQuota;
    shadow_status(bucket) = GET "buckets/{bucket}/shadow" -> shadows::Shadow;
    begin_shadow(bucket) body shadows::NewShadow = PUT "buckets/{bucket}/shadow" -> shadows::Shadow;
    pace_shadow(bucket) body shadows::ShadowPace = POST "buckets/{bucket}/shadow" -> shadows::Shadow;
    abandon_shadow(bucket) = DELETE "buckets/{bucket}/shadow" -> shadows::Shadow;
    convert() query Continuation = POST "bundle" -> bundles::Conversion;
    ca_rotation() = GET "ca-rotation" -> authority::CaRotation;
    rotate_ca() body authority::NewCaRotation = POST "ca-rotation" -> authority::CaRotation;
    certificates() = GET "certificates" -> activity::Certificates;
    list_classes() = GET "classes" -> classes::Classes;
    set_class(class) query ChangeOptions body class_change::NewClass = PUT "classes/{class}" -> class_change::ClassPlan;
    remove_class(class) query ChangeOptions = DELETE "classes/{class}" -> class_change::ClassPlan;
    confirm_clock() body cluster::ClockConfirmation = POST "clock/confirm" -> cluster::ClockConfirmation;
    overview() = GET "cluster" -> cluster::Overview;
    cluster_trace() query ClusterTraceQuery = GET "cluster/trace" -> trace::ClusterTrace;
    remove_disk(disk) query LossConsent = DELETE "disks/{disk}" -> disks::ChangedDisk;
    drain_disk(disk) = POST "disks/{disk}/drain" -> disks::ChangedDisk;
    label_disk(disk) body disks::DiskLabel = PUT "disks/{disk}/kind" -> disks::ChangedDisk;
    take_disk_offline(disk) = POST "disks/{disk}/offline" -> disks::ChangedDisk;
    take_disk_online(disk) = POST "disks/{disk}/online" -> disks::ChangedDisk;
    measure_disk(disk) = POST "disks/{disk}/speedtest" -> speed::DiskSpeed;
    undrain_disk(disk) = POST "disks/{disk}/undrain" -> disks::ChangedDisk;
    preview_hardware() query LossConsent body preview::HardwareCommand = POST "hardware-preview" -> preview::HardwarePreview;
    heal_status() = GET "heal" -> work::HealStatus;
    lost_versions() query Continuation = GET "heal/lost" -> work::LostVersions;
    start_heal() = POST "heal/start" -> work::Ordered;
    stop_heal() = POST "heal/stop" -> work::Done;
    held() = GET "held" -> work::Held;
    import_identity() body imports::IdentityImport = POST "imports" -> imports::Imported;
    revoke_imported() body imports::SourceIdentities = POST "import-revocations" -> imports::Revoked;
    list_jobs() = GET "jobs" -> jobs::ClusterJobs;
    create_join_token() = POST "join-tokens" -> cluster::JoinToken;
    list_limits() = GET "limits" -> limits::RateLimits;
    set_limit(scope, name) body limits::RateLimitChange = PATCH "limits/{scope}/{name}" -> limits::RateLimit;
    delete_limit(scope, name) = DELETE "limits/{scope}/{name}" -> limits::RateLimit;
    master_key_status() = GET "master-key" -> master_key::MasterKeyStatus;
    rotate_master_key() body master_key::NewMasterKey = PUT "master-key" -> master_key::MasterKeyStatus;
    claim_store() = POST "metadata/claim" -> metadata::Claimed;
    confirm_metadata() body metadata::MetadataConfirmation = POST "metadata/confirm" -> metadata::Doubts;
    list_doubts() = GET "metadata/doubts" -> metadata::Doubts;
    create_metrics_token() = POST "metrics-tokens" -> cluster::MetricsToken;
    minio_volume_status() = GET "minio-volume" -> minio_volume::FreeStatus;
    free_minio_volume() body minio_volume::FreeVolume = POST "minio-volume/free" -> minio_volume::FreeStatus;
    own_node() = GET "node" -> speed::OwnNode;
    remove_node(node) query LossConsent = DELETE "nodes/{node}" -> disks::ChangedNode;
    add_disk(node) query LossConsent body disks::NewDisk = POST "nodes/{node}/disks" -> disks::ChangedDisk;
    drain_node(node) = POST "nodes/{node}/drain" -> disks::ChangedNode;
    measure_link(node, target) = POST "nodes/{node}/links/{target}/speedtest" -> speed::LinkSpeed;
    safe_to_stop(node) = GET "nodes/{node}/safe-to-stop" -> cluster::Safety;
    undrain_node(node) = POST "nodes/{node}/undrain" -> disks::ChangedNode;
    notify_status() = GET "notify" -> notify::NotifyTargets;
    discard_events(target) body notify::Discard = POST "notify/{target}/discard" -> notify::Discard;
    test_target(target) = POST "notify/{target}/test" -> notify::NotifyTest;
    own_permissions() = GET "permissions" -> permissions::Permissions;
    apply_plan() body plans::NewPlan = POST "plans" -> plans::PlanReport;
    rebalance_status() = GET "rebalance" -> work::RebalanceStatus;
    pause_rebalance() = POST "rebalance/pause" -> work::Done;
    resume_rebalance() = POST "rebalance/resume" -> work::Done;
    reclaim() query ReclaimScope = POST "reclaim" -> work::Reclaimed;
    reclaim_progress() = GET "reclaim/progress" -> work::Reclaimed;
    list_replications() query ReplicationScope = GET "replication" -> services::Replications;
    count_pools() = POST "rewrite/count" -> classes::Classes;
    set_rewrite_rate() body classes::RewriteRate = PUT "rewrite/rate" -> work::Done;
    rotate_root_secret() body root::NewRootSecret = PUT "root-secret" -> root::Rotation;
    scrub_status() = GET "scrub" -> work::ScrubStatus;
    start_scrub() = POST "scrub/start" -> work::Ordered;
    list_shadows() = GET "shadows" -> services::Shadows;
    table() = GET "table" -> cluster::Table;
    sweep_tier() body class_change::Sweep = POST "tiers/sweep" -> class_change::Swept;
    trace() query TraceQuery = GET "trace" -> trace::Trace;
    upgrade() = GET "upgrade" -> cluster::Upgrade;
    finish_upgrade() = POST "upgrade/finish" -> cluster::Upgrade;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_segment_and_one_value() {
        assert_eq!(measure_link(1, "a/b?c").path, "/admin/v2/nodes/1/links/a%2Fb%3Fc/speedtest");
        let page = BucketSelection { prefix: "a&b".to_owned(), after: None, limit: Some(5) };
        let mut parts = Vec::from_iter(list_buckets(&page).path.split(['?', '&']).map(str::to_owned));
        parts.sort();
        assert_eq!(parts, ["/admin/v2/buckets", "limit=5", "prefix=a%26b"]);
    }
}
