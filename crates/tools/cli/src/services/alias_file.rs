//! Stonecrop's alias file. `stonecrop alias` writes it, and users may edit it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use env::{Env, OpenMode};
use s3_client::{Addressing, Keys};
use serde::{Deserialize, Serialize};

use super::{Alias, line_at, read_text, settings_error};
use crate::{Error, Result};

/// The file `aliases.toml`, which has one table for each alias.
pub(crate) struct AliasFile {
    pub(crate) path: PathBuf,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    url: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    session_token: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    region: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    addressing_style: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    profile: Option<String>,
}

impl AliasFile {
    pub(super) fn new(folder: &Path) -> Self {
        Self { path: folder.join("aliases.toml") }
    }

    /// Returns all aliases in the file. A missing file has none.
    pub(crate) fn read(&self) -> Result<BTreeMap<String, Alias>> {
        let Some(text) = read_text(&self.path)? else { return Ok(BTreeMap::new()) };
        // Report only the line number and the cause, because the parser's full message quotes the line, which may
        // contain a secret.
        let wrong = |error: toml::de::Error| {
            let line = line_at(&text, error.span().map_or(0, |span| span.start));
            settings_error(&self.path, &format!("line {line}: {}", error.message()))
        };
        let entries: BTreeMap<String, Entry> = toml::from_str(&text).map_err(wrong)?;
        let alias = |(name, entry): (String, Entry)| {
            let Entry { url, access_key, secret_key, session_token, region, addressing_style, profile } = entry;
            let keys = Keys::pair(access_key, secret_key, session_token);
            let keys = keys.map_err(|reason| settings_error(&self.path, &format!("{name} {reason}")))?;
            let addressing = addressing_style.unwrap_or_default().parse::<Addressing>();
            let addressing = addressing.map_err(|reason| settings_error(&self.path, &format!("{name}: {reason}")))?;
            Ok((name, Alias { url, keys, region, addressing, profile }))
        };
        entries.into_iter().map(alias).collect()
    }

    /// Replaces the file atomically with `aliases`. Only the owner can read it.
    pub(crate) fn write(&self, env: &Env, aliases: BTreeMap<String, Alias>) -> Result<()> {
        let entry = |(name, Alias { url, keys, region, addressing, profile }): (String, Alias)| {
            let (access_key, secret_key, session_token) = keys
                .map_or((None, None, None), |keys| (Some(keys.access_key), Some(keys.secret_key), keys.session_token));
            let addressing_style = (addressing != Addressing::Auto).then(|| addressing.name().to_owned());
            (name, Entry { url, access_key, secret_key, session_token, region, addressing_style, profile })
        };
        let entries: BTreeMap<String, Entry> = aliases.into_iter().map(entry).collect();
        let text = toml::to_string(&entries).expect("tables of strings always serialize as TOML");
        let (files, fresh) = (&env.files, self.path.with_extension("new"));
        let written = (|| {
            let folder = self.path.parent().unwrap_or(Path::new("."));
            files.create_directories(folder)?;
            let file = files.open(&fresh, OpenMode::CreateOrOpen)?;
            file.set_size(0)?;
            file.write_all_at(&[text.as_bytes()], 0)?;
            file.sync_data()?;
            files.rename(&fresh, &self.path)?;
            files.sync_directory(folder)
        })();
        written.map_err(Error::file("write", &self.path))
    }
}
