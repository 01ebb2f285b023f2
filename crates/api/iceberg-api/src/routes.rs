//! [`IcebergApi`]: routes a catalog request, and passes it to `tables`.

use std::sync::Arc;

use admission::Direction;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use env::Env;
use futures_util::future::BoxFuture;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, StatusCode};
use parking_lot::Mutex;
use s3::entrance::{Entrance, Exchange};
use s3_wire::uri::Query;
use tables::{Call, Catalog, Error, Result, Route};

use crate::client::Client;
use crate::web_sessions::WebSessions;
use crate::{login, oauth};

/// The server of the catalog's protocol.
pub struct IcebergApi {
    pub(crate) env: Env,
    catalog: Arc<Catalog>,
    pub(crate) web_sessions: Mutex<WebSessions>,
}

/// The operation that a request addresses.
enum Endpoint<'a> {
    Catalog(Route),
    /// Remote signing for a staged table, which has no record. `handle` is its sealed description.
    StagedSigner {
        warehouse: &'a str,
        handle: &'a str,
    },
    /// New credentials for a staged table.
    StagedCredentials {
        warehouse: &'a str,
        handle: &'a str,
    },
}

impl IcebergApi {
    /// Creates the server of `catalog`.
    pub fn new(env: Env, catalog: Arc<Catalog>, limits: &s3::Limits) -> Self {
        Self { env, catalog, web_sessions: Mutex::new(WebSessions::new(limits.web_session_bytes_max)) }
    }
}

impl<'a> Endpoint<'a> {
    fn parse(method: &Method, path: &'a str, query: &Query) -> Result<Self> {
        Ok(match (method.as_str(), &Vec::from_iter(path.splitn(4, '/'))[..]) {
            ("POST", &[warehouse, "staged", handle, "sign"]) => Self::StagedSigner { warehouse, handle },
            ("GET", &[warehouse, "staged", handle, "credentials"]) => Self::StagedCredentials { warehouse, handle },
            _ => Self::Catalog(Route::parse(method, path, query)?),
        })
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Catalog(route) => route.name(),
            Self::StagedSigner { .. } => "SignStagedRequest",
            Self::StagedCredentials { .. } => "LoadStagedCredentials",
        }
    }

    fn warehouse(&self) -> &str {
        match self {
            Self::Catalog(route) => route.warehouse(),
            Self::StagedSigner { warehouse, .. } | Self::StagedCredentials { warehouse, .. } => warehouse,
        }
    }

    fn signs(&self) -> bool {
        match self {
            Self::Catalog(route) => route.signs(),
            Self::StagedSigner { .. } => true,
            Self::StagedCredentials { .. } => false,
        }
    }

    fn direction(&self) -> Direction {
        if matches!(self, Self::Catalog(route) if route.writes()) { Direction::Write } else { Direction::Read }
    }
}

impl Entrance for IcebergApi {
    fn respond<'a>(&'a self, mut exchange: Exchange<'a>, body: Result<Body, s3::Error>) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let head = exchange.head;
            let outcome = match (body, head.uri.path().strip_prefix("/_iceberg/v1/")) {
                (Err(error), _) => Err(error.into()),
                (_, None) => Err(Error::Invalid("the routes of the catalog start with /_iceberg/v1/".to_owned())),
                _ if head.method == Method::OPTIONS => exchange.preflight().await,
                (Ok(body), Some("oauth/tokens")) => oauth::handle(self, &mut exchange, body).await,
                (Ok(body), Some(path)) => perform(self, &mut exchange, path, body).await,
            };
            outcome.unwrap_or_else(|error| {
                exchange.log_error(error.type_name());
                json(error.status(), error.to_json().into())
            })
        })
    }
}

async fn perform(api: &IcebergApi, exchange: &mut Exchange<'_>, path: &str, body: Body) -> Result<Response> {
    let head = exchange.head;
    let query = Query::parse(head.uri.query().unwrap_or_default()).map_err(s3::Error::from)?;
    let endpoint = Endpoint::parse(&head.method, path, &query);
    if let Ok(endpoint) = &endpoint {
        exchange.log_warehouse(endpoint.warehouse());
    }
    let (delegator, mut content) = match login::authorization(head, "Bearer")? {
        Some(token) => (login::find_bearer(api, exchange, token).await?, exchange.unsigned(body)?),
        None => exchange.verify(&query, body).await?,
    };
    let name = endpoint.as_ref().map_or("UnknownAction", Endpoint::name);
    let caller = exchange.log_operation(name, Some(&delegator));
    tracing::Span::current().record("operation", name);
    let endpoint = endpoint?;

    let ticket = exchange.admit(&caller, endpoint.direction(), &mut content).await?;
    let access = exchange.find_warehouse(endpoint.warehouse(), delegator.found.found_at).await?;
    let rights = exchange.rights(&caller, &access)?;
    if matches!(&endpoint, Endpoint::Catalog(route) if route.commits()) {
        rights.check_may_commit().map_err(Error::Forbidden)?;
    }
    ticket.check_shared(Some(access.bucket.plain_name())).await.map_err(s3::Error::from)?;
    let body = exchange.read(&caller, content).await?;

    let signs = endpoint.signs();
    let delegates = signs || path.ends_with("/credentials") || head.headers.contains_key("x-iceberg-access-delegation");
    let tokens = if delegates { Some(exchange.keys.create_tokens().await?) } else { None };
    let client = Client { api, exchange, delegator: &delegator, rights, ticket: &ticket, tokens };
    let mut response = match &endpoint {
        Endpoint::Catalog(route) if signs => {
            match (call_catalog(&client, route, body.clone()).await, query.get("handle")) {
                // Spark purges a table by dropping it first, and then deleting the files itself.
                (Err(error @ Error::NoSuchEntry(..)), Some(handle)) => {
                    json(StatusCode::OK, client.sign_former(handle, &body)?.ok_or(error)?.into())
                }
                (signed, _) => signed?,
            }
        }
        Endpoint::Catalog(route) => call_catalog(&client, route, body).await?,
        Endpoint::StagedSigner { handle, .. } => json(StatusCode::OK, client.sign_staged(handle, &body)?.into()),
        Endpoint::StagedCredentials { handle, .. } => json(StatusCode::OK, client.renew_staged(handle)?.into()),
    };
    if signs {
        // Java would cache a signature by its URL, which is the same in a bucket and its forks.
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    }
    Ok(response)
}

async fn call_catalog(client: &Client<'_>, route: &Route, body: Bytes) -> Result<Response> {
    let bucket = client.exchange.bucket_for(route, client.rights.access).await?;
    let protection = client.rights.access.settings.default_protection();
    let paid_size = body.len();
    let call = Call { bucket, protection, caller: client, headers: &client.exchange.head.headers, body };
    let reply = client.ticket.priority().scope(std::pin::pin!(client.api.catalog.handle(route, call))).await?;
    // The smallest commit rewrites the whole metadata file of its table.
    client.ticket.owe(reply.stored_size.saturating_sub(paid_size) as u64);
    Ok(json(reply.status, reply.body.into()))
}

pub(crate) fn json(status: StatusCode, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    // Responses may contain credentials.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    match status {
        StatusCode::UNAUTHORIZED => headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer")),
        // Clients repeat a request that has this header, so an unknown outcome (500) must never have it.
        StatusCode::SERVICE_UNAVAILABLE => headers.insert(RETRY_AFTER, HeaderValue::from_static("1")),
        _ => None,
    };
    response
}
