//! The pre-shared secret with which machines form a cluster without join tokens.

use std::fmt;
use std::num::NonZero;

use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The PBKDF2 iteration count for the cluster secret, as OWASP recommends. An impostor at a listed address receives a
/// proof that allows offline guessing, so each guess must be expensive.
const ROUNDS: NonZero<u32> = NonZero::new(600_000).expect("not zero");

const SALT: &[u8] = b"stonecrop 2026 cluster secret v1";
const QUESTION: &[u8] = b"question";
const PROOF: &[u8] = b"proof";
const ADMISSION: &[u8] = b"admission";

/// The pre-shared secret of a cluster's machines. It is used only for admission; members authenticate their calls with
/// certificates. Its debug output omits the secret.
#[derive(Clone)]
pub struct ClusterSecret(Zeroizing<[u8; 32]>);

impl ClusterSecret {
    /// Derives the cluster secret from the passphrase `text`. Blocks for a fraction of a second.
    pub fn new(text: &str) -> Self {
        let mut key = Zeroizing::new([0; 32]);
        pbkdf2::derive(PBKDF2_HMAC_SHA256, ROUNDS, SALT, text.as_bytes(), key.as_mut());
        Self(key)
    }

    /// Returns the caller's proof that it knows the cluster secret, for `nonce`. A caller without this proof gets no
    /// response that would allow offline guessing.
    pub(crate) fn caller_proof(&self, nonce: &[u8; 32]) -> [u8; 32] {
        self.derive(&[QUESTION, nonce])
    }

    /// Returns whether `proof` equals the result of [`ClusterSecret::caller_proof`], in constant time.
    pub(crate) fn is_caller_proof(&self, nonce: &[u8; 32], proof: &[u8; 32]) -> bool {
        self.caller_proof(nonce).ct_eq(proof).into()
    }

    /// Returns the responder's proof that it knows the cluster secret, for `nonce` and `response`. The proof is bound
    /// to the `fingerprint` of the responder's CA, so that a man in the middle cannot relay it.
    pub(crate) fn prove(&self, nonce: &[u8; 32], fingerprint: &[u8; 32], response: &[u8]) -> [u8; 32] {
        self.derive(&[PROOF, nonce, fingerprint, response])
    }

    /// Returns the value that admits a node to the cluster in place of a token's secret.
    pub(crate) fn admission(&self, cluster_id: u128) -> [u8; 32] {
        self.derive(&[ADMISSION, &cluster_id.to_be_bytes()])
    }

    /// Returns whether `secret` equals the result of [`ClusterSecret::admission`], in constant time.
    pub(crate) fn admits(&self, cluster_id: u128, secret: &[u8; 32]) -> bool {
        self.admission(cluster_id).ct_eq(secret).into()
    }

    /// Computes a keyed hash of `parts`. Only the last part may vary in length, so that the concatenation is
    /// unambiguous.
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
            secret.is_caller_proof(&[1; 32], &secret.caller_proof(&[1; 32]))
                && !secret.is_caller_proof(&[0; 32], &secret.caller_proof(&[1; 32]))
        );
        assert!(secret.admits(7, &secret.admission(7)) && !secret.admits(8, &secret.admission(7)));
        assert_eq!(format!("{secret:?}"), "ClusterSecret");
    }
}
