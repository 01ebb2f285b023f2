//! Imports the buckets, settings and identities of a volume into a store in memory.
//!
//! Only a store knows which of them it accepts. The rehearsal runs the code of the conversion, so both have the same
//! findings, and the operator learns of them before any object is copied.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use admin::Metrics;
use anyhow::Context;
use cli::{ConversionProgress, Scope};
use cluster::ClusterConfig;
use env::{Env, Pace, SimFiles, SimSpawn};
use https::Roots;
use jobs::Jobs;
use keyring::{KeyServiceConfig, Keyring, KeysConfig, MasterKeys, MissingKeys};
use minio_volume::{Finding, Findings, Volume};
use notify::Notifier;
use replication::Sites;
use s3::Frontend;
use shadow::MigrationSources;
use tracing::subscriber::NoSubscriber;

use super::{Adoption, Target};
use crate::config::{Config, forward_proxies};
use crate::hooks::signing_keys;
use crate::operators::{self, Services};
use crate::stack::{Stack, StackConfig, Work};

/// The only disk of the store in memory.
const DISK: &str = "/rehearsal";

/// The pace of a disk in memory.
struct Undelayed;

impl Pace for Undelayed {
    fn delay(&self, _name: &str) -> Option<Duration> {
        None
    }
}

impl Adoption {
    /// Returns the findings about settings and identities that a survey lacks, and passes each to `note`. Blocks.
    pub(super) fn rehearse(
        &self,
        volume: Volume,
        note: impl Fn(&Finding) + Send + Sync + 'static,
    ) -> anyhow::Result<Findings> {
        let files = SimFiles::new(0);
        files.mount(Path::new(DISK));
        let spawn = Arc::new(SimSpawn::new(self.env.clock.clone(), Arc::new(Undelayed)));
        let env = Env { files: Arc::new(files), spawn, ..self.env.clone() };
        let config = self.config_in_memory()?;
        // All tasks of the store run on this thread, and end with the runtime. Their log and metrics are discarded.
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(Box::pin(import(env, &config, volume, ConversionProgress::with_listener(note))))
        };
        let run = || metrics::with_local_recorder(&metrics::NoopRecorder, run);
        let findings = tracing::subscriber::with_default(NoSubscriber::new(), run);
        tracing::callsite::rebuild_interest_cache();
        findings.context("cannot test the settings and identities of the MinIO volume")
    }

    /// Returns the server's settings, without those that refer to files or to a Vault. Blocks.
    fn config_in_memory(&self) -> anyhow::Result<Config> {
        let named = keyring::local_keys(&self.env, self.config.keys.service.as_ref())?;
        let service = (!named.is_empty()).then_some(KeyServiceConfig::Keys(named));
        let mut config = Config::clone(&self.config);
        config.cluster = ClusterConfig::new(vec![DISK.into()]);
        config.volume.drives.clear();
        config.keys = KeysConfig { service, s3_key: None, lost_keys: Vec::new() };
        config.root.previous_secret = None;
        Ok(config)
    }
}

async fn import(env: Env, config: &Config, volume: Volume, progress: ConversionProgress) -> anyhow::Result<Findings> {
    let layers =
        StackConfig { cluster: config.cluster.clone(), store: config.store.clone(), memory: None, work: Work::None };
    let stack = Stack::open(env.clone(), layers).await?;
    let store = &stack.store;
    let keyring = Keyring::new(env.clone(), stack.cluster.clone(), &config.cluster);
    let master_keys = MasterKeys::unlock(&keyring, store, &config.keys, &[]).await?;
    let (pair, origin, directory) = keyring.root(&config.root_start()).await?;
    let directory = Arc::new(directory);
    let sites = Arc::new(Sites::new(env.clone(), store.clone(), directory.clone(), &[], s3::check_replicated_record));
    let backend = stack.backend(&env, &directory, &sites, &config.s3.limits);
    let frontend = Arc::new(Frontend::new(env.clone(), backend, config.internal_s3()));
    let (proxies, etags) = (forward_proxies(), config.shadow_etags);
    let services = Services {
        adoption: Adoption::new(&env, config),
        freeing: None,
        frontend: frontend.clone(),
        sites,
        migration_sources: MigrationSources::install(&env, store, directory.clone(), &[], proxies, etags),
        notifier: Arc::new(Notifier::new(&env, store.clone(), Vec::new(), &Roots::none(), &config.s3.region)),
        rotate_root: keyring::rotator(&Jobs::new(&env).group(), keyring, directory.clone(), origin),
        directory,
        missing_keys: MissingKeys::default(),
        master_keys,
        metrics: Metrics::detached(),
        certificates: None,
    };
    let state = operators::state(&env, &stack, config, services, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
    let admin = operators::routes(&frontend, state);
    let target = Target { env: &env, stack: &stack, s3: s3::router(frontend), admin, root: signing_keys(pair) };
    target.import(volume, &config.s3.region, Scope::Settings, Arc::new(progress)).await
}
