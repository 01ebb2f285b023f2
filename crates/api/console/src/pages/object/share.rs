//! Creates presigned URLs for downloading an object.

use std::time::Duration;

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_client::Endpoint;
use s3_client::Service;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::{short, time_tag};
use crate::view::{Page, form, hint, snippet};

/// Maximum lifetime of a presigned URL in Signature Version 4.
const SECONDS_MAX: u64 = 7 * 86_400;

pub(super) fn dialog(request: &PageRequest) -> Html {
    let periods = [("600", "10 minutes"), ("3600", "1 hour"), ("86400", "1 day"), ("604800", "7 days")];
    form::dialog(
        request,
        "share",
        ["Share", "Create presigned URL"],
        form::select("Expires after", "period", "3600", &periods),
    )
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let seconds = request.number("period")?.filter(|seconds| (1..=SECONDS_MAX).contains(seconds));
    let seconds = seconds
        .ok_or_else(|| Failure::invalid("The expiry of a presigned URL must be between 1 second and 7 days."))?;
    request.object(Method::HEAD)?.run().await?;
    let (env, key, version) = (&request.console.env, request.required("key")?, request.query.get_non_empty("version"));
    let end = match request.session()?.keys.session_token {
        Some(_) => {
            "The URL stops working earlier if the temporary credentials of your login expire. They last one hour."
        }
        None => "The URL stops working earlier if the access key that you logged in with is disabled.",
    };
    let service = presigner(request).await?;
    let presigned_url =
        service.presign(Method::GET, request.required("bucket")?, key, version, Duration::from_secs(seconds))?;
    Ok(Page::new(request, "Presigned URL").tools(html! { a.button href=(request.here()) { "Done" } }).render(html! {
        p {
            "Anyone with this URL can download " strong { (short(key, 200)) }
            " until " (time_tag(env.clock.now().0 + 1000 * seconds)) "."
        }
        (snippet("URL", &presigned_url))
        (hint(end))
    }))
}

/// Returns a client that presigns URLs of the S3 address with the user's credentials.
pub(crate) async fn presigner(request: &PageRequest) -> Result<Service> {
    let env = &request.console.env;
    let (url, region, keys) =
        (request.s3_url(), request.console.config.region.clone(), request.session()?.keys.clone());
    Ok(Service::new(env, env.blocking(move || Endpoint::anonymous(&url, &region)).await?.with_keys(keys)))
}
