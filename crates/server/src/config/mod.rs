//! The settings of `stonecrop server`, validated once. Flags and environment variables take precedence over the
//! configuration file, which takes precedence over the defaults.
//!
//! Each group of settings has a file here, and a heading in `--help` and in the generated `docs/reference/settings.md`.
//! The group's struct declares the settings: a field is a flag, its comment is the help text, and its name is the key
//! in the file. The group's `check` validates the values, applies defaults and builds the configuration of the
//! component.

mod background;
mod basic;
mod clients;
mod encryption;
mod ephemeral;
mod error;
mod file;
mod first_start;
mod log;
mod login;
mod machines;
mod memory;
mod minio;
mod minio_classes;
pub(crate) mod minio_flags;
mod minio_groups;
mod minio_protection;
mod minio_services;
mod minio_targets;
mod nodes;
mod observers;
pub(crate) mod origins;
pub(crate) mod packaged;
pub(crate) mod ranges;
mod root;
pub(crate) mod state;
mod targets;
mod tls;
mod variables;
mod volume;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use certificates::TlsConfig;
use clap::{Args, Command, FromArgMatches};
use cluster::ClusterConfig;
use env::{Files, read_text};
use keyring::{KeysConfig, RootConfig, RootStart};
use provision::Plan;
use store::StoreConfig;

use crate::arguments::ServerArguments;
use crate::memory::MemoryBounds;
use background::BackgroundSettings;
use basic::BasicSettings;
use clients::ClientSettings;
use encryption::EncryptionSettings;
use first_start::FirstStartSettings;
use log::LogSettings;
use memory::MemorySettings;
use nodes::NodeSettings;
use observers::ObserverSettings;
use root::RootSettings;
use tls::TlsSettings;

pub(crate) use basic::Addresses;
pub(crate) use error::Error;
pub(crate) use first_start::read_plan_secrets;
pub(crate) use log::LogFormat;
pub(crate) use login::LoginConfig;
pub(crate) use minio::MinioVariables;
pub(crate) use minio_classes::MinioClasses;
pub(crate) use observers::ObserversConfig;
pub(crate) use variables::UnknownVariable;

/// All server settings as they were given, before validation, group by group.
#[derive(Debug, Default, Args)]
pub(crate) struct Settings {
    #[command(flatten)]
    basic: BasicSettings,
    #[command(flatten)]
    clients: ClientSettings,
    #[command(flatten)]
    tls: TlsSettings,
    #[command(flatten)]
    memory: MemorySettings,
    #[command(flatten)]
    background: BackgroundSettings,
    #[command(flatten)]
    nodes: NodeSettings,
    #[command(flatten)]
    encryption: EncryptionSettings,
    #[command(flatten)]
    log: LogSettings,
    #[command(flatten)]
    observers: ObserverSettings,
    #[command(flatten)]
    targets: targets::TargetSettings,
    #[command(flatten)]
    login: login::LoginSettings,
    #[command(flatten)]
    root: RootSettings,
    #[command(flatten)]
    first_start: FirstStartSettings,
    #[command(flatten)]
    volume: volume::VolumeSettings,
}

/// The validated configuration of `stonecrop server`.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    /// Whether the server was started with `--ephemeral`.
    pub(crate) is_ephemeral: bool,
    pub(crate) addresses: Addresses,
    /// The file to which the S3 URL is written.
    pub(crate) url_file: Option<PathBuf>,
    /// The directories of the command. For a MinIO volume, `cluster` has their subdirectories.
    named_directories: Vec<PathBuf>,
    pub(crate) cluster: ClusterConfig,
    pub(crate) volume: volume::VolumeConfig,
    pub(crate) store: StoreConfig,
    pub(crate) s3: s3::Config,
    /// Whether the origins in `s3` are the operator's choice. Otherwise the store's default applies.
    pub(crate) has_cors_origins: bool,
    /// Whether the role in `cluster` is more than the default for a new node.
    pub(crate) has_role: bool,
    /// The kind of ETags that the migration sources of shadow buckets return.
    pub(crate) shadow_etags: s3_client::ETags,
    /// The TLS configuration for clients. `None` serves plain HTTP.
    pub(crate) tls: Option<TlsConfig>,
    pub(crate) memory: MemoryBounds,
    pub(crate) keys: KeysConfig,
    pub(crate) root: RootConfig,
    pub(crate) log: LogSettings,
    pub(crate) observers: ObserversConfig,
    pub(crate) targets: Vec<notify::Target>,
    pub(crate) login: LoginConfig,
    /// The buckets and identities to provision.
    pub(crate) plan: Plan,
    /// The result of reading MinIO's environment variables. It is logged once logging has started.
    pub(crate) minio: MinioVariables,
    /// The environment variables that the server ignores. They are logged as warnings once logging has started.
    pub(crate) unknown_variables: Vec<UnknownVariable>,
}

impl Config {
    /// Merges `arguments` over the configuration file they name and checks everything.
    pub(crate) fn load(arguments: &ServerArguments, files: &dyn Files) -> Result<Self, Error> {
        let unknown_variables = variables::check(environment().keys())?;
        let checked =
            Settings::load(arguments, files).and_then(|(settings, minio)| Ok((settings.check(files)?, minio)));
        let (mut config, minio) = checked.inspect_err(|_| unknown_variables.iter().for_each(UnknownVariable::print))?;
        // This search bypasses `files`, so it would wait for a hung disk without a deadline.
        let mut responsive = config.cluster.disks.iter().filter(|disk| !files.watch(disk).is_missed());
        if let Some(directory) = responsive.find_map(|disk| crate::ephemeral::enclosing_directory(disk)) {
            return Err(Error::EphemeralDisk { directory });
        }
        config.cluster.parity = minio.classes.standard_parity.filter(|_| config.cluster.profile.is_none());
        Ok(Self { minio, unknown_variables, ..config })
    }

    /// Returns the settings of an S3 front end that only this process uses.
    pub(crate) fn internal_s3(&self) -> s3::Config {
        s3::Config { is_internal: true, domains: Vec::new(), website_domains: Vec::new(), ..self.s3.clone() }
    }

    /// Returns the settings from which the keyring chooses the root credentials.
    pub(crate) fn root_start(&self) -> RootStart<'_> {
        let show_key = |account: &str, access_key: &str, secret_key: &str| {
            let account = cli::terminal::plain(account);
            let line = format!("New root key of the account {account}, shown only once: {access_key} {secret_key}\n");
            cli::terminal::print(&line);
        };
        let (is_from_minio, lost_keys) = (self.minio.give_credentials, &self.keys.lost_keys);
        RootStart { root: &self.root, is_from_minio, lost_keys, show_key }
    }
}

impl Settings {
    /// Returns the names of all settings, which are also the keys of the configuration file.
    fn names() -> Vec<String> {
        let command = Self::augment_args(Command::new("server"));
        command.get_arguments().map(|argument| argument.get_id().to_string()).collect()
    }

    fn load(arguments: &ServerArguments, files: &dyn Files) -> Result<(Self, MinioVariables), Error> {
        let (mut settings, filed) = match &arguments.config {
            Some(path) => file::read(path, files)?,
            None => Default::default(),
        };
        settings.update_from_arg_matches(&arguments.given)?;
        let is_set = |id: &str| filed.contains(id) || arguments.given.contains_id(id);
        let environment = environment();
        let in_options = |id: &str| minio::names_flag(&environment, id);
        minio_protection::check(&environment, |id| is_set(id) || in_options(id))?;
        let mut minio = minio::fill(&mut settings, &environment, is_set)?;
        minio_services::fill(&mut settings, &environment, |id| is_set(id) || in_options(id), files, &mut minio)?;
        let key_names = origins::key_names(&arguments.given, |id| filed.contains(id));
        settings.root.names = key_names.or_else(|| origins::minio_key_names(&environment)).unwrap_or_default();
        minio.unknown.extend(arguments.ignored_flags.clone());
        minio.certificates = std::env::home_dir().and_then(|home| settings.tls.use_those_of_minio(&home, files));
        Ok((settings, minio))
    }

    fn check(mut self, files: &dyn Files) -> Result<Config, Error> {
        let machines = self.basic.take_own_disks()?;
        let needs_tls = machines.as_ref().is_some_and(|machines| machines.has_https);
        if let Some(machines) = machines {
            let root = self.root.clone().check(files)?.credentials;
            self.nodes.gather(machines, root.as_ref())?;
        }
        let (mut store, mut s3) = (StoreConfig::default(), s3::Config::default());
        let mut cluster = ClusterConfig::new(Vec::new());
        let has_role = self.nodes.has_role();
        // Conflicts between settings are reported before invalid values.
        cluster.node = self.nodes.check(files)?;
        let keys = self.encryption.check()?;
        let url_file = self.basic.url_file.take();
        let addresses = self.basic.check(&mut cluster, files)?;
        let named_directories = cluster.disks.clone();
        let volume = self.volume.check(&mut cluster, files)?;
        let has_cors_origins = self.clients.has_cors_origins();
        self.clients.check(&mut s3)?;
        let tls = self.tls.check()?;
        if needs_tls && tls.is_none() {
            return Err(Error::Together(
                "disks with https:// URLs need a certificate: set --certs-dir or --tls-cert, or use http:// URLs to \
                 serve plain HTTP",
            ));
        }
        let memory = self.memory.check()?;
        let shadow_etags = self.background.shadow_etags();
        self.background.check(&mut store, &mut s3)?;
        let root = self.root.check(files)?;
        if root.lone_secret.is_some() && cluster.disks.iter().all(|disk| matches!(files.exists(disk), Ok(false))) {
            return Err(keyring::IncompleteKeyPair { names: root.names }.into());
        }
        let targets = self.targets.check(&mut store, &mut s3)?;
        let plan = self.first_start.check(files, s3.lifecycle_day)?;
        Ok(Config {
            is_ephemeral: false,
            addresses,
            url_file,
            named_directories,
            cluster,
            volume,
            store,
            s3,
            has_cors_origins,
            has_role,
            shadow_etags,
            tls,
            memory,
            keys,
            root,
            log: self.log,
            observers: self.observers.check(files)?,
            login: self.login.check(files)?,
            targets,
            plan,
            minio: MinioVariables::default(),
            unknown_variables: Vec::new(),
        })
    }
}

/// The environment variables of this process, except those that are not UTF-8.
fn environment() -> BTreeMap<String, String> {
    let text = |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
    std::env::vars_os().filter_map(text).collect()
}

/// Returns the proxies for connections to other stores.
pub(crate) fn forward_proxies() -> https::Proxies {
    https::Proxies::from_variables(&environment())
}

/// Returns the secret `given`, or else the trimmed content of the file at `path`.
fn secret(files: &dyn Files, given: Option<String>, path: Option<PathBuf>) -> Result<Option<String>, Error> {
    let Some(path) = path.filter(|_| given.is_none()) else { return Ok(given) };
    let text = read_text(files, &path).map_err(|error| Error::File(error.into()))?;
    Ok(Some(text.trim_start_matches('\u{feff}').trim().to_owned()))
}

fn whole_number(text: &str) -> Result<u32, &'static str> {
    text.parse().map_err(|_| "a whole number is expected")
}

#[cfg(test)]
mod tests;
