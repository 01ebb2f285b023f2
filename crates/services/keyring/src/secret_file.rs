//! [`SecretFile`]: a secret that every storage directory holds, in a file with mode 0600.

use std::io;
use std::path::{Path, PathBuf};

use env::{Env, Files, OpenMode};

const FILE_SIZE_MAX: u64 = 4096;

/// One kind of secret, and its file format.
pub struct SecretFile<T> {
    /// The name of the secret in messages.
    pub(crate) what: &'static str,
    /// The name of the secret's file in each storage directory.
    pub file_name: &'static str,
    /// The name of the secret's document in the metadata.
    pub(crate) document: &'static str,
    /// Whether a file with another value of the secret is renamed instead of overwritten. Data may still be encrypted
    /// under that value.
    pub(crate) preserves_other_values: bool,
    /// Generates a new value of the secret.
    pub generate: fn(&Env) -> T,
    /// Encodes the secret as the content of its file.
    pub encode: fn(&T) -> String,
    /// Decodes the secret from the content of its file; `None` for anything that `encode` does not write.
    pub decode: fn(&[u8]) -> Option<T>,
}

/// Why the file of a secret cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {operation} the {what} in {path:?}: {reason}")]
    Io { what: &'static str, operation: &'static str, path: PathBuf, reason: io::Error },
    #[error("{path:?} is corrupt: restore the {what} from another storage directory or a backup")]
    Damaged { what: &'static str, path: PathBuf },
}

impl<T> SecretFile<T> {
    /// Returns the secret in `directory`, if its file exists and can be read.
    pub fn peek(&self, env: &Env, directory: &Path) -> Option<T> {
        self.read(env, directory).ok().flatten()
    }

    /// Returns the secret in `directory`; `None` if its file does not exist.
    pub fn read(&self, env: &Env, directory: &Path) -> Result<Option<T>, Error> {
        self.read_as(env, directory, self.file_name)
    }

    /// As [`SecretFile::read`], for the file `name`.
    pub(crate) fn read_as(&self, env: &Env, directory: &Path, name: &str) -> Result<Option<T>, Error> {
        let (what, path) = (self.what, directory.join(name));
        let io_error = |reason| Error::Io { what, operation: "read", path: path.clone(), reason };
        let damaged = || Error::Damaged { what, path: path.clone() };
        let file = match env.files.open(&path, OpenMode::Read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(io_error)?,
        };
        let size = file.size().map_err(io_error)?;
        if FILE_SIZE_MAX < size {
            return Err(damaged());
        }
        let mut bytes = vec![0; usize::try_from(size).map_err(|_| damaged())?];
        file.read_exact_at(&mut bytes, 0).map_err(io_error)?;
        (self.decode)(&bytes).map(Some).ok_or_else(damaged)
    }

    /// Writes `secret` to `directory`, unless the file already holds it. Durable on return.
    pub(crate) fn install(&self, env: &Env, directory: &Path, secret: &T) -> Result<(), Error> {
        self.install_as(env, directory, self.file_name, secret)
    }

    /// As [`SecretFile::install`], for the file `name`.
    pub(crate) fn install_as(&self, env: &Env, directory: &Path, name: &str, secret: &T) -> Result<(), Error> {
        let (content, path) = ((self.encode)(secret), directory.join(name));
        let io_error = |reason| Error::Io { what: self.what, operation: "write", path: path.clone(), reason };
        match self.read_as(env, directory, name) {
            // An earlier process may have ended between the rename and the sync.
            Ok(Some(found)) if (self.encode)(&found) == content => {
                return env.files.sync_directory(directory).map_err(io_error);
            }
            Ok(Some(_)) | Err(_) if self.preserves_other_values => {
                let renamed = directory.join(format!("{}.replaced-{:016x}", self.file_name, env.random_u128() >> 64));
                env.files.rename(&path, &renamed).map_err(io_error)?;
                tracing::warn!(
                    renamed = %renamed.display(),
                    "the file did not hold this store's {}, and was renamed", self.what
                );
            }
            _ => {}
        }
        replace_file(env.files.as_ref(), directory, name, content.as_bytes()).map_err(io_error)?;
        tracing::info!(path = %path.display(), "wrote a copy of the {}", self.what);
        Ok(())
    }
}

/// Replaces or creates the file `name` atomically, with mode 0600. Durable on return.
pub fn replace_file(files: &dyn Files, directory: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let fresh = directory.join(format!("{name}.new"));
    let file = files.open(&fresh, OpenMode::CreateOrOpen)?;
    file.set_size(0)?;
    file.write_all_at(&[content], 0)?;
    file.sync_data()?;
    files.rename(&fresh, &directory.join(name))?;
    files.sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use env::{Failure, SimFiles};

    use super::*;

    const SECRET: SecretFile<u128> = SecretFile {
        what: "test secret",
        file_name: "secret",
        document: "secret",
        preserves_other_values: true,
        generate: Env::random_u128,
        encode: ToString::to_string,
        decode: |bytes| std::str::from_utf8(bytes).ok()?.parse().ok(),
    };

    #[test]
    fn a_file_with_another_value_is_preserved_only_if_its_kind_says_so() {
        for (preserves_other_values, file_count) in [(true, 2), (false, 1)] {
            let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
            let kind = SecretFile { preserves_other_values, ..SECRET };
            for secret in [1, 1, 2, 2] {
                kind.install(&env, root.path(), &secret).unwrap();
                assert_eq!(kind.peek(&env, root.path()), Some(secret));
            }
            assert_eq!(env.files.list(root.path()).unwrap().len(), file_count);
        }
    }

    #[test]
    fn an_interrupted_installation_is_made_durable_by_the_next() {
        let on = |files: &SimFiles| Env { files: Arc::new(files.clone()), ..Env::real() };
        let directory = Path::new("/disk");
        for (call, seed) in (0..12).flat_map(|call| (0..12).map(move |seed| (call, seed))) {
            let files = SimFiles::new(seed);
            files.mount(directory);
            files.fail_call(files.calls() + call, Failure::Crash);
            assert_eq!(SECRET.install(&on(&files), directory, &7).is_err(), files.has_crashed());
            let files = files.kill();
            SECRET.install(&on(&files), directory, &7).unwrap();
            assert_eq!(SECRET.peek(&on(&files.power_cut(seed)), directory), Some(7), "call {call}, seed {seed}");
        }
    }

    #[test]
    fn a_damaged_file_is_reported_and_can_be_replaced() {
        let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
        assert!(matches!(SECRET.read(&env, root.path()), Ok(None)));
        replace_file(env.files.as_ref(), root.path(), SECRET.file_name, b"").unwrap();
        assert!(matches!(SECRET.read(&env, root.path()), Err(Error::Damaged { .. })));
        SECRET.install(&env, root.path(), &7).unwrap();
        assert_eq!(SECRET.peek(&env, root.path()), Some(7));
    }
}
