//! Signed forms for uploads with POST (S3 API reference, "Browser-based uploads using POST").

use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3_wire::timestamp::iso_8601_basic;

use crate::{Error, Result, Service};

impl Service {
    /// Returns the form fields that authenticate an upload. `policy` receives the fields that the POST policy must
    /// list as conditions, and returns that policy.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] without credentials.
    pub fn sign_form(
        &self,
        bucket: &str,
        policy: impl FnOnce(&[(&str, String)]) -> String,
    ) -> Result<Vec<(&'static str, String)>> {
        let (endpoint, now) = (self.endpoint(), self.pool.env().clock.now());
        let Some(credentials) = endpoint.current_credentials() else {
            return Err(Error::Sign { reason: "no credentials are configured".to_owned() });
        };
        let (date, region) = (iso_8601_basic(now), &endpoint.region_of(bucket));
        let mut fields = vec![
            ("x-amz-algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("x-amz-credential", format!("{}/{}/{region}/s3/aws4_request", credentials.access_key_id(), &date[..8])),
            ("x-amz-date", date),
        ];
        fields.extend(credentials.session_token().map(|token| ("x-amz-security-token", token.to_owned())));
        let policy = STANDARD.encode(policy(&fields));
        let time = UNIX_EPOCH + Duration::from_millis(now.0);
        let key = generate_signing_key(credentials.secret_access_key(), time, region, "s3");
        fields.extend([("x-amz-signature", calculate_signature(key, policy.as_bytes())), ("policy", policy)]);
        Ok(fields)
    }
}
