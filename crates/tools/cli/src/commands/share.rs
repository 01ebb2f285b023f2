//! The `share` command, which creates presigned URLs for reading or writing an object.

use std::time::Duration;

use env::UnixMillis;
use http::Method;
use s3_client::Scope;
use s3_wire::timestamp::iso_8601;
use serde::Serialize;
use serde_json::json;

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

/// The maximum lifetime of a presigned URL in Signature Version 4.
pub(crate) const VALID_MAX: Duration = Duration::from_secs(7 * 86_400);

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

/// The conditions of an upload with a signed form.
pub(crate) struct FormOptions {
    /// Whether all keys that start with the given key are allowed.
    pub(crate) is_prefix: bool,
    pub(crate) content_type: Option<String>,
    pub(crate) valid: Duration,
}

/// Fails unless a signature can be valid for this long.
pub(crate) fn check_lifetime(valid: Duration) -> Result<()> {
    if valid.as_secs() == 0 || VALID_MAX < valid {
        return Err(Error::Usage("the lifetime of a presigned URL must be between 1 second and 7 days"));
    }
    Ok(())
}

/// Returns whether `target` ends with a slash, or has objects below it.
async fn is_folder(target: &Remote) -> bool {
    let folder = target.as_folder();
    let page = folder.service.list(&folder.bucket, Scope { prefix: &folder.key, is_folded: false }, None);
    target.is_folder() || page.await.is_ok_and(|page| !page.objects.is_empty())
}

impl Shell {
    /// Returns the fields, other than `key` and `file`, of a form that uploads to `target` with POST.
    pub(crate) fn upload_form(&self, target: &Remote, options: &FormOptions) -> Result<Vec<(&'static str, String)>> {
        check_lifetime(options.valid)?;
        let expiration = iso_8601(UnixMillis(self.env.clock.now().0 + options.valid.as_secs() * 1000));
        let mut fields = vec![("bucket", target.bucket.clone())];
        fields.extend(options.content_type.clone().map(|kind| ("Content-Type", kind)));
        let signed = target.service.sign_form(&target.bucket, |signed| {
            let mut conditions =
                vec![json!([if options.is_prefix { "starts-with" } else { "eq" }, "$key", target.key])];
            conditions
                .extend(signed.iter().chain(&fields).map(|(name, value)| json!(["eq", format!("${name}"), value])));
            json!({ "expiration": expiration, "conditions": conditions }).to_string()
        });
        fields.extend(signed.map_err(target.error())?);
        Ok(fields)
    }

    /// Prints a presigned URL for each object. The URLs expire after `valid`.
    ///
    /// # Errors
    ///
    /// Fails if a name or the lifetime is invalid, or a request fails.
    pub(crate) async fn share(&self, targets: &[String], access: Access, valid: Duration) -> Result<()> {
        check_lifetime(valid)?;
        for target in targets {
            let target = Remote::parse(&self.services, target)?.in_bucket()?.in_object()?;
            let method = match access {
                Access::Upload => Method::PUT,
                Access::Download => {
                    // Check that the object exists, or only the recipient of the presigned URL would find out that it
                    // does not.
                    match target.service.head_explained(target.name()).await {
                        Err(error) if error.is_not_found() && !self.services.is_mc() && is_folder(&target).await => {
                            let message = "no such object: sharing a folder requires --recursive".to_owned();
                            return Err(Error::Refused { place: target.shown(), message });
                        }
                        found => found.map_err(target.error())?,
                    };
                    Method::GET
                }
            };
            target.service.prepare_presigning(&target.bucket).await.map_err(target.error())?;
            self.print_presigned(&target, method, valid)?;
        }
        Ok(())
    }

    /// Prints a download URL for every object below each folder.
    ///
    /// # Errors
    ///
    /// Fails like [`Shell::share`], or if a folder has no objects.
    pub(crate) async fn share_folders(&self, folders: &[String], valid: Duration) -> Result<()> {
        check_lifetime(valid)?;
        for folder in folders {
            let folder = Remote::parse(&self.services, folder)?.in_bucket()?.as_folder();
            folder.service.prepare_presigning(&folder.bucket).await.map_err(folder.error())?;
            let (scope, mut next, mut is_empty) = (Scope { prefix: &folder.key, is_folded: false }, None, true);
            loop {
                let page = folder.service.list(&folder.bucket, scope, next.as_ref()).await.map_err(folder.error())?;
                for object in page.objects.iter().filter(|object| !object.key.ends_with('/')) {
                    self.print_presigned(&folder.at(&object.key), Method::GET, valid)?;
                    is_empty = false;
                }
                next = page.next;
                if next.is_none() {
                    break;
                }
            }
            if is_empty {
                return Err(Error::Nothing { name: folder.shown() });
            }
        }
        Ok(())
    }

    fn print_presigned(&self, target: &Remote, method: Method, valid: Duration) -> Result<()> {
        let share = target.service.presign(method, &target.bucket, &target.key, None, valid).map_err(target.error())?;
        let event = PresignedUrl { status: "success", url: &target.shown(), share: &share, seconds: valid.as_secs() };
        self.output.report(&event, || share.clone())
    }
}
