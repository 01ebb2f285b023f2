//! [`Installers`]: the functions that write a node's secrets to its storage directories.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::secret_file::Error;

/// Writes one secret to a storage directory.
pub(super) type Installer = Arc<dyn Fn(&Path) -> Result<(), Error> + Send + Sync>;

/// The installer of each secret in use, by the name of the secret's file.
#[derive(Default)]
pub(super) struct Installers {
    by_file: Mutex<BTreeMap<String, Installer>>,
    /// One lock for each directory, so that a hanging disk delays no other.
    turns: Mutex<BTreeMap<PathBuf, Arc<Mutex<()>>>>,
}

impl Installers {
    pub(super) fn set(&self, file_name: &str, installer: Installer) {
        self.by_file.lock().insert(file_name.to_owned(), installer);
    }

    /// Writes the files whose names `is_wanted` accepts to `directory`. Blocks.
    pub(super) fn run(&self, directory: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<(), Error> {
        let turn = self.turns.lock().entry(directory.to_owned()).or_default().clone();
        let _turn = turn.lock();
        // The installers are read during the turn, so a delayed call cannot replace a secret with a former one.
        let installers = self.by_file.lock().clone();
        installers.iter().filter(|(name, _)| is_wanted(name)).try_for_each(|(_, install)| install(directory))
    }
}
