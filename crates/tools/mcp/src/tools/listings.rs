//! The tools that list keys: `list_objects`, `search_objects` and `usage`.

use std::collections::BTreeMap;
use std::time::Duration;

use s3_client::search::FindOptions;
use s3_client::{Next, Object, Scope};
use s3_wire::timestamp::iso_8601;
use serde_json::{Value, json};

use super::Workspace;
use crate::Result;
use crate::page::{PAYLOAD_SIZE_MAX, Page, with_continuation};
use crate::schema::Arguments;

/// The time after which a scan returns its partial result.
const SCAN_TIME_MAX: Duration = Duration::from_secs(10);

pub(crate) async fn list_objects(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let bucket = workspace.resolve(arguments.text("bucket"));
    let scope = Scope { prefix: arguments.text("prefix"), is_folded: arguments.flag("recursive") != Some(true) };
    let (mut next, mut items) = (start(arguments), BTreeMap::new());
    loop {
        let listed = workspace.service.list(bucket, scope, next.as_ref()).await?;
        items.extend(listed.objects.iter().map(|object| (object.key.clone(), entry(object))));
        items.extend(listed.folders.iter().map(|key| (key.clone(), json!({ "key": key, "folder": true }))));
        // A listing that starts after a folder can return that folder again.
        items.remove(arguments.text("after"));
        next = listed.next;
        if next.is_none() || !items.is_empty() {
            break;
        }
    }
    let last = next.and(items.keys().next_back().cloned());
    let mut page = Page::of_names(items, arguments);
    page.continue_after(last);
    Ok(page.finish("entries", "after"))
}

pub(crate) async fn search_objects(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let options = FindOptions {
        names: Vec::from_iter(arguments.optional_text("name").map(str::to_owned)),
        older: arguments.optional_integer("older_than").map(Duration::from_secs),
        newer: arguments.optional_integer("newer_than").map(Duration::from_secs),
        larger: arguments.optional_integer("larger_than"),
        smaller: arguments.optional_integer("smaller_than"),
    };
    let (now, mut page) = (workspace.env.clock.now(), Page::new(arguments.integer("limit")));
    let mut visit = |object: &Object| {
        !options.has(&object.key, object.size, object.modified, now)
            || page.push(object.key.as_str().into(), entry(object))
    };
    let last = scan(workspace, arguments, &mut visit).await?;
    page.continue_after(last);
    Ok(page.finish("entries", "after"))
}

pub(crate) async fn usage(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let row = |folder: &str, objects: u64, bytes: u64| json!({ "prefix": folder, "objects": objects, "bytes": bytes });
    let prefix = arguments.text("prefix");
    let mut folders: Vec<(String, u64, u64)> = Vec::new();
    let (mut objects, mut bytes, mut result_size) = (0_u64, 0_u64, 0);
    let mut visit = |object: &Object| {
        if let Some(slash) = object.key.strip_prefix(prefix).and_then(|name| name.find('/')) {
            let folder = &object.key[..=prefix.len() + slash];
            match folders.last_mut() {
                Some((last, count, size)) if last == folder => (*count, *size) = (*count + 1, *size + object.size),
                _ => {
                    result_size += row(folder, u64::MAX, u64::MAX).to_string().len();
                    if PAYLOAD_SIZE_MAX < result_size {
                        return false;
                    }
                    folders.push((folder.to_owned(), 1, object.size));
                }
            }
        }
        (objects, bytes) = (objects + 1, bytes + object.size);
        true
    };
    let next = scan(workspace, arguments, &mut visit).await?.map(|last| json!({ "after": last }));
    let folders = Value::from_iter(folders.iter().map(|(folder, count, size)| row(folder, *count, *size)));
    Ok(with_continuation(json!({ "objects": objects, "bytes": bytes, "folders": folders }), next))
}

/// Visits objects until `visit` declines one or a limit is reached. If objects remain, returns the last visited key.
async fn scan(
    workspace: &Workspace,
    arguments: &Arguments,
    visit: &mut dyn FnMut(&Object) -> bool,
) -> Result<Option<String>> {
    let (bucket, clock) = (workspace.resolve(arguments.text("bucket")), &workspace.env.clock);
    let scope = Scope { prefix: arguments.text("prefix"), is_folded: false };
    let (mut deadline, mut remaining) = (clock.sleep(SCAN_TIME_MAX), arguments.integer("scan_limit"));
    let (mut next, mut last) = (start(arguments), arguments.text("after").to_owned());
    loop {
        let listed = tokio::select! {
            biased;
            // A result without progress would make the agent repeat the same call.
            () = &mut deadline, if last != arguments.text("after") => return Ok(Some(last)),
            listed = workspace.service.list(bucket, scope, next.as_ref()) => listed?,
        };
        for object in listed.objects {
            if remaining == 0 || !visit(&object) {
                return Ok(Some(last));
            }
            (last, remaining) = (object.key, remaining - 1);
        }
        next = listed.next;
        if next.is_none() || remaining == 0 {
            return Ok(next.map(|_| last));
        }
    }
}

fn start(arguments: &Arguments) -> Option<Next> {
    arguments.optional_text("after").filter(|key| !key.is_empty()).map(Next::after)
}

fn entry(object: &Object) -> Value {
    json!({ "key": object.key, "size": object.size, "modified": iso_8601(object.modified), "etag": object.etag })
}
