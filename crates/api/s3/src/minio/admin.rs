//! Recognizes the requests of MinIO's admin protocol, and names the equivalent command.

use http::header::{AUTHORIZATION, USER_AGENT};
use http::request::Parts;
use http::{HeaderName, StatusCode};
use serde_json::json;

use crate::response::{self, Response};

/// The starts of routes, each with the command that replaces them. The first match applies.
const EQUIVALENTS: [(&[&str], &str); 11] = [
    (&["info-canned", "add-canned", "list-canned", "remove-canned", "idp/builtin", "set-user-or-"], "admin policy"),
    (&["add-service", "info-service", "update-service", "list-service", "delete-service"], "admin key"),
    (&["list-access-keys", "info-access-key"], "admin key"),
    (&["add-user", "user-info", "list-users", "remove-user", "set-user-status"], "admin user"),
    (&["update-group", "group", "set-group"], "admin group"),
    (&["set-bucket-quota", "get-bucket-quota"], "admin bucket quota"),
    (&["info", "datausageinfo", "accountinfo", "storageinfo"], "admin info"),
    (&["heal", "background-heal"], "admin heal"),
    (&["trace"], "admin trace"),
    (&["tier"], "admin class"),
    (&["site-replication", "set-remote-target", "list-remote-targets", "remove-remote-target"], "replicate"),
];

/// Returns the refusal of a request of the admin protocol, or `None` for any other request.
///
/// The paths are also those of objects in a bucket named `minio`. Admin clients differ from S3 clients in that they
/// sign for the empty region.
pub(crate) fn refusal(head: &Parts) -> Option<Response> {
    let path = head.uri.path().strip_prefix("/minio/admin/")?;
    let route = path.strip_prefix("v3/").or_else(|| path.strip_prefix("v4/"))?;
    let has = |name: HeaderName, part: &str| {
        head.headers.get(name).and_then(|value| value.to_str().ok()).is_some_and(|value| value.contains(part))
    };
    if !has(AUTHORIZATION, "//s3/aws4_request") && !has(USER_AGENT, "madmin-go") {
        return None;
    }
    let equivalent = EQUIVALENTS.iter().find(|(starts, _)| starts.iter().any(|start| route.starts_with(start)));
    let command = equivalent.map_or("admin --help", |(_, command)| command);
    let message = format!("This server does not implement MinIO's admin API: use `stonecrop {command}`");
    let mut refusal = response::json(&json!({ "Code": "NotImplemented", "Message": message }));
    // Admin clients repeat a request ten times after most other server errors.
    *refusal.status_mut() = StatusCode::NOT_IMPLEMENTED;
    Some(refusal)
}
