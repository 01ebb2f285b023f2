//! [`Services`]: resolves service names to endpoints and credentials.
//!
//! `s3://` is the service that options, environment variables and `~/.aws` configure. By default it is the local
//! server, with the credentials from its storage directory. Other services have an alias, which is defined in
//! `MC_HOST_…`, in Stonecrop's alias file or in the configuration of `mc`.

mod alias_file;
mod aws_profile;
mod bare_names;
mod credential_process;
mod endpoint;
mod ini;
mod mc_aliases;
mod mc_config;
pub(crate) mod place;
mod role;
mod source;
mod tier_credentials;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use env::{Env, UserFiles};
use parking_lot::Mutex;
use s3_client::{Addressing, Endpoint, Keys, Service};

use crate::discovery::{Discovery, KeyDecoder};
use crate::{Error, Result};
use alias_file::AliasFile;
pub(crate) use endpoint::process_proxies;
pub(crate) use mc_config::read_mc_alias;
pub(crate) use source::MigrationSource;
pub(crate) use tier_credentials::read_tier;

/// The default address of the local server.
const OWN_SERVER: &str = "http://127.0.0.1:9000";

/// The default signing region.
pub(crate) const REGION: &str = "us-east-1";

/// The maximum size of a configuration file, in bytes.
const FILE_SIZE_MAX: u64 = 4 << 20;

/// The client configuration: the options and environment variables that define the service `s3://`.
#[derive(Clone, Default)]
pub(crate) struct ClientConfig {
    /// Environment variables.
    pub(crate) variables: BTreeMap<String, String>,
    /// The address or the alias of the S3 service that `s3://` paths refer to.
    pub(crate) endpoint: Option<String>,
    /// The signing region.
    pub(crate) region: Option<String>,
    /// The profile in `~/.aws` to use.
    pub(crate) profile: Option<String>,
    /// A PEM file of CA certificates that are trusted in addition to those of the system.
    pub(crate) ca_bundle: Option<PathBuf>,
    /// Whether any TLS certificate is accepted without verification.
    pub(crate) is_insecure: bool,
    /// Whether the program runs as `mc`, so that `MC_INSECURE` and the certificates of `mc` apply.
    pub(crate) is_mc: bool,
    /// Whether ETags are never treated as MD5 digests of the content.
    pub(crate) has_opaque_etags: bool,
    /// Whether requests to `s3://` paths are sent without credentials.
    pub(crate) is_anonymous: bool,
    /// Whether requests to paths with an alias are sent without the alias's credentials.
    pub(crate) has_anonymous_aliases: bool,
    /// The stored credentials of the local server, if this user can read them.
    pub(crate) kept: Option<Keys>,
    /// If set, a local server is asked for its credentials file before `kept` is used.
    pub(crate) key_decoder: Option<KeyDecoder>,
}

/// An alias: a short name for a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Alias {
    pub(crate) url: String,
    /// The credentials. Without them and without `profile`, requests are anonymous.
    pub(crate) keys: Option<Keys>,
    /// The signing region. The default is `us-east-1`.
    pub(crate) region: Option<String>,
    pub(crate) addressing: Addressing,
    /// The profile in `~/.aws` that supplies the credentials and settings that the alias lacks.
    pub(crate) profile: Option<String>,
}

/// Resolves `s3://` and aliases to S3 services, and caches their clients.
pub(crate) struct Services {
    env: Env,
    client_config: ClientConfig,
    /// The open clients by alias. The client for `s3://` has the empty name.
    open: Mutex<BTreeMap<String, Service>>,
}

impl ClientConfig {
    /// Returns an environment variable, unless it is empty.
    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the credentials in the variables `AWS_…`.
    fn keys(&self) -> Option<Keys> {
        Some(Keys {
            access_key: self.variable("AWS_ACCESS_KEY_ID")?.to_owned(),
            secret_key: self.variable("AWS_SECRET_ACCESS_KEY")?.to_owned(),
            session_token: self
                .variable("AWS_SESSION_TOKEN")
                .or(self.variable("AWS_SECURITY_TOKEN"))
                .map(str::to_owned),
        })
    }

    /// Returns the home directory. The default is `/`, because system services may have no `HOME`.
    fn home(&self) -> PathBuf {
        PathBuf::from(self.variable("HOME").unwrap_or("/"))
    }

    /// Returns Stonecrop's folder in an XDG base directory. `otherwise` is the default, relative to the home directory.
    pub(crate) fn folder(&self, variable: &str, otherwise: &str) -> PathBuf {
        let chosen = self.variable(variable).map(PathBuf::from).filter(|path| path.is_absolute());
        chosen.unwrap_or_else(|| self.home().join(otherwise)).join("stonecrop")
    }
}

impl Services {
    pub(crate) fn new(env: &Env, client_config: ClientConfig) -> Self {
        Self { env: env.clone(), client_config, open: Mutex::default() }
    }

    /// Returns the folder that records unfinished multipart uploads.
    pub(crate) fn upload_records(&self) -> PathBuf {
        self.client_config.folder("XDG_STATE_HOME", ".local/state").join("uploads")
    }

    /// Returns Stonecrop's alias file.
    pub(crate) fn alias_file(&self) -> AliasFile {
        AliasFile::new(&self.client_config.folder("XDG_CONFIG_HOME", ".config"))
    }

    /// Returns the client of the service that `s3://` paths refer to.
    ///
    /// # Errors
    ///
    /// Fails if credentials are missing or a configuration file is invalid.
    pub(crate) fn main(&self) -> Result<Service> {
        self.open("", || self.main_alias().map(Some))?
            .ok_or(Error::Usage("the default service (s3://) is not configured"))
    }

    /// Returns the service with the alias `name`, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if an alias file is invalid.
    pub(crate) fn named(&self, name: &str) -> Result<Option<Service>> {
        // Paths such as `/photos` and `./photos` cannot be aliases, so no file has to be read.
        if !is_alias(name) {
            return Ok(None);
        }
        self.open(name, || {
            let Some((alias, _)) = self.aliases()?.remove(name) else { return Ok(None) };
            Ok(Some(if self.client_config.has_anonymous_aliases {
                Alias { keys: None, profile: None, ..alias }
            } else {
                alias
            }))
        })
    }

    /// Returns all aliases, each with the place that defines it. Environment variables take precedence over Stonecrop's
    /// alias file, which takes precedence over that of `mc`.
    pub(crate) fn aliases(&self) -> Result<BTreeMap<String, (Alias, String)>> {
        let mut all = BTreeMap::new();
        let (path, aliases) = mc_config::read(&self.client_config)?;
        all.extend(aliases.into_iter().map(|(name, alias)| (name, (alias, path.display().to_string()))));
        let file = self.alias_file();
        let mut own = file.read()?;
        own.retain(|name, _| !(self.has_own_mc_folder() && all.contains_key(name)));
        all.extend(own.into_iter().map(|(name, alias)| (name, (alias, file.path.display().to_string()))));
        for (variable, value) in &self.client_config.variables {
            if let Some((name, alias)) = variable.strip_prefix("MC_HOST_").zip(mc_config::read_host(value)) {
                all.insert(name.to_owned(), (alias, variable.clone()));
            }
        }
        Ok(all)
    }

    /// Changes the endpoint of the service of `place`, for the locations that are parsed afterwards.
    pub(crate) fn adjust(&self, place: &place::Remote, change: impl FnOnce(Endpoint) -> Endpoint) {
        let name = place.start.trim_start_matches("s3://").trim_end_matches('/');
        self.open.lock().insert(name.to_owned(), Service::new(&self.env, change(place.service.endpoint().clone())));
    }

    fn open(&self, name: &str, find: impl FnOnce() -> Result<Option<Alias>>) -> Result<Option<Service>> {
        if let Some(service) = self.open.lock().get(name) {
            return Ok(Some(service.clone()));
        }
        let Some(alias) = find()? else { return Ok(None) };
        let service = Service::new(&self.env, self.endpoint(&alias)?);
        self.open.lock().insert(name.to_owned(), service.clone());
        Ok(Some(service))
    }

    /// Returns whether the program runs as `mc`.
    pub(crate) fn is_mc(&self) -> bool {
        self.client_config.is_mc
    }

    /// Returns the alias `name`, which must exist.
    pub(crate) fn alias(&self, name: &str) -> Result<Alias> {
        let alias = self.aliases()?.remove(name).map(|(alias, _)| alias);
        alias.ok_or_else(|| Error::NoAlias { name: name.to_owned(), path: self.alias_file().path })
    }

    /// Returns the name of the profile that a flag or a variable selects.
    pub(crate) fn profile_name(&self) -> Option<&str> {
        let config = &self.client_config;
        config.profile.as_deref().or(config.variable("AWS_PROFILE")).or(config.variable("AWS_DEFAULT_PROFILE"))
    }

    /// Returns the address of `s3://`, unless it is the default.
    pub(crate) fn configured_url(&self) -> Result<Option<String>> {
        let config = &self.client_config;
        match config
            .endpoint
            .as_deref()
            .or(config.variable("AWS_ENDPOINT_URL_S3"))
            .or(config.variable("AWS_ENDPOINT_URL"))
        {
            Some(url) => Ok(Some(url.to_owned())),
            None => Ok(aws_profile::read(config, self.profile_name())?.endpoint()),
        }
    }

    /// Resolves `s3://` from options, environment variables and `~/.aws`.
    pub(crate) fn main_alias(&self) -> Result<Alias> {
        let client_config = &self.client_config;
        if let Some(name) = client_config.endpoint.as_deref().filter(|name| is_alias(name)) {
            let mut alias = self.alias(name)?;
            if client_config.is_anonymous || client_config.profile.is_some() {
                (alias.keys, alias.profile) =
                    (None, client_config.profile.clone().filter(|_| !client_config.is_anonymous));
            }
            return Ok(Alias { region: client_config.region.clone().or(alias.region), ..alias });
        }
        let variable = |names: &[&str]| names.iter().find_map(|name| client_config.variable(name)).map(str::to_owned);
        let (profile, url) = (aws_profile::read(client_config, self.profile_name())?, self.configured_url()?);
        let region = client_config.region.clone().or_else(|| variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = region.or(profile.get("region"));
        let is_own_server = url.as_deref().is_none_or(is_on_this_machine);
        let kept = client_config.kept.clone().filter(|_| is_own_server && !client_config.is_anonymous);
        let address = url.clone().unwrap_or_else(|| OWN_SERVER.to_owned());
        let reported = || {
            let decoder = client_config.key_decoder.filter(|_| is_own_server)?;
            block_on(Discovery { env: &self.env, services: self }.root_keys_of_s3(&address, decoder))
        };
        // A directory such as `./data` may belong to another server than the one at this address.
        let is_explicit = |keys: &Keys| client_config.variable("STONECROP_ACCESS_KEY") == Some(&keys.access_key);
        let kept = || kept.clone().map(|keys| if is_explicit(&keys) { keys } else { reported().unwrap_or(keys) });
        // The credentials that take precedence over the profile.
        let preferred = match client_config.profile {
            Some(_) => None,
            // A profile without an endpoint has credentials for Amazon S3, not for the local server.
            None if url.is_none() => client_config.keys().or_else(kept),
            None => client_config.keys(),
        };
        let (url, addressing) = (address.clone(), profile.addressing(client_config)?);
        if client_config.is_anonymous {
            return Ok(Alias { url, region, addressing, ..Alias::default() });
        }
        let keys = if profile.has_provider() {
            preferred
        } else {
            let keys = preferred.or(profile.keys()).or_else(|| client_config.profile.is_none().then(kept)?);
            let keys = keys.or_else(|| self.profile_name().is_none().then(reported)?);
            Some(keys.ok_or_else(|| Error::NoCredentials { endpoint: url.clone() })?)
        };
        Ok(Alias { url, keys, region, addressing, profile: Some(profile.name).filter(|name| !name.is_empty()) })
    }
}

/// Returns whether `name` is a valid alias. As in `mc`, that is a letter followed by letters, digits, `-` and `_`.
pub(crate) fn is_alias(name: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_allowed)
}

/// Returns whether the host of `url` is a loopback address.
pub(crate) fn is_on_this_machine(url: &str) -> bool {
    url.parse::<http::Uri>().is_ok_and(|url| url.host().is_some_and(https::is_loopback))
}

/// Waits for a request while a name is resolved. The calling thread must belong to a multi-threaded runtime.
fn block_on<T>(request: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(request))
}

/// Reads a small file. Returns `None` if it does not exist.
fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    let file = match UserFiles.open(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        opened => opened.map_err(Error::file("read", path))?,
    };
    let mut bytes = Vec::new();
    file.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes).map_err(Error::file("read", path))?;
    if FILE_SIZE_MAX < bytes.len() as u64 {
        return Err(settings_error(path, &"the file is too large for a configuration file"));
    }
    Ok(Some(bytes))
}

/// Reads a small text file and detects its encoding. Returns `None` if it does not exist.
fn read_text(path: &Path) -> Result<Option<String>> {
    let Some(bytes) = read(path)? else { return Ok(None) };
    let text = s3_wire::read_text(&bytes).ok_or_else(|| settings_error(path, &"the file is not a text file"))?;
    Ok(Some(text.into_owned()))
}

/// Returns the number of the line of `text` that contains the byte at `offset`, counted from 1.
fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

fn settings_error(path: &Path, reason: &dyn std::fmt::Display) -> Error {
    Error::Settings { path: path.to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests;
