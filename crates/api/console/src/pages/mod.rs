//! The pages that require a login. Each area lists its pages and forms in its `routes.rs`.

mod bucket;
mod cluster;
mod connect;
mod folder;
mod identity;
mod object;
mod overview;
mod policy;
mod services;
pub(crate) mod tables;
mod tags;

use axum::response::Response;
use futures_util::future::BoxFuture;
use http::StatusCode;

use crate::failure::{Failure, Result};
use crate::login;
use crate::page_request::PageRequest;
pub(crate) use folder::zip;
pub(crate) use object::upload;

/// A handler's pending response, or `None` if the request is for another area.
type Handling<'a> = Option<BoxFuture<'a, Result<Response>>>;

/// The pages and forms of one area of the console.
struct Routes {
    page: fn(&PageRequest) -> Handling<'_>,
    action: fn(&PageRequest) -> Handling<'_>,
}

const AREAS: [Routes; 5] = [
    bucket::routes::ROUTES,
    object::routes::ROUTES,
    services::routes::ROUTES,
    identity::routes::ROUTES,
    cluster::routes::ROUTES,
];

/// Declares each page with its render function and the handlers of its form actions.
macro_rules! pages {
    ($($page:literal => $show:path { $($action:pat => $act:path),* $(,)? })*) => {
        pub(in crate::pages) const ROUTES: crate::pages::Routes = crate::pages::Routes {
            page: |request| match request.page() {
                $($page => Some(Box::pin($show(request))),)*
                _ => None,
            },
            action: |request| match (request.page(), request.field("do")) {
                $($(($page, $action) => Some(Box::pin($act(request))),)*)*
                _ => None,
            },
        };
    };
}

use pages;

/// Handles a GET request for a console page that requires a login.
pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    request.session()?;
    areas(request).find_map(|area| (area.page)(request)).ok_or_else(|| missing("page"))?.await
}

/// Handles a POST request whose origin and CSRF token have been checked.
pub(crate) async fn act(request: &PageRequest) -> Result<Response> {
    if request.field("do") == "log-out" {
        return login::log_out(request).await;
    }
    areas(request).find_map(|area| (area.action)(request)).ok_or_else(|| missing("form"))?.await
}

fn areas(request: &PageRequest) -> impl Iterator<Item = Routes> {
    AREAS.into_iter().chain(request.console.config.has_tables.then_some(tables::routes::ROUTES))
}

fn missing(what: &str) -> Failure {
    Failure::new(StatusCode::NOT_FOUND, format!("There is no such {what}."))
}
