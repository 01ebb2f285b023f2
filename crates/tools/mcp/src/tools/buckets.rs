//! The tools for whole buckets and for the service: `list_buckets`, `list_snapshots`, `diff` and `health`.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{Method, StatusCode};
use s3_client::{Connection, Keep, Service};
use s3_wire::extension::Limit;
use s3_wire::extension::snapshots::{Diff, KeyPage, ListSnapshots, Selection};
use s3_wire::health::{PREFIX, READ, READY, WRITE};
use s3_wire::snapshots::SnapshotList;
use s3_wire::timestamp::iso_8601;
use serde_json::{Value, json};

use super::Workspace;
use crate::page::Page;
use crate::schema::Arguments;
use crate::{Error, Result};

const EXTENSION_RESPONSE: &str = "JSON, which only Stonecrop returns for this request";

pub(crate) async fn list_buckets(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let mut items = BTreeMap::new();
    for bucket in workspace.service.buckets_starting(arguments.text("prefix")).await? {
        items.insert(bucket.name.clone(), json!({ "name": bucket.name, "created": iso_8601(bucket.created) }));
    }
    Ok(Page::of_names(items, arguments).finish("buckets", "after"))
}

/// Lists the snapshots of the named bucket, also if it is sandboxed, because their names refer to that bucket.
pub(crate) async fn list_snapshots(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let mut items = BTreeMap::new();
    for snapshot in snapshots_of(&workspace.service, arguments.text("bucket")).await?.snapshots {
        let item = json!({ "bucket": snapshot.bucket, "taken": snapshot.taken, "kind": snapshot.kind });
        items.insert(snapshot.bucket, item);
    }
    Ok(Page::of_names(items, arguments).finish("snapshots", "after"))
}

pub(crate) async fn snapshots_of(service: &Service, bucket: &str) -> Result<SnapshotList> {
    service.call(bucket, &ListSnapshots::default()).await.map_err(refused("the snapshot listing"))
}

pub(crate) async fn diff(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let bucket = workspace.resolve(arguments.text("bucket"));
    let (base, given) = (format!("{bucket}--at-forked"), arguments.optional_text("from"));
    let from = given.map_or(base.as_str(), |from| workspace.resolve(from));
    if from == bucket {
        return Err(Error::argument("from", "both sides are the same; omit it to see the changes of a fork"));
    }
    let [prefix, after] =
        ["prefix", "after"].map(|name| Some(arguments.text(name).to_owned()).filter(|it| !it.is_empty()));
    let limit = u16::try_from(arguments.integer("limit")).ok().map(Limit);
    let diff =
        Diff { from: from.to_owned(), keys: Selection::Page(KeyPage { prefix, after, limit }), is_sandbox: false };
    let found = match workspace.service.call(bucket, &diff).await {
        Err(error) if error.is_not_found() && given.is_none() && workspace.sandbox_of(bucket).is_none() => {
            return Err(Error::argument("from", "a value is required unless the bucket is an existing fork"));
        }
        found => found.map_err(refused("the diff"))?,
    };
    let mut page = Page::new(arguments.integer("limit"));
    for change in found.changes {
        page.push(change.key.as_str().into(), json!(change));
    }
    page.continue_after(found.next);
    let mut result = page.finish("changes", "after");
    if let Some(sandbox) = workspace.sandbox_of(bucket) {
        result["review"] = sandbox.review().into();
    }
    Ok(result)
}

fn refused(operation: &'static str) -> impl FnOnce(s3_client::Error) -> Error {
    move |error| match error {
        s3_client::Error::NotStonecrop => Error::response(operation, EXTENSION_RESPONSE),
        error => error.into(),
    }
}

/// Runs the health checks of the S3 address, which need no permission.
pub(crate) async fn health(workspace: &Workspace, _: &Arguments) -> Result<Value> {
    let (mut result, mut problems) = (json!({}), Vec::new());
    for (name, check) in [("ready", READY), ("readable", READ), ("writable", WRITE)] {
        // A plain connection does not retry a 503, which is a valid response here.
        let mut connection = Connection::open(&workspace.env, workspace.service.endpoint()).await?;
        let response = connection.send(Method::GET, &format!("{PREFIX}{check}"), Bytes::new(), Keep::Nothing).await;
        result[name] = response.is_ok().into();
        match response {
            Ok(_) => {}
            Err(s3_client::Error::Refused { status: StatusCode::SERVICE_UNAVAILABLE, body, .. }) => {
                problems.push(format!("not {name}: {}", workspace.quote(body.trim())));
            }
            Err(error) => return Err(error.into()),
        }
    }
    result["problems"] = problems.into();
    Ok(result)
}
