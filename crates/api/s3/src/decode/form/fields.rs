//! Parsing of the fields that precede the file in a POST form upload.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bucket_config::tags;
use bytes::Bytes;
use futures_util::stream::Stream;
use http::{HeaderMap, HeaderName, HeaderValue};
use multer::{Field, Multipart};
use store::BodyError;

use super::limited_body::{self, FileStarted, LimitedBody};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{KEY_SIZE_MAX, check_key_size, minio};

/// The maximum total size of the field names and values before the file, as on AWS.
pub(super) const SIZE_MAX: usize = 20 * 1024;

/// The maximum number of bytes that `${filename}` substitution may add across all fields.
const FILE_NAMES_SIZE_MAX: usize = KEY_SIZE_MAX;

/// The form field that contains the object's data. Later fields are ignored.
const FILE: &str = "file";

/// Form fields that map to PutObject headers of the same name. So do all `x-amz-*` fields except those of the
/// signature.
const HEADERS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-md5",
    "content-type",
    "expires",
];

/// The `x-amz-*` fields that belong to the signature rather than to the object.
const OF_SIGNATURE: [&str; 5] =
    ["x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-security-token", "x-amz-signature"];

/// A POST upload form that has not been read yet.
pub(super) struct Form {
    parts: Multipart<'static>,
    file_started: FileStarted,
}

/// The form fields before the uploaded file, by lower-case name. The bucket is included as a field.
#[derive(Debug)]
pub(super) struct Fields(BTreeMap<String, String>);

impl Fields {
    /// Reads the fields of `form` up to the start of the uploaded file.
    ///
    /// # Errors
    ///
    /// `MaxPostPreDataLengthExceeded`, `MalformedPOSTRequest`, `InvalidArgument` without a file.
    pub(super) async fn read(form: Form, bucket: &str) -> Result<(Self, Field<'static>)> {
        let Form { mut parts, file_started } = form;
        let mut fields = BTreeMap::from([("bucket".to_owned(), bucket.to_owned())]);
        let mut size = 0;
        while let Some(mut field) = parts.next_field().await.map_err(failed)? {
            let name = field.name().filter(|name| !name.is_empty());
            let name = name.ok_or_else(|| malformed("a field has no name"))?.to_lowercase();
            minio::check_name(&name)?;
            if name == FILE {
                file_started.set();
                let mut fields = Self(fields);
                fields.fill_in_file_name(field.file_name().unwrap_or_default())?;
                return Ok((fields, field));
            }
            let mut value = Vec::new();
            size += name.len();
            while let Some(chunk) = field.chunk().await.map_err(failed)? {
                value.extend_from_slice(&chunk);
                if SIZE_MAX < size + value.len() {
                    return Err(ErrorCode::MaxPostPreDataLengthExceeded.into());
                }
            }
            size += value.len();
            let value = String::from_utf8(value).map_err(|_| malformed("a field is not UTF-8"))?;
            // Ignore the form's `bucket` field. The policy is checked against the bucket in the URL.
            if name != "bucket" {
                fields.insert(name, value);
            }
        }
        Err(Error::invalid_argument("POST requires exactly one file upload per request.", "file", "0"))
    }

    /// Replaces `${filename}` in every field with the name of the uploaded file.
    fn fill_in_file_name(&mut self, path: &str) -> Result<()> {
        const VARIABLE: &str = "${filename}";
        // Keep only the last component of the file name, because some browsers send the whole path.
        let name = path.rsplit(['/', '\\']).next().unwrap_or_default();
        let mut growth = 0;
        for (field, value) in &mut self.0 {
            let count = value.matches(VARIABLE).count();
            if count == 0 {
                continue;
            }
            if field == "key" {
                check_key_size(value.len() - count * VARIABLE.len() + count * name.len())?;
            }
            growth += count * name.len();
            if FILE_NAMES_SIZE_MAX < growth {
                return Err(ErrorCode::MaxPostPreDataLengthExceeded.into());
            }
            *value = value.replace(VARIABLE, name);
        }
        Ok(())
    }

    /// Returns the value of a field. `name` must be in lower case.
    pub(super) fn get(&self, name: &str) -> Option<&String> {
        self.0.get(name)
    }

    /// Returns the value of a required field.
    ///
    /// # Errors
    ///
    /// `InvalidArgument`.
    pub(super) fn require(&self, name: &'static str) -> Result<&str> {
        let lower = name.to_lowercase();
        self.0.get(&lower).map(String::as_str).ok_or_else(|| {
            let message = format!(
                "Bucket POST must contain a field named '{name}'.  If it is specified, please check the order of the fields."
            );
            Error::invalid_argument(message, name, "")
        })
    }

    /// Returns the names of all form fields.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Converts the fields into the headers of an equivalent PutObject.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a value that is invalid in a header, and errors for invalid tags.
    pub(super) fn to_headers(&self) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.0 {
            let (header, value) = match name.as_str() {
                "acl" => ("x-amz-acl", Cow::from(value)),
                "tagging" => ("x-amz-tagging", Cow::from(tags::to_header(&tags::of_object(value.as_bytes())?))),
                name if HEADERS.contains(&name) => (name, Cow::from(value)),
                name if name.starts_with("x-amz-") && !OF_SIGNATURE.contains(&name) => (name, Cow::from(value)),
                _ => continue,
            };
            let unusable = || Error::invalid_argument("The value of a field is not allowed", "field", name.as_str());
            let header = HeaderName::try_from(header).map_err(|_| unusable())?;
            headers.insert(header, HeaderValue::from_bytes(value.as_bytes()).map_err(|_| unusable())?);
        }
        Ok(headers)
    }

    #[cfg(any(test, feature = "fuzzing"))]
    pub(super) fn into_pairs(self) -> BTreeMap<String, String> {
        self.0
    }

    #[cfg(any(test, feature = "fuzzing"))]
    pub(super) fn from_pairs(bucket: &str, pairs: &[(&str, &str)]) -> Self {
        let pairs = pairs.iter().copied().chain([("bucket", bucket)]);
        Self(pairs.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect())
    }
}

/// Parses `body` as a form with this `Content-Type`.
///
/// # Errors
///
/// `MalformedPOSTRequest` for a type without a boundary.
pub(super) fn form<S>(content_type: &str, body: S) -> Result<Form>
where
    S: Stream<Item = std::result::Result<Bytes, BodyError>> + Send + Unpin + 'static,
{
    let boundary = multer::parse_boundary(content_type).map_err(malformed)?;
    let file_started = FileStarted::default();
    Ok(Form { parts: Multipart::new(LimitedBody::new(body, file_started.clone()), boundary), file_started })
}

fn failed(error: multer::Error) -> Error {
    match &error {
        multer::Error::StreamReadFailed(cause) if cause.downcast_ref() == Some(&limited_body::TOO_MUCH) => {
            ErrorCode::MaxPostPreDataLengthExceeded.into()
        }
        _ => malformed(error),
    }
}

fn malformed(reason: impl std::fmt::Display) -> Error {
    let message = format!("The body of your POST request is not well-formed multipart/form-data: {reason}.");
    Error::with_message(ErrorCode::MalformedPostRequest, message)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::stream::{self, StreamExt};

    use super::*;

    async fn read(parts: &[(&str, &str)]) -> Result<Fields, ErrorCode> {
        let text: String = parts
            .iter()
            .map(|(disposition, value)| {
                format!("--b\r\nContent-Disposition: form-data; {disposition}\r\n\r\n{value}\r\n")
            })
            .chain(["--b--\r\n".to_owned()])
            .collect();
        let pieces: Vec<_> = text.as_bytes().chunks(7).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect();
        let form = form("multipart/form-data; boundary=b", stream::iter(pieces)).map_err(|error| error.code())?;
        Fields::read(form, "photos").await.map(|(fields, _)| fields).map_err(|error| error.code())
    }

    #[tokio::test]
    async fn what_comes_before_the_file_is_read() {
        let form = [
            ("name=\"KEY\"", "up/${filename}"),
            ("name=\"bucket\"", "another"),
            ("name=\"x-amz-meta-name\"", "${filename}, ${filename}"),
            ("name=\"file\"; filename=\"C:\\me.jpg\"", "bytes"),
            ("name=\"acl\"", "public-read"),
        ];
        let fields = read(&form).await.unwrap();
        assert_eq!(fields.get("key").unwrap(), "up/me.jpg");
        assert_eq!(fields.get("bucket").unwrap(), "photos");
        assert_eq!(fields.get("x-amz-meta-name").unwrap(), "me.jpg, me.jpg");
        assert_eq!(fields.get("acl"), None);
    }

    #[tokio::test]
    async fn forms_without_a_file_or_with_too_much_before_it_are_refused() {
        assert_eq!(read(&[("name=\"key\"", "k")]).await.unwrap_err(), ErrorCode::InvalidArgument);
        let long = "v".repeat(SIZE_MAX);
        let form = [("name=\"key\"", long.as_str()), ("name=\"file\"", "bytes")];
        assert_eq!(read(&form).await.unwrap_err(), ErrorCode::MaxPostPreDataLengthExceeded);
        assert!(form_without_boundary());
    }

    fn form_without_boundary() -> bool {
        let refused = form("multipart/form-data", stream::empty());
        refused.is_err_and(|error| error.code() == ErrorCode::MalformedPostRequest)
    }

    /// Returns a very long form body, and a counter of the bytes consumed from it.
    fn endless(
        start: &str,
    ) -> (impl Stream<Item = Result<Bytes, BodyError>> + Send + Unpin + 'static, Arc<AtomicUsize>) {
        let taken = Arc::new(AtomicUsize::new(0));
        let counter = taken.clone();
        let start = Bytes::copy_from_slice(start.as_bytes());
        let more = stream::repeat(Bytes::from_static(&[b'a'; 100_000])).take(500);
        let counted = stream::iter([start]).chain(more).map(move |piece| {
            counter.fetch_add(piece.len(), Ordering::Relaxed);
            Ok(piece)
        });
        (counted, taken)
    }

    #[tokio::test]
    async fn little_is_held_of_a_form_before_its_file_and_of_the_file() {
        for start in ["", "--b\r\nContent-Disposition: form-data; name=\"", "--b\r\nX-Endless: "] {
            let (body, taken) = endless(start);
            let form = form("multipart/form-data; boundary=b", body).unwrap_or_else(|_| unreachable!());
            let refused = Fields::read(form, "photos").await.unwrap_err();
            assert_eq!(refused.code(), ErrorCode::MaxPostPreDataLengthExceeded, "{start}");
            assert!(taken.load(Ordering::Relaxed) < 400_000, "{start}");
        }
        let (body, taken) = endless("--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n");
        let form = form("multipart/form-data; boundary=b", body).unwrap_or_else(|_| unreachable!());
        let (_, mut file) = Fields::read(form, "photos").await.unwrap();
        let mut size = 0;
        for _ in 0..100 {
            size += file.chunk().await.unwrap().unwrap().len();
            assert!(taken.load(Ordering::Relaxed) < size + 400_000);
        }
    }

    #[tokio::test]
    async fn a_name_of_a_file_is_not_repeated_beyond_the_size_of_a_key() {
        let (key, file) = ("${filename}".repeat(1000), format!("name=\"file\"; filename=\"{}\"", "a".repeat(30_000)));
        let refused = read(&[("name=\"key\"", &key), (&file, "bytes")]).await.unwrap_err();
        assert_eq!(refused, ErrorCode::KeyTooLong);
    }

    #[test]
    fn fields_about_the_object_become_headers() {
        let fields = Fields::from_pairs(
            "photos",
            &[
                ("key", "k"),
                ("acl", "private"),
                ("Content-Type", "image/png"),
                ("x-amz-meta-who", "me"),
                ("tagging", "<Tagging><TagSet><Tag><Key>a b</Key><Value>c=d</Value></Tag></TagSet></Tagging>"),
                ("x-amz-credential", "a/b"),
                ("submit", "Upload"),
            ],
        );
        let headers = fields.to_headers().unwrap();
        let names: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
        assert_eq!(names.len(), 4, "{names:?}");
        assert_eq!(headers["x-amz-tagging"], "a%20b=c%3Dd");
        assert!(headers["x-amz-acl"] == "private" && headers["x-amz-meta-who"] == "me");
        assert!(Fields::from_pairs("photos", &[("tagging", "<Tagging>")]).to_headers().is_err());
        assert!(Fields::from_pairs("photos", &[("x-amz-meta-a", "line\nbreak")]).to_headers().is_err());
    }
}
