//! `mc ready`: waits until a Stonecrop or MinIO server passes its health check.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use s3_client::{Connection, Endpoint, Keep, printable};
use serde_json::json;

use crate::services::Alias;
use crate::{Error, Result, Shell};

/// The name and URL of the default alias of `mc`.
const LOCAL: (&str, &str) = ("local", "http://localhost:9000");

const INTERVAL: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

impl Shell {
    /// Returns the anonymous endpoint of the alias `name`.
    pub(crate) fn health_endpoint(&self, name: &str) -> Result<Endpoint> {
        let url = self.services.aliases()?.remove(name).map(|(alias, _)| alias.url);
        let url = url.or_else(|| (name == LOCAL.0).then(|| LOCAL.1.to_owned()));
        let url = url.ok_or_else(|| Error::NoAlias { name: name.to_owned(), path: self.services.alias_file().path })?;
        self.services.endpoint(&Alias { url, ..Alias::default() })
    }

    /// Requests the health check at `path` once, and returns its error.
    pub(crate) async fn health_failure(&self, endpoint: &Endpoint, path: &str) -> Option<s3_client::Error> {
        let pending = async {
            let mut connection = Connection::open(&self.env, endpoint).await?;
            connection.send(Method::GET, path, Bytes::new(), Keep::Nothing).await
        };
        env::timeout(self.env.clock.as_ref(), RESPONSE_TIMEOUT, pending)
            .await
            .unwrap_or(Err(s3_client::Error::Silent))
            .err()
    }

    /// Polls the health check at `path` of the service `name` until it succeeds. There is no overall timeout.
    ///
    /// # Errors
    ///
    /// Fails if the alias does not exist or is invalid.
    pub(crate) async fn wait_until_ready(&self, name: &str, path: &str) -> Result<()> {
        let name = name.trim_end_matches('/');
        let endpoint = self.health_endpoint(name)?;
        loop {
            let failure = self.health_failure(&endpoint, path).await;
            let state = failure.as_ref().map_or("ready".to_owned(), |error| format!("not ready: {error}"));
            let event = json!({ "status": "success", "alias": name, "healthy": failure.is_none() });
            self.output
                .report(&event, || printable(&format!("The cluster '{name}' is {}", state.trim())).into_owned())?;
            if failure.is_none() {
                return Ok(());
            }
            self.env.clock.sleep(INTERVAL).await;
        }
    }
}
