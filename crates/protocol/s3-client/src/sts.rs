//! Temporary credentials from the Security Token Service (STS).

use env::UnixMillis;
use s3_wire::timestamp;
use s3_wire::uri::encode;

use crate::service::{document, text};
use crate::sign::{Call, Cover};
use crate::{Endpoint, Error, Keys, Result, Service};

impl Endpoint {
    /// Returns the URL of the STS of this S3 service. Only Amazon serves it at another address.
    pub fn sts_url(&self) -> String {
        self.amazon().map_or_else(|| self.to_string(), |amazon| amazon.sts_url(&self.region))
    }
}

impl Service {
    /// Calls an STS `action` such as `AssumeRole`, and returns the credentials with their expiry time.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn start_session(
        &self,
        action: &'static str,
        parameters: &[(&str, String)],
    ) -> Result<(Keys, UnixMillis)> {
        let mut form = format!("Action={action}&Version=2011-06-15");
        form.extend(parameters.iter().map(|(name, value)| format!("&{name}={}", encode(value))));
        let response = self.pool.request(&Call { cover: Cover::StsCall, ..Call::of_iam(form)? }).await?;
        let response = document(response.body(), &format!("{action}Response"), action)?;
        let session =
            response.all_children().iter().flat_map(|result| result.children("Credentials")).find_map(|found| {
                let field = |name| Some(text(found, name).trim().to_owned());
                let keys = Keys::pair(field("AccessKeyId"), field("SecretAccessKey"), field("SessionToken")).ok()??;
                Some((keys, timestamp::parse_rfc_3339(&field("Expiration")?)?))
            });
        session.ok_or(Error::InvalidResponse { operation: action, what: "credentials with an expiry time" })
    }
}
