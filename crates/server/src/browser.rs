//! Mounts the console on the admin address, and creates the identity providers that it shares with STS.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{any, get};
use console::{Browser, Console};
use env::Env;
use http::{Extensions, Method};
use https::Roots;
use oidc::RelyingParty;
use s3::{ConsolePointer, Frontend, Logins};
use tokio::net::TcpListener;

use crate::config::Config;

/// The entry pages of MinIO's consoles, which bookmarks and health checks request.
const MINIO_PAGES: [&str; 5] = ["/login", "/browser", "/minio/", "/minio/login", "/minio/index.html"];

/// Creates the configured OIDC provider and LDAP directory. The CAs in `authorities` (PEM) are trusted in addition to
/// the system's.
pub(crate) fn logins(env: &Env, config: &Config, authorities: &[u8]) -> anyhow::Result<Logins> {
    let provider = |registration| Arc::new(RelyingParty::new(env.clone(), registration, authorities.to_vec()));
    let directory = |config| {
        let roots = if authorities.is_empty() { Roots::of_system() } else { Roots::of_system().with(authorities)? };
        anyhow::Ok(Arc::new(ldap::Directory::new(env.clone(), config, &roots)))
    };
    Ok(Logins {
        oidc: config.login.oidc.clone().map(provider),
        ldap: config.login.ldap.clone().map(directory).transpose()?,
        plain_hosts: config.s3.plain_hosts.clone(),
    })
}

/// Returns where the console is served, unless it or the admin address is turned off.
pub(crate) fn pointer(config: &Config, admin: Option<&TcpListener>) -> Option<ConsolePointer> {
    let address = admin.filter(|_| !config.minio.disable_console)?.local_addr().ok()?;
    Some(ConsolePointer { address, s3_ip: config.addresses.s3.ip(), has_tls: config.tls.is_some() })
}

/// Adds the console to the signed routes of `admin`. The console is a client of these routes and of `frontend`.
pub(crate) fn with_console(
    env: &Env,
    config: &Config,
    frontend: Arc<Frontend>,
    logins: Logins,
    admin: Router,
    s3_address: SocketAddr,
) -> Router {
    let apis = console::Config {
        s3: s3::router(frontend.clone()),
        admin: admin.clone().merge(s3::console_routes(frontend.clone())),
        region: config.s3.region.clone(),
        s3_address,
        has_tls: config.tls.is_some(),
        public_url: config.addresses.public_url.clone(),
        plain_hosts: logins.plain_hosts,
        oidc: logins.oidc,
        has_website_domain: !config.s3.website_domains.is_empty(),
        has_tables: cfg!(feature = "tables"),
        has_ldap: logins.ldap.is_some(),
    };
    let console = Arc::new(Console::new(env.clone(), apis));
    let pages = any(async move |request| respond(&frontend, console, request).await);
    let redirect = get(async || Redirect::to("/console/"));
    let admin = MINIO_PAGES.into_iter().fold(admin, |routes, path| routes.route(path, redirect.clone()));
    let paths = ["/console", "/console/", "/console/{*page}"];
    paths
        .into_iter()
        .fold(admin.route_layer(from_fn(lead_to_console)), |routes, path| routes.route(path, pages.clone()))
}

async fn respond(frontend: &Frontend, console: Arc<Console>, request: Request) -> Response {
    let (mut head, body) = request.into_parts();
    let remote = match frontend.remote(&mut head) {
        Ok(remote) => remote,
        Err(error) => return (error.code().status(), error.message().to_owned()).into_response(),
    };
    let mut browser = Browser { is_secure: remote.is_secure, extensions: Extensions::new() };
    browser.extensions.insert(remote);
    console.respond(browser, Request::from_parts(head, body)).await
}

/// Redirects only browsers from `/` to the console. IAM also uses `/`, and an S3 client at the wrong port should not
/// get a page.
async fn lead_to_console(request: Request, next: Next) -> Response {
    let accepted = request.headers().get("accept").and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_page_request = request.method() == Method::GET && request.uri() == "/" && accepted.contains("text/html");
    if is_page_request { Redirect::to("/console/").into_response() } else { next.run(request).await }
}
