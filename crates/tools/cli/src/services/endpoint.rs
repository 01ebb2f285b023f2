//! Builds the [`Endpoint`] of an alias: credentials, TLS, proxies and request settings.

use https::Proxies;
use s3_client::{Addressing, Endpoint};

use super::{Alias, REGION, Services, aws_profile, mc_config, read, settings_error};
use crate::{Error, Result};

/// Returns the proxy settings of this process, for commands that have no [`Services`].
pub(crate) fn process_proxies() -> Proxies {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    Proxies::from_variables(&variables.collect())
}

impl Services {
    /// Builds the endpoint of an alias, with its credentials and TLS settings.
    pub(crate) fn endpoint(&self, alias: &Alias) -> Result<Endpoint> {
        self.endpoint_at(&alias.url, alias)
    }

    /// Builds an endpoint with the settings of `alias`, for any address of its service.
    pub(crate) fn endpoint_at(&self, url: &str, alias: &Alias) -> Result<Endpoint> {
        let client_config = &self.client_config;
        let profile = alias.profile.as_deref().map(|name| aws_profile::read(client_config, Some(name)));
        let profile = profile.transpose()?.unwrap_or_default();
        let region = alias.region.clone().or_else(|| profile.get("region"));
        let alias = Alias { region, ..alias.clone() };
        let addressing = match alias.addressing {
            Addressing::Auto => profile.addressing(client_config)?,
            chosen => chosen,
        };
        let endpoint = self.anonymous_endpoint(&Alias { url: url.to_owned(), ..alias.clone() })?;
        let endpoint = profile.tune(client_config, endpoint.with_addressing(addressing))?;
        match &alias.keys {
            Some(keys) => Ok(endpoint.with_keys(keys.clone())),
            None if alias.profile.is_some() => self.sign_as(endpoint, &profile, &alias),
            None => Ok(endpoint),
        }
    }

    /// Builds an endpoint without credentials for the URL and the region of `alias`.
    pub(crate) fn anonymous_endpoint(&self, Alias { url, region, .. }: &Alias) -> Result<Endpoint> {
        let client_config = &self.client_config;
        let endpoint = Endpoint::anonymous(url, region.as_deref().unwrap_or(REGION))
            .map_err(|source| Error::Service { place: url.clone(), source })?
            .outlasting_throttling()
            .through(&Proxies::from_variables(&client_config.variables));
        let endpoint = if client_config.has_opaque_etags { endpoint.with_opaque_etags() } else { endpoint };
        if client_config.is_insecure || client_config.is_mc && mc_config::is_insecure(client_config) {
            return Ok(endpoint.insecure());
        }
        if !endpoint.is_encrypted() {
            return Ok(endpoint);
        }
        let endpoint = if client_config.is_mc { mc_config::trust(client_config, endpoint) } else { endpoint };
        let Some(path) = client_config.ca_bundle.as_deref().filter(|path| !path.as_os_str().is_empty()) else {
            return Ok(endpoint);
        };
        endpoint.trust(&read(path)?.unwrap_or_default()).map_err(|source| settings_error(path, &source))
    }
}
