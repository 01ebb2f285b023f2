//! The server of a storage node, which has no identities, no keys and no S3 front end (decision 0121).

use std::sync::Arc;

use admin::Metrics;
use anyhow::{Context, ensure};
use axum::Router;
use certificates::{CertificateSource, KeptCertificates};
use cluster::DiskRecorder;
use env::Env;
use keyring::Keyring;
use tokio::sync::watch;

use crate::config::Config;
use crate::serve::{End, Resources, Started, bind, keep_metrics, stack_config};
use crate::signals::Signals;
use crate::stack::Stack;
use crate::startup::Startup;
use crate::{logging, supervisor};

/// Starts a storage node, and returns when it must stop. Records in `started` what the caller must stop.
pub(crate) async fn run(
    env: Env,
    Started { tasks, stack }: &mut Started,
    signals: &mut Signals,
    config: Config,
    metrics: Metrics,
    resources: Resources,
) -> anyhow::Result<End> {
    ensure!(config.volume.drives.is_empty(), "a storage node cannot take over MinIO's drives: use the role all");
    ensure!(
        config.tls.as_ref().is_none_or(|tls| matches!(tls.certificates, CertificateSource::Files(_))),
        "a storage node cannot obtain a certificate: give it certificate files, or turn TLS off for its health checks"
    );
    keep_metrics(tasks.group(), metrics.clone());
    let certificates =
        config.tls.as_ref().map(|tls| KeptCertificates::open(&env, tls, &config.cluster.disks)).transpose()?;
    let acceptor = certificates.as_ref().map(|certificates| certificates.acceptor(&env)).transpose()?;
    let listener = bind(config.addresses.s3, "--address").await?;
    let admin_listener = match config.addresses.admin {
        Some(address) => Some(bind(address, "--admin-address").await?),
        None => None,
    };
    let address = listener.local_addr()?;
    let url = supervisor::local_url(if acceptor.is_some() { "https" } else { "http" }, address);
    if let Some(path) = &config.url_file {
        supervisor::write_url(path, &url);
    }
    let (limits, step) = (resources.limits().http, watch::Sender::new(None));
    let mut respond_early = |name, listener| {
        Startup::begin(
            &env,
            tasks,
            name,
            listener,
            (&acceptor, &limits),
            (&config.cluster.is_waiting, step.subscribe()),
        )
    };
    let startup = respond_early("s3-startup-listener", listener)?;
    let admin_startup = admin_listener.map(|listener| respond_early("admin-startup-listener", listener)).transpose()?;
    let stack: &Stack = tokio::select! {
        opened = Stack::open(env.clone(), stack_config(&config, resources)) => stack.insert(opened?),
        () = signals.end() => {
            tracing::info!("stopped before startup was complete");
            return Ok(End::Interrupted);
        }
    };
    let cluster: &Arc<_> = &stack.cluster;
    DiskRecorder::default().start(tasks.group(), cluster.clone());
    admin::share_jobs(cluster);
    let (listeners, routes): (_, Router) = (tasks.group(), admin::storage_routes(cluster));
    startup.end(&env, listeners, "s3-listener", routes.clone());
    if let Some(startup) = admin_startup {
        let own = config.cluster.node.as_ref().map(|node| node.address.clone()).unwrap_or_default();
        let page = admin::storage_metrics(env.clone(), metrics, cluster.clone(), stack.maintenance.clone(), own);
        startup.end(&env, listeners, "admin-listener", routes.merge(page));
    }
    if let Some(certificates) = certificates {
        let keyring = Keyring::new(env.clone(), cluster.clone(), &config.cluster);
        tasks.service("certificates", |job| certificates.follow(env, job, keyring));
    }
    let (node, disks) = (cluster.node().0, cluster.topology().local_disks().count());
    if !config.log.quiet {
        logging::print_banner(&format!(
            "Storage node {node} is ready. Disks in service: {disks}. Health checks: {url}\n\
             It serves no clients, so settings for S3, the console, identities and keys have no effect here.\n"
        ));
    }
    tracing::info!(%address, node, disks, role = "storage", "ready");
    supervisor::ready(&url);
    let end = tokio::select! {
        () = signals.wait_for_end(&stack.maintenance) => Ok(End::Asked),
        failure = cluster.failed() => Err(failure).context("this storage node has stopped, and has kept its shards"),
        () = cluster.writable_again() => return Ok(End::Again),
    };
    supervisor::stopping();
    cluster.announce_stop();
    end
}
