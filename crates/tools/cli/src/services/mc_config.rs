//! Settings of `mc`: the aliases in `MC_HOST_…` and `~/.mc/config.json`, and the certificates that it trusts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use env::UserFiles;
use s3_client::{Endpoint, Keys};
use serde::Deserialize;

use super::{Alias, ClientConfig, read_text, settings_error};
use crate::Result;

#[derive(Deserialize)]
struct Config {
    /// The aliases in the configuration of `mc`. Older versions of `mc` call this field `hosts`.
    #[serde(default, alias = "hosts")]
    aliases: BTreeMap<String, Host>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Host {
    url: String,
    #[serde(default)]
    access_key: String,
    #[serde(default)]
    secret_key: String,
    #[serde(default)]
    session_token: Option<String>,
    region: Option<String>,
    /// The addressing style. Older versions of `mc` write `lookup` instead.
    path: Option<String>,
    lookup: Option<String>,
}

impl Host {
    fn into_alias(self) -> std::result::Result<Alias, &'static str> {
        let keys = Keys::pair(Some(self.access_key), Some(self.secret_key), self.session_token)?;
        // `mc` treats an unknown addressing style as `auto`.
        let addressing = self.path.or(self.lookup).and_then(|style| style.parse().ok()).unwrap_or_default();
        let region = self.region.filter(|region| !region.is_empty());
        Ok(Alias { url: self.url, keys, region, addressing, profile: None })
    }
}

/// Parses one alias in the form of the configuration file.
pub(crate) fn read_mc_alias(entry: &serde_json::Value) -> std::result::Result<Alias, String> {
    Ok(Host::deserialize(entry).map_err(|error| error.to_string())?.into_alias()?)
}

pub(super) fn folder(client_config: &ClientConfig) -> PathBuf {
    client_config.variable("MC_CONFIG_DIR").map_or_else(|| client_config.home().join(".mc"), PathBuf::from)
}

/// Returns whether `MC_INSECURE` is true, in any spelling that Go accepts.
pub(super) fn is_insecure(client_config: &ClientConfig) -> bool {
    matches!(client_config.variable("MC_INSECURE"), Some("1" | "t" | "T" | "true" | "True" | "TRUE"))
}

/// Makes `endpoint` trust the certificates in the `certs/CAs` folder of `mc`. Files that contain none are skipped, as
/// `mc` skips them.
pub(super) fn trust(client_config: &ClientConfig, endpoint: Endpoint) -> Endpoint {
    let folder = folder(client_config).join("certs/CAs");
    let names = UserFiles.entries(&folder).unwrap_or_default().into_iter().map(|(name, _)| name);
    let files = names.filter_map(|name| super::read(&folder.join(name)).ok().flatten());
    files.fold(endpoint, |endpoint, certificates| endpoint.clone().trust(&certificates).unwrap_or(endpoint))
}

/// Returns the path of the configuration file of `mc`, and the aliases in it.
pub(super) fn read(client_config: &ClientConfig) -> Result<(PathBuf, BTreeMap<String, Alias>)> {
    let path = folder(client_config).join("config.json");
    let Some(text) = read_text(&path)? else { return Ok((path, BTreeMap::new())) };
    let config: Config = serde_json::from_str(&text).map_err(|error| settings_error(&path, &error))?;
    let alias = |(name, host): (String, Host)| {
        let alias = host.into_alias().map_err(|reason| settings_error(&path, &format!("{name} {reason}")))?;
        Ok((name, alias))
    };
    let aliases = config.aliases.into_iter().map(alias).collect::<Result<_>>()?;
    Ok((path, aliases))
}

/// Parses `http://ACCESS_KEY:SECRET_KEY@HOST:PORT`, with an optional `:TOKEN` after the secret. The value is not
/// percent-decoded.
pub(super) fn read_host(value: &str) -> Option<Alias> {
    let (scheme, rest) = value.split_once("://")?;
    let Some((keys, authority)) = rest.rsplit_once('@') else {
        return Some(Alias { url: value.to_owned(), ..Alias::default() });
    };
    let mut parts = keys.splitn(3, ':').map(str::to_owned);
    let (access_key, secret_key, session_token) = (parts.next()?, parts.next()?, parts.next());
    let keys = Some(Keys { access_key, secret_key, session_token });
    Some(Alias { url: format!("{scheme}://{authority}"), keys, ..Alias::default() })
}
