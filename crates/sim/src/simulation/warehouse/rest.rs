//! Requests to the table catalog of a machine, by a caller who has all permissions.

use std::collections::BTreeMap;

use http::{HeaderMap, Method, StatusCode};
use s3_wire::uri::Query;
use serde_json::Value;
use tables::{Action, Call, Caller, Error, Grant, Resource, Result, Route};

use crate::simulation::client::BUCKET;
use crate::simulation::door::{Missed, Node};
use crate::simulation::machine::Machine;

/// Returns the status and the JSON of the response. A machine that is down counts as 503, and a lost response as 504.
pub(super) async fn send(machine: &Machine, method: Method, path: &str, body: &Value) -> (StatusCode, Value) {
    let route = Route::parse(&method, &format!("{BUCKET}/{path}"), &Query::default()).expect("the route exists");
    let body = if body.is_null() { String::new() } else { body.to_string() }.into();
    let handle = move |node: Node| async move {
        let (bucket, headers) = (node.store.buckets().find(BUCKET).await?, HeaderMap::new());
        node.catalog.handle(&route, Call { bucket, protection: None, caller: &Owner, headers: &headers, body }).await
    };
    match machine.door.visit(handle).await {
        Ok(Ok(reply)) => (reply.status, serde_json::from_slice(&reply.body).unwrap_or_default()),
        Ok(Err(error)) => (error.status(), serde_json::from_slice(&error.to_json()).unwrap_or_default()),
        Err(Missed::Refused) => (StatusCode::SERVICE_UNAVAILABLE, Value::Null),
        Err(Missed::Lost) => (StatusCode::GATEWAY_TIMEOUT, Value::Null),
    }
}

struct Owner;

impl Caller for Owner {
    fn authorize(&self, _: Action, _: &Resource) -> Result<()> {
        Ok(())
    }

    fn authorize_folder(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn is_deletion_denied(&self, _: &str) -> bool {
        false
    }

    fn may_deny_deletions(&self, _: &str) -> bool {
        false
    }

    fn client_settings(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn credentials(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Err(no_delegation())
    }

    fn signer_settings(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Err(no_delegation())
    }

    fn sign(&self, _: &Grant, _: &[u8]) -> Result<Vec<u8>> {
        Err(no_delegation())
    }
}

fn no_delegation() -> Error {
    Error::Invalid("The simulation delegates no access".to_owned())
}
