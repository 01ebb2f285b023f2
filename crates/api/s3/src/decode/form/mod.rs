//! Browser uploads with HTML forms (Amazon S3 API reference, "POST Object"). A browser sends form fields and a file. A
//! policy that the page's owner has signed restricts their values.
//!
//! The fields are converted into the headers of an equivalent PutObject, which is then handled like any other request.

mod fields;
mod file;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod limited_body;
mod policy;

use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::body::Body;
use env::UnixMillis;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, ETAG, HOST, LOCATION, TRANSFER_ENCODING};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use identity::Known;
use multer::Field;
use s3_wire::uri;
use s3_wire::xml::Writer;

use self::fields::Fields;
use self::file::{Fault, File};
use self::policy::Policy;
use crate::authenticate::{Authenticator, FormClaim, Proof, Signature};
use crate::error::{Error, ErrorCode, Result};
use crate::listen::Remote;
use crate::protocol::{Response, Target, check_key, response};
use crate::request::body::RequestBody;

/// The operation name of a form upload in the access log.
pub(crate) const OPERATION: &str = "PostObject";

/// Returns whether a request to a bucket is a form upload.
pub(crate) fn is_form(head: &Parts) -> bool {
    head.method == Method::POST
        && !head.headers.contains_key(AUTHORIZATION)
        && content_type(head).trim_start().to_ascii_lowercase().starts_with("multipart/form-data")
}

fn content_type(head: &Parts) -> &str {
    head.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default()
}

/// A POST upload form that has been read up to the start of its file.
pub(crate) struct Form {
    sent: Sent,
    /// The range of file sizes that the form's POST policy allows.
    sizes: RangeInclusive<u64>,
    file: Field<'static>,
}

/// The data that is needed to build the response to a form.
pub(crate) struct Sent {
    bucket: String,
    key: String,
    /// The URL of the uploaded object.
    location: String,
    fields: Fields,
    headers: HeaderMap,
    fault: Fault,
}

/// The PutObject that is equivalent to a form.
pub(crate) struct Put {
    pub(crate) target: Target,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Body,
}

impl Form {
    /// Reads the fields of the form in `body`, which uploads to `bucket`.
    ///
    /// # Errors
    ///
    /// Fails if the form is invalid.
    pub(crate) async fn read(bucket: &str, head: &Parts, remote: Remote, body: RequestBody) -> Result<Self> {
        let form = fields::form(content_type(head), body.into_stream())?;
        let (fields, file) = Fields::read(form, bucket).await?;
        let key = fields.require("key")?.to_owned();
        check_key(&key)?;
        if key.is_empty() {
            return Err(Error::invalid_argument("User key must have a length greater than 0.", "key", ""));
        }
        let (headers, location) = (fields.to_headers()?, location(head, remote, &key));
        let sent = Sent { bucket: bucket.to_owned(), key, location, fields, headers, fault: Fault::default() };
        Ok(Self { sent, sizes: 0..=u64::MAX, file })
    }

    /// Returns the unverified signature of the policy, or `None` if the form has neither a policy nor a signature.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` if a signature field is missing.
    pub(crate) fn claim(&self) -> Result<Option<FormClaim<'_>>> {
        let fields = &self.sent.fields;
        let has = |name: &&str| fields.get(name).is_some();
        let version_4 = ["x-amz-algorithm", "x-amz-credential", "x-amz-signature"].iter().any(has);
        if !version_4 && !["awsaccesskeyid", "signature", "policy"].iter().any(has) {
            return Ok(None);
        }
        let required = |name| fields.require(name);
        required("policy")?;
        Ok(Some(if version_4 {
            FormClaim::Version4 {
                algorithm: required("X-Amz-Algorithm")?,
                credential: required("X-Amz-Credential")?,
                date: required("X-Amz-Date")?,
                signature: required("X-Amz-Signature")?,
            }
        } else {
            FormClaim::Version2 { access_key: required("AWSAccessKeyId")?, signature: required("Signature")? }
        }))
    }

    /// Returns the session token of temporary credentials.
    pub(crate) fn token(&self) -> Option<&str> {
        self.sent.fields.get("x-amz-security-token").map(String::as_str)
    }

    /// Verifies that `known` signed the form's policy, and checks the form against that policy.
    ///
    /// # Errors
    ///
    /// Fails if the signature is invalid or the form violates the policy.
    pub(crate) fn verify(
        &mut self,
        authenticator: &Authenticator,
        known: Arc<Known>,
        now: UnixMillis,
    ) -> Result<Signature> {
        let encoded = self.sent.fields.require("policy")?;
        let claim = self.claim()?.ok_or(ErrorCode::AccessDenied)?;
        authenticator.verify_form(encoded, &claim, &known.credential)?;
        let proof = if matches!(claim, FormClaim::Version2 { .. }) { Proof::Version2("POST") } else { Proof::Form };
        let policy = Policy::decode(encoded)?;
        policy.check(&self.sent.fields, now)?;
        self.sizes = policy.sizes();
        Ok(Signature { known, presigned: false, proof })
    }

    /// Returns the state for building the form's response, and the equivalent PutObject.
    pub(crate) fn open(self) -> (Sent, Put) {
        let Self { mut sent, sizes, file } = self;
        let (file, fault) = File::new(file, sizes);
        sent.fault = fault;
        let target = Target::Object { bucket: sent.bucket.clone(), key: sent.key.clone() };
        let mut headers = std::mem::take(&mut sent.headers);
        // Declare the body as chunked, because the size of the uploaded file is unknown until its end.
        headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        (sent, Put { target, headers, body: Body::from_stream(file) })
    }
}

impl Sent {
    /// Converts the PutObject response into the form's response, with the requested status or redirect.
    ///
    /// # Errors
    ///
    /// The error that ended the file early, if there is one, and otherwise the error of the PutObject.
    pub(crate) fn respond(self, stored: Result<Response>) -> Result<Response> {
        let stored = stored.map_err(|error| self.fault.lock().take().unwrap_or(error))?;
        let etag = stored.headers().get(ETAG).and_then(|etag| etag.to_str().ok()).unwrap_or_default();
        let field = |name| self.fields.get(name).map(String::as_str);
        let page = field("success_action_redirect").or_else(|| field("redirect"));
        let page = page.filter(|page| page.parse::<Uri>().is_ok_and(|page| page.scheme().is_some()));
        let (status, location) = match (page, field("success_action_status")) {
            (Some(page), _) => (StatusCode::SEE_OTHER, self.redirection(page, etag)),
            (None, Some("200")) => (StatusCode::OK, self.location.clone()),
            (None, Some("201")) => (StatusCode::CREATED, self.location.clone()),
            (None, _) => (StatusCode::NO_CONTENT, self.location.clone()),
        };
        let mut response = match status {
            StatusCode::CREATED => response::xml(self.document(etag)),
            _ => response::empty(status),
        };
        *response.status_mut() = status;
        let more = stored.headers().iter().filter(|(name, _)| *name != CONTENT_LENGTH);
        response.headers_mut().extend(more.map(|(name, value)| (name.clone(), value.clone())));
        response::set(response.headers_mut(), LOCATION, &location);
        Ok(response)
    }

    fn redirection(&self, page: &str, etag: &str) -> String {
        let joint = if page.contains('?') { '&' } else { '?' };
        let (bucket, key, etag) = (uri::encode(&self.bucket), uri::encode(&self.key), uri::encode(etag));
        format!("{page}{joint}bucket={bucket}&key={key}&etag={etag}")
    }

    fn document(&self, etag: &str) -> Writer {
        let mut document = Writer::without_namespace("PostResponse");
        document.text("Location", &self.location);
        document.text("Bucket", &self.bucket);
        document.text("Key", &self.key);
        document.text("ETag", etag);
        document
    }
}

/// Returns the URL of the object, based on the bucket URL that the client used.
fn location(head: &Parts, remote: Remote, key: &str) -> String {
    let host = head.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let path = head.uri.path().trim_end_matches('/');
    format!("{}://{host}{path}/{}", remote.scheme(), uri::encode_path(key))
}
