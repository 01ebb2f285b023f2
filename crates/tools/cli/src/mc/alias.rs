//! `mc alias` and `mc config host`: the aliases in the configuration folder of `mc`.

use std::io::{Read, stdin};
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, Subcommand};
use env::UserFiles;
use s3_client::Keys;
use serde_json::{Value, json};

use super::{success, with_native};
use crate::commands::alias::prompt;
use crate::services::{self, is_alias};
use crate::{Error, Result, Shell};

/// The aliases that `mc` defines in a new configuration. Scripts remove them without having created them.
const PREDEFINED: [&str; 4] = ["local", "play", "s3", "gcs"];

const IMPORT_SIZE_MAX: u64 = 1 << 20;

#[derive(Debug, Subcommand)]
pub(super) enum Alias {
    /// Create or replace an alias.
    #[command(aliases = ["add", "s"])]
    Set(Set),
    /// List all aliases, or show one.
    #[command(alias = "ls")]
    List { name: Option<String> },
    /// Remove an alias.
    #[command(alias = "rm")]
    Remove { name: String },
    /// Print an alias with its credentials as JSON.
    Export { name: String },
    /// Create an alias from the output of `export`, in a file or on standard input.
    Import { name: String, file: Option<PathBuf> },
}

#[derive(Debug, Args)]
pub(super) struct Set {
    /// Alias name: a letter, followed by letters, digits, `-` and `_`.
    name: String,
    /// URL of the S3 service.
    url: String,
    /// Access key. If omitted, both keys are read from standard input. Empty keys create an anonymous alias.
    access_key: Option<String>,
    /// Secret key.
    secret_key: Option<String>,
    /// The form of --api in earlier releases of `mc`.
    #[arg(hide = true, value_parser = ["s3v4", "s3v2"], ignore_case = true)]
    signature: Option<String>,
    /// Record this signature version, and save the alias even if the server is down. Requests always use version 4.
    #[arg(long, value_parser = or_empty(&["s3v4", "s3v2"]), ignore_case = true)]
    api: Option<String>,
    /// Put the bucket name in the path (`on`) or in the host name (`off`).
    #[arg(long, alias = "lookup", default_value = "auto", ignore_case = true)]
    #[arg(value_parser = or_empty(&["auto", "on", "off", "path", "dns"]))]
    path: String,
    #[arg(from_global)]
    region: Option<String>,
    #[arg(from_global)]
    no_sign_request: bool,
}

impl Alias {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Set(set) => set.run(shell).await,
            Self::List { name: Some(name) } => show(shell, name.trim_end_matches('/')),
            Self::List { name: None } => shell.services.aliases()?.keys().try_for_each(|name| show(shell, name)),
            Self::Remove { name } => {
                let name = name.trim_end_matches('/');
                if !shell.services.replace_mc_alias(name, None).await? && !PREDEFINED.contains(&name) {
                    return Err(unknown(name));
                }
                let fields = with_native(json!({ "alias": name, "URL": "" }), json!({ "accessKey": "", "source": "" }));
                success(shell, fields, &format!("Removed `{name}` successfully."))
            }
            Self::Export { name } => {
                let (entry, _) = stored(shell, &name)?;
                shell.output.report(&entry, || entry.to_string())
            }
            Self::Import { name, file } => {
                let entry = read_export(file.as_deref())?;
                parse(shell, &name, &entry)?;
                shell.services.replace_mc_alias(&name, Some(entry.clone())).await?;
                success(shell, fields(&name, entry), &format!("Imported `{name}` successfully."))
            }
        }
    }
}

impl Set {
    async fn run(self, shell: &Shell) -> Result<()> {
        let key = |what, given: Option<String>| match given {
            _ if self.no_sign_request => Ok(String::new()),
            Some(given) => Ok(given),
            None => match prompt(what) {
                Err(Error::Usage(_)) => Ok(String::new()),
                read => read,
            },
        };
        let (access_key, secret_key) = (key("Access key", self.access_key)?, key("Secret key", self.secret_key)?);
        if access_key.is_empty() != secret_key.is_empty() {
            return Err(Error::Usage("an alias requires both an access key and a secret key, or neither"));
        }
        let api = self.api.filter(|api| !api.is_empty());
        let path = if self.path.is_empty() { "auto" } else { &self.path };
        let mut entry = json!({
            "url": self.url.trim_end_matches('/'),
            "accessKey": access_key,
            "secretKey": secret_key,
            "api": api.as_deref().or(self.signature.as_deref()).unwrap_or("s3v4"),
            "path": path.to_ascii_lowercase().replace("path", "on").replace("dns", "off"),
        });
        if let Some(region) = self.region {
            entry["region"] = region.into();
        }
        let name = self.name.trim_end_matches('/');
        let alias = parse(shell, name, &entry)?;
        if api.is_none() {
            shell.check_alias(&alias).await?;
        }
        shell.services.replace_mc_alias(name, Some(entry.clone())).await?;
        let native = json!({ "source": shell.services.mc_file().to_string_lossy() });
        success(shell, with_native(fields(name, entry), native), &format!("Added `{name}` successfully."))
    }
}

/// Accepts `values`, and the empty value of an unset variable, which selects the default.
fn or_empty(values: &[&'static str]) -> PossibleValuesParser {
    PossibleValuesParser::new(values.iter().copied().map(PossibleValue::new).chain([PossibleValue::new("").hide(true)]))
}

/// Validates an entry of the configuration file. An invalid entry would make the whole file unusable.
fn parse(shell: &Shell, name: &str, entry: &Value) -> Result<services::Alias> {
    if !is_alias(name) {
        return Err(Error::AliasName { name: name.to_owned() });
    }
    let alias = services::read_mc_alias(entry).map_err(|message| Error::Refused { place: name.to_owned(), message })?;
    shell.services.endpoint(&alias).map(|_| alias)
}

/// Returns an alias in the form of the configuration file, and the file or variable that defines it.
fn stored(shell: &Shell, name: &str) -> Result<(Value, String)> {
    let (alias, source) = shell.services.aliases()?.remove(name).ok_or_else(|| unknown(name))?;
    if source.ends_with("config.json") {
        return Ok((shell.services.mc_alias(name)?, source));
    }
    let mut entry = json!({ "url": alias.url, "accessKey": "", "secretKey": "", "api": "s3v4", "path": "auto" });
    if let Some(Keys { access_key, secret_key, session_token }) = alias.keys {
        (entry["accessKey"], entry["secretKey"]) = (access_key.into(), secret_key.into());
        session_token.into_iter().for_each(|token| entry["sessionToken"] = token.into());
    }
    alias.region.into_iter().for_each(|region| entry["region"] = region.into());
    Ok((entry, source))
}

fn show(shell: &Shell, name: &str) -> Result<()> {
    let (entry, source) = stored(shell, name)?;
    let mut fields = fields(name, entry);
    (fields["src"], fields["source"]) = (source.clone().into(), source.into());
    let rows = [
        ("URL", "URL"),
        ("AccessKey", "accessKey"),
        ("SecretKey", "secretKey"),
        ("API", "api"),
        ("Path", "path"),
        ("Src", "src"),
    ];
    let rows = rows.map(|(label, field)| format!("\n  {label:<9} : {}", fields[field].as_str().unwrap_or_default()));
    success(shell, fields, &format!("{name}{}", rows.concat()))
}

fn fields(name: &str, entry: Value) -> Value {
    let mut fields = json!({ "alias": name, "URL": entry["url"] });
    for field in ["accessKey", "secretKey", "api", "path"] {
        fields[field] = entry[field].clone();
    }
    fields
}

fn read_export(file: Option<&Path>) -> Result<Value> {
    let (path, mut bytes) = (file.unwrap_or(Path::new("-")), Vec::new());
    let read = match file {
        Some(path) => UserFiles.open(path).and_then(|file| file.take(IMPORT_SIZE_MAX).read_to_end(&mut bytes)),
        None => stdin().take(IMPORT_SIZE_MAX).read_to_end(&mut bytes),
    };
    read.map_err(Error::file("read", path))?;
    let entry = serde_json::from_str(&s3_wire::read_text(&bytes).unwrap_or_default()).map(Value::Object);
    entry.map_err(|error| Error::Settings { path: path.to_owned(), reason: error.to_string() })
}

fn unknown(name: &str) -> Error {
    Error::Refused { place: name.to_owned(), message: "No such alias".to_owned() }
}
