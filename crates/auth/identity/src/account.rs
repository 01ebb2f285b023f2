//! Accounts. Each account owns buckets and has a root user with full access to the account.

use env::UnixMillis;
use iam::{AccessKey, Account, SecretKey};

use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::record::{
    AccountRecord, GroupRecord, KeyOwner, PolicyRecord, ProviderRecord, Record, RoleRecord, UserRecord,
};
use crate::transaction::{Transaction, check_limit};
use crate::{access_key, name};

/// Maximum number of accounts, including the cluster's own.
const ACCOUNTS_MAX: usize = 1000;

/// An account as reported to operators.
#[derive(Clone, Debug)]
pub struct AccountEntry {
    /// The account's IDs and name.
    pub account: Account,
    /// The email address by which ACL grants can refer to the account.
    pub email: Option<String>,
    /// The creation time.
    pub created: UnixMillis,
}

impl AccountEntry {
    fn of(record: &AccountRecord) -> Self {
        let AccountRecord { email, created, .. } = record.clone();
        Self { account: account_of(record), email, created: UnixMillis(created) }
    }
}

/// A newly created account, with the credentials of its root user.
#[derive(Clone)]
pub struct NewAccount {
    /// The account.
    pub entry: AccountEntry,
    /// The root user's access key ID.
    pub access_key: String,
    /// The root user's secret access key.
    pub secret_key: String,
}

/// The number of IAM entities of each kind in an account.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    /// The number of users in the account.
    pub users: usize,
    /// The number of groups in the account.
    pub groups: usize,
    /// The number of roles in the account.
    pub roles: usize,
    /// The number of managed policies, excluding built-in ones.
    pub policies: usize,
    /// The number of identity providers.
    pub providers: usize,
    /// The number of stored access keys of the root user.
    pub root_keys: usize,
}

/// Loads an account by its 12-digit ID. The cluster's own account always exists.
pub(crate) fn load(transaction: &Transaction<'_>, account: &str) -> Result<Option<AccountRecord>> {
    let found = transaction.read(&AccountRecord::document_name(account))?;
    Ok(found.or_else(|| (account == Account::root().account_id()).then(root_record)))
}

/// Returns the default record of the cluster's own account, which needs no stored document until it gets a key.
fn root_record() -> AccountRecord {
    let root = Account::root();
    AccountRecord {
        canonical_id: root.canonical_id().to_owned(),
        name: root.display_name().to_owned(),
        email: None,
        created: 0,
        keys: Vec::new(),
    }
}

pub(crate) fn account_of(record: &AccountRecord) -> Account {
    Account::new(&record.canonical_id, &record.name)
}

fn all(transaction: &Transaction<'_>) -> Result<Vec<AccountRecord>> {
    let mut records = Vec::new();
    transaction.scan(AccountRecord::PREFIX, None, |_, record: AccountRecord| {
        records.push(record);
        true
    })?;
    let root = Account::root();
    if !records.iter().any(|record| record.canonical_id == root.canonical_id()) {
        records.push(root_record());
    }
    records.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(records)
}

fn same_email(record: &AccountRecord, email: &str) -> bool {
    record.email.as_deref().is_some_and(|own| own.eq_ignore_ascii_case(email))
}

/// Creates, looks up and deletes accounts.
#[derive(Clone, Copy)]
pub struct Accounts<'a> {
    pub(crate) documents: &'a Documents,
}

impl Accounts<'_> {
    /// Creates an account. Its root user gets the credentials `keys`, or random ones if `keys` is `None`.
    ///
    /// # Errors
    ///
    /// [`Error::EntityAlreadyExists`], [`Error::Validation`], [`Error::LimitExceeded`].
    pub async fn create(
        self,
        name: String,
        email: Option<String>,
        keys: Option<(AccessKey, SecretKey)>,
    ) -> Result<NewAccount> {
        name::check("accountName", &name, 64)?;
        let email_valid = email.as_deref().is_none_or(|email| (3..=254).contains(&email.len()) && email.contains('@'));
        if !email_valid {
            return Err(Error::Validation("The specified email address is invalid.".to_owned()));
        }
        let seals = self.documents.seals().await?;
        let entropy = self.documents.env.entropy.as_ref();
        let mut random = [0; 32];
        entropy.fill(&mut random);
        let (access_key, secret_key) = match keys {
            Some((access_key, secret_key)) => (access_key.as_str().to_owned(), secret_key.expose().to_owned()),
            None => (self.documents.random_id("AKIA"), access_key::random_secret(entropy)),
        };
        if access_key == self.documents.root_key.as_str() {
            return Err(Error::exists("Access key", &access_key));
        }
        let created = self.documents.now();
        let root_key = access_key::seal(&seals, entropy, &access_key, &secret_key, created);
        let record = AccountRecord { canonical_id: hex::encode(random), name, email, created, keys: vec![root_key] };
        let entry = AccountEntry::of(&record);
        let id = entry.account.account_id().to_owned();
        self.documents
            .change(move |transaction| {
                let accounts = all(transaction)?;
                check_limit(accounts.len(), ACCOUNTS_MAX, "Accounts")?;
                for other in &accounts {
                    if other.name == record.name || account_of(other).account_id() == id {
                        return Err(Error::exists("Account", &record.name));
                    }
                    if let Some(email) = record.email.as_deref().filter(|email| same_email(other, email)) {
                        return Err(Error::exists("Account", email));
                    }
                }
                let key_name = KeyOwner::document_name(&record.keys[0].id);
                if transaction.read::<KeyOwner>(&key_name)?.is_some() {
                    return Err(Error::exists("Access key", &record.keys[0].id));
                }
                transaction.write(key_name, &KeyOwner { account: id.clone(), user: None });
                transaction.write(AccountRecord::document_name(&id), &record);
                Ok(())
            })
            .await?;
        Ok(NewAccount { entry, access_key, secret_key })
    }

    /// Deletes an account that contains only its root user. The caller must check that the account owns no buckets.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::DeleteConflict`].
    pub async fn delete(self, name: String) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let found = all(transaction)?.into_iter().find(|record| record.name == name);
                let record = found.ok_or_else(|| Error::no_such("account", &name))?;
                let account = account_of(&record);
                if account == Account::root() {
                    return Err(Error::InvalidInput("The root account cannot be deleted.".to_owned()));
                }
                let Summary { users, groups, roles, policies, providers, .. } =
                    summary(transaction, account.account_id())?;
                if 0 < users + groups + roles + policies + providers {
                    return Err(Error::DeleteConflict(
                        "delete its users, groups, roles, policies and identity providers",
                    ));
                }
                for key in &record.keys {
                    access_key::erase(transaction, &key.id);
                }
                transaction.erase(AccountRecord::document_name(account.account_id()));
                Ok(())
            })
            .await
    }

    /// Lists all accounts, sorted by name.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn list(self) -> Result<Vec<AccountEntry>> {
        self.documents.view(|transaction| Ok(all(transaction)?.iter().map(AccountEntry::of).collect())).await
    }

    /// Looks up an account by its canonical user ID.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn find(self, canonical_id: &str) -> Result<Option<Account>> {
        let Some(id) = Account::account_id_of(canonical_id) else { return Ok(None) };
        let canonical_id = canonical_id.to_owned();
        self.documents
            .view(move |transaction| {
                let found = load(transaction, &id)?.filter(|record| record.canonical_id == canonical_id);
                Ok(found.as_ref().map(account_of))
            })
            .await
    }

    /// Looks up an account by its email address, ignoring case.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn find_by_email(self, email: &str) -> Result<Option<Account>> {
        let email = email.to_owned();
        self.documents
            .view(move |transaction| {
                let found = all(transaction)?.into_iter().find(|record| same_email(record, &email));
                Ok(found.as_ref().map(account_of))
            })
            .await
    }

    /// Counts the IAM entities of each kind in an account.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn summary(self, account: String) -> Result<Summary> {
        self.documents.view(move |transaction| summary(transaction, &account)).await
    }
}

fn summary(transaction: &Transaction<'_>, account: &str) -> Result<Summary> {
    fn count<R: Record>(transaction: &Transaction<'_>, account: &str) -> Result<usize> {
        transaction.count::<R>(account)
    }
    Ok(Summary {
        users: count::<UserRecord>(transaction, account)?,
        groups: count::<GroupRecord>(transaction, account)?,
        roles: count::<RoleRecord>(transaction, account)?,
        policies: count::<PolicyRecord>(transaction, account)?,
        providers: count::<ProviderRecord>(transaction, account)?,
        root_keys: load(transaction, account)?.map_or(0, |record| record.keys.len()),
    })
}
