//! Substitutes escaped names into templates of DNs (RFC 4514 §2.4) and filters (RFC 4515 §3).

use ldap3::{dn_escape, ldap_escape};

pub(crate) fn dn(template: &str, name: &str) -> String {
    template.replace("%s", &dn_escape(name))
}

/// Substitutes the login name for `%s` and the DN for `%d` in an LDAP filter. Substituted text is not scanned again,
/// because a name may contain `%d`.
pub(crate) fn filter(template: &str, name: &str, dn: &str) -> String {
    let pieces: Vec<String> = template.split("%s").map(|piece| piece.replace("%d", &ldap_escape(dn))).collect();
    pieces.join(&ldap_escape(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_value() {
        assert_eq!(dn("uid=%s,dc=lab", "ann,ou=admins"), r"uid=ann\2cou\3dadmins,dc=lab");
        assert_eq!(filter("(uid=%s)", "*)(uid=\0\\", ""), r"(uid=\2a\29\28uid=\00\5c)");
        assert_eq!(filter("(|(a=%s)(b=%d))", "%d", "cn=(%s)"), r"(|(a=%d)(b=cn=\28%s\29))");
    }
}
