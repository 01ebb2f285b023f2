//! Region discovery, after botocore's `S3RegionRedirectorv2`.
//!
//! A response can change the signing region and the addressing style. It can never name the next host: `Location` and
//! `<Endpoint>` are ignored.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Response, StatusCode};
use s3_wire::xml::Element;

use crate::pool::Pool;
use crate::service::{header, text};
use crate::sign::Call;
use crate::{Endpoint, Error};

/// The error codes for a request that was signed for the wrong region, or sent to it.
const WRONG_REGION: [&str; 4] =
    ["AuthorizationHeaderMalformed", "IllegalLocationConstraintException", "InvalidRegion", "PermanentRedirect"];

/// The error codes of services that require virtual-hosted addressing.
const WRONG_STYLE: [&str; 3] = ["SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired"];

/// The timeout of a request for a bucket's location.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(10);

impl Endpoint {
    /// Returns the region for which requests to `bucket` are signed.
    pub fn region_of(&self, bucket: &str) -> String {
        let learned = self.learned.lock();
        learned.region(bucket).or(learned.region("")).unwrap_or(&self.region).to_owned()
    }
}

impl Pool {
    /// Records the region or the addressing style that the refusal of `call` asks for.
    pub(crate) async fn learn_route(&self, call: &Call, refusal: &Response<Bytes>, error: &Error) {
        let (learned, bucket, status) = (&self.endpoint().learned, call.bucket(), refusal.status());
        learned.lock().refuses_path_style |= error.has_code(&WRONG_STYLE);
        // A response to HEAD has no error code.
        let is_suspected = error.has_code(&WRONG_REGION)
            || status == StatusCode::MOVED_PERMANENTLY
            || status == StatusCode::BAD_REQUEST && call.method == Method::HEAD;
        match named_region(refusal) {
            Some(region) if is_suspected || matches!(status.as_u16(), 302 | 307 | 403) => {
                learned.lock().set_region(bucket, &region);
            }
            None if is_suspected => self.locate(bucket).await,
            _ => {}
        }
    }

    /// Requests the region of `bucket` with GetBucketLocation, unless it is known. A failure changes nothing.
    pub(crate) async fn locate(&self, bucket: &str) {
        let learned = &self.endpoint().learned;
        if bucket.is_empty() || learned.lock().region(bucket).is_some() {
            return;
        }
        let lookup = async {
            let response = self.probe(Call::new(Method::GET, format!("/{bucket}?location"))).await?;
            match location(&response).or_else(|| named_region(&response)) {
                Some(region) => Some(region),
                // Amazon's response to HeadBucket names the region even if access is denied.
                None => named_region(&self.probe(Call::new(Method::HEAD, format!("/{bucket}"))).await?),
            }
        };
        let region = env::timeout(&*self.env().clock, LOOKUP_TIME_MAX, lookup).await.flatten();
        if let Some(region) = region {
            learned.lock().set_region(bucket, &region);
        }
    }

    async fn probe(&self, call: Call) -> Option<Response<Bytes>> {
        self.exchange(&call, &self.endpoint().route(&call).ok()?).await.ok()?.finish().await.ok()
    }
}

/// Returns the region in the result of GetBucketLocation. An empty result is ambiguous outside Amazon S3.
fn location(response: &Response<Bytes>) -> Option<String> {
    match Element::parse(response.body(), "LocationConstraint").ok()?.text().trim() {
        "" => None,
        "EU" => Some("eu-west-1".to_owned()),
        region => Some(region.to_owned()),
    }
}

/// Returns the region that a response names in a header, in its error document or in its error message.
fn named_region(response: &Response<Bytes>) -> Option<String> {
    let error = Element::parse(response.body(), "Error").unwrap_or_default();
    let message = text(&error, "Message");
    let expected = message.split_once("expecting '").and_then(|(_, rest)| rest.split('\'').next());
    [header(response, "x-amz-bucket-region"), text(&error, "Region"), expected.unwrap_or_default().to_owned()]
        .into_iter()
        .find(|region| !region.is_empty())
}
