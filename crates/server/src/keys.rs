//! `stonecrop key`: adds named encryption keys to a key file, and reports their use.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use cli::terminal;
use encryption::{KeyFile, KeyName, MANAGED_KEY, MASTER_KEY_NAME};
use env::{Env, FileLock, Files, OpenMode, read_text};
use serde_json::json;

use crate::arguments::{KeyAction, KeyArguments};
use crate::hooks::HOOKS;

/// Maximum number of attempts to lock the key file. `key create` waits about 30 seconds for others that write the same
/// file.
const LOCK_ATTEMPTS_MAX: u32 = 1500;
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Runs `stonecrop key`.
///
/// # Errors
///
/// Fails if the key name is invalid, or if the key file cannot be read or written.
pub(crate) fn run(arguments: &KeyArguments) -> anyhow::Result<ExitCode> {
    let env = Env::real();
    let (name, key_file, json) = match &arguments.action {
        KeyAction::Create { name, key_file, json } => (name, key_file, json),
        KeyAction::Usage(usage) => {
            // Normalize the key name, because clients also name a key by an alias or an ARN.
            let name =
                usage.name.as_deref().map(|text| KeyName::parse(text).map_or(text.to_owned(), |it| it.to_string()));
            let name = name.map(|name| if name == MANAGED_KEY { MASTER_KEY_NAME.to_owned() } else { name });
            return cli::dispatch::key_usage(&HOOKS, &usage.service, name.as_deref());
        }
    };
    create(&env, key_file, name)?;
    let file = key_file.to_string_lossy();
    if *json {
        terminal::print_json(&json!({ "key": name, "file": file }))?;
    } else {
        let file = terminal::plain(&file);
        terminal::print(&format!(
            "The key {name} is stored in {file}. Back up this file: objects encrypted with the key are unreadable \
             without it.\n"
        ));
    }
    Ok(ExitCode::SUCCESS)
}

/// Adds a new encryption key to the key file at `path`, and creates the file if needed.
///
/// The key is appended under a lock. The file keeps its owner and its links, and no earlier key is rewritten.
fn create(env: &Env, path: &Path, name: &str) -> anyhow::Result<()> {
    let (files, writing) = (env.files.as_ref(), || format!("cannot write {path:?}"));
    // Validate the key name first, because locking the key file creates it.
    KeyFile::addition("", name, env.entropy.as_ref())?;
    let _lock = lock(files, path).with_context(writing)?;
    let text = read_text(files, path)?;
    let joint = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    let addition = KeyFile::addition(&text, name, env.entropy.as_ref())?;
    let append = || {
        hide_from_others(path)?;
        let (file, size) = (files.open(path, OpenMode::ReadWrite)?, text.len() as u64);
        if let Err(error) = file.write_all_at(&[joint.as_bytes(), addition.as_bytes()], size) {
            file.set_size(size)?;
            return Err(error);
        }
        file.sync_data()?;
        files.sync_directory(files.canonical(path)?.parent().unwrap_or(path))
    };
    append().with_context(writing)
}

#[expect(clippy::disallowed_methods, reason = "the command has no runtime")]
fn lock(files: &dyn Files, path: &Path) -> anyhow::Result<Box<dyn FileLock>> {
    for _ in 0..LOCK_ATTEMPTS_MAX {
        if let Some(lock) = files.try_lock(path)? {
            return Ok(lock);
        }
        std::thread::sleep(LOCK_INTERVAL);
    }
    bail!("another process has locked the file")
}

/// Removes a key file's permissions for other users. The group keeps its access, because the server may read the file
/// through it.
#[expect(clippy::disallowed_methods, reason = "`Files` has no methods for permissions")]
fn hide_from_others(path: &Path) -> std::io::Result<()> {
    let mode = std::fs::metadata(path)?.permissions().mode();
    let hidden = mode & !0o007;
    if mode == hidden { Ok(()) } else { std::fs::set_permissions(path, PermissionsExt::from_mode(hidden)) }
}

#[cfg(test)]
mod tests {
    use keyring::{KeyServiceConfig, local_keys};

    use super::*;

    #[test]
    fn keys_are_added_to_a_file_and_found_in_it() {
        let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
        let path = root.path().join("keys.toml");
        for name in ["testkey-1", "testkey-2"] {
            create(&env, &path, name).unwrap();
        }
        assert!(create(&env, &path, "testkey-1").is_err(), "a key is never replaced");
        let text = read_text(env.files.as_ref(), &path).unwrap();
        assert_eq!(KeyFile::parse(&text).unwrap().keys.len(), 2);
        assert!(local_keys(&env, Some(&KeyServiceConfig::File(path))).is_ok());
        assert!(local_keys(&env, Some(&KeyServiceConfig::File(root.path().join("none")))).is_err());
    }
}
