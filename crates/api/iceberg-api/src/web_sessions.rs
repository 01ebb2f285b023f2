//! [`WebSessions`]: caches the sessions of OpenID Connect tokens, whose verification may need their provider.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::TemporaryCredential;

/// The time after which a token is verified again.
const AGE_MAX: Duration = Duration::from_secs(300);

/// The SHA-256 of a token.
type TokenHash = [u8; 32];

/// Sessions and their start times, within a budget in bytes.
pub(super) struct WebSessions {
    by_token: BTreeMap<TokenHash, (Duration, TemporaryCredential)>,
    size: usize,
    size_max: usize,
}

impl WebSessions {
    /// Creates a cache of `size_max` bytes. It always holds the newest session.
    pub(super) fn new(size_max: usize) -> Self {
        Self { by_token: BTreeMap::new(), size: 0, size_max }
    }

    pub(super) fn find(&self, hash: &TokenHash, now: Duration) -> Option<TemporaryCredential> {
        let (started, session) = self.by_token.get(hash)?;
        (now < *started + AGE_MAX).then(|| session.clone())
    }

    pub(super) fn insert(&mut self, hash: TokenHash, now: Duration, session: TemporaryCredential) {
        self.remove(&hash);
        self.size += entry_size(&session);
        // The successor of a hash is a random victim.
        while self.size_max < self.size
            && let Some((&victim, _)) = self.by_token.range(hash..).chain(&self.by_token).next()
        {
            self.remove(&victim);
        }
        self.by_token.insert(hash, (now, session));
    }

    pub(super) fn remove(&mut self, hash: &TokenHash) {
        self.size -= self.by_token.remove(hash).map_or(0, |(_, session)| entry_size(&session));
    }
}

/// Returns the memory of an entry in a half-full tree, in bytes.
fn entry_size(session: &TemporaryCredential) -> usize {
    let texts = session.access_key.len() + session.secret_key.len() + session.token.len();
    2 * size_of::<(TokenHash, Duration, TemporaryCredential)>() + texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_the_tokens_decides_how_many_are_kept() {
        for (token_size, kept) in [(100, 100), (10_000, 9)] {
            let mut sessions = WebSessions::new(100_000);
            let session = TemporaryCredential {
                access_key: String::new(),
                secret_key: String::new(),
                token: "t".repeat(token_size),
                expires: env::UnixMillis(0),
            };
            for number in (0..100).chain(0..100) {
                sessions.insert([number; 32], Duration::ZERO, session.clone());
            }
            assert_eq!((sessions.by_token.len(), sessions.size), (kept, kept * entry_size(&session)));
            assert!(sessions.find(&[99; 32], AGE_MAX / 2).is_some());
            assert!(sessions.find(&[99; 32], AGE_MAX).is_none());
        }
    }
}
