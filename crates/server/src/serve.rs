//! `stonecrop server`: wiring, signals and shutdown.
//!
//! Every background job of this crate is in one list ([`Tasks`]). The order of start determines the order of shutdown:
//!
//! 1. Work that resumes at the next start is dropped, such as replication and inventory reports.
//! 2. The listeners drain their requests.
//! 3. The records of those requests are flushed: access logs, audit events, traces and the last use of access keys.
//! 4. The delivery of events stops.
//! 5. The store closes.

#[cfg(test)]
#[path = "serve_tests.rs"]
mod tests;

use std::convert::Infallible;
use std::mem::ManuallyDrop;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use admin::{Local, Metrics, MetricsAccess};
use anyhow::Context;
use certificates::KeptCertificates;
use cli::exit;
use cluster::{Entry, LocalMetadata, NO_PARITY_WARNING};
use delivery::Delivery;
use env::{CountedFiles, Env};
use http::Extensions;
use http_server::Peer;
use identity::Directory;
use jobs::{Group, Jobs, Schedule};
use keyring::{KeyPair, Keyring, MasterKeys, MissingKeys, Origin, VaultWatch};
use provision::Plan;
use replication::Sites;
use s3::{Frontend, Limits};
use shadow::MigrationSources;
use tokio::net::TcpListener;

use crate::arguments::ServerArguments;
use crate::banner::{Banner, redundancy};
use crate::config::{Config, UnknownVariable};
use crate::descriptors::Descriptors;
use crate::first_classes::FirstClasses;
use crate::forming::wait_for_disks;
use crate::hooks::signing_keys;
use crate::memory::{Memory, System};
use crate::minio_volume::{Adoption, Discarded, Freeing, Stage, Target};
use crate::operators::{self, Services};
use crate::signals::Signals;
use crate::stack::{Stack, StackConfig, Work};
use crate::startup::{Startup, fail_checks};
use crate::tasks::Tasks;
use crate::{admin_pointer, authorities, browser, cors, logging, notifications, observers, supervisor};

/// Lifetime of the join token that the first start prints.
const TOKEN_VALIDITY: Duration = Duration::from_secs(24 * 3600);

/// Runs a server until a signal ends it.
pub(crate) fn run(arguments: &ServerArguments) -> anyhow::Result<ExitCode> {
    let env = Env::real().with_disk_deadlines();
    let mut config = Config::load(arguments, env.files.as_ref())?;
    config.cluster.record = config.store_record(env.files.as_ref());
    run_configured(env, &config)
}

/// Runs a server with validated settings.
pub(crate) fn run_configured(mut env: Env, config: &Config) -> anyhow::Result<ExitCode> {
    logging::start_queued(config.log.log_format, config.log.filter())?;
    config.minio.log();
    for UnknownVariable { name, similar } in &config.unknown_variables {
        tracing::warn!(variable = name.as_str(), similar = similar.as_deref(), "unknown environment variable ignored");
    }
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let files = CountedFiles::new(env.files.clone());
    let metrics = Metrics::install(files.counts());
    env.files = Arc::new(files);
    let resources = Resources {
        descriptors: Descriptors::share(env::raise_open_files(), config.cluster.disks.len()),
        memory: Memory::new(config.memory, System::read(), config.cluster.disks.len()),
    };
    // The Tokio runtime is never shut down, because after a refused start its tasks would panic over cancelled blocking
    // work.
    ManuallyDrop::new(runtime).block_on(async {
        // The handlers outlive a restart, so that a signal during it is not lost.
        let mut signals = Signals::install()?;
        // This handler also catches the first signal, which would be lost if `signals` did not exist yet.
        // It would keep an ephemeral server from deleting its directory.
        if !config.is_ephemeral {
            exit::end_on_second_interrupt()?;
        }
        let mut config = config.clone();
        loop {
            match serve(env.clone(), &mut signals, config.clone(), metrics.clone(), resources).await {
                Ok(End::Again) => {}
                Err(error) if adopt_role(&mut config, &error) => continue,
                end => return end.map(drop),
            }
            // A restart would choose other ports.
            anyhow::ensure!(!config.is_ephemeral, "writes to the temporary directory failed: check its free space");
            tracing::warn!("restarting from the stored state");
            // The cluster exists now, and `--init` would be refused.
            if let Some(node) = config.cluster.node.as_mut().filter(|node| node.entry == Entry::Init) {
                node.entry = Entry::Member { seeds: Vec::new() };
            }
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Gives a node without `--role` the role that its start has found, which may be recorded only in its metadata. Returns
/// whether the start failed for that reason.
fn adopt_role(config: &mut Config, error: &anyhow::Error) -> bool {
    match (error.downcast_ref(), &mut config.cluster.node) {
        (Some(cluster::Error::RoleChanged { existing, .. }), Some(node)) if !config.has_role => {
            tracing::info!(role = %existing, "starting with the role with which this node has joined");
            (node.role, config.has_role) = (*existing, true);
            true
        }
        _ => false,
    }
}

/// The resources that the server's components share.
#[derive(Clone, Copy)]
pub(crate) struct Resources {
    descriptors: Descriptors,
    memory: Memory,
}

impl Resources {
    /// Returns the limits of a client listener.
    pub(crate) fn limits(self) -> Limits {
        self.memory.limit_clients(Limits { http: self.descriptors.limits(), ..Limits::default() })
    }
}

/// The reason that a server shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// A signal ended the server.
    Asked,
    /// A signal ended the server before startup was complete.
    Interrupted,
    /// The server must restart to use disks that are available again, to wait for hung ones, to convert afresh, or to
    /// follow a take-over.
    Again,
}

/// The components of a node that must be stopped, however far its startup has come.
pub(crate) struct Started {
    pub(crate) tasks: Tasks,
    pub(crate) stack: Option<Stack>,
}

/// Runs a node until it ends or fails, and then stops everything that has started.
async fn serve(
    env: Env,
    signals: &mut Signals,
    mut config: Config,
    metrics: Metrics,
    resources: Resources,
) -> anyhow::Result<End> {
    // The certificates are read from the disks before the cluster opens them.
    config.cluster.follow_record(&env).await;
    if !config.is_ephemeral {
        crate::config::packaged::check(&env, &config).await?;
    }
    // The listeners start before the cluster, so the server supplies the node's registry.
    let jobs = config.cluster.jobs.get_or_insert_with(|| Jobs::new(&env)).clone();
    let mut started = Started { tasks: Tasks::new(jobs), stack: None };
    let files = env.files.clone();
    let missed_deadlines = files.missed_deadlines();
    let end = match config.cluster.role().stores_metadata() {
        true => run_node(env, &mut started, signals, config, metrics, resources).await,
        false => Box::pin(crate::storage_node::run(env, &mut started, signals, config, metrics, resources)).await,
    };
    let end = match end {
        Err(error) if error.is::<Discarded>() => {
            tracing::warn!("{error}");
            Ok(End::Again)
        }
        // Hung disks often respond again, and a start waits for them.
        Err(error) if started.stack.is_some() && missed_deadlines < files.missed_deadlines() => {
            tracing::error!(error = format!("{error:#}"), "the node has failed after a disk stopped responding");
            Ok(End::Again)
        }
        end => end,
    };
    let stopped = started.tasks.stop().await;
    let closed = match started.stack {
        // An interrupted start may lack a quorum, for which closing would wait. It has acknowledged no request.
        Some(stack) if !matches!(end, Ok(End::Interrupted)) => stack.close().await,
        _ => Ok(()),
    };
    if matches!(end, Ok(End::Asked)) {
        stopped?;
        closed?;
    } else if let Err(error) = closed {
        // The disks may be unwritable. A panic of a task is already logged, and must not prevent a restart.
        tracing::debug!(%error, "ignored an error while closing the storage");
    }
    if matches!(end, Ok(End::Asked | End::Again)) {
        tracing::info!("stopped");
    }
    end
}

/// Starts a node, and returns when it must stop. Records in `started` what the caller must stop, even on an error.
async fn run_node(
    env: Env,
    started: &mut Started,
    signals: &mut Signals,
    config: Config,
    metrics: Metrics,
    resources: Resources,
) -> anyhow::Result<End> {
    let Started { tasks, stack } = started;
    keep_metrics(tasks.group(), metrics.clone());
    let certificates =
        config.tls.as_ref().map(|tls| KeptCertificates::open(&env, tls, &config.cluster.disks)).transpose()?;
    let authorities = authorities::read(env.files.as_ref(), config.tls.as_ref().map(|tls| &tls.certificates))?;
    let acceptor = certificates.as_ref().map(|certificates| certificates.acceptor(&env)).transpose()?;
    // Bind first, so that a port conflict fails before a long recovery. Requests wait until the server is ready.
    let limits = resources.limits();
    let listener = bind(config.addresses.s3, "--address").await?;
    let admin_listener = match config.addresses.admin {
        Some(address) => Some(bind(address, "--admin-address").await?),
        None => None,
    };
    let address = listener.local_addr()?;
    let local_url = |address| supervisor::local_url(if acceptor.is_some() { "https" } else { "http" }, address);
    let admin_address = admin_listener.as_ref().map(TcpListener::local_addr).transpose()?;
    let (url, console) = (local_url(address), admin_address.map(local_url));
    let pointer = browser::pointer(&config, admin_listener.as_ref());
    if let Some(path) = &config.url_file {
        supervisor::write_url(path, &url);
    }
    let adoption = Adoption::new(&env, &config);
    let delays = || (&config.cluster.is_waiting, adoption.step.subscribe());
    let mut respond_early =
        |name, listener| Startup::begin(&env, tasks, name, listener, (&acceptor, &limits.http), delays());
    let startup = respond_early("s3-startup-listener", listener)?;
    let admin_startup = admin_listener.map(|listener| respond_early("admin-startup-listener", listener)).transpose()?;
    let opened = tokio::select! {
        opened = open(&env, stack, tasks, (&config, &adoption), &authorities, resources) => opened?,
        // Startup may wait for other nodes. A signal can safely interrupt it, because the next start resumes it.
        () = signals.end() => {
            tracing::info!("stopped before startup was complete");
            return Ok(End::Interrupted);
        }
    };
    let Opened {
        env,
        stack,
        directories,
        pair,
        origin,
        token,
        directory,
        keyring,
        master_keys,
        may_lack_keys,
        vault_watch,
        cors_origins,
        stage,
    } = opened;
    let notifier = notifications::start(&env, tasks, &config, &stack.store, &authorities).await?;
    let flushing = tasks.group();
    let observers =
        observers::start(&env, flushing, &config.observers, &stack.cluster, &directories, &authorities).await?;
    let logins = browser::logins(&env, &config, &authorities)?;
    let migration_sources = MigrationSources::install(
        &env,
        &stack.store,
        directory.clone(),
        &authorities,
        crate::config::forward_proxies(),
        config.shadow_etags,
    );
    let sites =
        Sites::new(env.clone(), stack.store.clone(), directory.clone(), &authorities, s3::check_replicated_record);
    let sites = Arc::new(sites.through(crate::config::forward_proxies()));
    let public_url = config.addresses.public_url.clone();
    let backend = stack.backend(&env, &directory, &sites, &limits);
    #[cfg(feature = "tables")]
    let catalog = backend.catalog.clone();
    let frontend = Frontend::new(
        env.clone(),
        backend,
        s3::Config {
            limits: limits.clone(),
            authorities,
            cors_origins,
            console: pointer,
            write_pause: adoption.write_pause.subscribe(),
            public_url,
            ..config.s3.clone()
        },
    );
    #[cfg(feature = "tables")]
    let frontend = frontend.with_entrance(iceberg_api::IcebergApi::new(env.clone(), catalog.clone(), &limits));
    let (store, cluster, region) = (stack.store.clone(), stack.cluster.clone(), config.s3.region.clone());
    let minio_admin = minio_admin::MinioAdmin::new(env.clone(), directory.clone(), store, cluster, region)
        .with_targets(config.s3.notification_targets.clone());
    let frontend = Arc::new(frontend.observed_by(observers).with_logins(logins.clone()).with_minio_admin(minio_admin));
    let missing_keys = MissingKeys::default();
    let freeing = Freeing::new(&adoption, stack);
    let services = Services {
        adoption: adoption.clone(),
        freeing: freeing.clone(),
        missing_keys: missing_keys.clone(),
        master_keys,
        frontend: frontend.clone(),
        sites: sites.clone(),
        directory: directory.clone(),
        migration_sources,
        notifier,
        rotate_root: keyring::rotator(flushing, keyring.clone(), directory.clone(), origin),
        metrics: metrics.clone(),
        certificates: certificates.as_ref(),
    };
    let state = operators::state(&env, stack, &config, services, address);
    let is_new_and_empty = stack.cluster.is_new() && matches!(stage, Stage::Ready);
    if let Stage::Converting(surveyed) = stage {
        let internal = s3::Config { limits: limits.clone(), ..config.internal_s3() };
        let internal = Arc::new(Frontend::new(env.clone(), stack.backend(&env, &directory, &sites, &limits), internal));
        let admin = operators::routes(&internal, state.clone());
        let target = Target { env: &env, stack, s3: s3::router(internal), admin, root: signing_keys(pair.clone()) };
        tokio::select! {
            converted = Box::pin(adoption.convert(target, surveyed)) => converted?,
            () = signals.end() => {
                tracing::info!("the next start resumes the conversion");
                return Ok(End::Asked);
            }
        }
        carry_out(&config.plan, &env, stack, &directory).await;
    }
    stack.start_rules();
    warn_of_public_buckets(&config.plan, &frontend).await;
    let commands = operators::routes(&frontend, state.clone());
    let console = console.filter(|_| !config.minio.disable_console);
    let commands = match console {
        Some(_) => browser::with_console(&env, &config, frontend.clone(), logins, commands, address),
        None => commands,
    };
    let credentials_file = keyring::file_of(&env, &directories, &pair);
    let local = Local {
        peer: |extensions: &Extensions| extensions.get().map(|peer: &Peer| peer.address.ip()),
        credentials: {
            let (env, cluster) = (env.clone(), stack.cluster.clone());
            let stored = credentials_file.is_some().then(|| pair.clone());
            Arc::new(move || Box::pin(keyring::current_file(env.clone(), cluster.clone(), stored.clone())))
        },
    };
    let access = if config.observers.has_public_metrics { MetricsAccess::Public } else { MetricsAccess::Token };
    let with_pause = |routes| {
        let (pause, frontend) = (adoption.write_pause.subscribe(), frontend.clone());
        let routes = fail_checks(routes, &["cluster"], move || pause.borrow().clone());
        fail_checks(routes, &["ready"], move || frontend.refusal().map(str::to_owned))
    };
    let admin = with_pause(admin::admin_routes(env.clone(), metrics.clone(), state.clone(), local, access));
    let admin =
        s3::with_conditions(frontend.clone(), admin_pointer::of_admin(admin, stack.cluster.id())).merge(commands);
    let admin_port = admin_address.map(|address| address.port());
    let health = admin_pointer::of_s3(with_pause(admin::health_routes(&stack.cluster)), stack.cluster.id(), admin_port);
    let pages = s3::with_conditions(frontend.clone(), admin::minio_routes(env.clone(), metrics, state.clone(), access))
        .merge(s3::with_cors(frontend.clone(), health));
    let router = s3::router(frontend.clone()).merge(pages);

    let warnings = stack.maintenance.deletion_warnings().await.unwrap_or_default();
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let status = stack.cluster.health_status().with_warnings([adoption.warnings(), warnings].concat());
    announce(
        &config,
        &url,
        &Banner {
            address,
            public_url: config.addresses.public_url.as_deref(),
            console,
            has_tls: acceptor.is_some(),
            certificate_file: certificates::store_generated(certificates.as_ref(), &env, &keyring).await,
            region: &config.s3.region,
            redundancy: redundancy(&stack.cluster.health(), &status.with_notes(&adoption.notes(&stack.cluster))),
            suggestion: stack.store.classes().suggested_command().filter(|_| !stack.store.classes().follows_hardware()),
            is_new_and_empty,
            credentials: &pair,
            origin,
            kept_in: credentials_file.map_or_else(|| "the other nodes".to_owned(), |file| file.display().to_string()),
            join: config
                .cluster
                .node
                .as_ref()
                .zip(token.as_deref())
                .map(|(node, token)| (node.address.as_str(), token)),
        },
    )?;

    tracing::info!(memory = resources.memory.total(), connections = limits.http.connections_max, "resource limits");
    note_uses(flushing, directory);
    let delivery = Delivery {
        env: env.clone(),
        store: stack.store.clone(),
        settings: frontend.settings(),
        region: config.s3.region.clone(),
        day: config.s3.lifecycle_day,
    };
    delivery.clone().start_logs(flushing, frontend.bucket_logs(), config.s3.bucket_log_delivery);
    crate::rate_limits::start(&env, tasks, &stack.cluster, &frontend.gate, config.s3.fair_queuing);
    if let Some(freeing) = freeing {
        freeing.start(tasks.group());
    }
    let listeners = tasks.group();
    startup.end(&env, listeners, "s3-listener", router);
    if let Some(startup) = admin_startup {
        startup.end(&env, listeners, "admin-listener", admin_pointer::explain_wrong_port(admin, &config));
    }
    crate::rate_limits::lift_at_shutdown(tasks, frontend.gate.clone());
    operators::keep_history(&env, tasks, &state);
    tasks.service("replication", |job| sites.run(job));
    #[cfg(feature = "tables")]
    {
        let group = tasks.group();
        catalog.start_purges(group);
        catalog.start_maintenance(group, tables::SWEEP_PASS_SIZE);
        catalog.start_metadata_tables(group, tables::Pacing::new(config.s3.lifecycle_day));
    }
    delivery.start_inventories(tasks.group());
    stack.store.shadows().start_sweep(tasks.group());
    missing_keys.start_search(tasks.group(), stack.store.clone(), may_lack_keys, vault_watch);
    if let Some(certificates) = certificates {
        tasks.service("certificates", |job| certificates.follow(env, job, keyring));
    }
    if !config.is_ephemeral {
        supervisor::ready(&url);
    }
    wait_for_end(&config, stack, &adoption, signals).await
}

/// Waits until the node must stop, and announces the shutdown unless the node restarts.
async fn wait_for_end(
    config: &Config,
    stack: &Stack,
    adoption: &Adoption,
    signals: &mut Signals,
) -> anyhow::Result<End> {
    let end = tokio::select! {
        () = signals.wait_for_end(&stack.maintenance) => Ok(End::Asked),
        failure = stack.cluster.failed() => match failure {
            cluster::Error::Removed { .. } => Err(failure.into()),
            _ => Err(failure).context("this node can no longer serve requests: restart it"),
        },
        Err(conflict) = Box::pin(adoption.watch(&stack.cluster)) => Err(conflict),
        () = stack.cluster.writable_again() => Ok(End::Again),
    };
    tracing::info!("shutting down: requests in progress may finish; Ctrl-C ends the process immediately");
    stack.store.events().end_listeners();
    if !matches!(end, Ok(End::Again)) && !config.is_ephemeral {
        supervisor::stopping();
        stack.cluster.announce_stop();
    }
    end
}

/// The components that serve requests, after startup has completed.
struct Opened<'a> {
    /// An environment with the cluster's clock, so that a wrong local clock does not lock clients out of one node.
    env: Env,
    stack: &'a Stack,
    /// The node's storage directories that are in service.
    directories: Vec<PathBuf>,
    pair: KeyPair,
    origin: Origin,
    /// The join token, created by the first start of a cluster.
    token: Option<String>,
    directory: Arc<Directory>,
    keyring: Keyring,
    master_keys: Arc<MasterKeys>,
    may_lack_keys: bool,
    vault_watch: Option<VaultWatch>,
    cors_origins: Vec<String>,
    stage: Stage,
}

/// Opens the store and the identities. The store is kept in `slot`, so that it is closed even if a later step fails.
async fn open<'a>(
    env: &Env,
    slot: &'a mut Option<Stack>,
    tasks: &mut Tasks,
    (config, adoption): (&Config, &Adoption),
    authorities: &[u8],
    resources: Resources,
) -> anyhow::Result<Opened<'a>> {
    let surveyed = Box::pin(adoption.prepare()).await?;
    let stack: &Stack = slot.insert(Stack::open(env.clone(), stack_config(config, resources)).await?);
    let _quorum_wait = stack.cluster.suspend_timeouts();
    let stage = Box::pin(adoption.stage(&stack.cluster, surveyed)).await?;
    let env = Env { clock: stack.cluster.clock(), files: LocalMetadata::of(&stack.cluster).files(), ..env.clone() };
    let keyring = Keyring::new(env.clone(), stack.cluster.clone(), &config.cluster);
    let master_keys = MasterKeys::unlock(&keyring, &stack.store, &config.keys, authorities).await?;
    master_keys.clone().start_resuming(tasks.group());
    let may_lack_keys = master_keys.may_lack_keys().await?;
    let vault_watch = VaultWatch::if_needed(&env, &stack.store).await;
    tier::S3Connector::install(&env, &stack.store, authorities, crate::config::forward_proxies());
    let (pair, origin, directory) = keyring.root(&config.root_start()).await?;
    let directories = keyring.directories();
    let token = match &config.cluster.node {
        Some(node) if node.entry == Entry::Init => Some(stack.cluster.create_join_token(TOKEN_VALIDITY).await?),
        _ => None,
    };
    let first_classes = FirstClasses::pending(config, stack).await?;
    let cors_origins = cors::origins(config, &stack.cluster).await?;
    if matches!(stage, Stage::Ready) {
        carry_out(&config.plan, &env, stack, &directory).await;
    }
    wait_for_disks(env.clock.as_ref(), config, &stack.cluster).await;
    if let Some(classes) = first_classes {
        classes.begin(tasks).await;
    }
    let directory = Arc::new(directory.with_cache_size(resources.memory.share(Directory::CACHE_SIZE_DEFAULT)));
    Ok(Opened {
        env,
        stack,
        directories,
        pair,
        origin,
        token,
        directory,
        keyring,
        master_keys,
        may_lack_keys,
        vault_watch,
        cors_origins,
        stage,
    })
}

/// Applies the provisioning plan. Failures are only logged, so that stored data is still served.
async fn carry_out(plan: &Plan, env: &Env, stack: &Stack, directory: &Directory) {
    let apply = async {
        let consensus = stack.cluster.consensus();
        let members = stack.cluster.staying_nodes(consensus.newest().view.as_ref())?;
        let by =
            identity::Applier { node: stack.cluster.node().0, members: members.iter().map(|node| node.0).collect() };
        anyhow::Ok(plan.carry_out(env, &stack.store, consensus, directory, by).await?)
    };
    match apply.await {
        Ok(left) => left.iter().for_each(|sentence| tracing::warn!("{sentence}")),
        Err(error) => tracing::error!("{error:#}: provisioning continues at the next start"),
    }
}

/// Warns of public buckets that the provisioning plan declares private. A plan revokes only access that a plan has
/// granted.
async fn warn_of_public_buckets(plan: &Plan, frontend: &Frontend) {
    for bucket in plan.private_buckets() {
        if frontend.openness(bucket).await.is_some_and(|(is_public, _)| is_public) {
            tracing::warn!(
                bucket,
                "the provisioning plan declares the bucket private, but it is public: revoke the access with \
                 `stonecrop public … none`"
            );
        }
    }
}

/// Interval at which metric samples are aggregated. Each sample uses memory until then.
const METRICS_PERIOD: Duration = Duration::from_secs(5);

/// Aggregates the metrics periodically, which bounds their memory even if they are never scraped.
pub(crate) fn keep_metrics(group: &Group, metrics: Metrics) {
    group.periodic("metrics", Schedule::every(METRICS_PERIOD), metrics, |metrics, _| {
        metrics.sum_up();
        Box::pin(std::future::ready(Ok::<(), Infallible>(())))
    });
}

pub(crate) async fn bind(address: SocketAddr, flag: &str) -> anyhow::Result<TcpListener> {
    let listening = TcpListener::bind(address).await;
    listening.with_context(|| format!("cannot listen on {address}, choose another address with {flag}"))
}

pub(crate) fn stack_config(config: &Config, resources: Resources) -> StackConfig {
    let mut cluster = config.cluster.clone();
    cluster.confirm_disks_without_parity = Some(confirm_at_start);
    cluster.waits_for_disks = true;
    cluster.query_threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(4));
    cluster.provenance = config.store.provenance;
    cluster.disk_files_max = resources.descriptors.disk_files_max;
    resources.memory.limit_cluster(&mut cluster);
    StackConfig { cluster, store: config.store.clone(), memory: Some(resources.memory), work: Work::Background }
}

/// Asks a person whether startup may add directories to a store without parity. The warning is already logged.
fn confirm_at_start() -> bool {
    logging::flush();
    cli::terminal::confirm_on_terminal(&format!("{NO_PARITY_WARNING} Add the new directories?")).is_ok()
}

/// Persists the last use of access keys periodically and at shutdown.
fn note_uses(group: &Group, directory: Arc<Directory>) {
    group.draining_service("key-last-use", |job, stop| async move {
        stop.run_until_cancelled(directory.keep_uses(&job)).await;
        directory.flush_uses().await;
    });
}

/// Prints the banner to standard output, for the user or script that started the server, and logs readiness.
fn announce(config: &Config, url: &str, banner: &Banner<'_>) -> anyhow::Result<()> {
    let generated = banner.origin == Origin::Generated;
    if config.is_ephemeral {
        crate::ephemeral::announce(config, banner, url)?;
    } else if !config.log.quiet || generated || banner.join.is_some() {
        logging::print_banner(&banner.text());
    }
    tracing::info!(address = %banner.address, redundancy = banner.redundancy, generated_credentials = generated, "ready");
    Ok(())
}
