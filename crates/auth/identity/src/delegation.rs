//! The tokens of the Iceberg catalog: bearer tokens, table credentials, and handles of staged tables.
//!
//! A token names the access key or session of its caller, which each use looks up again. It therefore has the caller's
//! present policies, and ends with the caller's credentials. Each kind is sealed under its own key, so
//! [`Directory::find`] and older releases reject all of them.

use std::sync::Arc;

use env::UnixMillis;
use iam::{AccessKey, SecretKey};
use serde::{Deserialize, Serialize};

use crate::access_key::random_secret;
use crate::directory::{Directory, Found};
use crate::error::{Error, LookUpError};
use crate::known::Known;
use crate::record::SEAL;
use crate::root_secret::session_binding;
use crate::seal::{Sealer, Seals, TokenKind};
use crate::session::TemporaryCredential;
use crate::token_salt::TokenSalt;

/// The start of the access key ID of table credentials. That of a session is `ASIA`.
pub const TABLE_KEY_PREFIX: &str = "ASIT";

/// The maximum lifetime of a bearer token and of table credentials.
const LIFETIME_MILLIS: u64 = 3600 * 1000;

/// The lifetime of the handle of a staged table.
const HANDLE_LIFETIME_MILLIS: u64 = 24 * LIFETIME_MILLIS;

/// The files that table credentials can access.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TableScope {
    /// The name of the bucket or snapshot from which the table was loaded.
    pub bucket: String,
    /// The fingerprint of that bucket, which distinguishes it from a later one of the same name.
    pub fingerprint: String,
    /// The bucket name in the table's paths.
    pub home: String,
    /// The key prefix of the table's files. It ends with a slash.
    pub folder: String,
    /// The levels of the table's namespace when the table was loaded.
    pub namespace: Vec<String>,
    /// The table's name when it was loaded.
    pub name: String,
    /// The table's UUID.
    pub uuid: String,
    /// Whether the table's creation was not committed yet.
    pub is_staged: bool,
}

/// An authenticated caller, for whom tokens can be issued.
pub struct Delegator {
    /// The result of looking up the caller's access key.
    pub found: Found,
    /// The session token, if that key is temporary.
    pub session_token: Option<String>,
}

/// The plaintext of a token.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct TokenRecord {
    pub(crate) expires: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent_token: Option<String>,
    /// The [`session_binding`] of the parent's secret. A new secret ends the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) binding: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) table: Option<TableScope>,
}

/// Issues and verifies the tokens of the catalog. It holds the present token keys, so it serves one request only.
pub struct Tokens<'a> {
    directory: &'a Directory,
    seals: Arc<Seals>,
    salt: TokenSalt,
}

impl<'a> Tokens<'a> {
    /// Loads the sealing key, or creates it. Only an authenticated request may cause this.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`].
    pub async fn create(directory: &'a Directory) -> Result<Self, Error> {
        if let Some(tokens) = Self::load(directory).await? {
            return Ok(tokens);
        }
        directory.documents.seals().await?;
        Self::load(directory).await?.ok_or_else(|| Error::Damaged { name: SEAL.to_owned() })
    }

    /// Loads the sealing key.
    ///
    /// # Errors
    ///
    /// [`LookUpError::BadToken`] if there is none, because no token has been issued then.
    pub async fn open(directory: &'a Directory) -> Result<Self, LookUpError> {
        Self::load(directory).await?.ok_or(LookUpError::BadToken)
    }

    /// Reads the seal and the salt from one state, because a renewal of the sealing key changes both.
    async fn load(directory: &'a Directory) -> Result<Option<Self>, Error> {
        let documents = &directory.documents;
        let view = documents.consensus.read().await?.view;
        let (record, salt) = documents.read_in(view, |state| Ok((state.read(SEAL)?, TokenSalt::read(state)?))).await?;
        record.map(|record| Ok(Self { directory, seals: documents.open_seal(record)?, salt })).transpose()
    }

    /// Issues a bearer token. Also returns its expiry time.
    pub fn issue_bearer(&self, caller: &Delegator) -> (String, UnixMillis) {
        let record = self.record_of(caller);
        (self.seal(&self.key(TokenKind::Bearer), &record, ""), UnixMillis(record.expires))
    }

    /// Looks up the caller of a bearer token.
    ///
    /// # Errors
    ///
    /// [`LookUpError`].
    pub async fn find_bearer(&self, token: &str) -> Result<Delegator, LookUpError> {
        let record = self.unexpired(unseal(&self.key(TokenKind::Bearer), token, "")?)?;
        Ok(Delegator { found: self.parent(&record).await?, session_token: record.parent_token })
    }

    /// Returns the access key for which a bearer token was issued, even if the token has expired.
    pub fn key_of_bearer(&self, token: &str) -> Option<String> {
        unseal(&self.key(TokenKind::Bearer), token, "").ok()?.parent_key
    }

    /// Issues table credentials.
    pub fn issue_table_credential(&self, caller: &Delegator, scope: TableScope) -> TemporaryCredential {
        let documents = &self.directory.documents;
        let (access_key, secret_key) =
            (documents.random_id(TABLE_KEY_PREFIX), random_secret(documents.env.entropy.as_ref()));
        let record = TokenRecord { secret: Some(secret_key.clone()), table: Some(scope), ..self.record_of(caller) };
        let token = self.seal(&self.key(TokenKind::Table), &record, &access_key);
        TemporaryCredential { access_key, secret_key, token, expires: UnixMillis(record.expires) }
    }

    /// Looks up table credentials. The result has all policies of their caller, so [`Known::table_scope`] must be
    /// enforced.
    ///
    /// # Errors
    ///
    /// [`LookUpError`].
    pub async fn find_table_credential(&self, access_key: &str, token: &str) -> Result<Found, LookUpError> {
        let record = self.unexpired(unseal(&self.key(TokenKind::Table), token, access_key)?)?;
        let Found { known: parent, found_at } = self.parent(&record).await?;
        let (secret, scope) = record.secret.zip(record.table).ok_or(LookUpError::BadToken)?;
        let mut known = Known {
            expires: Some(UnixMillis(record.expires)),
            link: Some(parent.to_parent()),
            table_scope: Some(Box::new(scope)),
            ..Known::clone(&parent)
        };
        known.credential.access_key = AccessKey::parse(access_key).map_err(|_| LookUpError::BadToken)?;
        known.credential.secret_key = SecretKey::parse(&secret).map_err(|_| LookUpError::BadToken)?;
        Ok(Found { known: Arc::new(known), found_at })
    }

    /// Issues the handle by which `caller` refers to a table without a name in the catalog. It authenticates nobody.
    pub fn issue_handle(&self, caller: &Known, scope: TableScope) -> String {
        let expires = self.directory.documents.now() + HANDLE_LIFETIME_MILLIS;
        let record = TokenRecord { expires, table: Some(scope), ..TokenRecord::default() };
        self.seal(&self.key(TokenKind::Handle), &record, holder(caller))
    }

    /// Returns the table of a handle, unless the handle has expired or belongs to another caller.
    pub fn find_handle(&self, caller: &Known, handle: &str) -> Option<TableScope> {
        self.unexpired(unseal(&self.key(TokenKind::Handle), handle, holder(caller)).ok()?).ok()?.table
    }

    fn key(&self, kind: TokenKind) -> Sealer {
        self.seals.token_key(kind, &self.salt)
    }

    fn record_of(&self, caller: &Delegator) -> TokenRecord {
        let (known, latest) = (&caller.found.known, self.directory.documents.now() + LIFETIME_MILLIS);
        TokenRecord {
            expires: known.expires.map_or(latest, |expires| expires.0.min(latest)),
            parent_key: Some(known.credential.access_key.to_string()),
            parent_token: caller.session_token.clone(),
            binding: Some(session_binding(&known.credential.secret_key)),
            ..TokenRecord::default()
        }
    }

    async fn parent(&self, record: &TokenRecord) -> Result<Found, LookUpError> {
        let key = record.parent_key.as_ref().ok_or(LookUpError::BadToken)?;
        match self.directory.find(key, record.parent_token.as_deref()).await {
            Ok(found) if record.binding == Some(session_binding(&found.known.credential.secret_key)) => Ok(found),
            Ok(_) | Err(LookUpError::UnknownKey) => Err(LookUpError::BadToken),
            Err(error) => Err(error),
        }
    }

    fn unexpired(&self, record: TokenRecord) -> Result<TokenRecord, LookUpError> {
        if self.directory.documents.now() < record.expires { Ok(record) } else { Err(LookUpError::Expired) }
    }

    fn seal(&self, sealer: &Sealer, record: &TokenRecord, associated: &str) -> String {
        let plain = serde_json::to_vec(record).expect("tokens have only string keys");
        sealer.seal_text(&plain, associated.as_bytes(), self.directory.documents.env.entropy.as_ref())
    }
}

pub(crate) fn unseal(sealer: &Sealer, token: &str, associated: &str) -> Result<TokenRecord, LookUpError> {
    let plain = sealer.open_text(token, associated.as_bytes()).ok_or(LookUpError::BadToken)?;
    serde_json::from_slice(&plain).map_err(|_| LookUpError::BadToken)
}

/// Returns the unique ID of a user or role. The workers of one job may have different sessions of a role.
fn holder(caller: &Known) -> &str {
    let id = caller.principal.user_id();
    id.split_once(':').filter(|_| caller.principal.is_assumed_role()).map_or(id, |(role, _)| role)
}
