//! Derivation and caching of signing keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::generate_signing_key;
use hmac::{Hmac, KeyInit, Mac};
use iam::{Credential, SecretKey};
use parking_lot::RwLock;
use s3_wire::timestamp;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::authenticate::algorithm::Algorithm;
use crate::authenticate::scope::Scope;
use crate::authenticate::verifying_key::VerifyingKey;

/// The capacity of the signing key cache. It exceeds the number of keys that one credential uses in a week. The keys of
/// the oldest day are evicted first.
const CACHED_MAX: usize = 256;

/// A key that verifies the signatures of one access key.
#[derive(Clone)]
pub(crate) enum SigningKey {
    /// The HMAC key for one day, region and service.
    Hmac(Zeroizing<[u8; 32]>),
    /// The public key for Version 4A.
    Ecdsa(Arc<VerifyingKey>),
}

impl SigningKey {
    /// Returns whether the hexadecimal `signature` is valid for `text`. HMACs are compared in constant time.
    pub(crate) fn verify(&self, text: &[u8], signature: &str) -> bool {
        match self {
            Self::Hmac(key) => {
                let mut claimed = [0; 32];
                let decoded = hex::decode_to_slice(signature, &mut claimed).is_ok();
                let mut mac = Hmac::<Sha256>::new_from_slice(key.as_slice()).expect("HMAC takes keys of any length");
                mac.update(text);
                decoded && mac.verify_slice(&claimed).is_ok()
            }
            Self::Ecdsa(key) => hex::decode(signature).is_ok_and(|signature| key.verify(text, &signature)),
        }
    }
}

/// The inputs of a signing key other than the secret: date, algorithm, access key, region and service.
type CacheKey = (String, Algorithm, String, String, String);

/// A cache of derived signing keys. It saves four HMAC computations per request.
#[derive(Default)]
pub(super) struct SigningKeys {
    cached: RwLock<BTreeMap<CacheKey, (SecretKey, SigningKey)>>,
}

impl SigningKeys {
    /// Returns the signing key of `credential` for `scope`.
    pub(super) fn derive(&self, credential: &Credential, scope: &Scope) -> SigningKey {
        let Scope { algorithm, access_key, date, region, service, .. } = scope;
        // The date comes first in the cache key, so that eviction of the first entry removes the oldest day.
        let cache_key = match algorithm {
            Algorithm::Hmac => (date.clone(), *algorithm, access_key.clone(), region.clone(), service.clone()),
            Algorithm::Ecdsa => (date.clone(), *algorithm, access_key.clone(), String::new(), String::new()),
        };
        if let Some((secret, key)) = self.cached.read().get(&cache_key)
            && *secret == credential.secret_key
        {
            return key.clone();
        }
        let key = match algorithm {
            Algorithm::Hmac => derive(&credential.secret_key, scope),
            Algorithm::Ecdsa => SigningKey::Ecdsa(Arc::new(VerifyingKey::derive(access_key, &credential.secret_key))),
        };
        let mut cached = self.cached.write();
        if CACHED_MAX <= cached.len() {
            cached.pop_first();
        }
        cached.insert(cache_key, (credential.secret_key.clone(), key.clone()));
        key
    }
}

fn derive(secret: &SecretKey, scope: &Scope) -> SigningKey {
    // Midnight is precise enough: the signing library takes a timestamp but uses only its date.
    let midnight = timestamp::parse_iso_8601_basic(&format!("{}T000000Z", scope.date)).unwrap_or_default();
    let midnight = UNIX_EPOCH + Duration::from_millis(midnight.0);
    let derived = generate_signing_key(secret.expose(), midnight, &scope.region, &scope.service);
    let mut key = Zeroizing::new([0; 32]);
    key.copy_from_slice(derived.as_ref());
    SigningKey::Hmac(key)
}
