//! The `share` command, which creates presigned URLs for reading or writing an object.

use std::time::Duration;

use http::Method;
use serde::Serialize;

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

/// The maximum lifetime of a presigned URL in Signature Version 4.
const VALID_MAX: Duration = Duration::from_secs(7 * 86_400);

/// The operation that a presigned URL permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Read the object.
    Download,
    /// The presigned URL permits writing the object with a PUT request.
    Upload,
}

#[derive(Serialize)]
struct PresignedUrl<'a> {
    status: &'static str,
    url: &'a str,
    share: &'a str,
    seconds: u64,
}

impl Shell {
    /// Prints a presigned URL for each object. The URLs expire after `valid`.
    ///
    /// # Errors
    ///
    /// Fails if a name or the lifetime is invalid, or a request fails.
    pub(crate) async fn share(&self, targets: &[String], access: Access, valid: Duration) -> Result<()> {
        if valid.is_zero() || VALID_MAX < valid {
            return Err(Error::Usage("the lifetime of a presigned URL must be between 1 second and 7 days"));
        }
        for target in targets {
            let target = Remote::parse(&self.services, target)?.in_bucket()?.in_object()?;
            let method = match access {
                Access::Upload => Method::PUT,
                Access::Download => {
                    // Check that the object exists, or only the recipient of the presigned URL would find out that it
                    // does not.
                    target.service.head_explained(target.name()).await.map_err(target.error())?;
                    Method::GET
                }
            };
            let presigned_url =
                target.service.presign(method, &target.bucket, &target.key, None, valid).map_err(target.error())?;
            let event = PresignedUrl {
                status: "success",
                url: &target.shown(),
                share: &presigned_url,
                seconds: valid.as_secs(),
            };
            self.output.report(&event, || presigned_url.clone())?;
        }
        Ok(())
    }
}
