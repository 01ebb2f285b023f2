//! Edits the aliases in `config.json` of `mc`, when the program runs under that name.

use std::path::PathBuf;
use std::time::Duration;

use env::{FileLock, OpenMode};
use serde_json::{Map, Value, json};

use super::{Services, mc_config, read_text, settings_error};
use crate::{Error, Result};

const LOCK_INTERVAL: Duration = Duration::from_millis(20);
const LOCK_ATTEMPTS: u32 = 1500;

impl Services {
    /// Returns the path of `config.json`.
    pub(crate) fn mc_file(&self) -> PathBuf {
        mc_config::folder(&self.client_config).join("config.json")
    }

    /// Returns the entry of an alias in the file as it is stored, or null.
    pub(crate) fn mc_alias(&self, name: &str) -> Result<Value> {
        Ok(self.mc_document()?.1.remove(name).unwrap_or_default())
    }

    /// Stores or removes the alias `name`, and returns whether it existed. All other fields of the file are kept.
    pub(crate) async fn replace_mc_alias(&self, name: &str, entry: Option<Value>) -> Result<bool> {
        let _lock = self.lock_mc_folder().await?;
        let (mut document, mut aliases) = self.mc_document()?;
        let former = match entry {
            Some(entry) => aliases.insert(name.to_owned(), entry),
            None => aliases.remove(name),
        };
        document.extend([("version".to_owned(), json!("10")), ("aliases".to_owned(), aliases.into())]);
        self.write_mc_document(&document.into())?;
        Ok(self.remove_overriding_alias(name)? || former.is_some())
    }

    /// Removes an alias from Stonecrop's file, if that file takes precedence. Returns whether the alias existed.
    fn remove_overriding_alias(&self, name: &str) -> Result<bool> {
        let file = self.alias_file();
        let mut aliases = file.read()?;
        if self.has_own_mc_folder() || aliases.remove(name).is_none() {
            return Ok(false);
        }
        file.write(&self.env, aliases).map(|()| true)
    }

    /// Returns whether `mc` runs with a chosen configuration folder, whose aliases then take precedence.
    pub(super) fn has_own_mc_folder(&self) -> bool {
        self.client_config.is_mc && self.client_config.variable("MC_CONFIG_DIR").is_some()
    }

    /// Returns the file without its aliases, and the aliases.
    fn mc_document(&self) -> Result<(Map<String, Value>, Map<String, Value>)> {
        let path = self.mc_file();
        let wrong = |error: serde_json::Error| settings_error(&path, &error);
        let text = read_text(&path)?;
        let mut document: Map<String, Value> = serde_json::from_str(text.as_deref().unwrap_or("{}")).map_err(wrong)?;
        let aliases = document.remove("aliases").or_else(|| document.remove("hosts")).unwrap_or_else(|| json!({}));
        Ok((document, serde_json::from_value(aliases).map_err(wrong)?))
    }

    fn write_mc_document(&self, document: &Value) -> Result<()> {
        let (files, folder) = (&self.env.files, mc_config::folder(&self.client_config));
        let (path, fresh) = (folder.join("config.json"), folder.join("config.json.new"));
        let written = files.open(&fresh, OpenMode::CreateOrOpen).and_then(|file| {
            file.set_size(0)?;
            file.write_all_at(&[format!("{document:#}\n").as_bytes()], 0)?;
            file.sync_data()?;
            files.rename(&fresh, &path)?;
            files.sync_directory(&folder)
        });
        written.map_err(Error::file("write", path))
    }

    /// Waits for other processes that edit the file, so that concurrent jobs lose no alias.
    async fn lock_mc_folder(&self) -> Result<Box<dyn FileLock>> {
        let folder = mc_config::folder(&self.client_config);
        self.env.files.create_directories(&folder).map_err(Error::file("create", &folder))?;
        let path = folder.join("config.json.lock");
        for _ in 0..LOCK_ATTEMPTS {
            match self.env.files.try_lock(&path).map_err(Error::file("lock", &path))? {
                Some(lock) => return Ok(lock),
                None => self.env.clock.sleep(LOCK_INTERVAL).await,
            }
        }
        Err(settings_error(&path, &"another process holds the lock"))
    }
}
