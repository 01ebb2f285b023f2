//! Connects the admin API to the services of a running node.

use std::net::SocketAddr;
use std::sync::Arc;

use admin::{AdminState, Metrics};
use axum::Router;
use certificates::KeptCertificates;
use env::Env;
use futures_util::FutureExt;
use identity::Directory;
use keyring::{MasterKeys, MissingKeys, RootRotator};
use replication::Sites;
use s3::Frontend;
use shadow::MigrationSources;

use crate::config::Config;
use crate::minio_volume::{Adoption, Freeing};
use crate::service_reports::{BACKUP_AGE_DEFAULT, Reports};
use crate::stack::Stack;
use crate::tasks::Tasks;
use crate::trace;
use crate::warnings::Warnings;

/// The services above the store that the admin API uses.
pub(crate) struct Services<'a> {
    pub(crate) adoption: Adoption,
    pub(crate) freeing: Option<Arc<Freeing>>,
    pub(crate) frontend: Arc<Frontend>,
    pub(crate) sites: Arc<Sites>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) migration_sources: Arc<MigrationSources>,
    pub(crate) notifier: Arc<notify::Notifier>,
    pub(crate) rotate_root: RootRotator,
    pub(crate) missing_keys: MissingKeys,
    pub(crate) master_keys: Arc<MasterKeys>,
    pub(crate) metrics: Metrics,
    pub(crate) certificates: Option<&'a KeptCertificates>,
}

/// Returns the state of the admin API of a node that serves S3 at `s3_address`.
pub(crate) fn state(
    env: &Env,
    stack: &Stack,
    config: &Config,
    services: Services<'_>,
    s3_address: SocketAddr,
) -> AdminState {
    let Services {
        adoption,
        freeing,
        frontend,
        sites,
        directory,
        migration_sources,
        notifier,
        rotate_root,
        missing_keys,
        master_keys,
        metrics,
        certificates,
    } = services;
    let (cluster, store, maintenance) = (stack.cluster.clone(), stack.store.clone(), stack.maintenance.clone());
    let trace = trace::reader(cluster.node().0, frontend.trace());
    let backup_age_max = config.store.backup_age_max.unwrap_or(BACKUP_AGE_DEFAULT);
    let reports =
        Reports { store: store.clone(), sites: sites.clone(), maintenance: maintenance.clone(), backup_age_max };
    let warnings = Warnings {
        adoption: adoption.clone(),
        frontend: frontend.clone(),
        sites,
        notifier: notifier.clone(),
        maintenance: maintenance.clone(),
        missing_keys,
        master_keys: master_keys.clone(),
        directory: directory.clone(),
        backup_age_max: config.store.backup_age_max,
    };
    let gate = frontend.gate.clone();
    let is_public = Arc::new(move |bucket: String| {
        let frontend = frontend.clone();
        async move { frontend.openness(&bucket).await }.boxed()
    });
    AdminState {
        env: env.clone(),
        cluster,
        store,
        migration_sources,
        notifier,
        maintenance,
        directory,
        gate,
        trace,
        history: Arc::new(admin::History::new(metrics)),
        certificates: certificates::reader(certificates),
        master_keys,
        minio_volume: freeing.map(|freeing| freeing as Arc<dyn admin::MinioVolumeAdmin>),
        is_public,
        lifecycle_day: config.s3.lifecycle_day,
        rotate_root,
        warnings: Arc::new(move || warnings.clone().find().boxed()),
        notes: {
            let cluster = stack.cluster.clone();
            Arc::new(move || adoption.notes(&cluster))
        },
        reports: Arc::new(reports),
        s3_address,
        named_directories: stack.named_directories.clone(),
    }
}

/// Starts the tasks that record the activity of the last hour and the history of the disks, and shares the activity
/// with other nodes.
pub(crate) fn keep_history(env: &Env, tasks: &mut Tasks, state: &AdminState) {
    let (clock, AdminState { history, cluster, .. }) = (env.clock.clone(), state.clone());
    admin::share_activity(state);
    cluster::DiskRecorder::default().start(tasks.group(), cluster.clone());
    tasks.service("activity", |_| async move { history.record(clock.as_ref(), &cluster).await });
}

/// Returns the routes of the admin API, of its earlier version, and of IAM for commands such as `stonecrop admin user`.
pub(crate) fn routes(frontend: &Arc<Frontend>, state: AdminState) -> Router {
    let commands = s3::signed(frontend.clone(), admin::command_routes(state.clone()));
    let refuse = |error: &s3::Error| admin::refuse(error.code().status(), error.code().as_str(), error.message());
    let routes = s3::signed_whole(frontend.clone(), admin::api_routes(state), refuse).merge(commands);
    let routes = s3::with_conditions(frontend.clone(), routes);
    s3::observed(frontend.clone(), routes).merge(s3::iam_router(frontend.clone()))
}
