//! [`Directory`]: this node's access to the identities of the cluster.

use std::sync::Arc;

use env::Env;
use iam::{AccessKey, Credential, SecretKey};
use meta::{Consensus, InMemory, Reading, View};

use crate::account::Accounts;
use crate::cache::{Cache, Entry, Validation};
use crate::documents::Documents;
use crate::error::{LookUpError, Result};
use crate::known::Known;
use crate::last_use::Uses;
use crate::lookup::Lookup;
use crate::policy::Policies;
use crate::provider::Providers;
use crate::role::Roles;
use crate::transaction::Transaction;
use crate::user::Users;

/// The result of an access key lookup.
pub struct Found {
    /// The owner of the access key.
    pub known: Arc<Known>,
    /// The log index of the metadata state that was read, or `None` for the root key, which needs no read.
    pub found_at: Option<u64>,
}

/// Resolves access keys to their owners and policies, tracks their last use, and issues temporary credentials.
///
/// Identities are listed and changed through [`Directory::users`] and the similar accessors.
pub struct Directory {
    pub(crate) documents: Documents,
    pub(crate) uses: Uses,
    cache: Arc<Cache>,
}

impl Directory {
    /// The default memory for cached lookups and their compiled policies, in bytes.
    pub const CACHE_SIZE_DEFAULT: usize = 32 << 20;

    /// Opens the identity directory with the root credential. If the sealing key is still wrapped under the `previous`
    /// root secret, it is rewrapped under the current one.
    ///
    /// # Errors
    ///
    /// [`crate::Error::OtherRootSecret`] if neither secret unwraps the sealing key; [`crate::Error::Meta`].
    pub async fn open(
        env: Env,
        consensus: Arc<dyn Consensus>,
        root: Credential,
        previous: Option<&SecretKey>,
    ) -> Result<Self> {
        let documents = Documents::open(env, consensus, root, previous).await?;
        Ok(Self { documents, uses: Uses::default(), cache: Arc::new(Cache::new(Self::CACHE_SIZE_DEFAULT)) })
    }

    /// Limits the memory for cached lookups and their compiled policies to `size` bytes.
    #[must_use]
    pub fn with_cache_size(self, size: usize) -> Self {
        Self { cache: Arc::new(Cache::new(size)), ..self }
    }

    /// Returns the operations on accounts.
    pub fn accounts(&self) -> Accounts<'_> {
        Accounts { documents: &self.documents }
    }

    /// Returns the operations on users, groups and access keys.
    pub fn users(&self) -> Users<'_> {
        Users { documents: &self.documents }
    }

    /// Returns the operations on roles.
    pub fn roles(&self) -> Roles<'_> {
        Roles { documents: &self.documents }
    }

    /// Returns the operations on managed policies, inline policies and policy attachments.
    pub fn policies(&self) -> Policies<'_> {
        Policies { documents: &self.documents }
    }

    /// Returns the operations on identity providers.
    pub fn providers(&self) -> Providers<'_> {
        Providers { documents: &self.documents }
    }

    /// Returns the root user of the cluster's own account.
    pub fn root(&self) -> Arc<Known> {
        self.documents.root()
    }

    /// Returns the access key ID of [`Directory::root`].
    pub fn root_key(&self) -> &AccessKey {
        &self.documents.root_key
    }

    /// Looks up the owner of an access key and the policies that apply. A temporary key requires its session token.
    ///
    /// Access key IDs are public, so the lookup need not run in constant time. The comparison of signatures must.
    ///
    /// # Errors
    ///
    /// [`LookUpError`] distinguishes an unknown key, an invalid or expired token, and a failed lookup.
    pub async fn find(&self, access_key: &str, token: Option<&str>) -> std::result::Result<Found, LookUpError> {
        if access_key == self.documents.root_key.as_str() {
            let found = Found { known: self.documents.root(), found_at: None };
            return if token.is_none() { Ok(found) } else { Err(LookUpError::BadToken) };
        }
        let reading = self.documents.consensus.read().await?;
        self.find_stored(reading, Validation::ByStamp, access_key, token).await
    }

    /// Like [`Directory::find`], but in a state that may be stale. The lookup reads exactly the documents on which its
    /// result depends from `reading`, also if the result is cached. The caller must confirm these reads.
    ///
    /// # Errors
    ///
    /// As [`Directory::find`].
    pub async fn find_in(
        &self,
        reading: Reading,
        access_key: &str,
        token: Option<&str>,
    ) -> std::result::Result<Found, LookUpError> {
        if access_key == self.root_key().as_str() {
            return self.find(access_key, token).await;
        }
        self.find_stored(reading, Validation::ByDocuments, access_key, token).await
    }

    async fn find_stored(
        &self,
        reading: Reading,
        validation: Validation,
        access_key: &str,
        token: Option<&str>,
    ) -> std::result::Result<Found, LookUpError> {
        let found_at = Some(reading.index);
        // A check that fails here, usually because it needs a disk, is repeated outside the reactor.
        let is_current =
            |entry: &Entry| entry.is_current(&Transaction::new(&InMemory(reading.view.as_ref())), validation);
        let known = match self.cache.find(access_key, token) {
            Some(entry) if is_current(&entry).unwrap_or(false) => entry.known.clone(),
            _ => self.load(reading.view, validation, access_key, token).await?,
        };
        // The root secret is in no document, so its rotation does not invalidate the cache.
        if let Some(link) = &known.link
            && link.key.as_deref() == Some(self.root_key().as_str())
            && !link.accepts(&self.root().credential.secret_key)
        {
            return Err(LookUpError::BadToken);
        }
        match known.expires {
            Some(expires) if expires <= self.documents.env.clock.now() => {
                Err(if known.is_temporary() { LookUpError::Expired } else { LookUpError::UnknownKey })
            }
            _ => Ok(Found { known, found_at }),
        }
    }

    async fn load(
        &self,
        view: Arc<dyn View>,
        validation: Validation,
        access_key: &str,
        token: Option<&str>,
    ) -> std::result::Result<Arc<Known>, LookUpError> {
        // No stored access key or session can exist before the sealing key, so without that key the lookup is rejected.
        let seals = match self.documents.seals_of(view.clone()).await? {
            Some(seals) => seals,
            None if token.is_some() => return Err(LookUpError::BadToken),
            None => return Err(LookUpError::UnknownKey),
        };
        let (access_key, token) = (access_key.to_owned(), token.map(str::to_owned));
        let (cache, root_key) = (self.cache.clone(), self.root_key().clone());
        let load = move || {
            if let Some(entry) = cache.find(&access_key, token.as_deref())
                && entry.is_current(&Transaction::new(view.as_ref()), validation)?
            {
                return Ok(entry.known.clone());
            }
            let entry = Lookup::new(view.as_ref(), &seals, &root_key, &cache.policies).run(&access_key, token)?;
            let known = entry.known.clone();
            cache.keep(access_key, entry);
            Ok(known)
        };
        self.documents.env.blocking(load).await
    }
}
