//! A key service backed by the transit engine of HashiCorp Vault or a compatible server such as OpenBao.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use env::Env;
use http::header::CONTENT_TYPE;
use http::{Method, Request, StatusCode, Uri};
use https::{Client, Limits, Reach, Roots};
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::data_key::DataKey;
use crate::error::{Error, Result};
use crate::key_name::KeyName;
use crate::service::{KeyFuture, KeyService};
use crate::token::TokenFile;

/// The timeout and the maximum response size of one request to Vault.
const LIMITS: Limits = Limits { time: Duration::from_secs(5), size: 64 * 1024 };

/// The connection settings for a Vault server.
pub struct VaultConfig {
    /// `http://HOST:PORT` or `https://HOST:PORT`.
    pub address: String,
    /// Mount path of the transit engine, usually `transit`.
    pub mount: String,
    /// File that contains the authentication token. The token may be replaced at any time.
    pub token_file: PathBuf,
    /// The CA certificates (PEM) to trust for an `https` address. No other CA is trusted.
    pub authorities: Option<Vec<u8>>,
}

/// A client of Vault's transit engine.
pub struct Vault {
    client: Client,
    /// The address of the Vault server, without a trailing slash.
    address: String,
    mount: String,
    token: TokenFile,
}

/// The body of a successful response from the transit engine.
#[derive(Deserialize)]
struct TransitResponse {
    data: TransitData,
}

#[derive(Default, Deserialize)]
struct TransitData {
    #[serde(default)]
    ciphertext: String,
    #[serde(default)]
    plaintext: String,
}

#[derive(Default, Deserialize)]
struct Refusal {
    #[serde(default)]
    errors: Vec<String>,
}

impl Vault {
    /// Creates a Vault client that does not connect until a key is needed. Blocks to read the token file.
    ///
    /// # Errors
    ///
    /// [`Error::Setting`] if the address, mount path, token or certificates are invalid.
    pub fn new(env: &Env, config: VaultConfig) -> Result<Self> {
        let VaultConfig { address, mount, token_file, authorities } = config;
        let setting = |reason: &str| Error::Setting { reason: reason.to_owned() };
        let address = address.trim_end_matches('/').to_owned();
        let is_encrypted = address.starts_with("https://");
        if !is_encrypted && !address.starts_with("http://") {
            return Err(setting("the Vault address must start with https:// or http://"));
        }
        let is_server = |server: Uri| {
            let names_host = server.host().is_some_and(|host| !host.is_empty());
            names_host && server.port_u16().is_some() && server.path_and_query().is_some_and(|path| path == "/")
        };
        if !address.parse().is_ok_and(is_server) {
            return Err(setting("the Vault address must end in HOST:PORT"));
        }
        KeyName::parse(&mount).map_err(|_| setting("the transit engine's mount must be a path such as `transit`"))?;
        let token = TokenFile::open(env, token_file)?;
        let roots = match authorities {
            _ if !is_encrypted => Roots::none(),
            None => return Err(setting("an https Vault address requires a CA certificate")),
            Some(authorities) => {
                let roots = Roots::none().with(&authorities);
                roots.map_err(|_| setting("the Vault CA certificates are not valid PEM"))?
            }
        };
        Ok(Self { client: Client::new(env, Reach::Everywhere, &roots), address, mount, token })
    }

    /// Calls the transit operation `verb` with the key `name`.
    async fn call_transit(&self, verb: &str, name: &KeyName, request: serde_json::Value) -> Result<TransitData> {
        let token = self.token.token().await;
        let path = format!("/v1/{}/{verb}/{name}", self.mount);
        let (status, response) = self.call(Method::POST, &path, request.to_string(), &token).await?;
        if status.is_success() {
            let response = serde_json::from_slice::<TransitResponse>(&response);
            return response.map(|response| response.data).map_err(|_| unavailable("its response cannot be parsed"));
        }
        let refusal: Refusal = serde_json::from_slice(&response).unwrap_or_default();
        let reason = refusal.errors.join("; ");
        if status == StatusCode::FORBIDDEN && (reason.contains("invalid token") || !self.knows(&token).await?) {
            return Err(unavailable("the Vault token has expired or was revoked: update the token file"));
        }
        Err(refused(status, &reason, name))
    }

    /// Returns whether Vault recognizes the token. Releases before 1.17 report an unknown token with the same message
    /// as a missing permission.
    async fn knows(&self, token: &str) -> Result<bool> {
        let (status, _) = self.call(Method::GET, "/v1/auth/token/lookup-self", String::new(), token).await?;
        Ok(status != StatusCode::FORBIDDEN)
    }

    /// Sends one HTTP request, and returns the status and body of the response.
    async fn call(&self, method: Method, path: &str, body: String, token: &str) -> Result<(StatusCode, Bytes)> {
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.address))
            .header(CONTENT_TYPE, "application/json")
            .header("x-vault-token", token)
            .header("x-vault-request", "true")
            .body(body.into())
            .map_err(unavailable)?;
        let response = self.client.fetch(request, LIMITS).await.map_err(unavailable)?;
        Ok((response.status(), response.into_body()))
    }
}

impl KeyService for Vault {
    fn wrap<'a>(&'a self, name: &'a KeyName, key: &'a DataKey, context: &'a [u8]) -> KeyFuture<'a, Vec<u8>> {
        Box::pin(async move {
            let request = serde_json::json!({
                "plaintext": STANDARD.encode(key.expose()),
                "associated_data": STANDARD.encode(context),
            });
            let wrapped = self.call_transit("encrypt", name, request).await?.ciphertext;
            if wrapped.is_empty() {
                Err(unavailable("its response does not contain the wrapped key"))
            } else {
                Ok(wrapped.into())
            }
        })
    }

    fn unwrap<'a>(&'a self, name: &'a KeyName, wrapped: &'a [u8], context: &'a [u8]) -> KeyFuture<'a, DataKey> {
        Box::pin(async move {
            let wrapped = std::str::from_utf8(wrapped).map_err(|_| Error::Damaged { what: "a wrapped key" })?;
            let request = serde_json::json!({
                "ciphertext": wrapped,
                "associated_data": STANDARD.encode(context),
            });
            let response = self.call_transit("decrypt", name, request).await?;
            let key = STANDARD.decode(Zeroizing::new(response.plaintext).as_bytes()).map(Zeroizing::new);
            DataKey::from_bytes(&key.map_err(|_| unavailable("its response does not contain the key"))?)
        })
    }

    fn is_remote(&self) -> bool {
        true
    }
}

/// Maps an error response from Vault to an `Error`.
fn refused(status: StatusCode, reason: &str, name: &KeyName) -> Error {
    let name = || name.to_string();
    match status {
        StatusCode::NOT_FOUND => Error::NoSuchKey { name: name() },
        StatusCode::BAD_REQUEST if reason.contains("not found") => Error::NoSuchKey { name: name() },
        StatusCode::FORBIDDEN => Error::KeyRefused { name: name() },
        StatusCode::BAD_REQUEST if reason.contains("authentication failed") || reason.contains("ciphertext") => {
            Error::Damaged { what: "a wrapped key" }
        }
        status => unavailable(format_args!("it returned {status}: {reason}")),
    }
}

fn unavailable(reason: impl std::fmt::Display) -> Error {
    Error::ServiceUnavailable { reason: reason.to_string() }
}
