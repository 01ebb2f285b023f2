//! [`MigrationSource`]: the endpoint and credentials of a migration source.

use s3_client::{Addressing, Keys};

use super::{Alias, Services};
use crate::{Error, Result, Shell};

/// A migration source.
pub(crate) struct MigrationSource {
    /// The URL of the migration source: scheme, host and port.
    pub(crate) url: String,
    /// The bucket in the migration source, if one was named.
    pub(crate) bucket: Option<String>,
    /// The credentials, or `None` for anonymous requests.
    pub(crate) keys: Option<Keys>,
    /// The signing region, if it is known.
    pub(crate) region: Option<String>,
    pub(crate) addressing: Addressing,
    /// The profile in `~/.aws` that supplies the credentials if `keys` is `None`.
    pub(crate) profile: Option<String>,
}

impl Shell {
    /// Parses a migration source: a URL or an alias, optionally followed by a bucket. The credentials for a URL come
    /// from `STONECROP_SOURCE_…`, or from an alias with that URL. Those of `s3://` are never used.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Usage`] for invalid input, without quoting `text`. Also fails if an alias file is invalid.
    pub(crate) fn migration_source(&self, text: &str) -> Result<MigrationSource> {
        if text.contains('@') {
            return Err(Error::Usage(
                "the address must not contain credentials, because other users can read it: put them in an alias, or \
                 in STONECROP_SOURCE_ACCESS_KEY and STONECROP_SOURCE_SECRET_KEY",
            ));
        }
        let text = text.trim_end_matches('/');
        let host = text.find("://").map_or(0, |at| at + 3);
        let (name, path) = text.split_at(text[host..].find('/').map_or(text.len(), |at| host + at));
        let bucket = path.strip_prefix('/').map(str::to_owned);
        let alias = match host {
            0 => self.services.aliases()?.remove(name).map(|(alias, _)| alias),
            _ => Some(self.services.at_address(name)?),
        };
        let alias = alias.filter(|_| bucket.as_ref().is_none_or(|bucket| !bucket.contains('/')));
        let usage = Error::Usage(
            "the migration source must be http(s)://HOST:PORT or an alias, optionally followed by /BUCKET",
        );
        let Alias { url, keys, region, addressing, profile } = alias.ok_or(usage)?;
        Ok(MigrationSource { url: url.trim_end_matches('/').to_owned(), bucket, keys, region, addressing, profile })
    }
}

impl Services {
    /// Returns an environment variable, unless it is empty.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.client_config.variable(name)
    }

    fn at_address(&self, url: &str) -> Result<Alias> {
        let variable = |name| self.client_config.variable(&format!("STONECROP_SOURCE_{name}")).map(str::to_owned);
        let keys =
            Keys::pair(variable("ACCESS_KEY"), variable("SECRET_KEY"), variable("SESSION_TOKEN")).map_err(|_| {
                Error::Usage("STONECROP_SOURCE_ACCESS_KEY and STONECROP_SOURCE_SECRET_KEY must be set together")
            })?;
        let own = Alias {
            url: url.to_owned(),
            keys,
            region: variable("REGION"),
            profile: variable("PROFILE"),
            ..Alias::default()
        };
        if own.keys.is_some() || own.profile.is_some() {
            return Ok(own);
        }
        let mut aliases = self.aliases()?.into_values().map(|(alias, _)| alias);
        Ok(aliases.find(|alias| alias.url.trim_end_matches('/') == url).unwrap_or(own))
    }

    /// Returns the admin endpoint of the service `s3://`. Only the local server has a default.
    pub(crate) fn admin(&self, url: Option<&str>) -> Result<Option<s3_client::Endpoint>> {
        let main = self.main_alias()?;
        let url = url.or((main.url == super::OWN_SERVER).then_some("http://127.0.0.1:9001"));
        url.map(|url| self.endpoint_at(url, &main)).transpose()
    }
}
