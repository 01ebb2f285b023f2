//! [`TokenSalt`]: the replaceable input to the keys of all sealed tokens (decision 0025).

use meta::InMemory;
use meta::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use crate::directory::Directory;
use crate::documents::Documents;
use crate::error::Result;
use crate::transaction::Transaction;

const DOCUMENT: &str = "iam/token-salt";

/// The feature level from which the salt can be replaced. An older node would keep accepting the former tokens.
const LEVEL: FeatureLevel = 8;

/// The HKDF salt of the token keys. It is secret: it locks out a holder of the sealing key and of older metadata.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenSalt {
    /// 64 random hexadecimal digits, or none before the first replacement.
    pub(crate) salt: String,
}

impl std::fmt::Debug for TokenSalt {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("TokenSalt").finish_non_exhaustive()
    }
}

impl TokenSalt {
    pub(crate) fn read(transaction: &Transaction<'_>) -> Result<Self> {
        Ok(transaction.read(DOCUMENT)?.unwrap_or_default())
    }

    /// Returns the last committed salt. Leaves the reactor only if the read needs a disk.
    pub(crate) async fn latest(documents: &Documents) -> Result<Self> {
        let view = documents.consensus.read().await?.view;
        if let Ok(salt) = Self::read(&Transaction::new(&InMemory(view.as_ref()))) {
            return Ok(salt);
        }
        documents.env.blocking(move || Self::read(&Transaction::new(view.as_ref()))).await
    }
}

impl Directory {
    /// Replaces the keys of all session tokens and catalog tokens. On return, every node rejects the former tokens, and
    /// an earlier copy of the metadata cannot issue valid ones. Access keys stay valid.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), also below feature level 8; [`Error::Contended`](crate::Error::Contended).
    pub async fn end_sessions(&self) -> Result<()> {
        let mut random = [0; 32];
        self.documents.env.entropy.fill(&mut random);
        let salt = TokenSalt { salt: hex::encode(random) };
        let replace = move |transaction: &mut Transaction<'_>| {
            transaction.require_level(LEVEL)?;
            transaction.write(DOCUMENT.to_owned(), &salt);
            Ok(())
        };
        self.documents.change(replace).await?;
        tracing::warn!("the keys of tokens were replaced: all sessions have ended");
        Ok(())
    }
}
