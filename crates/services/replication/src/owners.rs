//! [`Owners`]: the private objects of other accounts, which keep their owner in a replica or a partner (decision 0030).

use bucket_access::{SettingsCache, is_withheld, kind};
use bucket_config::{Document, acl};
use iam::ObjectOwnership;
use iam::acl::Acl;
use replication_client::Peer;
use replication_wire::Record;
use replication_wire::protocol::Receive;
use replication_wire::settings::ORIGINS;
use store::Store;
use store::bucket::Bucket;

use crate::error::Result;

/// The accounts that can own the objects of a bucket.
#[derive(Default)]
pub(crate) struct Owners {
    /// The account that owns the bucket, if other accounts can own its objects.
    account: Option<String>,
    /// Whether they do so only because of an origin. The bucket's own settings then give a copy's owner all objects.
    are_inherited: bool,
}

impl Owners {
    /// Reads the settings of a local bucket. Call it after taking the snapshot, because they may have admitted another
    /// account meanwhile.
    pub(crate) async fn here(store: &Store, bucket: &Bucket) -> Result<Self> {
        let current = store.buckets().find(&bucket.name).await?;
        let access = Box::pin(SettingsCache::new(0).access(store, current)).await;
        let are_inherited = access.as_ref().is_ok_and(|access| access.keeps_owners);
        let has_others = access.map_or(true, |access| access.bucket.id != bucket.id || access.has_other_owners());
        Ok(Self { account: has_others.then(|| bucket.owner.clone()), are_inherited })
    }

    /// Like [`Owners::here`], for a bucket at a site.
    pub(crate) async fn there(peer: &Peer) -> Result<Self> {
        let settings = peer.settings().await?;
        let text = settings.configurations.get(&ObjectOwnership::KIND);
        let ownership = text.and_then(|text| <ObjectOwnership as Document>::parse(text.as_bytes(), "").ok());
        // A fork has its ACLs disabled, and still withholds the objects of its origins.
        let has_others = ownership.is_none_or(|it| it.has_acls()) || settings.configurations.contains_key(&ORIGINS);
        Ok(Self { account: has_others.then_some(settings.owner), ..Self::default() })
    }

    /// Returns whether `record` is private to another account, although its bucket is a fork with ACLs disabled.
    pub(crate) fn is_inherited(&self, record: &Record) -> bool {
        self.are_inherited && record.local.acl.as_deref().is_some_and(|stored| self.acl(stored).is_some())
    }

    /// Returns the ACL for the copy of a version that has the ACL `stored`. It grants nothing, and only keeps the owner
    /// of an object that another account withholds from the bucket's owner.
    pub(crate) fn acl(&self, stored: &str) -> Option<String> {
        if !is_withheld(Some(stored), self.account.as_deref()?) {
            return None;
        }
        // The target refuses a version whose ACL is invalid.
        let Ok(Acl { owner, .. }) = acl::of_object(stored) else { return Some(stored.to_owned()) };
        Some(Acl { owner, grants: Vec::new() }.write())
    }
}

/// Prepares a local bucket for objects of other accounts, by storing its object ownership. The authorization ignores
/// the owners of objects in a bucket that has never been configured.
pub(crate) async fn admit_here(store: &Store, bucket: &Bucket) -> Result<()> {
    let (buckets, kind) = (store.buckets(), kind::<ObjectOwnership>());
    let stored = buckets.configuration(bucket, kind).await?.map(Vec::from);
    let text = stored.unwrap_or_else(|| Document::write(&ObjectOwnership::ObjectWriter).into_bytes());
    Ok(buckets.set_configuration(bucket, kind, Some(text)).await?)
}

/// Like [`admit_here`], for a bucket at a site.
pub(crate) async fn admit_there(peer: &Peer) -> Result<()> {
    let mut settings = peer.settings().await?;
    settings.configurations.retain(|kind, _| *kind == ObjectOwnership::KIND);
    let default = || Document::write(&ObjectOwnership::ObjectWriter);
    settings.configurations.entry(ObjectOwnership::KIND).or_insert_with(default);
    match peer.order(&Receive::Protect(settings)).await {
        // The site refuses such objects from this key too, and the others must still be sent.
        Err(error) if !error.has_code("AccessDenied") => Err(error.into()),
        _ => Ok(()),
    }
}
