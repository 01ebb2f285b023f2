//! Translates `MINIO_IDENTITY_OPENID_*`, `MINIO_IDENTITY_LDAP_*` and `MINIO_AUDIT_WEBHOOK_*` into settings.

use std::collections::BTreeMap;

use env::Files;

use super::minio_groups::{Group, Keys, Reason};
use super::{Error, MinioVariables, Settings, minio};

/// The name and the value of each setting that a group gives. The value of a switch is empty.
type Values = Vec<(&'static str, Option<String>)>;

/// An external service of which the server can have one.
struct Service {
    keys: Keys,
    /// The setting that enables the service. If it is set, MinIO's variables do not apply.
    main_setting: &'static str,
    translate: fn(&Group<'_>) -> Result<Values, Reason>,
}

/// The start of the variables for audit webhooks.
pub(super) const AUDIT_PREFIX: &str = "MINIO_AUDIT_WEBHOOK_";

static SERVICES: [Service; 3] = [
    Service {
        keys: Keys {
            prefix: "MINIO_IDENTITY_OPENID_",
            applied: "CONFIG_URL CLIENT_ID CLIENT_SECRET SCOPES CLAIM_NAME CLAIM_USERINFO ROLE_POLICY",
            ignored: "DISPLAY_NAME REDIRECT_URI REDIRECT_URI_DYNAMIC COMMENT USER_READABLE_CLAIM USER_ID_CLAIM",
            unsupported: "CLAIM_PREFIX JWKS_URL VENDOR",
        },
        main_setting: "oidc_issuer",
        translate: openid,
    },
    Service {
        keys: Keys {
            prefix: "MINIO_IDENTITY_LDAP_",
            applied: "SERVER_ADDR SERVER_INSECURE SERVER_STARTTLS LOOKUP_BIND_DN LOOKUP_BIND_PASSWORD \
                      USER_DN_SEARCH_BASE_DN USER_DN_SEARCH_FILTER GROUP_SEARCH_BASE_DN GROUP_SEARCH_FILTER",
            ignored: "TLS_SKIP_VERIFY USER_DN_ATTRIBUTES COMMENT",
            unsupported: "SRV_RECORD_NAME",
        },
        main_setting: "ldap_url",
        translate: ldap,
    },
    Service {
        keys: Keys {
            prefix: AUDIT_PREFIX,
            applied: "ENDPOINT AUTH_TOKEN",
            ignored: "BATCH_SIZE QUEUE_DIR QUEUE_SIZE MAX_RETRY RETRY_INTERVAL HTTP_TIMEOUT",
            unsupported: "CLIENT_CERT CLIENT_KEY",
        },
        main_setting: "audit_webhook",
        translate: audit,
    },
];

/// Applies the services among `variables` to the settings for which `is_set` is false.
///
/// # Errors
///
/// [`Error::UnappliedAudit`], because the server would otherwise run without an audit log.
pub(super) fn fill(
    settings: &mut Settings,
    variables: &BTreeMap<String, String>,
    is_set: impl Fn(&str) -> bool,
    files: &dyn Files,
    found: &mut MinioVariables,
) -> Result<(), Error> {
    for Service { keys, main_setting, translate } in &SERVICES {
        let (groups, is_audit) = (keys.groups(variables), keys.prefix == AUDIT_PREFIX);
        let is_enabled = |group: &&Group<'_>| if is_audit { group.is_on("ENABLE") } else { !group.is_disabled() };
        let count = groups.iter().filter(is_enabled).count();
        for group in &groups {
            let mut apply = || {
                group.check_keys()?;
                if 1 < count {
                    return Err("the server supports only one of its kind".to_owned());
                }
                let values = translate(group)?.into_iter().filter(|(id, _)| !is_set(id));
                let line: Vec<String> = values.filter_map(|(id, value)| Some(minio::flag(id, &value?))).collect();
                // The values are checked by themselves, so that a start does not fail for a service that it can omit.
                let mut alone = Settings::default();
                minio::update(&mut alone, line.clone())
                    .and_then(|()| alone.login.check(files).map(drop).and(alone.observers.check(files).map(drop)))
                    .and_then(|()| minio::update(settings, line))
                    .map_err(|error| error.to_string())?;
                settings.observers.is_audit_token_verbatim |=
                    is_audit && group.get("AUTH_TOKEN").is_some() && !is_set("audit_token");
                Ok(())
            };
            let outcome = if is_enabled(&group) && !is_set(main_setting) { apply() } else { Ok(()) };
            match outcome {
                Err(reason) if is_audit => return Err(Error::UnappliedAudit { name: group.variable("*"), reason }),
                outcome => group.report(outcome, found),
            }
        }
    }
    Ok(())
}

fn owned(group: &Group<'_>, key: &str) -> Option<String> {
    group.get(key).map(str::to_owned)
}

fn openid(group: &Group<'_>) -> Result<Values, Reason> {
    let (url, fixed) = (group.require("CONFIG_URL")?, owned(group, "ROLE_POLICY"));
    if url.split('/').nth(2).is_some_and(|authority| authority.contains('@')) {
        return Err("CONFIG_URL must not contain a user name or a password".to_owned());
    }
    // MinIO accepts the default name of the claim beside a role policy.
    let claim = owned(group, "CLAIM_NAME").filter(|name| fixed.is_none() || name != "policy");
    Ok(vec![
        ("oidc_issuer", Some(url.to_owned())),
        ("oidc_client_id", Some(group.require("CLIENT_ID")?.to_owned())),
        ("oidc_client_secret", owned(group, "CLIENT_SECRET")),
        ("oidc_scopes", owned(group, "SCOPES")),
        ("oidc_policy_claim", claim),
        ("oidc_policy", fixed),
        ("oidc_userinfo", group.is_on("CLAIM_USERINFO").then(String::new)),
    ])
}

/// MinIO uses TLS from the start, unless a switch selects StartTLS or plain text. Its default port is always 636.
fn ldap(group: &Group<'_>) -> Result<Values, Reason> {
    let address = group.require("SERVER_ADDR")?;
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let scheme = if group.is_on("SERVER_INSECURE") || group.is_on("SERVER_STARTTLS") { "ldap" } else { "ldaps" };
    let url = format!("{scheme}://{address}{}", if has_port { "" } else { ":636" });
    if group.is_on("SERVER_INSECURE")
        && !group.is_on("SERVER_STARTTLS")
        && !https::is_confidential(&format!("http://{address}"))
    {
        return Err("passwords are sent without TLS only to a loopback address".to_owned());
    }
    let base = |key| match group.require(key)?.trim_end_matches(';') {
        several if several.contains(';') => Err(format!("{} can have only one DN", group.variable(key))),
        base => Ok(Some(base.to_owned())),
    };
    Ok(vec![
        ("ldap_url", Some(url)),
        ("ldap_bind_dn", owned(group, "LOOKUP_BIND_DN")),
        ("ldap_bind_password", owned(group, "LOOKUP_BIND_PASSWORD")),
        ("ldap_user_base", base("USER_DN_SEARCH_BASE_DN")?),
        ("ldap_user_filter", Some(group.require("USER_DN_SEARCH_FILTER")?.to_owned())),
        ("ldap_group_base", base("GROUP_SEARCH_BASE_DN")?),
        ("ldap_group_filter", Some(group.require("GROUP_SEARCH_FILTER")?.to_owned())),
    ])
}

fn audit(group: &Group<'_>) -> Result<Values, Reason> {
    Ok(vec![
        ("audit_webhook", Some(group.require("ENDPOINT")?.to_owned())),
        ("audit_token", owned(group, "AUTH_TOKEN")),
    ])
}

#[cfg(test)]
mod tests {
    use env::Env;

    use super::*;

    const OPENID: &str =
        "OPENID_CONFIG_URL_SSO=https://id.example/.well-known/openid-configuration OPENID_CLIENT_ID_SSO=store";
    const LDAP: &str = "LDAP_SERVER_ADDR=ldap.example LDAP_USER_DN_SEARCH_BASE_DN=dc=a LDAP_USER_DN_SEARCH_FILTER=(cn=%s) \
                        LDAP_GROUP_SEARCH_BASE_DN=dc=b LDAP_GROUP_SEARCH_FILTER=(member=%d)";

    /// Applies `variables`, which are separated by spaces and lack `prefix`. Returns the text of the settings.
    fn filled(prefix: &str, variables: &str, own_setting: &str) -> Result<(String, Vec<Reason>), Error> {
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let variables = pairs.map(|(name, value)| (format!("{prefix}{name}"), value.to_owned())).collect();
        let (mut settings, mut found) = (Settings::default(), MinioVariables::default());
        fill(&mut settings, &variables, |id| id == own_setting, Env::real().files.as_ref(), &mut found)?;
        Ok((format!("{settings:?}"), found.unapplied.into_iter().map(|(_, reason)| reason).collect()))
    }

    #[test]
    fn a_provider_is_applied_whole_or_not_at_all() {
        for (provider, more, expected) in [
            (
                OPENID,
                "OPENID_CLAIM_NAME_SSO=groups OPENID_DISPLAY_NAME_SSO=x",
                Ok(r#"oidc_policy_claim: Some("groups")"#),
            ),
            (OPENID, "OPENID_ENABLE_SSO=off", Ok("oidc_issuer: None")),
            (OPENID, "OPENID_ROLE_POLICY_SSO=readonly", Ok(r#"oidc_policy: Some("readonly")"#)),
            (OPENID, "OPENID_ROLE_POLICY_SSO=readonly OPENID_CLAIM_NAME_SSO=groups", Err("cannot be combined")),
            (OPENID, "OPENID_CLAIM_USERINFO_SSO=on", Ok("oidc_userinfo: true")),
            (OPENID, "OPENID_CLAIM_PREFIX_SSO=x", Err("CLAIM_PREFIX_SSO is not supported")),
            (OPENID, "OPENID_CONFIG_URL_SSO=ftp://ann:secret@host/", Err("must not contain")),
            (OPENID, "OPENID_CONFIG_URL_SSO=http://keycloak:8080", Err("https://")),
            (OPENID, "OPENID_CONFIG_URL=https://other.example", Err("only one")),
            (LDAP, "", Ok(r#"ldap_url: Some("ldaps://ldap.example:636")"#)),
            (LDAP, "LDAP_SERVER_ADDR=ldap.example:389 LDAP_SERVER_STARTTLS=on", Ok("ldap://ldap.example:389")),
            (LDAP, "LDAP_SERVER_ADDR=127.0.0.1:389 LDAP_SERVER_INSECURE=on", Ok("ldap://127.0.0.1:389")),
            (LDAP, "LDAP_SERVER_INSECURE=on", Err("without TLS")),
            (LDAP, "LDAP_GROUP_SEARCH_BASE_DN=dc=b;dc=c", Err("only one DN")),
        ] {
            let (settings, reasons) = filled("MINIO_IDENTITY_", &format!("{provider} {more}"), "").unwrap();
            match expected {
                Ok(text) => assert!(settings.contains(text) && reasons.is_empty(), "{more}: {reasons:?} {settings}"),
                Err(text) => {
                    assert!(reasons[0].contains(text), "{more}: {reasons:?}");
                    assert_eq!(settings, format!("{:?}", Settings::default()), "{more}");
                }
            }
        }
    }

    #[test]
    fn an_audit_webhook_is_applied_or_stops_the_start() {
        let audit = |variables, own_setting| filled(AUDIT_PREFIX, variables, own_setting).map(|(settings, _)| settings);
        assert!(audit("ENABLE_a=on ENDPOINT_a=http://log/x AUTH_TOKEN_a=t", "").unwrap().contains("http://log/x"));
        assert!(audit("ENDPOINT=http://log/x", "").unwrap().contains("audit_webhook: None"));
        for refused in
            ["ENABLE=on", "ENABLE=on ENDPOINT=log", "ENABLE=on ENDPOINT=http://a ENABLE_b=on ENDPOINT_b=http://b"]
        {
            assert!(matches!(audit(refused, ""), Err(Error::UnappliedAudit { .. })), "{refused}");
            assert!(audit(refused, "audit_webhook").is_ok(), "{refused}");
        }
    }
}
