//! [`Owners`]: the objects of other accounts, whose copies give nobody more access than they do (decision 0030).

use bucket_access::{OTHER_ACCOUNT, SettingsCache, is_withheld, kind, lets_read};
use bucket_config::{Document, acl};
use iam::ObjectOwnership;
use iam::acl::{Acl, Grant, Grantee, Permission};
use replication_client::Peer;
use replication_wire::protocol::Receive;
use replication_wire::settings::ORIGINS;
use replication_wire::{Change, Record};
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
    /// The account that owns the target, if the copies of shared objects get an ACL there.
    recipient: Option<String>,
}

impl Owners {
    /// Reads the settings of a local bucket. Call it after taking the snapshot, because they may have admitted another
    /// account meanwhile.
    pub(crate) async fn here(store: &Store, bucket: &Bucket) -> Result<Self> {
        let current = store.buckets().find(&bucket.name).await?;
        let access = Box::pin(SettingsCache::new(0).access(store, current)).await;
        let are_inherited = access.as_ref().is_ok_and(|access| access.keeps_owners);
        let has_others = access.map_or(true, |access| access.bucket.id != bucket.id || access.has_other_owners());
        Ok(Self { account: has_others.then(|| bucket.owner.clone()), are_inherited, recipient: None })
    }

    /// Like [`Owners::here`], for a bucket at a site.
    pub(crate) async fn there(peer: &Peer) -> Result<Self> {
        let settings = peer.settings().await?;
        let text = settings.configurations.get(&ObjectOwnership::KIND);
        let ownership = text.and_then(|text| <ObjectOwnership as Document>::parse(text.as_bytes(), "").ok());
        // A fork has its ACLs disabled, and still withholds the objects of its origins.
        let has_acls = ownership.is_none_or(|it| it.has_acls());
        let are_inherited = !has_acls && settings.configurations.contains_key(&ORIGINS);
        Ok(Self { account: (has_acls || are_inherited).then_some(settings.owner), are_inherited, recipient: None })
    }

    /// Lets the copies of shared objects have an ACL at a target of `recipient`. Both sites need level 9 for that.
    /// A fork treats such objects as its own.
    pub(crate) async fn sharing_with(self, recipient: impl Future<Output = Result<String>>) -> Result<Self> {
        let is_needed = self.account.is_some() && !self.are_inherited;
        Ok(Self { recipient: if is_needed { Some(recipient.await?) } else { None }, ..self })
    }

    /// Returns whether `record` is private to another account, although its bucket is a fork with ACLs disabled.
    pub(crate) fn is_inherited(&self, record: &Record) -> bool {
        self.are_inherited && record.local.acl.as_deref().is_some_and(|stored| self.acl(stored).is_some())
    }

    /// Returns whether the bucket can have objects of other accounts.
    pub(crate) fn has_others(&self) -> bool {
        self.account.is_some()
    }

    /// Returns the ACL for a new copy of a version that has the ACL `stored`, if that belongs to another account. A
    /// private object keeps its owner, and has no grants.
    pub(crate) fn acl(&self, stored: &str) -> Option<String> {
        let account = self.account.as_deref()?;
        // The target refuses a version whose ACL is invalid.
        let Ok(acl) = acl::of_object(stored) else { return Some(stored.to_owned()) };
        if is_withheld(Some(stored), account) {
            return Some(Acl { grants: Vec::new(), ..acl }.write());
        }
        Some(ownerless(&acl, account, self.recipient.as_deref().filter(|_| acl.owner != account)?))
    }

    /// Returns the ACL that replaces `had` in an existing copy of a version with the ACL `stored`.
    ///
    /// The ACL of an original stays, which the target has in a pair or a failback.
    pub(crate) fn revised_acl(&self, stored: &str, had: Option<&str>) -> Option<String> {
        let wanted = self.acl(stored)?;
        let Some((account, recipient)) = self.account.as_deref().zip(self.recipient.as_deref()) else {
            return had.is_none().then_some(wanted);
        };
        let (source, is_private) = (acl::of_object(stored).ok()?, is_withheld(Some(stored), account));
        let is_outdated = match had.map(acl::of_object).transpose().ok()? {
            None => true,
            Some(copy) if copy.owner == OTHER_ACCOUNT => {
                permissions(&copy, recipient).ne(permissions(&source, account))
            }
            Some(copy) if copy.owner == recipient => ![OTHER_ACCOUNT, recipient].contains(&source.owner.as_str()),
            Some(copy) => copy.grants.is_empty() && !is_private && source.owner != OTHER_ACCOUNT,
        };
        Some(ownerless(&source, account, recipient)).filter(|new| is_outdated && Some(new.as_str()) != had)
    }
}

fn permissions(acl: &Acl, account: &str) -> impl Iterator<Item = Permission> {
    let own = acl.grants.iter().filter(move |grant| matches!(&grant.grantee, Grantee::Account(id) if id == account));
    own.map(|grant| grant.permission)
}

/// Returns the ACL of a copy that belongs to no account. `recipient` gets the grants of `account`, and the owner of the
/// original may only read.
fn ownerless(original: &Acl, account: &str, recipient: &str) -> String {
    let copied = |grant: &Grant| match &grant.grantee {
        Grantee::Account(id) if id == account => Some((recipient, grant.permission)),
        _ => lets_read(grant, &original.owner).then_some((original.owner.as_str(), Permission::Read)),
    };
    let grants = original.grants.iter().filter_map(copied);
    let grants = grants.map(|(id, permission)| Grant { grantee: Grantee::Account(id.to_owned()), permission });
    Acl { owner: OTHER_ACCOUNT.to_owned(), grants: grants.collect() }.write()
}

/// Returns whether a changed version belongs to another account than `bucket_owner`, if its bucket has ACLs enabled.
pub(crate) fn has_foreign(changes: &[Change], bucket_owner: &str) -> bool {
    let mut acls = changes.iter().filter_map(|change| change.after.as_ref()?.local.acl.as_deref());
    acls.any(|stored| acl::of_object(stored).is_ok_and(|acl| acl.owner != bucket_owner))
}

/// Returns the account that owns the bucket at `peer`.
pub(crate) async fn owner_there(peer: &Peer) -> Result<String> {
    Ok(peer.settings().await?.owner)
}

/// Prepares a local bucket for objects of other accounts, by storing its object ownership. The authorization ignores
/// the owners of objects in a bucket that has never been configured.
///
/// # Errors
///
/// [`Error::Store`](crate::Error::Store).
pub async fn admit_owners(store: &Store, bucket: &Bucket) -> Result<()> {
    let (buckets, kind) = (store.buckets(), kind::<ObjectOwnership>());
    let stored = buckets.configuration(bucket, kind).await?.map(Vec::from);
    let text = stored.unwrap_or_else(|| Document::write(&ObjectOwnership::ObjectWriter).into_bytes());
    match buckets.change_configuration(bucket, kind, Some(text)).await {
        // That change has configured the bucket too.
        Err(store::Error::ConcurrentChange) => Ok(()),
        changed => Ok(changed?),
    }
}

/// Like [`admit_owners`], for a bucket at a site.
pub(crate) async fn admit_there(peer: &Peer) -> Result<()> {
    let mut settings = peer.settings().await?;
    settings.configurations.retain(|kind, _| *kind == ObjectOwnership::KIND);
    let default = || Document::write(&ObjectOwnership::ObjectWriter);
    settings.configurations.entry(ObjectOwnership::KIND).or_insert_with(default);
    match peer.order(&Receive::Protect(settings)).await {
        // The site prepares the bucket itself for the ACLs that it accepts from such a key.
        Err(error) if !error.has_code("AccessDenied") => Err(error.into()),
        _ => Ok(()),
    }
}
