//! The `alias` command, which manages short names for S3 services.

use std::io::{BufRead, IsTerminal, Write, stderr, stdin};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use s3_client::{Keys, Service, printable};
use serde::Serialize;

use crate::services::{Alias, is_alias};
use crate::{Error, Result, Shell};

/// The arguments for a new alias.
#[derive(Clone, Debug)]
pub(crate) struct NewAlias {
    /// The name of the alias, which paths put before the bucket name, as in `ALIAS/BUCKET`.
    pub(crate) name: String,
    /// The URL of the S3 service that the alias names.
    pub(crate) url: String,
    /// The access key. If it is `None`, it is read from the terminal or from standard input.
    pub(crate) access_key: Option<String>,
    /// The secret key. If it is `None`, it is read like `access_key`.
    pub(crate) secret_key: Option<String>,
    /// The signing region.
    pub(crate) region: Option<String>,
    /// Whether requests are sent without credentials.
    pub(crate) is_anonymous: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    status: &'static str,
    alias: &'a str,
    #[serde(rename = "URL")]
    url: &'a str,
    access_key: &'a str,
    source: &'a str,
}

impl Shell {
    /// Saves a new alias after checking that the service accepts its credentials.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid, the service rejects the credentials, or the alias file cannot be updated.
    pub(crate) async fn set_alias(&self, new: NewAlias) -> Result<()> {
        let NewAlias { name, url, access_key, secret_key, region, is_anonymous } = new;
        if !is_alias(&name) {
            return Err(Error::AliasName { name });
        }
        let keys = if is_anonymous {
            None
        } else {
            let prompt = |what, given: Option<String>| given.map_or_else(|| prompt(what), Ok);
            let (access_key, secret_key) = (prompt("Access key", access_key)?, prompt("Secret key", secret_key)?);
            Some(Keys { access_key, secret_key, session_token: None })
        };
        let alias = Alias { url, keys, region, ..Alias::default() };
        self.check_alias(&alias).await?;
        keep_alias(self, &name, &alias)
    }

    /// Fails unless the service of `alias` accepts its credentials.
    pub(crate) async fn check_alias(&self, alias: &Alias) -> Result<()> {
        let service = Service::new(&self.env, self.services.endpoint(alias)?);
        if let Err(error) = service.buckets().await {
            // `AccessDenied` means that the credentials are valid but lack the permission to list buckets.
            let is_known = error.refusal().is_some_and(|refusal| refusal.code == "AccessDenied");
            if !is_known {
                return Err(Error::Service { place: alias.url.clone(), source: error });
            }
        }
        Ok(())
    }

    /// Saves the temporary credentials of a login as an alias. An alias with long-term credentials is never replaced.
    ///
    /// # Errors
    ///
    /// Fails like [`Shell::check_login_alias`], or if the alias file cannot be written.
    pub(crate) fn keep_login(&self, name: &str, url: String, region: String, keys: Keys) -> Result<()> {
        self.check_login_alias(name)?;
        keep_alias(self, name, &Alias { url, keys: Some(keys), region: Some(region), ..Alias::default() })
    }

    /// Checks that a login can be saved as the alias `name`.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid, or if the alias has long-term credentials, which may be stored nowhere else.
    pub(crate) fn check_login_alias(&self, name: &str) -> Result<()> {
        if !is_alias(name) {
            return Err(Error::AliasName { name: name.to_owned() });
        }
        match self.services.alias_file().read()?.remove(name).and_then(|alias| alias.keys) {
            Some(Keys { session_token: None, .. }) => {
                Err(Error::Usage("this alias has permanent credentials: choose another name with --alias"))
            }
            _ => Ok(()),
        }
    }

    /// Prints all aliases and the source of each.
    ///
    /// # Errors
    ///
    /// Fails if an alias file is unreadable or invalid.
    pub(crate) fn list_aliases(&self) -> Result<()> {
        let aliases = self.services.aliases()?;
        aliases.iter().try_for_each(|(name, (alias, source))| report_alias(self, name, alias, source))
    }

    /// Removes an alias from Stonecrop's alias file.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoAlias`] if the file lacks the alias. Also fails if the file cannot be read or written.
    pub(crate) fn remove_alias(&self, name: &str) -> Result<()> {
        let file = self.services.alias_file();
        let mut aliases = file.read()?;
        let Some(alias) = aliases.remove(name) else {
            return Err(Error::NoAlias { name: name.to_owned(), path: file.path });
        };
        file.write(&self.env, aliases)?;
        let entry = Entry { status: "success", alias: name, url: &alias.url, access_key: "", source: "" };
        self.output.report(&entry, || format!("removed {}", printable(name)))
    }
}

fn keep_alias(shell: &Shell, name: &str, alias: &Alias) -> Result<()> {
    let file = shell.services.alias_file();
    let mut aliases = file.read()?;
    aliases.insert(name.to_owned(), alias.clone());
    file.write(&shell.env, aliases)?;
    report_alias(shell, name, alias, &file.path.to_string_lossy())
}

fn report_alias(shell: &Shell, name: &str, alias: &Alias, source: &str) -> Result<()> {
    let access_key = alias.keys.as_ref().map_or("", |keys| &keys.access_key);
    let entry = Entry { status: "success", alias: name, url: &alias.url, access_key, source };
    shell.output.report(&entry, || {
        let who = if access_key.is_empty() { "without credentials" } else { access_key };
        let text = format!("{name:<12} {}  {who}  ({source})", alias.url);
        printable(&text).into_owned()
    })
}

/// Prompts for a value on the terminal, or reads the next line of standard input.
pub(crate) fn prompt(what: &str) -> Result<String> {
    let read = || {
        let mut line = String::new();
        stdin().lock().read_line(&mut line).map(|_| line)
    };
    let line = if stdin().is_terminal() {
        // A failed prompt is ignored. The user still notices that the command waits for input.
        let _ = write!(stderr(), "{what}: ").and_then(|()| stderr().flush());
        unseen(read)
    } else {
        read()
    };
    let line = line.map_err(Error::Pipe)?;
    let missing = Error::Usage("an alias requires an access key and a secret key, or --no-sign-request");
    Some(line.trim().to_owned()).filter(|line| !line.is_empty()).ok_or(missing)
}

/// Runs `read` with terminal echo disabled.
fn unseen<T>(read: impl FnOnce() -> T) -> T {
    let Ok(before) = tcgetattr(stdin()) else { return read() };
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    // If disabling the terminal echo fails, the input is echoed as usual.
    let _ = tcsetattr(stdin(), OptionalActions::Now, &silent);
    let read = read();
    let _ = tcsetattr(stdin(), OptionalActions::Now, &before);
    let _ = writeln!(stderr());
    read
}
