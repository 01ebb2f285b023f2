//! Requests to the table catalog of a machine, by a caller who has all permissions.

use http::{HeaderMap, Method, StatusCode};
use s3_wire::uri::Query;
use serde_json::Value;
use tables::{Call, Route, Server};

use crate::simulation::client::BUCKET;
use crate::simulation::door::{Missed, Node};
use crate::simulation::machine::Machine;

/// Returns the status and the JSON of the response. A machine that is down counts as 503, and a lost response as 504.
pub(super) async fn send(machine: &Machine, method: Method, path: &str, body: &Value) -> (StatusCode, Value) {
    let route = Route::parse(&method, &format!("{BUCKET}/{path}"), &Query::default()).expect("the route exists");
    let body = if body.is_null() { String::new() } else { body.to_string() }.into();
    let handle = move |node: Node| async move {
        let (bucket, headers) = (node.store.buckets().find(BUCKET).await?, HeaderMap::new());
        node.catalog.handle(&route, Call { bucket, protection: None, caller: &Server, headers: &headers, body }).await
    };
    match machine.door.visit(handle).await {
        Ok(Ok(reply)) => (reply.status, serde_json::from_slice(&reply.body).unwrap_or_default()),
        Ok(Err(error)) => (error.status(), serde_json::from_slice(&error.to_json()).unwrap_or_default()),
        Err(Missed::Refused) => (StatusCode::SERVICE_UNAVAILABLE, Value::Null),
        Err(Missed::Lost) => (StatusCode::GATEWAY_TIMEOUT, Value::Null),
    }
}
