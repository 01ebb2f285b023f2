//! Service accounts: the access keys that are not the primary key of a user.

use iam::{AccessKey, Account};

use super::Identities;
use crate::access_key::{AccessKeyEntry, Holder, KeyHolder, NewAccessKey};
use crate::error::{Error, Result};
use crate::key_change::KeyChange;
use crate::record::{KeyOwner, KeyRecord};
use crate::transaction::{Quotas, Transaction};

/// Returns the service accounts among the `keys` of `user`, or of the root user for `None`.
pub(super) fn service_accounts(keys: &[KeyRecord], user: Option<&str>) -> Vec<AccessKeyEntry> {
    keys.iter().filter(|key| Some(key.id.as_str()) != user).map(|key| AccessKeyEntry::of(key, user)).collect()
}

fn load(transaction: &Transaction<'_>, account: &str, user: Option<String>) -> Result<Vec<AccessKeyEntry>> {
    let mut owner = Holder::load(transaction, &KeyHolder { account: account.to_owned(), user })?;
    let user = owner.user();
    Ok(service_accounts(owner.keys(), user.as_deref()))
}

impl Identities<'_> {
    /// Creates a service account of `user`, or of the root user for `None`.
    ///
    /// # Errors
    ///
    /// As [`crate::Users::create_access_key_with`].
    pub async fn create_service_account(
        self,
        user: Option<String>,
        id: Option<AccessKey>,
        attributes: KeyChange,
    ) -> Result<NewAccessKey> {
        if let Some(user) = &user {
            self.user(user.clone()).await?;
            if id.as_ref().is_some_and(|id| id.as_str() == user) {
                return Err(Error::exists("A user", user));
            }
        }
        let holder = KeyHolder { account: Account::root().account_id().to_owned(), user };
        self.documents.create_key(holder, id, attributes, Quotas::Minio).await
    }

    /// Looks up a service account.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn service_account(self, id: String) -> Result<Option<AccessKeyEntry>> {
        self.view(move |transaction, account| {
            let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(&id))?;
            let Some(owner) = owner.filter(|owner| owner.account == account) else { return Ok(None) };
            Ok(load(transaction, account, owner.user)?.into_iter().find(|key| key.id == id))
        })
        .await
    }

    /// Lists the service accounts of `user`, or of the root user for `None`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn service_accounts(self, user: Option<String>) -> Result<Vec<AccessKeyEntry>> {
        match user {
            Some(user) => Ok(self.user(user).await?.service_accounts),
            None => self.view(|transaction, account| load(transaction, account, None)).await,
        }
    }
}
