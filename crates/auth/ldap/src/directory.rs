//! [`Directory`]: one connection a login.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use https::Roots;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, Scope, SearchEntry};
use tokio::sync::Semaphore;

use crate::config::{Config, Lookup, Search};
use crate::error::Error;
use crate::spelling::NamingAttribute;
use crate::template;

/// For a whole login, with the wait for its turn.
const TIME_MAX: Duration = Duration::from_secs(10);
const CONNECTIONS_MAX: usize = 16;
/// Of a name, and of a password, in bytes.
const TEXT_SIZE_MAX: usize = 1024;
/// `noSuchObject`, `invalidDNSyntax`, `inappropriateAuthentication`, `invalidCredentials` (RFC 4511 appendix A).
const REFUSALS: [u32; 4] = [32, 34, 48, 49];

/// An LDAP server.
pub struct Directory {
    env: Env,
    config: Config,
    settings: LdapConnSettings,
    connections: Semaphore,
}

/// Somebody whose password was right.
#[derive(Clone, Debug)]
pub struct User {
    /// As the server spells it, however the name was typed.
    pub dn: String,
    /// The common names of their groups.
    pub groups: Vec<String>,
}

impl Directory {
    /// The server of `config`, whose certificate `roots` vouch for.
    pub fn new(env: Env, config: Config, roots: &Roots) -> Self {
        let starts_tls = config.url.strip_prefix("ldap://").is_some_and(|host| !https::is_loopback(host));
        let tls = Arc::new(roots.config(env.clock.clone()));
        let settings = LdapConnSettings::new().set_config(tls).set_starttls(starts_tls);
        Self { env, config, settings, connections: Semaphore::new(CONNECTIONS_MAX) }
    }

    /// Checks a password.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if it is not that of exactly one user; the others when nobody can say.
    pub async fn authenticate(&self, name: &str, password: &str) -> Result<User, Error> {
        // Servers written in C may take a password that begins with NUL for an empty one.
        if [name, password].iter().any(|text| text.is_empty() || TEXT_SIZE_MAX < text.len() || text.contains('\0')) {
            return Err(Error::Refused);
        }
        tokio::select! {
            user = self.connect_and_ask(name, password) => user,
            () = self.env.clock.sleep(TIME_MAX) => Err(Error::Timeout),
        }
    }

    async fn connect_and_ask(&self, name: &str, password: &str) -> Result<User, Error> {
        let _permit = self.connections.acquire().await;
        let (connection, ldap) = LdapConnAsync::with_settings(self.settings.clone(), &self.config.url).await?;
        let mut asked = pin!(self.ask(ldap, name, password));
        // Driven here and not by a task, the connection ends with the login.
        tokio::select! {
            user = &mut asked => user,
            _ = connection.drive() => asked.await,
        }
    }

    async fn ask(&self, mut ldap: Ldap, name: &str, password: &str) -> Result<User, Error> {
        let dn = match &self.config.users {
            Lookup::Dn(pattern) => template::dn(pattern, name),
            Lookup::Search(users) => {
                self.bind_service_account(&mut ldap).await?;
                let filter = template::filter(&users.filter, name, "");
                only(search(&mut ldap, &users.base, Scope::Subtree, &filter, &["cn"]).await?)?.dn
            }
        };
        let bound = ldap.simple_bind(&dn, password).await?;
        if REFUSALS.contains(&bound.rc) {
            return Err(Error::Refused);
        }
        bound.success()?;
        self.bind_service_account(&mut ldap).await?;
        let (Lookup::Dn(lookup) | Lookup::Search(Search { filter: lookup, .. })) = &self.config.users;
        let naming = NamingAttribute::of(lookup, &dn);
        let wanted = [naming.as_ref().map_or("cn", |naming| naming.name)];
        let entry = only(search(&mut ldap, &dn, Scope::Base, "(objectClass=*)", &wanted).await?)?;
        let values = Vec::from_iter(entry.attrs.values().flatten().map(String::as_str));
        let Search { base, filter } = &self.config.groups;
        let names = match naming {
            _ if !filter.contains("%s") => vec![name],
            Some(naming) => naming.names(values, &entry.dn),
            None => Vec::new(),
        };
        if names.is_empty() {
            return Err(Error::UnreadableName { attribute: wanted[0].to_owned() });
        }
        let any: String = names.iter().map(|name| parenthesized(template::filter(filter, name, &entry.dn))).collect();
        let groups = search(&mut ldap, base, Scope::Subtree, &format!("(|{any})"), &["cn"]).await?;
        let groups = groups.into_iter().flat_map(|group| group.attrs.into_values().flatten()).collect();
        Ok(User { dn: entry.dn, groups })
    }

    async fn bind_service_account(&self, ldap: &mut Ldap) -> Result<(), Error> {
        if let Some(account) = &self.config.service_account {
            ldap.simple_bind(&account.dn, &account.password).await?.success()?;
        }
        Ok(())
    }
}

/// Entries with these attributes. A result that the server has cut short is an error: a missing group might deny.
async fn search(
    ldap: &mut Ldap,
    base: &str,
    scope: Scope,
    filter: &str,
    attributes: &[&str],
) -> Result<Vec<SearchEntry>, Error> {
    let (entries, _) = ldap.search(base, scope, filter, attributes).await?.success()?;
    Ok(entries.into_iter().map(SearchEntry::construct).collect())
}

fn only(entries: Vec<SearchEntry>) -> Result<SearchEntry, Error> {
    <[SearchEntry; 1]>::try_from(entries).map(|[entry]| entry).map_err(|_| Error::Refused)
}

/// A filter of one assertion may be configured without parentheses.
fn parenthesized(filter: String) -> String {
    if filter.starts_with('(') { filter } else { format!("({filter})") }
}
