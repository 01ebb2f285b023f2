//! [`Console`]: the entry point, which validates and routes each browser request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use env::Env;
use http::{Extensions, Method, Request, StatusCode};
use oidc::RelyingParty;
use s3_wire::uri::Query;
use tokio::sync::Semaphore;

use crate::failure::{Failure, Result};
use crate::login::terminal::Grants;
use crate::page_request::PageRequest;
use crate::runs::Runs;
use crate::session::Sessions;
use crate::{assets, guard, login, pages};

/// Maximum size of a logged-in user's form, in bytes. A form may list the 10,000 parts of an upload.
const FORM_SIZE_MAX: usize = 2 << 20;
const LOGIN_FORM_SIZE_MAX: usize = 16 << 10;
const FORM_TIME_MAX: Duration = Duration::from_secs(60);

/// The APIs and login providers that the console uses.
pub struct Config {
    /// The router for S3, IAM and STS.
    pub s3: Router,
    /// The router for the admin API.
    pub admin: Router,
    /// The region for which the console signs its API requests.
    pub region: String,
    /// The S3 listen address.
    pub s3_address: SocketAddr,
    /// Whether the S3 listener uses TLS.
    pub has_tls: bool,
    /// The hosts under which the console is served without TLS.
    pub plain_hosts: https::PlainHosts,
    /// The public S3 URL, if it differs from the listen address.
    pub public_url: Option<String>,
    /// The OpenID Connect provider that users may log in with.
    pub oidc: Option<Arc<RelyingParty>>,
    /// Whether STS accepts LDAP passwords.
    pub has_ldap: bool,
    /// Whether the server serves buckets as websites.
    pub has_website_domain: bool,
    /// Whether the server was built with the Iceberg catalog.
    pub has_tables: bool,
}

/// Connection details of the browser that sent a request.
#[derive(Clone)]
pub struct Browser {
    /// Whether the browser uses TLS, to the server or to a trusted proxy.
    pub is_secure: bool,
    /// Request extensions that are copied into each API call, so that policies and logs see the browser's address.
    pub extensions: Extensions,
}

/// The web console of one node.
pub struct Console {
    pub(crate) env: Env,
    pub(crate) config: Config,
    pub(crate) sessions: Sessions,
    pub(crate) grants: Grants,
    pub(crate) runs: Runs,
    /// The memory that zip files may still reserve, in bytes.
    pub(crate) zip_memory: Arc<Semaphore>,
    /// The permits to parse the metadata of a table.
    pub(crate) table_parsers: Arc<Semaphore>,
}

impl Console {
    /// Creates a web console with no login sessions yet.
    pub fn new(env: Env, config: Config) -> Self {
        let zip_memory = Arc::new(Semaphore::new(pages::zip::MEMORY_MAX));
        let table_parsers = Arc::new(Semaphore::new(pages::tables::PARSERS_MAX));
        Self {
            env,
            config,
            zip_memory,
            table_parsers,
            sessions: Sessions::default(),
            grants: Grants::default(),
            runs: Runs::default(),
        }
    }

    /// Handles a request for `/console` or a path under it. Errors are converted into responses.
    pub async fn respond(self: Arc<Self>, browser: Browser, request: Request<Body>) -> Response {
        let (head, body) = request.into_parts();
        if let Some(asset) = assets::find(head.uri.path()) {
            return guard::harden(asset);
        }
        let mut request = PageRequest::new(self, browser, head);
        let response = route(&mut request, body).await;
        guard::harden(response.unwrap_or_else(|failure| failure.respond(&request)))
    }

    /// Returns 256 random bits in hexadecimal.
    pub(crate) fn random_token(&self) -> String {
        let mut bytes = [0; 32];
        self.env.entropy.fill(&mut bytes);
        hex::encode(bytes)
    }
}

async fn route(request: &mut PageRequest, body: Body) -> Result<Response> {
    guard::check_transport(request)?;
    request.query = Query::parse(request.head.uri.query().unwrap_or_default())?;
    request.session = login::session(request);
    if request.head.method == Method::POST {
        let size_max = if request.session.is_some() { FORM_SIZE_MAX } else { LOGIN_FORM_SIZE_MAX };
        request.form = read_form(&request.console.env, body, size_max).await?;
        return post(request).await;
    }
    match (request.head.method.as_str(), request.page()) {
        ("GET" | "HEAD", "login") => Ok(login::show(request)),
        ("GET", "oidc") => login::oidc::begin(request).await,
        ("GET", "oidc/callback") => login::oidc::finish(request).await,
        ("GET" | "HEAD", _) => {
            request.load_permissions().await?;
            pages::show(request).await
        }
        ("PUT", "upload") => {
            guard::check_change(request, &request.session()?.token)?;
            pages::upload::put(request, body).await
        }
        _ => Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "The console does not support this HTTP method.")),
    }
}

async fn post(request: &mut PageRequest) -> Result<Response> {
    match request.page() {
        "login" => login::submit(request).await,
        "terminal/grant" => login::terminal::collect(request),
        _ => {
            guard::check_change(request, &request.session()?.token)?;
            request.load_permissions().await?;
            pages::act(request).await
        }
    }
}

async fn read_form(env: &Env, body: Body, size_max: usize) -> Result<Query> {
    match env::timeout(&*env.clock, FORM_TIME_MAX, axum::body::to_bytes(body, size_max)).await {
        Some(Ok(bytes)) => Ok(Query::parse(
            str::from_utf8(&bytes).map_err(|_| Failure::invalid("The form data is not valid UTF-8."))?,
        )?),
        _ => Err(Failure::invalid("The form data is too large, or the request timed out.")),
    }
}
