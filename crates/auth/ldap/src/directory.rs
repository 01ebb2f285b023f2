//! [`Directory`]: authenticates users against an LDAP server, with one connection per login.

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

/// Timeout for a whole LDAP login, including the wait for a connection permit.
const TIME_MAX: Duration = Duration::from_secs(10);
const CONNECTIONS_MAX: usize = 16;
/// Maximum size of a login name or password, in bytes.
const TEXT_SIZE_MAX: usize = 1024;
/// The bind result codes that mean wrong credentials: `noSuchObject`, `invalidDNSyntax`, `inappropriateAuthentication`
/// and `invalidCredentials` (RFC 4511 appendix A).
const REFUSALS: [u32; 4] = [32, 34, 48, 49];

/// A client of one LDAP server.
pub struct Directory {
    env: Env,
    config: Config,
    settings: LdapConnSettings,
    connections: Semaphore,
}

/// An authenticated user.
#[derive(Clone, Debug)]
pub struct User {
    /// The user's DN in the LDAP server's spelling, regardless of how the login name was typed.
    pub dn: String,
    /// The names of the policies that the operator has given to the user's groups.
    pub policies: Vec<String>,
    /// The common names of the user's other groups. They are untrusted, because a group's creator chooses its name.
    pub other_groups: Vec<String>,
    /// The DNs of the user's groups.
    pub group_dns: Vec<String>,
    /// The login name, in the LDAP server's spelling if the server reveals it.
    pub name: String,
}

impl Directory {
    /// Creates a client for the server in `config`. The server's certificate is verified against `roots`.
    pub fn new(env: Env, config: Config, roots: &Roots) -> Self {
        let starts_tls = config.url.strip_prefix("ldap://").is_some_and(|host| !https::is_loopback(host));
        let tls = Arc::new(roots.config(env.clock.clone()));
        let settings = LdapConnSettings::new().set_config(tls).set_starttls(starts_tls);
        Self { env, config, settings, connections: Semaphore::new(CONNECTIONS_MAX) }
    }

    /// Verifies a user's password, and returns the user's DN and groups.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] unless `name` identifies exactly one user and the password is correct. Any other error means
    /// that the login could not be checked completely.
    pub async fn authenticate(&self, name: &str, password: &str) -> Result<User, Error> {
        // NUL is rejected, because LDAP servers written in C may treat a password that starts with it as empty.
        if [name, password].iter().any(|text| text.is_empty() || TEXT_SIZE_MAX < text.len() || text.contains('\0')) {
            return Err(Error::Refused);
        }
        env::timeout(&*self.env.clock, TIME_MAX, self.connect_and_look_up(name, password))
            .await
            .unwrap_or(Err(Error::Timeout))
    }

    async fn connect_and_look_up(&self, name: &str, password: &str) -> Result<User, Error> {
        let _permit = self.connections.acquire().await;
        let (connection, ldap) = LdapConnAsync::with_settings(self.settings.clone(), &self.config.url).await?;
        let mut pending = pin!(self.look_up_user(ldap, name, password));
        // The connection is polled here instead of in a task, so that it closes when the login ends.
        tokio::select! {
            user = &mut pending => user,
            _ = connection.drive() => pending.await,
        }
    }

    async fn look_up_user(&self, mut ldap: Ldap, name: &str, password: &str) -> Result<User, Error> {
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
        let spellings = naming.map(|naming| naming.names(values, &entry.dn)).unwrap_or_default();
        let typed = spellings.iter().find(|own| own.eq_ignore_ascii_case(name.trim()));
        let login = (*typed.or(spellings.first()).unwrap_or(&name)).to_owned();
        let names = if filter.contains("%s") { spellings } else { vec![name] };
        if names.is_empty() {
            return Err(Error::UnreadableName { attribute: wanted[0].to_owned() });
        }
        let any: String = names.iter().map(|name| parenthesized(template::filter(filter, name, &entry.dn))).collect();
        let groups = search(&mut ldap, base, Scope::Subtree, &format!("(|{any})"), &["cn"]).await?;
        let group_dns = groups.iter().map(|group| group.dn.clone()).collect();
        let (mut policies, mut other_groups) = (Vec::new(), Vec::new());
        for group in groups {
            let assigned = Vec::from_iter(self.config.group_policies.iter().filter(|it| it.is_for(&group.dn)));
            if assigned.is_empty() {
                other_groups.extend(group.attrs.into_values().flatten());
            }
            policies.extend(assigned.into_iter().map(|it| it.policy.clone()));
        }
        Ok(User { dn: entry.dn, policies, other_groups, group_dns, name: login })
    }

    async fn bind_service_account(&self, ldap: &mut Ldap) -> Result<(), Error> {
        if let Some(account) = &self.config.service_account {
            ldap.simple_bind(&account.dn, &account.password).await?.success()?;
        }
        Ok(())
    }
}

/// Searches for LDAP entries and returns their `attributes`. A truncated result is an error, because a missing group
/// might have a policy that denies access.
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

/// Adds the outer parentheses to an LDAP filter. A configured filter with one assertion may omit them.
fn parenthesized(filter: String) -> String {
    if filter.starts_with('(') { filter } else { format!("({filter})") }
}
