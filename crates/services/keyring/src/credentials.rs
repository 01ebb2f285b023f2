//! The root user's credentials: set by the operator, or generated at the first start and kept on every disk.

use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster::Cluster;
use env::{Env, read_text};
use iam::{AccessKey, SecretKey};
use serde::{Deserialize, Serialize};

use crate::secret_file::SecretFile;

/// The configured root credentials.
#[derive(Clone, Debug)]
pub struct RootConfig {
    /// The root user's key pair. With `None`, credentials are generated and stored.
    pub credentials: Option<KeyPair>,
    /// A secret key that was given without an access key. It belongs to the stored access key.
    pub lone_secret: Option<SecretKey>,
    /// The previous root secret, under which the secrets of other users are still sealed.
    pub previous_secret: Option<SecretKey>,
    /// The names under which the user has set the two keys, for error messages.
    pub names: String,
}

/// Root credentials.
#[derive(Clone, Debug)]
pub struct KeyPair {
    /// The access key.
    pub access_key: AccessKey,
    /// The secret key.
    pub secret_key: SecretKey,
}

impl KeyPair {
    /// Validates the syntax of an access key and its secret key.
    pub fn parse(access_key: &str, secret_key: &str) -> iam::Result<Self> {
        Ok(Self { access_key: AccessKey::parse(access_key)?, secret_key: SecretKey::parse(secret_key)? })
    }
}

/// The credentials that a server generates when the operator sets none.
pub static ROOT: SecretFile<KeyPair> = SecretFile {
    what: "root credentials",
    file_name: "credentials.toml",
    document: "root-credentials",
    preserves_other_values: false,
    generate,
    encode,
    decode,
};

/// Returns the credentials file in `directories` that contains exactly `pair`. The files may differ from `pair` if it
/// was configured or came from another node.
pub fn file_of(env: &Env, directories: &[PathBuf], pair: &KeyPair) -> Option<PathBuf> {
    find(env, directories, |kept| {
        kept.access_key == pair.access_key && kept.secret_key.expose() == pair.secret_key.expose()
    })
}

/// Returns a credentials file of the root user `stored` on a disk that is in service now. The secret key is not
/// compared, because it may have been rotated since the start.
pub async fn current_file(env: Env, cluster: Arc<Cluster>, stored: Option<KeyPair>) -> Option<PathBuf> {
    let access_key = stored?.access_key;
    let directories = Vec::from_iter(cluster.topology().local_disks().map(|disk| disk.path().to_owned()));
    env.clone().blocking(move || find(&env, &directories, |kept| kept.access_key == access_key)).await
}

fn find(env: &Env, directories: &[PathBuf], is_wanted: impl Fn(KeyPair) -> bool) -> Option<PathBuf> {
    let is_same = |path: &PathBuf| {
        read_text(env.files.as_ref(), path).ok().and_then(|text| decode(text.as_bytes())).is_some_and(&is_wanted)
    };
    let file = directories.iter().map(|directory| directory.join(ROOT.file_name)).find(is_same);
    file.map(|path| std::path::absolute(&path).unwrap_or(path))
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct CredentialsFile {
    access_key: String,
    secret_key: String,
}

/// Generates an access key of 20 characters, like those of AWS, and a secret of 240 random bits.
fn generate(env: &Env) -> KeyPair {
    const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    let mut random = [0; 17 + 30];
    env.entropy.fill(&mut random);
    let (name, secret) = random.split_at(17);
    let name: String = name.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect();
    KeyPair::parse(&format!("STC{name}"), &STANDARD.encode(secret))
        .expect("generated keys contain only valid characters")
}

fn encode(pair: &KeyPair) -> String {
    let file = CredentialsFile {
        access_key: pair.access_key.as_str().to_owned(),
        secret_key: pair.secret_key.expose().to_owned(),
    };
    toml::to_string(&file).expect("two strings always encode as TOML")
}

fn decode(bytes: &[u8]) -> Option<KeyPair> {
    let file: CredentialsFile = toml::from_slice(bytes).ok()?;
    KeyPair::parse(&file.access_key, &file.secret_key).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_credentials_are_read_as_they_were_written() {
        let pair = generate(&Env::real());
        let read = decode(encode(&pair).as_bytes()).unwrap();
        assert_eq!((read.access_key, read.secret_key), (pair.access_key, pair.secret_key));
        assert!(decode(b"access_key = 'a'").is_none());
    }

    #[test]
    fn golden_credentials() {
        let pair = KeyPair::parse("STCABCDEFGHIJKLMNOPQ", &STANDARD.encode([0xfb; 30])).unwrap();
        let mut samples = golden::Samples::new("file-credentials");
        samples.add(1, ROOT.file_name, encode(&pair));
        samples.check();
    }
}
