//! RenameObject.

use http::{HeaderMap, StatusCode};
use iam::{Action, Permit};
use s3_wire::uri;
use store::write::rename::{RenameCondition, RenameRequest};
use store::{Object, Precondition, ReadConditions};

use crate::authorize::{catalog, resulting};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Context;
use crate::operate::extension::import;
use crate::protocol::header::{condition, single};
use crate::protocol::{Response, check_key, response};
use crate::request::Request;

const TOKEN: &str = "x-amz-client-token";
/// The maximum length of the client token that makes a rename idempotent.
const TOKEN_SIZE_MAX: usize = 64;

/// Renames the object in `x-amz-rename-source` to the request's key. The caller needs permission to put the
/// destination, and to read and delete the source.
pub(super) async fn rename_object(frontend: &Context, mut request: Request) -> Result<Response> {
    if !resulting::has_conditions(&request) {
        frontend.check_object(&request, Action::PutObject, request.key())?;
    }
    let source = source(&request)?;
    let rename = RenameRequest {
        source: source.clone(),
        source_condition: of(condition::rename_source_conditions(&request.headers)?),
        target_condition: of(condition::read_conditions(&request.headers)?),
        token: token(&request.headers)?,
        expected: None,
    };
    let bucket = request.bucket().to_owned();
    frontend.authorize_source(&mut request, &bucket, &source, None).await?;
    frontend.check_object(&request, Action::DeleteObject, &source)?;
    catalog::check_change(frontend, &mut request, &source).await?;
    if request.found().versioning.is_some() {
        // Require `s3:DeleteObjectVersion`, because the rename permanently removes the version from the source key.
        frontend.check_object(&request, Action::DeleteObjectVersion, &source)?;
    }
    let (permit, object) = authorize_target(frontend, &mut request, &source).await?;
    // Without conditions, a concurrent overwrite of the source is no reason to fail.
    let rename = RenameRequest { expected: object.filter(|_| resulting::has_conditions(&request)), ..rename };

    let frontend = &frontend.permitted(&permit);
    import::admit_change(frontend, &request).await?;
    let result = frontend.store.rename_object(request.found(), request.key(), rename).await?;

    let mut renamed = response::empty(StatusCode::OK);
    response::set_written(&mut renamed, &result);
    Ok(renamed)
}

/// Authorizes the write as a PutObject that creates the same object. Returns that object, if it exists.
async fn authorize_target(frontend: &Context, request: &mut Request, source: &str) -> Result<(Permit, Option<Object>)> {
    let (bucket, target) = (request.found().clone(), request.key().to_owned());
    let mut object = frontend.object_if_present(&bucket, source, None).await?;
    if object.is_none() && request.headers.contains_key(TOKEN) {
        // The repetition of a successful rename finds the object under its new key.
        object = frontend.object_if_present(&bucket, &target, None).await?;
    }
    let permit = match &object {
        Some(object) => frontend.check_kept(request, object)?,
        None if resulting::has_conditions(request) => return Err(ErrorCode::NoSuchKey.into()),
        None => frontend.check_object(request, Action::PutObject, &target)?,
    };
    Ok((permit, object))
}

/// Converts the conditions of a rename to the form that the metadata state machine evaluates.
fn of(conditions: ReadConditions) -> RenameCondition {
    let ReadConditions { if_match, if_none_match, if_modified_since, if_unmodified_since } = conditions;
    RenameCondition {
        tags: Precondition { if_match, if_none_match, ..Precondition::default() },
        modified_since_seconds: if_modified_since.map(|time| time.0 / 1000),
        unmodified_since_seconds: if_unmodified_since.map(|time| time.0 / 1000),
    }
}

/// Parses the key from `x-amz-rename-source`, which is either `bucket/key` or only the key.
fn source(request: &Request) -> Result<String> {
    const NAME: &str = "x-amz-rename-source";
    // Accept UTF-8 in the rename source header, because some clients send the key unencoded.
    let text = request.headers.get(NAME).and_then(|value| std::str::from_utf8(value.as_bytes()).ok());
    let text = text.unwrap_or_default();
    let path = uri::decode(text)?;
    let path = path.strip_prefix('/').unwrap_or(&path);
    let key = match path.split_once('/') {
        Some((bucket, key)) if bucket == request.bucket() => key,
        None => path,
        Some(_) => {
            let message = "The rename source must be in the same bucket as the destination: bucket/key";
            return Err(Error::invalid_argument(message, NAME, text));
        }
    };
    if key.is_empty() {
        return Err(Error::invalid_argument("The rename source must include a key: bucket/key", NAME, text));
    }
    check_key(key)?;
    if key == request.key() {
        let message = "An object cannot be renamed to its current key";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    Ok(key.to_owned())
}

/// Parses the client token that makes a rename idempotent.
fn token(headers: &HeaderMap) -> Result<Option<String>> {
    let Some(text) = single(headers, TOKEN)? else { return Ok(None) };
    let valid = (1..=TOKEN_SIZE_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    let message = "The client token must have 1 to 64 visible ASCII characters";
    if valid { Ok(Some(text.to_owned())) } else { Err(Error::invalid_argument(message, TOKEN, text)) }
}
