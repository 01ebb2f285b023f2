//! [`TokenSalt`]: the replaceable input to the keys of all sealed tokens (decision 0025).

use env::Entropy;
use meta::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use crate::directory::Directory;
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

    /// Replaces the salt by a random one, which ends all tokens.
    pub(crate) fn replace(transaction: &mut Transaction<'_>, entropy: &dyn Entropy) -> Result<()> {
        transaction.require_level(LEVEL)?;
        let mut random = [0; 32];
        entropy.fill(&mut random);
        transaction.write(DOCUMENT.to_owned(), &Self { salt: hex::encode(random) });
        Ok(())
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
        let entropy = self.documents.env.entropy.clone();
        self.documents.change(move |transaction| TokenSalt::replace(transaction, entropy.as_ref())).await?;
        tracing::warn!("the keys of tokens were replaced: all sessions have ended");
        Ok(())
    }
}
