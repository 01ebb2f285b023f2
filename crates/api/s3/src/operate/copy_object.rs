//! CopyObject.

use std::collections::BTreeMap;

use ::encryption::CustomerKey;
use iam::Action;
use s3_wire::timestamp;
use s3_wire::uri;
use s3_wire::xml::Writer;
use store::write::copy::{AnnotationDirective, Copied, CopyRequest, CopySource};
use store::{Object, Store};

use crate::authorize::version_id::PublicIds;
use crate::authorize::{CopiedAttribute, catalog, kms, version_id};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::import;
use crate::operate::paced_copy::PacedCopy;
use crate::operate::{Permitted, acl, annotation, lifecycle};
use crate::protocol::header::{checksum, condition, encryption, lock, metadata, refusal, single, tagging};
use crate::protocol::{Response, check_key, response};
use crate::request::{Request, storage_class};

/// Copies an object.
pub(super) async fn copy_object(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    refusal::check_object_headers(&request.headers)?;
    let source = copy_source(frontend, &mut request).await?;
    let acl = acl::of_new_object(frontend, &mut request).await?;
    // Ignore an error in looking up the source object, because the copy itself reports it.
    let found = frontend.store.head_object(&source.bucket, &source.key, source.version).await.ok();
    let annotations = annotation::directive(frontend, &mut request, &source, found.as_ref()).await?;
    let copy = CopyRequest { acl, annotations, ..decode(frontend, &request, &source)? };
    frontend.store.classes().check_offered(request.found(), copy.storage_class.as_deref()).await?;
    let expected_tags = match copy.replaced_tags {
        None => Some(copied_tags(frontend, &mut request, &source, found.as_ref()).await?),
        Some(_) => None,
    };
    let mut copy = CopyRequest { expected_tags, ..copy };
    if copy.replaced_metadata.is_none() && catalog::is_reserved(request.key()) {
        let content_type = found.as_ref().and_then(|object| object.headers.get("content-type"));
        if content_type.is_some_and(|text| catalog::is_record_type(text.as_bytes())) {
            frontend.check_object(&request, Action::PutCatalog, request.key())?;
        }
        // The copy gets the authorized content type even if the source is replaced in the meantime.
        copy.own_headers.insert("content-type", content_type.cloned());
    }
    let customer_key = encryption::customer_key(&request.headers)?;

    let (store, access, key) = (frontend.store.clone(), request.access().clone(), request.key().to_owned());
    let paced = PacedCopy::new(&request, &source);
    // A new storage class makes background work move the data.
    let keeps_class = found.as_ref().is_some_and(|object| object.storage_class == copy.storage_class);
    let is_edit = keeps_class && source.bucket.id == access.bucket.id && source.key == key;
    let copying = async move {
        // An edit that shares the object's data uses no bandwidth.
        let edited = if is_edit {
            store.copy_record(&source, &access.bucket, &key, &copy).await.map_err(source_error)?
        } else {
            None
        };
        let copied = if let Some(copied) = edited {
            copied
        } else {
            paced.wait(&store, &source, None).await.map_err(source_error)?;
            let copied = store.copy_object(&source, &access.bucket, &key, copy).await.map_err(source_error)?;
            paced.count(&copied);
            copied
        };
        let mut response = encode(&store, &source, "CopyObjectResult", &copied, customer_key.as_ref()).await;
        encryption::write_context(response.headers_mut(), copied.result.encryption.as_ref());
        lifecycle::announce_expiry_of(&store, &access, &key, &copied.result, response.headers_mut()).await;
        Ok::<_, Error>(response)
    };
    frontend.run_detached(request.may_list, import::unmarked(&request).scope(copying)).await
}

/// Builds the response to CopyObject or UploadPartCopy, with `root` as the XML root element.
pub(super) async fn encode(
    store: &Store,
    source: &CopySource,
    root: &'static str,
    copied: &Copied,
    customer_key: Option<&CustomerKey>,
) -> Response {
    let Copied { result, source_version } = copied;
    let mut document = Writer::new(root);
    document.value("LastModified", timestamp::iso_8601(result.modified));
    document.text("ETag", &response::quoted(&result.etag));
    response::write_checksum(&mut document, result);
    let mut response = response::xml(document);
    response::set_written(&mut response, result);
    response::set_source_version(response.headers_mut(), *source_version);
    let public_ids = PublicIds::new(store.version_ids(&source.bucket), &source.key);
    public_ids.translate_header(&mut response, response::COPY_SOURCE_VERSION_ID).await;
    encryption::write(response.headers_mut(), result.encryption.as_ref(), customer_key);
    response
}

/// Maps the error of a copy. It omits the delete marker headers, because they would describe the source.
pub(super) fn source_error(error: store::Error) -> Error {
    match error {
        store::Error::KeyDeleted(_) => ErrorCode::NoSuchKey.into(),
        store::Error::IsDeleteMarker(_) => Error::with_message(
            ErrorCode::InvalidRequest,
            "The source of a copy request may not specifically refer to a delete marker by version id.",
        ),
        error => error.into(),
    }
}

fn decode(frontend: &Permitted<'_>, request: &Request, source: &CopySource) -> Result<CopyRequest> {
    let headers = &request.headers;
    let replaces = replaces_metadata(request)?;
    let storage_class = storage_class(headers, request.settings())?;
    let checksum_algorithm = checksum::requested_algorithm(headers)?;
    let reencrypts = encryption::is_requested(headers) || source.customer_key.is_some();
    let redirect = metadata::redirect_location(headers)?;
    let names_more = redirect.is_some() || headers.contains_key(metadata::STORAGE_CLASS);
    let changes = replaces || checksum_algorithm.is_some() || names_more || reencrypts;
    // A copy from an explicit version never counts as a copy to itself, because that version may differ from the
    // current one.
    let same = source.bucket.id == request.found().id && source.key == request.key() && source.version.is_none();
    if same && !changes {
        return Err(Error::with_message(
            ErrorCode::InvalidRequest,
            "This copy request is illegal because it is trying to copy an object to itself without changing the \
             object's metadata, storage class, website redirect location or encryption attributes.",
        ));
    }
    let replaced_metadata =
        if replaces { Some((metadata::standard(headers)?, metadata::user(headers)?)) } else { None };
    Ok(CopyRequest {
        replaced_metadata,
        own_headers: BTreeMap::from([(metadata::REDIRECT_LOCATION, redirect)]),
        replaced_tags: replaced_tags(request)?,
        expected_tags: None,
        acl: None,
        lock: lock::requested(headers, frontend.env.clock.now())?,
        storage_class,
        checksum_algorithm,
        protection: kms::protection(frontend, request)?,
        condition: condition::precondition(headers)?,
        annotations: AnnotationDirective::Exclude,
    })
}

/// Returns the tags to copy from `source`, whose object is `found`. A caller without permission to read or set tags can
/// copy only untagged objects.
async fn copied_tags(
    frontend: &Permitted<'_>,
    request: &mut Request,
    source: &CopySource,
    found: Option<&Object>,
) -> Result<BTreeMap<String, String>> {
    let tags = found.map(|object| object.tags.clone()).unwrap_or_default();
    // The request was authorized with its tagging header, which has no effect on this copy.
    tagging::show(&mut request.headers, &tags);
    frontend.check_object(request, Action::PutObject, request.key())?;
    if !tags.is_empty() {
        frontend.check_copied_attribute(request, source, CopiedAttribute::Tags).await?;
    }
    Ok(tags)
}

/// Returns the new tags of the copy, or `None` if it inherits those of its source.
fn replaced_tags(request: &Request) -> Result<Option<BTreeMap<String, String>>> {
    const TAGGING: &str = "x-amz-tagging-directive";
    match single(&request.headers, TAGGING)? {
        None | Some("COPY") => Ok(None),
        Some("REPLACE") => tagging::requested(&request.headers).map(Some),
        Some(other) => Err(Error::invalid_argument("Unknown tagging directive.", TAGGING, other)),
    }
}

fn replaces_metadata(request: &Request) -> Result<bool> {
    const METADATA: &str = "x-amz-metadata-directive";
    match single(&request.headers, METADATA)? {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(other) => Err(Error::invalid_argument("Unknown metadata directive.", METADATA, other)),
    }
}

/// Parses `x-amz-copy-source` and its conditions, and authorizes reading the source.
///
/// # Errors
///
/// `InvalidArgument` unless the header contains a bucket and a key; `AccessDenied`; `NoSuchBucket`.
pub(super) async fn copy_source(frontend: &Permitted<'_>, request: &mut Request) -> Result<CopySource> {
    let Named { bucket, key, version } = decode_source(request)?;
    let conditions = condition::copy_source_conditions(&request.headers)?;
    let (bucket, version) = match version {
        Some(_) if request.table.is_some() => return Err(ErrorCode::AccessDenied.into()),
        Some(text) => version_id::authorize_source(frontend, request, (&bucket, &key), &text).await?,
        None => (frontend.authorize_source(request, &bucket, &key, None).await?, None),
    };
    let customer_key = encryption::customer_key_of_source(&request.headers)?;
    Ok(CopySource { bucket, key, version, conditions, customer_key })
}

/// The parsed `x-amz-copy-source` header.
struct Named {
    bucket: String,
    key: String,
    version: Option<String>,
}

fn decode_source(request: &Request) -> Result<Named> {
    const NAME: &str = "x-amz-copy-source";
    // Accept UTF-8 in the copy source header, because some clients send the key unencoded.
    let text = request.headers.get(NAME).and_then(|value| std::str::from_utf8(value.as_bytes()).ok());
    let text = text.unwrap_or_default();
    let (path, version) = match text.split_once("?versionId=") {
        Some((path, version)) => (path, Some(version)),
        None => (text, None),
    };
    let version = version.map(uri::decode).transpose()?;
    let path = uri::decode(path)?;
    let source = path.strip_prefix('/').unwrap_or(&path).split_once('/');
    match source {
        Some((bucket, key)) if !bucket.is_empty() && !key.is_empty() => {
            check_key(key)?;
            Ok(Named { bucket: bucket.to_owned(), key: key.to_owned(), version })
        }
        _ => {
            let message = "Copy Source must mention the source bucket and key: sourcebucket/sourcekey";
            Err(Error::invalid_argument(message, NAME, text))
        }
    }
}
