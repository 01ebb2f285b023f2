//! Configuration of the LDAP server and of the searches for users and groups.

use std::fmt;

use zeroize::Zeroizing;

use crate::template;

/// The settings of an LDAP directory. In templates, `%s` is the login name and `%d` the user's distinguished name (DN).
#[derive(Clone, Debug)]
pub struct Config {
    /// The LDAP server's URL: `ldaps://HOST[:PORT]`, or `ldap://HOST[:PORT]`, which uses StartTLS unless the host is
    /// this machine.
    pub url: String,
    /// The LDAP account used for searches. Without one, the user search is anonymous and the group search runs as the
    /// user.
    pub service_account: Option<ServiceAccount>,
    /// The method that resolves a login name to an LDAP distinguished name (DN).
    pub users: Lookup,
    /// The LDAP search for the groups of a user.
    pub groups: Search,
    /// The policies that the operator has given to groups.
    pub group_policies: Vec<GroupPolicy>,
}

/// The assignment of a policy to the members of one group.
#[derive(Clone, Debug)]
pub struct GroupPolicy {
    pub(crate) policy: String,
    dn: Vec<Vec<u8>>,
}

impl GroupPolicy {
    /// Parses `POLICY:DN`. Returns `None` if a part is missing.
    pub fn parse(text: &str) -> Option<Self> {
        let (policy, dn) = text.split_once(':').filter(|(policy, dn)| !policy.trim().is_empty() && dn.contains('='))?;
        Some(Self { policy: policy.trim().to_owned(), dn: comparable(dn) })
    }

    pub(crate) fn is_for(&self, dn: &str) -> bool {
        self.dn == comparable(dn)
    }
}

/// Splits a DN (RFC 4514) into its types, values and separators. They have no escapes, no ASCII capitals, and no
/// unescaped white space at their ends.
fn comparable(dn: &str) -> Vec<Vec<u8>> {
    let (mut parts, mut part, mut rest) = (Vec::new(), Vec::new(), dn.as_bytes());
    // The length of `part` without its trailing white space.
    let mut length = 0;
    let mut is_value = false;
    while let Some((&first, after)) = rest.split_first() {
        rest = after;
        if matches!(first, b',' | b'+') || (first == b'=' && !is_value) {
            part.truncate(std::mem::take(&mut length));
            parts.extend([std::mem::take(&mut part), vec![first]]);
            is_value = first == b'=';
        } else if first.is_ascii_whitespace() {
            part.extend((!part.is_empty()).then_some(first));
        } else {
            let byte = if first == b'\\' { unescape(&mut rest) } else { first };
            part.push(byte.to_ascii_lowercase());
            length = part.len();
        }
    }
    part.truncate(length);
    parts.push(part);
    parts
}

/// Consumes what follows a backslash in a DN: two hexadecimal digits, or one character.
fn unescape(rest: &mut &[u8]) -> u8 {
    let digits = rest.get(..2).filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    let Some(byte) = digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()) else {
        return rest.split_off_first().copied().unwrap_or(b'\\');
    };
    *rest = &rest[2..];
    byte
}

/// The credentials of an LDAP directory entry that may run searches.
#[derive(Clone)]
pub struct ServiceAccount {
    /// The bind DN.
    pub dn: String,
    /// The bind password.
    pub password: Zeroizing<String>,
}

impl fmt::Debug for ServiceAccount {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ServiceAccount").field("dn", &self.dn).finish_non_exhaustive()
    }
}

/// The method that resolves a login name to an LDAP distinguished name (DN).
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The user's DN is built from a template such as `uid=%s,ou=people,dc=example,dc=com`.
    Dn(String),
    /// The user's DN is found by an LDAP search, which must return exactly one entry.
    Search(Search),
}

/// A search of a subtree of the LDAP directory.
#[derive(Clone, Debug)]
pub struct Search {
    pub(crate) base: String,
    pub(crate) filter: String,
}

impl Search {
    /// Creates an LDAP search. Returns `None` unless `filter` is a valid filter (RFC 4515) that contains `%s` or `%d`.
    pub fn new(base: String, filter: &str) -> Option<Self> {
        let example = template::filter(filter, "name", "dn");
        let valid = example != filter && ldap3::parse_filter(&example).is_ok();
        valid.then(|| Self { base, filter: filter.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_belongs_to_one_distinguished_name() {
        let assigned = GroupPolicy::parse(r"lab: CN=Lab\, A:1, ou=storage").unwrap();
        assert_eq!(assigned.policy, "lab");
        for same in [r"cn=lab\, a:1,OU=Storage", r"cn = \4Cab\2c a:1 ,ou= storage "] {
            assert!(assigned.is_for(same), "{same}");
        }
        for other in [
            r"cn=lab\,a:1,ou=storage",
            r"cn=lab\, a:1,ou=mine,ou=storage",
            r"cn=lab\, a:1\,ou=storage",
            r"cn=lab\, a:1+ou=storage",
            r"cn=lab\, a:1\20,ou=storage",
            r"cn=\ lab\, a:1,ou=storage",
            "cn=lab,ou=storage",
        ] {
            assert!(!assigned.is_for(other), "{other}");
        }
        assert!(["lab", "lab:lab", ":cn=lab", "cn=lab,o=a"].iter().all(|text| GroupPolicy::parse(text).is_none()));
    }
}
