//! The identities of the cluster's own account, with the operations of MinIO's admin protocol (decision 0050).
//!
//! These operations use the same records as those of IAM. They differ in four ways:
//!
//! * A user's *primary key* is the access key whose ID is the user's name. Every other key is a *service account*.
//! * A name matches only in its exact letter case. A policy is identified by its name, without a path.
//! * The deletion of a user or group also deletes its keys, memberships and attachments.
//! * The quotas are `Quotas::Minio`.

mod group;
mod intent;
mod key;
mod policy;
mod user;

pub use group::Group;
pub use intent::{Intent, Resolver};
pub use policy::{Attachment, CannedPolicy};
pub use user::User;

use iam::Account;

use crate::directory::Directory;
use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::holder::{self, Holder};
use crate::name::Listing;
use crate::record::{Grants, Record};
use crate::transaction::{Quotas, Transaction};

/// Reads and changes the identities of the cluster's own account. Each change is atomic.
#[derive(Clone, Copy)]
pub struct Identities<'a> {
    documents: &'a Documents,
}

impl Directory {
    /// Returns the operations of MinIO's admin protocol.
    pub fn minio(&self) -> Identities<'_> {
        Identities { documents: &self.documents }
    }
}

impl Identities<'_> {
    /// Runs `query` with the ID of the cluster's own account.
    async fn view<T: Send + 'static>(
        self,
        query: impl FnOnce(&Transaction<'_>, &str) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.documents.view(|transaction| query(transaction, Account::root().account_id())).await
    }

    /// Runs `change` with the ID of the cluster's own account.
    async fn change<T: Send + 'static>(
        self,
        change: impl Fn(&mut Transaction<'_>, &str) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        self.documents
            .change(move |transaction| {
                transaction.quotas = Quotas::Minio;
                change(transaction, Account::root().account_id())
            })
            .await
    }
}

/// Loads the user or group that has exactly this name.
fn require<H: Holder>(transaction: &Transaction<'_>, account: &str, name: &str) -> Result<H> {
    let found: H = holder::require(transaction, account, name)?;
    if found.name() == name { Ok(found) } else { Err(Error::no_such(H::WHAT, name)) }
}

/// Loads all records of one kind. The quotas bound their number.
fn all<R: Record>(transaction: &Transaction<'_>, account: &str) -> Result<Vec<R>> {
    let whole = Listing { limit: usize::MAX, ..Listing::default() };
    Ok(transaction.page(account, &whole, |_| true)?.entries)
}

/// Returns the sorted names of users or groups in their original letter case.
fn original_names<'a, H: Holder>(
    transaction: &Transaction<'_>,
    account: &str,
    folded: impl IntoIterator<Item = &'a String>,
) -> Result<Vec<String>> {
    let original = |name: &String| Ok(holder::require::<H>(transaction, account, name)?.name().to_owned());
    let mut names = folded.into_iter().map(original).collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// Returns the sorted names of the attached policies.
fn policy_names(grants: &Grants) -> Vec<String> {
    let mut names: Vec<String> = grants.attached.iter().map(|arn| crate::policy::name_of(arn)).collect();
    names.sort();
    names.dedup();
    names
}
