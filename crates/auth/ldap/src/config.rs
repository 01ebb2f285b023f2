//! Where the directory is, and how users and groups are found in it.

use std::fmt;

use zeroize::Zeroizing;

use crate::template;

/// Settings of a directory. In templates `%s` is the name that was typed, and `%d` the user's DN.
#[derive(Clone, Debug)]
pub struct Config {
    /// `ldaps://HOST[:PORT]`, or `ldap://HOST[:PORT]`, which uses StartTLS unless the host is this machine.
    pub url: String,
    /// Who searches. Without one, users are searched for anonymously, and groups as the user.
    pub service_account: Option<ServiceAccount>,
    /// How a name becomes a DN.
    pub users: Lookup,
    /// Finds the groups of a user.
    pub groups: Search,
}

/// An entry that may search the directory.
#[derive(Clone)]
pub struct ServiceAccount {
    /// Its DN.
    pub dn: String,
    /// Its password.
    pub password: Zeroizing<String>,
}

impl fmt::Debug for ServiceAccount {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ServiceAccount").field("dn", &self.dn).finish_non_exhaustive()
    }
}

/// How a name becomes a DN.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// By a template such as `uid=%s,ou=people,dc=example,dc=com`.
    Dn(String),
    /// By a search that finds exactly one entry.
    Search(Search),
}

/// A search of a subtree.
#[derive(Clone, Debug)]
pub struct Search {
    pub(crate) base: String,
    pub(crate) filter: String,
}

impl Search {
    /// Returns `None` unless `filter` is a filter (RFC 4515) that depends on the user.
    pub fn new(base: String, filter: &str) -> Option<Self> {
        let example = template::filter(filter, "name", "dn");
        let valid = example != filter && ldap3::parse_filter(&example).is_ok();
        valid.then(|| Self { base, filter: filter.to_owned() })
    }
}
