//! Parsing of JSON Web Tokens (JWTs) into their claims, signing input and signature.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::Error;
use crate::key_set::Algorithm;

/// Maximum size of a JSON Web Token in bytes, as in AWS.
const TOKEN_SIZE_MAX: usize = 20_000;

/// A parsed JSON Web Token whose signature has not been verified.
pub struct Token {
    pub(crate) algorithm: Algorithm,
    pub(crate) key_id: Option<String>,
    /// The input of the token's signature: its encoded header and payload.
    pub(crate) signed: String,
    pub(crate) signature: Vec<u8>,
    /// The token's claims, which must not be trusted before its signature is verified.
    pub claims: Claims,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// The token's critical header extensions. None is supported, so a token with this field is rejected.
    crit: Option<Value>,
}

/// The claims of a JSON Web Token.
pub struct Claims(Map<String, Value>);

impl Token {
    /// Parses a JSON Web Token (RFC 7515, compact serialization).
    ///
    /// # Errors
    ///
    /// [`Error::BadToken`].
    pub fn parse(text: &str) -> Result<Self, Error> {
        let malformed = || Error::BadToken("The token is malformed.");
        if TOKEN_SIZE_MAX < text.len() {
            return Err(malformed());
        }
        let (signed, signature) = text.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| malformed());
        let header: Header = serde_json::from_slice(&decode(header)?).map_err(|_| malformed())?;
        if header.crit.is_some() {
            return Err(Error::BadToken("The token requires unsupported extensions."));
        }
        let algorithm = Algorithm::parse(&header.alg)
            .ok_or(Error::BadToken("The token must be signed with RS256, RS384, RS512, ES256 or ES384."))?;
        let claims: Map<String, Value> = serde_json::from_slice(&decode(claims)?).map_err(|_| malformed())?;
        Ok(Self {
            algorithm,
            key_id: header.kid,
            signed: signed.to_owned(),
            signature: decode(signature)?,
            claims: Claims(claims),
        })
    }
}

impl Claims {
    /// Returns a string claim.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str()
    }

    /// Returns a timestamp claim, in seconds since the Unix epoch.
    pub fn seconds(&self, name: &str) -> Option<u64> {
        let value = self.0.get(name)?;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the cast saturates, and fractions of a second do not matter"
        )]
        value.as_u64().or_else(|| value.as_f64().map(|seconds| seconds as u64))
    }

    /// Returns the values of a claim that is a string or a list of strings.
    pub fn texts(&self, name: &str) -> Vec<&str> {
        texts(self.0.get(name))
    }

    /// Returns the names in the claim `path`. If no claim has that name, its dots separate the names of nested objects.
    /// Only a single string is split at commas, because a group name in a list may itself contain a comma.
    pub fn names_in(&self, path: &str) -> Vec<&str> {
        match nested(&self.0, path) {
            Some(Value::String(text)) => text.split(',').map(str::trim).collect(),
            value => texts(value),
        }
    }

    /// Adds those of the `others` that the token lacks.
    pub(crate) fn complete(&mut self, mut others: Map<String, Value>) {
        others.append(&mut self.0);
        self.0 = others;
    }

    /// Returns a claim of any JSON type.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    /// Returns the names of all claims.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

fn texts(value: Option<&Value>) -> Vec<&str> {
    match value {
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

/// Finds the value at `path`. A name may contain dots, as do client IDs and claims that are URLs.
fn nested<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let below = |(dot, _)| nested(object.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    object.get(path).or_else(|| path.match_indices('.').find_map(below))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(header: &str, claims: &str) -> String {
        let encode = |text: &str| URL_SAFE_NO_PAD.encode(text);
        format!("{}.{}.{}", encode(header), encode(claims), encode("signature"))
    }

    #[test]
    fn tokens_say_who_signed_them() {
        let read = Token::parse(&token(r#"{"alg":"RS256","kid":"k"}"#, r#"{"aud":["a","b"],"exp":5.5,"sub":"s"}"#));
        let read = read.unwrap();
        assert_eq!((read.algorithm, read.key_id.as_deref()), (Algorithm::Rs256, Some("k")));
        assert_eq!(read.claims.texts("aud"), ["a", "b"]);
        assert_eq!((read.claims.seconds("exp"), read.claims.text("sub")), (Some(5), Some("s")));
        assert_eq!(read.signature, b"signature");
    }

    #[test]
    fn a_path_names_a_claim_or_a_nested_one() {
        let claims = r#"{"a.b":"x, y","a":{"b":"hidden","c.d":{"roles":["r,s",1]}}}"#;
        let claims = Token::parse(&token(r#"{"alg":"RS512"}"#, claims)).unwrap().claims;
        assert_eq!(claims.names_in("a.b"), ["x", "y"]);
        assert_eq!(claims.names_in("a.c.d.roles"), ["r,s"]);
        assert!(["a", "a.c", "a.b.c", "", "."].iter().all(|path| claims.names_in(path).is_empty()));
    }

    #[test]
    fn tokens_that_prove_nothing_are_refused() {
        for (header, claims) in [
            (r#"{"alg":"none"}"#, "{}"),
            (r#"{"alg":"HS256","kid":"k"}"#, "{}"),
            (r#"{"alg":"rs256"}"#, "{}"),
            (r#"{"alg":"RS256","crit":["b64"]}"#, "{}"),
            (r#"{"kid":"k"}"#, "{}"),
            (r#"{"alg":"RS256"}"#, "[]"),
            ("no json", "{}"),
        ] {
            assert!(Token::parse(&token(header, claims)).is_err(), "{header} {claims}");
        }
        for text in ["", ".", "..", "a.b", "a.b.c.d", &"x".repeat(30_000)] {
            assert!(Token::parse(text).is_err(), "{text}");
        }
    }
}
