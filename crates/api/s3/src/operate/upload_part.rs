//! UploadPart and UploadPartCopy.

use store::multipart::upload::PartTarget;

use crate::error::{Error, ErrorCode, Result};
use crate::operate::copy_object::{copy_source, source_error};
use crate::operate::get_object::part_number;
use crate::operate::paced_copy::PacedCopy;
use crate::operate::put_object::{encode, expected_body};
use crate::operate::{Permitted, copy_object};
use crate::protocol::Response;
use crate::protocol::header::{encryption, range, refusal};
use crate::request::{Request, upload_id};

/// UploadPart.
pub(super) async fn upload_part(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    refusal::check_object_headers(&request.headers)?;
    let (upload, part) = (upload_id(&request), part_target(&request)?);
    let customer_key = part.customer_key.clone();
    let expected = expected_body(&request)?;

    let bucket = request.found().clone();
    let result = frontend.store.uploads().put_part(&bucket, &upload, part, expected, request.into_body()).await;
    let result = result.map_err(|error| quota_error(&error).unwrap_or_else(|| part_error(error)))?;

    Ok(encode(&result, customer_key.as_ref()))
}

/// UploadPartCopy.
pub(super) async fn upload_part_copy(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    refusal::check_object_headers(&request.headers)?;
    let (upload, part) = (upload_id(&request), part_target(&request)?);
    let customer_key = part.customer_key.clone();
    let source = copy_source(frontend, &mut request).await?;
    let range = range::copy_source(&request.headers)?;

    let (store, bucket) = (frontend.store.clone(), request.found().clone());
    let paced = PacedCopy::new(&request, &source);
    let copying = async move {
        paced.wait(&store, &source, range).await.map_err(source_error)?;
        let copied = store.uploads().copy_part(&source, range, &bucket, &upload, part).await;
        let copied = copied.map_err(|error| quota_error(&error).unwrap_or_else(|| source_error(error)))?;
        paced.count(&copied);
        Ok::<_, Error>(copy_object::encode(&store, &source, "CopyPartResult", &copied, customer_key.as_ref()).await)
    };
    frontend.run_detached(request.may_list, copying).await
}

/// Explains a refusal by the quota. Its cause may be abandoned parts, which no listing of objects shows.
fn quota_error(error: &store::Error) -> Option<Error> {
    let message = "Bucket quota exceeded. The parts of incomplete uploads count too: \
                   `stonecrop rm --incomplete` aborts such uploads.";
    matches!(error, store::Error::QuotaExceeded).then(|| Error::with_message(ErrorCode::BucketQuotaExceeded, message))
}

/// Parses the part number and the SSE-C key of the request.
fn part_target(request: &Request) -> Result<PartTarget> {
    let missing = || Error::invalid_argument("The part number is missing", "partNumber", "");
    let number = part_number(request)?.ok_or_else(missing)?;
    Ok(PartTarget { number, customer_key: encryption::customer_key(&request.headers)? })
}

/// Maps the error of UploadPart. As on S3, the SSE-C errors refer to the parameters of the upload.
fn part_error(error: store::Error) -> Error {
    use ::encryption::Error as Key;
    let message = match error {
        store::Error::Key(Key::CustomerKeyMissing) => {
            "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate \
             encryption parameters."
        }
        store::Error::Key(Key::CustomerKeyUnexpected) => {
            "The multipart upload initiate did not request encryption. Please resend the request without sending \
             encryption parameters."
        }
        error => return error.into(),
    };
    Error::with_message(ErrorCode::InvalidRequest, message)
}
