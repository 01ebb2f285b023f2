//! DeleteObject and DeleteObjects.

use http::{HeaderMap, StatusCode};
use iam::{Action, Permit};
use s3_wire::table_files::KEEP_TABLES;
use s3_wire::timestamp;
use s3_wire::xml::{Element, Writer};
use store::bucket::Bucket;
use store::{Deleted, Deletion, Precondition, VersionName};

use crate::authorize::{catalog, version_id};
use crate::decode::digest;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::{import, replica};
use crate::operate::{Context, Permitted, object_lock};
use crate::protocol::header::{condition, refusal, single};
use crate::protocol::{Response, check_key, response};
use crate::request::{NamedVersion, Request, RequestContext};

/// The maximum number of keys in one DeleteObjects request.
const KEYS_MAX: usize = 1000;

/// The maximum body size of DeleteObjects. It fits 1,000 keys of 1,024 characters written as XML character references.
const BODY_SIZE_MAX: usize = 8 * 1024 * 1024;

/// DeleteObject. Succeeds if the key does not exist, regardless of the conditions.
pub(super) async fn delete_object(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    refusal::check_second_factor(&request.headers)?;
    let (key, version) = (request.key().to_owned(), request.version()?);
    let governance = object_lock::governance(frontend, &request, &key)?;
    let replica = replica::requested(frontend, &request, Action::ReplicateDelete)?;
    if keeps_tables(&request.headers)? {
        let warehouses = frontend.store.warehouses();
        if !Box::pin(warehouses.table_files(request.found(), vec![key.clone()])).await?.is_empty() {
            return Err(table_file());
        }
    }
    let deletion = Deletion { key, version, conditions: precondition(&request.headers)?, governance, replica };
    let deleted = ignore_missing(frontend.store.delete_object(request.found(), deletion).await)?;
    let mut response = response::empty(StatusCode::NO_CONTENT);
    response::set_version(response.headers_mut(), deleted.version);
    if deleted.is_marker {
        response::set(response.headers_mut(), response::DELETE_MARKER, "true");
    }
    Ok(response)
}

/// Returns whether the client has asked to keep the files of tables (decision 0067).
fn keeps_tables(headers: &HeaderMap) -> Result<bool> {
    match single(headers, KEEP_TABLES)? {
        None => Ok(false),
        Some("true") => Ok(true),
        Some(text) => Err(Error::invalid_argument("The only valid value is true", KEEP_TABLES, text)),
    }
}

fn table_file() -> Error {
    let message = "The object lies in the location of an Iceberg table or view, so it was kept. Drop the table \
                   first, or delete the object with `stonecrop rm --allow-table-files`";
    Error::with_message(ErrorCode::InvalidRequest, message)
}

fn ignore_missing(outcome: store::Result<Deleted>) -> Result<Deleted> {
    match outcome {
        Err(store::Error::NoSuchKey) => Ok(Deleted::default()),
        outcome => outcome.map_err(Error::from),
    }
}

fn precondition(headers: &HeaderMap) -> Result<Precondition> {
    Ok(Precondition {
        if_modified_at_seconds: single(headers, "x-amz-if-match-last-modified-time")?
            .map(parse_modified)
            .transpose()?,
        if_size: single(headers, "x-amz-if-match-size")?.map(parse_size).transpose()?,
        ..condition::precondition(headers)?
    })
}

fn parse_modified(text: &str) -> Result<u64> {
    let message = "The last modified time is not a date";
    let modified = timestamp::parse_any(text).map(|modified| modified.0 / 1000);
    modified.ok_or_else(|| Error::invalid_argument(message, "x-amz-if-match-last-modified-time", text))
}

fn parse_size(text: &str) -> Result<u64> {
    text.parse().map_err(|_| Error::invalid_argument("The size is not a number", "x-amz-if-match-size", text))
}

/// One entry of DeleteObjects.
struct Entry {
    key: String,
    /// The version ID as the client sent it.
    version: Option<String>,
    /// The deletion that this entry of DeleteObjects requests, or the error that prevents it.
    deletion: Result<Deletion>,
}

/// DeleteObjects. Each key succeeds or fails independently.
pub(super) async fn delete_objects(frontend: &Context, mut request: Request) -> Result<Response> {
    refusal::check_second_factor(&request.headers)?;
    let body = request.body.read_whole(&frontend.buffered_bodies, BODY_SIZE_MAX).await?;
    digest::check_required(&request.headers, &mut request.body, &body)?;
    let delete = Element::parse(&body, "Delete")?;
    let quiet = delete.child_text("Quiet")?.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
    let mut entries: Vec<Entry> = delete.children("Object").map(read_entry).collect::<Result<_>>()?;
    drop((delete, body));
    bucket_config::check_limit(ErrorCode::MalformedXml, "keys", entries.len(), KEYS_MAX)?;
    if entries.is_empty() {
        return Err(ErrorCode::MalformedXml.into());
    }
    let bucket = request.found().clone();
    let mut permitted = None;
    for Entry { key, version, deletion } in &mut entries {
        let version = authorize_entry(frontend, &mut request, &bucket, key, version.as_deref()).await;
        let governance = object_lock::governance(frontend, &request, key)?;
        match (version, &mut *deletion) {
            (Err(error), _) => *deletion = Err(error),
            (Ok((permit, version)), Ok(deletion)) => {
                (deletion.version, deletion.governance) = (version, governance);
                permitted = Some(frontend.permitted(&permit));
            }
            (Ok(_), Err(_)) => {}
        }
    }
    if let Some(frontend) = &permitted
        && keeps_tables(&request.headers)?
    {
        let keys = entries.iter().map(|entry| entry.key.clone()).collect();
        let kept = frontend.store.warehouses().table_files(&bucket, keys).await?;
        for entry in entries.iter_mut().filter(|entry| entry.deletion.is_ok() && kept.contains(&entry.key)) {
            entry.deletion = Err(table_file());
        }
    }

    let deletions = entries.iter().filter_map(|entry| entry.deletion.as_ref().ok().cloned()).collect();
    let outcomes = match permitted {
        Some(frontend) => {
            import::admit_change(&frontend, &request).await?;
            frontend.store.delete_objects(request.found(), deletions).await
        }
        None => Vec::new(),
    };

    Ok(response::xml(encode(entries, outcomes, quiet, &request.context)))
}

fn read_entry(object: &Element) -> Result<Entry> {
    let key = object.child_text("Key")?.filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| Error::new(ErrorCode::MalformedXml))?.to_owned();
    let version = object.child_text("VersionId")?.filter(|version| !version.is_empty()).map(str::to_owned);
    Ok(Entry { deletion: read_deletion(object, &key), key, version })
}

/// Authorizes an entry like the equivalent DeleteObject. Returns the version with the ID `text`.
async fn authorize_entry(
    frontend: &Context,
    request: &mut Request,
    bucket: &Bucket,
    key: &str,
    text: Option<&str>,
) -> Result<(Permit, Option<VersionName>)> {
    let Some(text) = text else {
        request.query.set(version_id::PARAMETER, None);
        let permit = frontend.check_object(request, Action::DeleteObject, key)?;
        return catalog::check_change(frontend, request, key).await.map(|()| (permit, None));
    };
    let version = NamedVersion::find(frontend, bucket, key, text).await;
    request.query.set(version_id::PARAMETER, Some(version.as_ref().map_or(text, |version| &version.public_id)));
    let permit = frontend.check_object(request, Action::DeleteObjectVersion, key)?;
    catalog::check_change(frontend, request, key).await?;
    version?.fetch(frontend, bucket, key).await.map(|version| (permit, Some(version)))
}

pub(super) fn read_deletion(object: &Element, key: &str) -> Result<Deletion> {
    check_key(key)?;
    let conditions = Precondition {
        if_match: object.child_text("ETag")?.map(condition::parse_etags),
        if_modified_at_seconds: object.child_text("LastModifiedTime")?.map(parse_modified).transpose()?,
        if_size: object.child_text("Size")?.map(parse_size).transpose()?,
        ..Precondition::default()
    };
    Ok(Deletion { conditions, ..Deletion::of(key) })
}

/// Builds the DeleteObjects response, with the result or error of each entry in request order.
fn encode(entries: Vec<Entry>, outcomes: Vec<store::Result<Deleted>>, quiet: bool, context: &RequestContext) -> Writer {
    let mut outcomes = outcomes.into_iter();
    let mut document = Writer::new("DeleteResult");
    for Entry { key, version, deletion } in entries {
        let outcome = deletion.and_then(|_| {
            let outcome = outcomes.next().expect("the store returns an outcome for every key");
            ignore_missing(outcome)
        });
        context.deletion(&key, version.as_deref(), outcome.as_ref().err());
        if quiet && outcome.is_ok() {
            continue;
        }
        document.open(if outcome.is_ok() { "Deleted" } else { "Error" });
        document.text("Key", &key);
        if let Some(version) = &version {
            document.text("VersionId", version);
        }
        match &outcome {
            Ok(Deleted { version: Some(marker), is_marker: true }) => {
                write_marker(&mut document, &version.unwrap_or_else(|| marker.to_string()));
            }
            Ok(_) => {}
            Err(error) => {
                document.text("Code", error.code().as_str());
                document.text("Message", error.message());
            }
        }
        document.close();
    }
    document
}

/// Writes the elements for a delete marker that was created or removed.
fn write_marker(document: &mut Writer, version: &str) {
    document.value("DeleteMarker", true);
    document.text("DeleteMarkerVersionId", version);
}
