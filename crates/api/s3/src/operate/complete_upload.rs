//! CompleteMultipartUpload.

use http::HeaderMap;
use http::header::HOST;
use iam::Action;
use s3_wire::uri;
use s3_wire::xml::{Element, Writer};
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};

use crate::decode::digest;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::{import, replica};
use crate::operate::{Permitted, lifecycle};
use crate::protocol::header::{checksum, condition, encryption, single};
use crate::protocol::{Response, response};
use crate::request::{Request, upload_id};

/// The maximum number of parts in an object.
pub(super) const PARTS_MAX: usize = 10_000;

/// The maximum body size of CompleteMultipartUpload. It fits 10,000 parts, each with a number, an ETag and the longest
/// checksum.
const BODY_SIZE_MAX: usize = 4 * 1024 * 1024;

/// Assembles the parts of an upload into an object.
pub(super) async fn complete_multipart_upload(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let body = request.body.read_whole(&frontend.buffered_bodies, BODY_SIZE_MAX).await?;
    // Check only `Content-MD5`. The checksum headers describe the completed object, not the body of this request.
    digest::check_md5(&request.headers, &body)?;
    let parts = read_parts(&body)?;
    drop(body);
    let customer_key = encryption::customer_key(&request.headers)?;
    let complete = CompleteRequest {
        parts,
        checksum: checksum::header_value(&request.headers)?,
        checksum_kind: checksum::requested_kind(&request.headers)?,
        size: object_size(&request.headers)?,
        condition: condition::precondition(&request.headers)?,
        customer_key: customer_key.clone(),
        replica: replica::requested(frontend, &request, Action::ReplicateObject)?,
    };

    let (store, access, upload) = (frontend.store.clone(), request.access().clone(), upload_id(&request));
    let location = location(&request);
    let completing = async move {
        let result = store.uploads().complete(&access.bucket, &upload, complete).await?;
        let mut document = Writer::new("CompleteMultipartUploadResult");
        document.text("Location", &location);
        document.text("Bucket", &access.bucket.name);
        document.text("Key", &upload.key);
        document.text("ETag", &response::quoted(&result.etag));
        response::write_checksum(&mut document, &result);
        let mut completed = response::xml(document);
        response::set_written(&mut completed, &result);
        encryption::write(completed.headers_mut(), result.encryption.as_ref(), customer_key.as_ref());
        lifecycle::announce_expiry_of(&store, &access, &upload.key, &result, completed.headers_mut()).await;
        Ok::<_, Error>(completed)
    };
    frontend.run_detached(request.may_list, import::unmarked(&request).scope(completing)).await
}

pub(super) fn read_parts(body: &[u8]) -> Result<Vec<CompletedPart>> {
    let malformed = || Error::new(ErrorCode::MalformedXml);
    let document = Element::parse(body, "CompleteMultipartUpload")?;
    let mut parts: Vec<CompletedPart> = Vec::new();
    for part in document.children("Part").map(read_part) {
        let part = part?;
        // Some clients list a re-uploaded part twice. The last entry takes precedence.
        parts.pop_if(|last| last.number == part.number);
        parts.push(part);
    }
    bucket_config::check_limit(ErrorCode::MalformedXml, "parts", parts.len(), PARTS_MAX)?;
    if parts.is_empty() { Err(malformed()) } else { Ok(parts) }
}

fn read_part(part: &Element) -> Result<CompletedPart> {
    let malformed = || Error::new(ErrorCode::MalformedXml);
    let number =
        part.child_text("PartNumber")?.and_then(|text| text.trim().parse::<u32>().ok()).ok_or_else(malformed)?;
    // A part number that is out of range is reported as a missing part.
    let number = u16::try_from(number).map_err(|_| Error::new(ErrorCode::InvalidPart))?;
    let etag = part.child_text("ETag")?.ok_or_else(malformed)?;
    let mut checksum = None;
    for algorithm in checksum::ALGORITHMS {
        let Some(text) = part.child_text(checksum::element_name(algorithm))? else { continue };
        let value = checksum::parse_value(algorithm, text.trim()).ok_or_else(|| Error::new(ErrorCode::InvalidPart))?;
        checksum = Some(value);
    }
    Ok(CompletedPart { number, etag: condition::unquote_etag(etag).to_owned(), checksum })
}

fn object_size(headers: &HeaderMap) -> Result<Option<u64>> {
    const NAME: &str = "x-amz-mp-object-size";
    let Some(text) = single(headers, NAME)? else { return Ok(None) };
    text.parse()
        .map(Some)
        .map_err(|_| Error::with_message(ErrorCode::InvalidRequest, "Value for x-amz-mp-object-size header is invalid"))
}

/// Returns the URL of the object. It uses path style, which works for every domain.
fn location(request: &Request) -> String {
    let host = request.headers.get(HOST).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let path = format!("/{}/{}", request.bucket(), uri::encode_path(request.key()));
    if host.is_empty() { path } else { format!("{}://{host}{path}", request.remote.scheme()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(inside: &str) -> Result<Vec<CompletedPart>, ErrorCode> {
        let body = format!("<CompleteMultipartUpload>{inside}</CompleteMultipartUpload>");
        read_parts(body.as_bytes()).map_err(|error| error.code())
    }

    #[test]
    fn parts_are_read_with_their_checksums() {
        let parts = check(
            "<Part><PartNumber>1</PartNumber><ETag>&quot;a&quot;</ETag></Part><Part><ChecksumCRC32>DUoRhQ==\
             </ChecksumCRC32><ETag>b</ETag><PartNumber>2</PartNumber></Part>",
        )
        .unwrap();
        assert_eq!((parts[0].number, parts[0].etag.as_str(), &parts[0].checksum), (1, "a", &None));
        assert_eq!((parts[1].number, parts[1].etag.as_str()), (2, "b"));
        assert!(parts[1].checksum.is_some());
    }

    #[test]
    fn the_last_mention_of_a_part_counts() {
        let part = |etag| format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
        let parts = check(&format!("{}{}", part("a"), part("b"))).unwrap();
        assert_eq!((parts.len(), parts[0].etag.as_str()), (1, "b"));
    }

    #[test]
    fn incomplete_lists_are_refused() {
        let part = |number| format!("<Part><PartNumber>{number}</PartNumber><ETag>a</ETag></Part>");
        let many: String = (0..=PARTS_MAX).map(part).collect();
        for (inside, code) in [
            ("", ErrorCode::MalformedXml),
            ("<Part><ETag>a</ETag></Part>", ErrorCode::MalformedXml),
            ("<Part><PartNumber>1</PartNumber></Part>", ErrorCode::MalformedXml),
            ("<Part><PartNumber>-1</PartNumber><ETag>a</ETag></Part>", ErrorCode::MalformedXml),
            ("<Part><PartNumber>70000</PartNumber><ETag>a</ETag></Part>", ErrorCode::InvalidPart),
            (many.as_str(), ErrorCode::MalformedXml),
        ] {
            assert_eq!(check(inside), Err(code), "{inside:.80}");
        }
    }
}
