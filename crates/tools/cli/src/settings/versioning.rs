//! The versioning configuration of a bucket.

use super::{Node, Setting};
use crate::Result;
use crate::services::place::Remote;

const VERSIONING: Setting = Setting { subresource: "versioning", root: "VersioningConfiguration", unset_codes: &[] };

/// The versioning state of a bucket.
pub(crate) struct Versioning {
    /// `Enabled`, `Suspended`, or empty if versioning was never enabled.
    pub(crate) status: String,
    pub(crate) mfa_delete: String,
    pub(crate) exclusions: Exclusions,
}

/// The keys that are not versioned. Only MinIO supports exclusions.
#[derive(Default)]
pub(crate) struct Exclusions {
    pub(crate) prefixes: Vec<String>,
    pub(crate) has_folders: bool,
}

pub(crate) async fn read(bucket: &Remote) -> Result<Versioning> {
    let document = VERSIONING.read(bucket).await?;
    let prefixes = document.all("ExcludedPrefixes").map(|it| it.text_at("Prefix").to_owned()).collect();
    Ok(Versioning {
        status: document.text_at("Status").to_owned(),
        mfa_delete: document.text_at("MfaDelete").to_owned(),
        exclusions: Exclusions { prefixes, has_folders: document.text_at("ExcludeFolders") == "true" },
    })
}

pub(crate) async fn enable(bucket: &Remote, exclusions: &Exclusions) -> Result<()> {
    let mut document = Node::new(VERSIONING.root, [Node::leaf("Status", "Enabled")]);
    let excluded = |prefix| Node::new("ExcludedPrefixes", [Node::leaf("Prefix", prefix)]);
    document.children.extend(exclusions.prefixes.iter().map(excluded));
    if exclusions.has_folders {
        document.set("ExcludeFolders", true);
    }
    VERSIONING.write(bucket, &document).await
}

pub(crate) async fn suspend(bucket: &Remote) -> Result<()> {
    VERSIONING.write(bucket, &Node::new(VERSIONING.root, [Node::leaf("Status", "Suspended")])).await
}
