//! Selects the origins that may use buckets without CORS rules.
//!
//! MinIO allows every origin by default, and applications that were written for it set no rules. A store that is
//! created with MinIO's variables for the root credentials records that default. Other stores follow Amazon S3.

use cluster::Cluster;

use crate::config::Config;
use crate::first_classes::is_new;

/// The name of the cluster-wide value that holds the store's default origin.
const DEFAULT_ORIGIN: &str = "cors-origin";

/// Returns the allowed origins. Call it before any bucket is created.
pub(crate) async fn origins(config: &Config, cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    if config.has_cors_origins {
        return Ok(config.s3.cors_origins.clone());
    }
    let is_of_minio = config.minio.give_credentials && is_new(cluster).await?;
    let Some(origin) = cluster.agree(DEFAULT_ORIGIN, is_of_minio.then(|| b"*".to_vec())).await? else {
        return Ok(Vec::new());
    };
    tracing::info!(
        "web pages of every origin may use the buckets that have no CORS rules, because the store was created with \
         MinIO's root credentials; `--cors-allow-origin off` ends this"
    );
    Ok(vec![String::from_utf8_lossy(&origin).into_owned()])
}
