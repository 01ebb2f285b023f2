//! Creates a fork together with its tags.

use http::Method;
use s3_wire::xml::Writer;

use crate::service::bucket_path;
use crate::sign::Call;
use crate::{Result, Service};

/// Creates a fork of `source` that has `tags` from the start. Another service than Stonecrop may create an empty
/// bucket instead.
///
/// # Errors
///
/// Same as [`Service::buckets`]; `BucketAlreadyExists` if the name is in use.
pub async fn create(service: &Service, source: &str, fork: &str, tags: &[(&str, &str)]) -> Result<()> {
    let mut request = Writer::new("CreateBucketConfiguration");
    let region = service.endpoint().region_of(source);
    if region != "us-east-1" {
        request.text("LocationConstraint", &region);
    }
    request.open("Tags");
    for (key, value) in [("stonecrop:fork-of", source)].iter().chain(tags) {
        request.open("Tag");
        request.text("Key", key);
        request.text("Value", value);
        request.close();
    }
    request.close();
    service.pool.request(&Call::new(Method::PUT, bucket_path(fork)).with_body(request.finish())).await.map(drop)
}
