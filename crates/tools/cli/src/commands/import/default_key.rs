//! Checks the KMS key of an imported default encryption. PutBucketEncryption accepts a key that does not exist.

use http::HeaderMap;

use crate::services::place::Remote;
use crate::transfer::abort_uploads;

/// The key of the multipart upload that tests the encryption. The upload is aborted, so no object is written.
const PROBE_KEY: &str = ".stonecrop-import";

/// Returns the reason if `bucket` refuses uploads because of its default KMS key.
pub(super) async fn failure(bucket: &Remote) -> Option<String> {
    let (service, probe) = (&bucket.service, bucket.at(PROBE_KEY));
    let setting = service.known_document(&bucket.bucket, "encryption").await.ok()??;
    if !String::from_utf8_lossy(&setting).contains("<KMSMasterKeyID>") {
        return None;
    }
    // A killed import may have left its upload.
    drop(abort_uploads(&probe).await);
    match service.begin_upload(probe.name(), HeaderMap::new()).await {
        Ok(upload) => {
            // An upload that cannot be aborted holds no data.
            drop(service.abort_upload(&upload).await);
            None
        }
        Err(error) => {
            let message = error.refusal().filter(|refusal| refusal.code.starts_with("KMS."))?.message;
            Some(format!("uploads fail until the target has the bucket's KMS key: {message}"))
        }
    }
}
