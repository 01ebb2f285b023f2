//! Repeats a request without an optional [`Feature`] that the service refuses.
//!
//! Each feature has a replacement: `Content-MD5` for the checksum of an upload, the ETag for that of a download, and
//! PutObjectTagging for the tagging header.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Response, StatusCode};

use crate::pool::Pool;
use crate::sign::Call;
use crate::{ChecksumKind, Download, Error, Result};

/// The header that sets the tags of a new object.
pub(crate) const TAGGING: &str = "x-amz-tagging";

/// The error codes with which services reject an unknown header or XML element, often without naming it.
const UNSPECIFIC_CODES: [&str; 6] =
    ["BadRequest", "InvalidArgument", "InvalidRequest", "MalformedXML", "MissingContentMD5", "UnsupportedArgument"];

/// A part of the S3 API that some services refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    /// `x-amz-checksum-mode` in GetObject and HeadObject.
    ChecksumMode,
    /// CRC64NVME in PutObject.
    ObjectChecksum,
    /// CRC64NVME in multipart uploads.
    PartChecksum,
    /// `x-amz-tagging` in PutObject and CreateMultipartUpload.
    TaggingHeader,
}

impl Feature {
    fn is_used_by(self, call: &Call) -> bool {
        match self {
            Self::ChecksumMode => call.headers.contains_key("x-amz-checksum-mode"),
            Self::TaggingHeader => call.headers.contains_key(TAGGING),
            Self::ObjectChecksum | Self::PartChecksum => {
                call.headers.contains_key(ChecksumKind::Crc64Nvme.header())
                    || call.headers.get("x-amz-checksum-algorithm").is_some_and(|name| name == "CRC64NVME")
            }
        }
    }

    /// Returns whether `error` may mean that the service lacks this feature. A checksum mismatch and an invalid tag do
    /// not.
    pub(crate) fn may_cause(self, error: &Error) -> bool {
        let (Error::Refused { status, .. }, Some(refusal)) = (error, error.refusal()) else { return false };
        let text = format!("{} {}", refusal.code, refusal.message).to_ascii_lowercase();
        let mentions = |words: &[&str]| words.iter().any(|word| text.contains(word));
        let is_unimplemented = *status == StatusCode::NOT_IMPLEMENTED || refusal.code == "NotImplemented";
        let is_bad_request = *status == StatusCode::BAD_REQUEST;
        if self == Self::TaggingHeader {
            return is_unimplemented || is_bad_request && mentions(&["tag"]) && mentions(&["support", "implement"]);
        }
        let is_plausible = UNSPECIFIC_CODES.contains(&refusal.code.as_str()) || mentions(&["checksum", "crc64"]);
        (is_unimplemented || is_bad_request && is_plausible) && !mentions(&["match", "baddigest", "tagging"])
    }

    fn remove_from(self, call: &mut Call) -> Result<()> {
        match self {
            Self::ChecksumMode => drop(call.headers.remove("x-amz-checksum-mode")),
            Self::TaggingHeader => drop(call.headers.remove(TAGGING)),
            Self::ObjectChecksum | Self::PartChecksum => {
                for name in [ChecksumKind::Crc64Nvme.header(), "x-amz-checksum-algorithm", "x-amz-checksum-type"] {
                    call.headers.remove(name);
                }
                if call.method == Method::PUT {
                    *call = call.clone().with_document(call.body.clone())?;
                }
            }
        }
        Ok(())
    }
}

impl Pool {
    /// Like [`Pool::request`], but removes those `features` from `call` that the service refuses.
    pub(crate) fn request_adapting<'a>(
        &'a self,
        call: &'a mut Call,
        features: &'a [Feature],
    ) -> BoxFuture<'a, Result<Response<Bytes>>> {
        Box::pin(self.adapt(call, features, Self::request))
    }

    /// Like [`Pool::download`], but does not ask for the checksum if the service refuses that.
    pub(crate) fn download_adapting<'a>(&'a self, call: &'a mut Call) -> BoxFuture<'a, Result<Download>> {
        Box::pin(self.adapt(call, &[Feature::ChecksumMode], Self::download))
    }

    async fn adapt<T>(&self, call: &mut Call, features: &[Feature], send: Sender<T>) -> Result<T> {
        let learned = &self.endpoint().learned;
        let mut omitted = learned.lock().omitted.clone();
        loop {
            for feature in features {
                if omitted.contains(feature) && feature.is_used_by(call) {
                    feature.remove_from(call)?;
                }
            }
            let error = match send(self, call).await {
                Ok(response) => {
                    // Only a success shows that the omitted features were the cause.
                    learned.lock().omitted.append(&mut omitted);
                    return Ok(response);
                }
                Err(error) => error,
            };
            let suspect = features.iter().find(|feature| feature.is_used_by(call) && feature.may_cause(&error));
            omitted.insert(*suspect.ok_or(error)?);
        }
    }
}

type Sender<T> = for<'a> fn(&'a Pool, &'a Call) -> BoxFuture<'a, Result<T>>;
