//! [`Target`]: the server that an admin command addresses, and the requests to it.

use clap::Args;
use minio_wire::Operation;
use serde_json::Value;

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

/// The routes whose requests and responses are encrypted, where they have a body. Each entry is a part of the path.
const ENCRYPTED: [&str; 5] = ["add-user", "list-users", "service-account", "access-key", "idp/"];

#[derive(Debug, Args)]
pub(in crate::mc) struct Target {
    /// Specify the server by its alias.
    pub(super) alias: String,
}

/// A user, group, policy or access key on a server.
#[derive(Debug, Args)]
pub(in crate::mc) struct Named {
    #[command(flatten)]
    pub(super) target: Target,
    /// Specify the name, or the ID of an access key.
    #[arg(id = "entity", value_name = "NAME")]
    pub(super) name: String,
}

impl Target {
    /// Sends a GET request, and returns the document of the response.
    pub(super) async fn read(&self, shell: &Shell, operation: Operation, query: &[(&str, &str)]) -> Result<Value> {
        self.send(shell, operation, query, "").await
    }

    /// Sends a request, and returns the document of the response, or null if it has none.
    pub(super) async fn send(
        &self,
        shell: &Shell,
        operation: Operation,
        query: &[(&str, &str)],
        body: &str,
    ) -> Result<Value> {
        let (method, route) = operation.route();
        let remote = Remote::parse(&shell.services, &self.alias)?;
        let password = remote.service.minio_admin_password().await.map_err(remote.error())?;
        let is_encrypted = ENCRYPTED.iter().any(|part| route.contains(part));
        let mut body = body.as_bytes().to_vec();
        if is_encrypted && !body.is_empty() {
            body = minio_wire::encrypt(&password, &body, shell.env.entropy.as_ref());
        }
        let is_read = method == "GET";
        let response = remote.service.minio_admin((method, route), query, body).await.map_err(remote.error())?;
        if response.is_empty() && !is_read {
            return Ok(Value::Null);
        }
        let decrypted = is_encrypted.then(|| minio_wire::decrypt(&password, &response)).transpose();
        let decrypted = decrypted.map_err(|error| self.invalid(&error))?;
        serde_json::from_slice(decrypted.as_ref().map_or(&response, |plain| plain))
            .map_err(|error| self.invalid(&error))
    }

    /// Returns the error for a response that cannot be read.
    pub(super) fn invalid(&self, cause: &dyn std::error::Error) -> Error {
        Error::Refused { place: self.alias.clone(), message: format!("the response is invalid: {cause}") }
    }
}
