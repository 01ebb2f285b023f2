//! The JSON Web Key Set of an issuer (RFC 7517). Each key is bound to the algorithms of its type (RFC 7518).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384,
    RSA_PKCS1_2048_8192_SHA512, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::Deserialize;

use crate::token::Token;

/// Maximum number of signing keys per token issuer. Further keys are ignored.
const KEYS_MAX: usize = 100;

/// The supported signature algorithms. HMAC is excluded, because a shared secret proves nothing to a third party.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    Rs256,
    /// RSASSA-PKCS1-v1_5 with SHA-384.
    Rs384,
    /// RSASSA-PKCS1-v1_5 with SHA-512.
    Rs512,
    /// ECDSA with P-256 and SHA-256.
    Es256,
    /// ECDSA with P-384 and SHA-384.
    Es384,
}

impl Algorithm {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        match name {
            "RS256" => Some(Self::Rs256),
            "RS384" => Some(Self::Rs384),
            "RS512" => Some(Self::Rs512),
            "ES256" => Some(Self::Es256),
            "ES384" => Some(Self::Es384),
            _ => None,
        }
    }
}

/// The public signing keys of a token issuer.
pub(crate) struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    /// The only algorithm of the key, if the issuer names one.
    algorithm: Option<Algorithm>,
    material: Material,
}

enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// The public key as an uncompressed curve point.
    P256(Vec<u8>),
    P384(Vec<u8>),
}

#[derive(Deserialize)]
struct RawSet {
    keys: Vec<RawKey>,
}

#[derive(Deserialize)]
struct RawKey {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    alg: Option<String>,
    n: Option<String>,
    e: Option<String>,
    crv: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Keys of unsupported types and keys that are not for signatures are skipped.
    pub(crate) fn parse(json: &[u8]) -> Option<Self> {
        let raw: RawSet = serde_json::from_slice(json).ok()?;
        Some(Self(raw.keys.into_iter().take(KEYS_MAX).filter_map(Key::of).collect()))
    }

    /// Returns whether a key of the set has signed `token`. If the token has a key ID, only that key is tried.
    pub(crate) fn verifies(&self, token: &Token) -> bool {
        self.candidates(token).any(|key| key.verifies(token))
    }

    /// Returns whether the set has a key that may have signed `token`.
    pub(crate) fn knows_key_of(&self, token: &Token) -> bool {
        self.candidates(token).next().is_some()
    }

    fn candidates(&self, token: &Token) -> impl Iterator<Item = &Key> {
        self.0.iter().filter(|key| token.key_id.is_none() || key.id == token.key_id)
    }
}

impl Key {
    fn of(raw: RawKey) -> Option<Self> {
        if raw.purpose.as_deref().is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let decode = |text: Option<String>| URL_SAFE_NO_PAD.decode(text?.trim_end_matches('=')).ok();
        let point = |size: usize| {
            let (x, y) = (decode(raw.x)?, decode(raw.y)?);
            (x.len() == size && y.len() == size).then(|| [&[4][..], &x, &y].concat())
        };
        let material = match (raw.kty.as_str(), raw.crv.as_deref()) {
            ("RSA", _) => Material::Rsa { modulus: decode(raw.n)?, exponent: decode(raw.e)? },
            ("EC", Some("P-256")) => Material::P256(point(32)?),
            ("EC", Some("P-384")) => Material::P384(point(48)?),
            _ => return None,
        };
        let algorithm = match raw.alg {
            Some(name) => Some(Algorithm::parse(&name)?),
            None => None,
        };
        Some(Self { id: raw.kid, algorithm, material })
    }

    fn verifies(&self, token: &Token) -> bool {
        if self.algorithm.is_some_and(|own| own != token.algorithm) {
            return false;
        }
        let (signed, signature) = (token.signed.as_bytes(), token.signature.as_slice());
        let rsa = |n, e, parameters| RsaPublicKeyComponents { n, e }.verify(parameters, signed, signature).is_ok();
        let ecdsa = |point, curve| UnparsedPublicKey::new(curve, point).verify(signed, signature).is_ok();
        match (&self.material, token.algorithm) {
            (Material::Rsa { modulus, exponent }, Algorithm::Rs256) => {
                rsa(modulus, exponent, &RSA_PKCS1_2048_8192_SHA256)
            }
            (Material::Rsa { modulus, exponent }, Algorithm::Rs384) => {
                rsa(modulus, exponent, &RSA_PKCS1_2048_8192_SHA384)
            }
            (Material::Rsa { modulus, exponent }, Algorithm::Rs512) => {
                rsa(modulus, exponent, &RSA_PKCS1_2048_8192_SHA512)
            }
            (Material::P256(point), Algorithm::Es256) => ecdsa(point, &ECDSA_P256_SHA256_FIXED),
            (Material::P384(point), Algorithm::Es384) => ecdsa(point, &ECDSA_P384_SHA384_FIXED),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, EcdsaSigningAlgorithm, KeyPair,
    };

    use super::*;

    fn encode(bytes: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode(bytes)
    }

    struct Signer(EcdsaKeyPair);

    impl Signer {
        fn new() -> Self {
            Self::of(&ECDSA_P256_SHA256_FIXED_SIGNING)
        }

        fn of(curve: &'static EcdsaSigningAlgorithm) -> Self {
            let random = SystemRandom::new();
            let pkcs8 = EcdsaKeyPair::generate_pkcs8(curve, &random).unwrap();
            Self(EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref(), &random).unwrap())
        }

        fn set(&self, more: &str) -> KeySet {
            let point = self.0.public_key().as_ref();
            let size = point.len() / 2;
            let (x, y, bits) = (encode(&point[1..=size]), encode(&point[size + 1..]), size * 8);
            let json = format!(r#"{{"keys":[{{"kty":"EC","crv":"P-{bits}","kid":"k","x":"{x}","y":"{y}"{more}}}]}}"#);
            KeySet::parse(json.as_bytes()).unwrap()
        }

        fn token(&self, header: &str) -> Token {
            let signed = format!("{}.{}", encode(header.as_bytes()), encode(b"{}"));
            let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
            Token::parse(&format!("{signed}.{}", encode(signature.as_ref()))).unwrap()
        }
    }

    #[test]
    fn a_key_verifies_what_it_has_signed_and_nothing_else() {
        let signer = Signer::new();
        let token = signer.token(r#"{"alg":"ES256","kid":"k"}"#);
        assert!(signer.set("").verifies(&token) && signer.set(r#","use":"sig","alg":"ES256""#).verifies(&token));
        assert!(signer.set("").verifies(&signer.token(r#"{"alg":"ES256"}"#)));
        assert!(!Signer::new().set("").verifies(&token));
        assert!(!signer.set("").knows_key_of(&signer.token(r#"{"alg":"ES256","kid":"other"}"#)));
        assert!(!signer.set(r#","use":"enc""#).verifies(&token));
        assert!(!signer.set(r#","alg":"RS256""#).verifies(&token));
        // The token's `alg` header must not change the algorithm that a key is used with.
        assert!(!signer.set("").verifies(&signer.token(r#"{"alg":"RS256","kid":"k"}"#)));
        let mut damaged = signer.token(r#"{"alg":"ES256","kid":"k"}"#);
        damaged.signed.push('x');
        assert!(!signer.set("").verifies(&damaged));
    }

    #[test]
    fn a_curve_has_one_algorithm() {
        let signer = Signer::of(&ECDSA_P384_SHA384_FIXED_SIGNING);
        assert!(signer.set("").verifies(&signer.token(r#"{"alg":"ES384"}"#)));
        assert!(!signer.set("").verifies(&signer.token(r#"{"alg":"ES256"}"#)));
    }

    #[test]
    fn keys_of_other_kinds_are_left_out() {
        let set = r#"{"keys":[{"kty":"oct","k":"c2VjcmV0"},{"kty":"EC","crv":"P-384","x":"AA","y":"AA"},
            {"kty":"EC","crv":"P-256","x":"AA","y":"AA"},{"kty":"RSA","n":"AQAB"}]}"#;
        assert!(KeySet::parse(set.as_bytes()).unwrap().0.is_empty());
        assert!(KeySet::parse(b"{}").is_none() && KeySet::parse(b"no json").is_none());
    }
}
