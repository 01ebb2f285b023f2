//! Reads the Vault token from a file that an external process renews.

use std::path::PathBuf;

use env::{Env, Files, OpenMode};
use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// Maximum number of bytes read from a token file.
const FILE_SIZE_MAX: u64 = 64 * 1024;

/// A file with the Vault token, which is reread on every use.
pub(crate) struct TokenFile {
    env: Env,
    path: PathBuf,
    /// The last valid Vault token. It is used when the token file is briefly missing or empty during replacement.
    known: Mutex<Zeroizing<String>>,
}

impl TokenFile {
    /// Reads the Vault token file at `path`. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::Setting`] unless the file is readable and contains a single token.
    pub(crate) fn open(env: &Env, path: PathBuf) -> Result<Self> {
        let known = Mutex::new(read(env.files.as_ref(), &path)?);
        Ok(Self { env: env.clone(), path, known })
    }

    /// Rereads the token file and returns the Vault token. Returns the last valid token if the read fails.
    pub(crate) async fn token(&self) -> Zeroizing<String> {
        let (files, path) = (self.env.files.clone(), self.path.clone());
        if let Ok(token) = self.env.blocking(move || read(files.as_ref(), &path)).await {
            *self.known.lock() = token;
        }
        self.known.lock().clone()
    }
}

fn read(files: &dyn Files, path: &PathBuf) -> Result<Zeroizing<String>> {
    let setting = |reason: String| Error::Setting { reason };
    let read = || {
        let file = files.open(path, OpenMode::Read)?;
        let size = file.size()?.min(FILE_SIZE_MAX);
        let mut bytes = Zeroizing::new(vec![0; usize::try_from(size).unwrap_or(0)]);
        file.read_exact_at(&mut bytes, 0)?;
        std::io::Result::Ok(bytes)
    };
    let bytes = read().map_err(|error| setting(format!("cannot read the Vault token file {path:?}: {error}")))?;
    let token = std::str::from_utf8(&bytes).unwrap_or_default().trim();
    let is_word = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
    if is_word {
        Ok(Zeroizing::new(token.to_owned()))
    } else {
        Err(setting(format!("the Vault token file {path:?} must contain one ASCII token without spaces")))
    }
}
