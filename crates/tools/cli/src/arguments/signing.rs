//! [`Signing`]: the credential flags of `admin` and `bench`.

use std::ffi::OsString;
use std::path::Path;

use anyhow::{Context, ensure};
use clap::Args;
use env::Env;
use s3_client::{Endpoint, Keys};

use super::{CONNECTION, read_text};
use crate::exit::UsageError;
use crate::services::{REGION, process_proxies};

/// The flags for signing requests and verifying the endpoint's certificate.
#[derive(Debug, Args)]
pub(crate) struct Signing {
    /// Sign requests for this region [default: us-east-1].
    #[arg(long, value_name = "NAME", env = "AWS_DEFAULT_REGION")]
    #[arg(global = true, help_heading = CONNECTION)]
    pub(crate) region: Option<String>,

    /// Sign requests with this access key.
    ///
    /// Unless both keys are given, admin commands use the root credentials of a server on this machine, if they are
    /// readable, or else those of the profile.
    ///
    /// Temporary credentials are read from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN.
    #[arg(long, value_name = "KEY", env = "AWS_ACCESS_KEY_ID", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    access_key: Option<String>,

    /// Sign requests with this secret key. Prefer the environment variable, because other users of the machine can read
    /// flags.
    #[arg(long, value_name = "SECRET", env = "AWS_SECRET_ACCESS_KEY", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    secret_key: Option<String>,

    /// Trust the CA certificates (PEM) in this file, in addition to the system trust store.
    // The CA file is not a `PathBuf`, because clap rejects an empty path. An empty environment variable means no file.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE", global = true, help_heading = CONNECTION)]
    pub(crate) ca_bundle: Option<OsString>,
}

impl Signing {
    /// Creates an endpoint that signs with the given credentials.
    ///
    /// # Errors
    ///
    /// Fails like [`Endpoint::new`], if the CA bundle is unusable, or if no credentials are given.
    pub(crate) fn endpoint(&self, url: &str) -> anyhow::Result<Endpoint> {
        const LACKING: &str = "no credentials are given: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        let keys = self.keys()?.ok_or(UsageError(LACKING))?;
        let endpoint = Endpoint::anonymous(url, self.region.as_deref().unwrap_or(REGION))?
            .with_keys(keys)
            .through(&process_proxies());
        match self.ca_bundle.as_deref().map(Path::new) {
            Some(path) if endpoint.is_encrypted() && !path.as_os_str().is_empty() => {
                let certificates = read_text(Env::real().files.as_ref(), path)?;
                endpoint.trust(certificates.as_bytes()).with_context(|| format!("cannot use {}", path.display()))
            }
            _ => Ok(endpoint),
        }
    }

    /// Returns the credentials from the flags or the environment, if both keys were given.
    pub(crate) fn keys(&self) -> anyhow::Result<Option<Keys>> {
        let Some((access_key, secret_key)) = self.access_key.clone().zip(self.secret_key.clone()) else {
            return Ok(None);
        };
        let session_token = session_token(&access_key);
        let is_valid = session_token.iter().flat_map(|token| token.bytes()).all(|byte| byte.is_ascii_graphic());
        ensure!(is_valid, UsageError("AWS_SESSION_TOKEN has invalid characters"));
        Ok(Some(Keys { access_key, secret_key, session_token }))
    }
}

/// Returns an environment variable, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var_os(name)?.into_string().ok().filter(|value| !value.is_empty())
}

/// Returns the session token of the environment, if `access_key` is the key that it belongs to.
fn session_token(access_key: &str) -> Option<String> {
    variable("AWS_SESSION_TOKEN").filter(|_| variable("AWS_ACCESS_KEY_ID").as_deref() == Some(access_key))
}
