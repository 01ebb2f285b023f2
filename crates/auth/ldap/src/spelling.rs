//! Finds how the directory spells the name of a user who has logged in.
//!
//! `uid` matches regardless of case and extra spaces, but `memberUid` matches only exactly (RFC 4519, RFC 2307). A
//! group search by the typed name could therefore miss a group whose policy denies access.

/// An LDAP assertion that contains the login name, such as `uid=%s` or `mail=%s@example.com`, in a filter or a DN
/// template.
pub(crate) struct NamingAttribute<'a> {
    pub(crate) name: &'a str,
    before: &'a str,
    after: &'a str,
}

impl<'a> NamingAttribute<'a> {
    /// Returns the assertion of `template` whose attribute holds the login name of the user `dn`.
    ///
    /// Among several assertions, an account name is preferred, then the attribute that starts the DN. Users can edit
    /// neither, and `memberUid` refers to them. An email address comes last. The order in the template is irrelevant.
    pub(crate) fn of(template: &'a str, dn: &str) -> Option<Self> {
        let assertions = template.split(['(', ')', ',', '+']).filter_map(|assertion| assertion.split_once('='));
        let naming = assertions.filter_map(|(name, value)| {
            let (before, after) = value.split_once("%s")?;
            Some(Self { name: name.split([':', '~']).next()?.trim(), before, after })
        });
        let in_dn = dn.split('=').next().unwrap_or_default();
        naming.min_by_key(|it| {
            let is = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(it.name));
            let is_address = is(&["mail", "userPrincipalName"]);
            (!is(&["uid", "userid", "sAMAccountName"]), !is(&[in_dn]), is_address, it.name.to_ascii_lowercase())
        })
    }

    /// Extracts the login names from the `values` of this LDAP attribute. Falls back to the DN if there are no values.
    pub(crate) fn names<'v>(&self, mut values: Vec<&'v str>, dn: &'v str) -> Vec<&'v str> {
        let first = dn.split([',', '+']).next().and_then(|first| first.split_once('='));
        if let Some((name, value)) = first.filter(|_| values.is_empty())
            && name.eq_ignore_ascii_case(self.name)
            && !value.contains('\\')
        {
            values.push(value);
        }
        let names = values.into_iter().filter_map(|value| {
            let (start, rest) = value.split_at_checked(self.before.len())?;
            let (name, end) = rest.split_at_checked(rest.len().checked_sub(self.after.len())?)?;
            (start.eq_ignore_ascii_case(self.before) && end.eq_ignore_ascii_case(self.after)).then_some(name)
        });
        names.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_the_filter_does_not_choose_the_attribute() {
        for (one, other, expected) in
            [("mail", "cn", "cn"), ("alias", "cn", "cn"), ("mail", "sn", "sn"), ("cn", "userid", "userid")]
        {
            for filter in [format!("(|({one}=%s)({other}=%s))"), format!("(|({other}=%s)({one}=%s))")] {
                assert_eq!(NamingAttribute::of(&filter, "cn=ann,dc=lab").unwrap().name, expected, "{filter}");
            }
        }
    }

    #[test]
    fn names_come_from_the_entry() {
        for (template, attribute, values, expected) in [
            ("uid=%s,ou=people,dc=lab", "uid", vec![], vec!["ann"]),
            ("(&(objectClass=person)(uid=%s))", "uid", vec!["Ann", "annie"], vec!["Ann", "annie"]),
            ("(userPrincipalName=%s@corp)", "userPrincipalName", vec!["ann@CORP", "ann@lab"], vec!["ann"]),
            ("(|(mail=%s)(uid=%s))", "uid", vec!["ann"], vec!["ann"]),
            ("(cn=%s)", "cn", vec![], vec![]),
        ] {
            let naming = NamingAttribute::of(template, "uid=ann,dc=lab").unwrap();
            assert_eq!((naming.name, naming.names(values, "uid=ann,dc=lab")), (attribute, expected), "{template}");
        }
    }
}
