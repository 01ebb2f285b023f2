//! Profiles in `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use s3_client::{Addressing, Endpoint, Keys};

use super::ini::{Section, sections};
use super::{ClientConfig, read_text, settings_error};
use crate::{Error, Result};

/// The settings of a profile in `~/.aws`. The default has none.
#[derive(Default)]
pub(super) struct Profile {
    pub(super) name: String,
    /// The first file that defines the profile.
    path: PathBuf,
    settings: Section,
}

/// Returns the AWS profile called `name`, or the default profile.
///
/// # Errors
///
/// Fails if a file cannot be read, or if a named profile does not exist. There is no fallback to the default.
pub(super) fn read(client_config: &ClientConfig, name: Option<&str>) -> Result<Profile> {
    let path = |variable: &str, file: &str| {
        client_config.variable(variable).map_or_else(|| client_config.home().join(".aws").join(file), PathBuf::from)
    };
    let (credentials, config) = (path("AWS_SHARED_CREDENTIALS_FILE", "credentials"), path("AWS_CONFIG_FILE", "config"));
    let mut all: BTreeMap<String, Profile> = BTreeMap::new();
    for path in [&config, &credentials] {
        for (title, settings) in sections(&read_text(path)?.unwrap_or_default()) {
            // In `config`, the section of every profile except the default is called `profile NAME`.
            let name = title.strip_prefix("profile ").unwrap_or(&title).to_owned();
            let empty = Profile { name: name.clone(), path: path.clone(), settings: Section::new() };
            all.entry(name).or_insert(empty).settings.extend(settings);
        }
    }
    let wanted = name.unwrap_or("default");
    let Some(mut profile) = all.remove(wanted).or_else(|| name.is_none().then(Profile::default)) else {
        return Err(settings_error(
            &credentials,
            &format!("there is no profile {wanted:?} in this file or in {config:?}"),
        ));
    };
    if let Some(title) = profile.get("services").map(|name| format!("services {name}")) {
        let services = all.remove(&title).ok_or_else(|| profile.error(&format!("there is no section [{title}]")))?;
        profile.settings.extend(services.settings.into_iter().map(|(name, value)| (format!("services.{name}"), value)));
    }
    Ok(profile)
}

impl Profile {
    /// Returns a setting, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.settings.get(name).filter(|value| !value.is_empty()).cloned()
    }

    /// Returns the credentials that are written in the profile.
    pub(super) fn keys(&self) -> Option<Keys> {
        let session_token = self.get("aws_session_token").or_else(|| self.get("aws_security_token"));
        Some(Keys {
            access_key: self.get("aws_access_key_id")?,
            secret_key: self.get("aws_secret_access_key")?,
            session_token,
        })
    }

    /// Returns whether the credentials come from a role or a program.
    pub(super) fn has_provider(&self) -> bool {
        let has = |name| self.get(name).is_some();
        has("role_arn") || self.keys().is_none() && (has("credential_process") || has("sso_account_id"))
    }

    /// Returns the URL of the S3 service.
    pub(super) fn endpoint(&self) -> Option<String> {
        self.get("services.s3.endpoint_url").or_else(|| self.get("endpoint_url"))
    }

    /// Returns the addressing style. `AWS_S3_ADDRESSING_STYLE` takes precedence.
    pub(super) fn addressing(&self, client_config: &ClientConfig) -> Result<Addressing> {
        let style = client_config.variable("AWS_S3_ADDRESSING_STYLE").map(str::to_owned);
        let style = style.or_else(|| self.get("s3.addressing_style")).or_else(|| self.get("addressing_style"));
        style.unwrap_or_default().parse().map_err(Error::Usage)
    }

    /// Applies the settings for checksums and retries. The variable `AWS_NAME` overrides the setting `name`.
    pub(super) fn tune(&self, client_config: &ClientConfig, endpoint: Endpoint) -> Result<Endpoint> {
        let setting = |name: &str| {
            let variable = client_config.variable(&format!("AWS_{}", name.to_uppercase()));
            variable.map(str::to_owned).or_else(|| self.get(name)).map(|value| value.trim().to_lowercase())
        };
        let is_omitted = |name| match setting(name).as_deref() {
            None | Some("when_supported") => Ok(false),
            Some("when_required") => Ok(true),
            Some(_) => Err(Error::Usage(
                "request_checksum_calculation and response_checksum_validation must be when_supported or when_required",
            )),
        };
        if is_omitted("request_checksum_calculation")? {
            endpoint.omit_request_checksums();
        }
        if is_omitted("response_checksum_validation")? {
            endpoint.omit_response_checksums();
        }
        let Some(attempts) = setting("max_attempts") else { return Ok(endpoint) };
        let attempts =
            attempts.parse().map_err(|_| Error::Usage("max_attempts (AWS_MAX_ATTEMPTS) must be a positive integer"))?;
        Ok(endpoint.with_attempts(attempts))
    }

    /// Returns an error that names this profile and its file.
    pub(super) fn error(&self, reason: &str) -> Error {
        settings_error(&self.path, &format!("profile {:?}: {reason}", self.name))
    }
}
