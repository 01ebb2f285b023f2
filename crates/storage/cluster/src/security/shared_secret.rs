//! The pre-shared secret with which machines form a cluster without join tokens.

use std::fmt;
use std::num::NonZero;

use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// Whoever passes for a machine of the cluster is given something to guess at: each guess costs this much (OWASP's
/// advice for PBKDF2).
const ROUNDS: NonZero<u32> = NonZero::new(600_000).expect("not zero");

const SALT: &[u8] = b"stonecrop 2026 cluster secret v1";
const QUESTION: &[u8] = b"question";
const PROOF: &[u8] = b"proof";
const ADMISSION: &[u8] = b"admission";

/// What only the machines of a cluster know. It admits, and nothing else: calls between members prove themselves by
/// certificates. Never formatted.
#[derive(Clone)]
pub struct ClusterSecret(Zeroizing<[u8; 32]>);

impl ClusterSecret {
    /// The secret that `text` stands for. Blocks for a fraction of a second.
    pub fn new(text: &str) -> Self {
        let mut key = Zeroizing::new([0; 32]);
        pbkdf2::derive(PBKDF2_HMAC_SHA256, ROUNDS, SALT, text.as_bytes(), key.as_mut());
        Self(key)
    }

    /// Shows that somebody with this secret asks with `nonce`. Who cannot is told nothing that could be guessed at.
    pub(crate) fn ask(&self, nonce: &[u8; 32]) -> [u8; 32] {
        self.derive(&[QUESTION, nonce])
    }

    /// Whether `proof` is [`ClusterSecret::ask`]. Takes the same time for every other one.
    pub(crate) fn has_asked(&self, nonce: &[u8; 32], proof: &[u8; 32]) -> bool {
        self.ask(nonce).ct_eq(proof).into()
    }

    /// Proves to who asked with `nonce` that `answer` is of a machine with this secret, and of the one whose authority
    /// has this fingerprint: who passes it on has another.
    pub(crate) fn prove(&self, nonce: &[u8; 32], fingerprint: &[u8; 32], answer: &[u8]) -> [u8; 32] {
        self.derive(&[PROOF, nonce, fingerprint, answer])
    }

    /// What admits to a cluster, as the secret of a token does.
    pub(crate) fn admission(&self, cluster_id: u128) -> [u8; 32] {
        self.derive(&[ADMISSION, &cluster_id.to_be_bytes()])
    }

    /// Whether `secret` is [`ClusterSecret::admission`]. Takes the same time for every other one.
    pub(crate) fn admits(&self, cluster_id: u128, secret: &[u8; 32]) -> bool {
        self.admission(cluster_id).ct_eq(secret).into()
    }

    /// All parts but the last have a length of their own.
    fn derive(&self, parts: &[&[u8]]) -> [u8; 32] {
        *blake3::keyed_hash(&self.0, &parts.concat()).as_bytes()
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ClusterSecret")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_for_one_question_one_machine_and_one_answer() {
        let secret = ClusterSecret::new("one secret");
        let proof = secret.prove(&[1; 32], &[2; 32], b"answer");
        assert_eq!(proof, ClusterSecret::new("one secret").prove(&[1; 32], &[2; 32], b"answer"));
        for other in [
            secret.prove(&[0; 32], &[2; 32], b"answer"),
            secret.prove(&[1; 32], &[0; 32], b"answer"),
            secret.prove(&[1; 32], &[2; 32], b"other"),
            ClusterSecret::new("another").prove(&[1; 32], &[2; 32], b"answer"),
        ] {
            assert_ne!(proof, other);
        }
        assert!(
            secret.has_asked(&[1; 32], &secret.ask(&[1; 32])) && !secret.has_asked(&[0; 32], &secret.ask(&[1; 32]))
        );
        assert!(secret.admits(7, &secret.admission(7)) && !secret.admits(8, &secret.admission(7)));
        assert_eq!(format!("{secret:?}"), "ClusterSecret");
    }
}
