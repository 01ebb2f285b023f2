//! The page that connects an application. It creates a user with access to one bucket, and shows client settings for
//! the user's access key.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_client::shell_word;
use s3_wire::xml::Element;

use super::policy::template;
use crate::api::Xml;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::{Page, form, hint, snippet, url};

const POLICY: &str = "bucket";

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let listed = request.api().bucket(Method::GET, "").with(&[("max-buckets", "200")]).xml("ListAllMyBucketsResult");
    let buckets = permitted(listed.await)?.unwrap_or_default();
    let names = buckets.texts("Buckets/Bucket/Name");
    let chosen = if let [only] = names[..] { only } else { request.parameter("bucket") };
    let fields = html! {
        (hint("Creates a user for the application, with an access key that is limited to this bucket."))
        (form::required("Application name", "user", ""))
        (form::suggesting("Bucket", "bucket", chosen, &names))
        (form::select("Permissions", "rights", "", &[("write", "Read, write and delete"), ("read", "Read only")]))
        @if request.may_submit("create") { (form::primary("create", "Create access key")) }
        @else { p.notice.fair { "You need permission to create users, their inline policies and their access keys." } }
    };
    Ok(Page::new(request, "Connect an application")
        .render(html! { section.card.narrow { (form::post(request, fields)) } }))
}

pub(super) async fn create(request: &PageRequest) -> Result<Response> {
    // User names cannot contain spaces.
    let name = request.required("user")?.split_whitespace().collect::<Vec<_>>().join("-");
    let (api, bucket, user) = (request.api(), request.required("bucket")?, ("UserName", name.as_str()));
    if !s3_wire::is_valid_bucket_name(bucket) {
        return Err(Failure::invalid("The bucket name is not valid."));
    }
    permitted(request.bucket(Method::GET, "location")?.run().await)?;
    let policy = if request.field("rights") == "write" { template::read_write(bucket) } else { template::read(bucket) };
    api.iam("CreateUser", &[user]).await.map_err(|failure| match failure.code.as_str() {
        "EntityAlreadyExists" => Failure::invalid(format!(
            "The user {name} already exists. Choose another name, or add a key on its page under Users."
        )),
        _ => failure,
    })?;
    let key = async {
        api.iam("PutUserPolicy", &[user, ("PolicyName", POLICY), ("PolicyDocument", &policy)]).await?;
        api.iam("CreateAccessKey", &[user]).await
    };
    let key = key.await;
    if key.is_err() {
        // Delete the half-created user, so that a retry can reuse the name. The original error is reported even if this
        // rollback fails.
        drop(api.iam("DeleteUserPolicy", &[user, ("PolicyName", POLICY)]).await);
        drop(api.iam("DeleteUser", &[user]).await);
    }
    Ok(reveal(request, pair(&key?), bucket, &url("user", &[("user", user.1)])))
}

/// Extracts the access key and secret key from a CreateAccessKey response.
pub(super) fn pair(response: &Element) -> [&str; 2] {
    [response.at("*/AccessKey/AccessKeyId"), response.at("*/AccessKey/SecretAccessKey")]
}

/// Renders the page that shows a new access key and its secret once. `bucket` may be empty.
pub(super) fn reveal(request: &PageRequest, key: [&str; 2], bucket: &str, next: &str) -> Response {
    Page::new(request, "New access key").tools(html! { a.button href=(next) { "Done" } }).render(html! {
        p.notice.fair { "Copy the secret key now. It cannot be shown again." }
        .columns { (snippet("Access key", key[0])) (snippet("Secret key", key[1])) }
        (settings(request, key, bucket))
    })
}

fn settings(request: &PageRequest, [access_key, secret_key]: [&str; 2], bucket: &str) -> Html {
    let (endpoint, region) = (request.s3_url(), &request.console.config.region);
    let values: [(&str, &str); 4] = [
        ("ENDPOINT_URL", &endpoint),
        ("DEFAULT_REGION", region),
        ("ACCESS_KEY_ID", access_key),
        ("SECRET_ACCESS_KEY", secret_key),
    ];
    let variables = values.map(|(name, value)| format!("AWS_{name}={value}")).join("\n");
    let exports = values.map(|(name, value)| format!("export AWS_{name}={}\n", shell_word(value))).concat();
    let rclone = format!(
        "[stonecrop]\ntype = s3\nprovider = Other\nendpoint = {endpoint}\nregion = {region}\n\
         access_key_id = {access_key}\nsecret_access_key = {secret_key}\nno_check_bucket = {}",
        !bucket.is_empty()
    );
    let call =
        if bucket.is_empty() { "list_buckets()".to_owned() } else { format!("list_objects_v2(Bucket={bucket:?})") };
    let boto3 = format!(
        "import boto3\n\ns3 = boto3.client(\n    \"s3\",\n    endpoint_url={endpoint:?},\n    \
         region_name={region:?},\n    aws_access_key_id={access_key:?},\n    \
         aws_secret_access_key={secret_key:?},\n)\nprint(s3.{call})"
    );
    html! {
        (snippet("aws CLI", &format!("{exports}aws s3 ls {}", shell_word(&format!("s3://{bucket}")))))
        (snippet("env file", &variables))
        (snippet("rclone.conf", &rclone))
        (snippet("boto3", &boto3))
    }
}
