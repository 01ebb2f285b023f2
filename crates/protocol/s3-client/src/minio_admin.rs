//! Requests of MinIO's admin protocol, which Stonecrop and MinIO serve at their S3 address.

use bytes::Bytes;
use http::Method;
use s3_wire::uri::encode;

use crate::sign::{Call, Cover};
use crate::{Error, Result, Service};

impl Service {
    /// Sends a request to `route` below `/minio/admin/v3/`, and returns the body of the response.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn minio_admin(
        &self,
        (method, route): (&str, &str),
        query: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<Bytes> {
        let mut pairs: Vec<String> = query.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect();
        // MinIO verifies repeated parameters in the order of the request, whereas the signature sorts them.
        pairs.sort();
        let method = Method::try_from(method).map_err(http::Error::from)?;
        let call = Call::new(method, format!("/minio/admin/v3/{route}?{}", pairs.join("&"))).with_body(body);
        let call = Call { cover: Cover::Body, ..call }.with_header("content-type", "application/octet-stream")?;
        // This header tells the request from one for an object of a bucket named `minio`.
        Ok(self.pool.request(&call.with_header("x-stonecrop-protocol", "minio-admin")?).await?.into_body())
    }

    /// Returns the password of the protocol's encrypted payloads, which is the secret key.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] if the client is anonymous; the errors of a credential provider.
    pub async fn minio_admin_password(&self) -> Result<String> {
        self.endpoint().refresh_credentials(self.pool.env()).await?;
        let secret = self.endpoint().current_credentials().map(|own| own.secret_access_key().to_owned());
        secret.ok_or_else(|| Error::Sign { reason: "the alias has no credentials".to_owned() })
    }
}
