//! Settings of logins by OpenID Connect and LDAP.

use std::path::PathBuf;

use clap::Args;
use env::Files;
use ldap::{GroupPolicy, Lookup, Search, ServiceAccount};
use oidc::{Policies, Registration};
use serde::Deserialize;

use super::{Error, secret};

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Single sign-on")]
#[serde(default)]
pub(super) struct LoginSettings {
    /// Enable single sign-on with the OpenID Connect provider at this URL.
    ///
    /// The URL must use HTTPS, unless its host is a loopback address. Requires --oidc-client-id.
    #[arg(long, value_name = "URL", env = "STONECROP_OIDC_ISSUER")]
    oidc_issuer: Option<String>,
    /// Set the client id of this server at the OpenID Connect provider.
    #[arg(long, value_name = "ID", env = "STONECROP_OIDC_CLIENT_ID")]
    oidc_client_id: Option<String>,
    /// Set the OpenID Connect client secret. A public client needs none.
    ///
    /// Prefer the environment variable, because other users of the machine can read flags.
    #[arg(long, value_name = "SECRET", env = "STONECROP_OIDC_CLIENT_SECRET", hide_env_values = true)]
    oidc_client_secret: Option<String>,
    /// Read the OpenID Connect client secret from this file, unless --oidc-client-secret is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_OIDC_CLIENT_SECRET_FILE")]
    oidc_client_secret_file: Option<PathBuf>,
    /// Request these OpenID Connect scopes in addition to `openid`, separated by spaces or commas [default: profile
    /// email].
    #[arg(long, value_name = "SCOPES", env = "STONECROP_OIDC_SCOPES")]
    oidc_scopes: Option<String>,
    /// Read the names of a user's IAM policies from this claim of the OpenID Connect ID token [default: policy].
    ///
    /// The claim is a list, or one string with commas between the names. Dots select a nested claim.
    #[arg(long, value_name = "NAME", env = "STONECROP_OIDC_POLICY_CLAIM")]
    oidc_policy_claim: Option<String>,
    /// Give these IAM policies to every user of the OpenID Connect provider, instead of reading a claim.
    ///
    /// Separate several names with commas. The provider must admit only your own users to the client.
    #[arg(long, value_name = "NAMES", env = "STONECROP_OIDC_POLICY")]
    oidc_policy: Option<String>,
    /// Read the claims that a token lacks from the UserInfo endpoint of the OpenID Connect provider.
    #[arg(long, env = "STONECROP_OIDC_USERINFO")]
    oidc_userinfo: bool,
    /// Enable single sign-on with this LDAP server: `ldaps://HOST`, or `ldap://HOST` for StartTLS.
    ///
    /// Requires --ldap-group-base, and either --ldap-user-dn or --ldap-user-base. With `ldap://`, a loopback host is
    /// reached without TLS.
    #[arg(long, value_name = "URL", env = "STONECROP_LDAP_URL")]
    ldap_url: Option<String>,
    /// Search for LDAP users and groups as this service account. Requires --ldap-bind-password or its file.
    #[arg(long, value_name = "DN", env = "STONECROP_LDAP_BIND_DN")]
    ldap_bind_dn: Option<String>,
    /// Set the password of the LDAP service account.
    ///
    /// Prefer the environment variable, because other users of the machine can read flags.
    #[arg(long, value_name = "SECRET", env = "STONECROP_LDAP_BIND_PASSWORD", hide_env_values = true)]
    ldap_bind_password: Option<String>,
    /// Read the password of the LDAP service account from this file, unless --ldap-bind-password is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_LDAP_BIND_PASSWORD_FILE")]
    ldap_bind_password_file: Option<PathBuf>,
    /// Build an LDAP user's DN from this template instead of searching for the user. `%s` is the user name.
    ///
    /// An example is `uid=%s,dc=example,dc=com`. This setting cannot be combined with --ldap-user-base or
    /// --ldap-user-filter.
    #[arg(long, value_name = "DN", env = "STONECROP_LDAP_USER_DN")]
    ldap_user_dn: Option<String>,
    /// Search for LDAP users below this base DN.
    #[arg(long, value_name = "DN", env = "STONECROP_LDAP_USER_BASE")]
    ldap_user_base: Option<String>,
    /// Find an LDAP user with this filter. `%s` is the user name [default: (uid=%s)].
    #[arg(long, value_name = "FILTER", env = "STONECROP_LDAP_USER_FILTER")]
    ldap_user_filter: Option<String>,
    /// Search for LDAP groups below this base DN.
    #[arg(long, value_name = "DN", env = "STONECROP_LDAP_GROUP_BASE")]
    ldap_group_base: Option<String>,
    /// Find an LDAP user's groups with this filter. `%d` is the user's DN and `%s` the user name [default:
    /// (|(member=%d)(uniqueMember=%d))].
    #[arg(long, value_name = "FILTER", env = "STONECROP_LDAP_GROUP_FILTER")]
    ldap_group_filter: Option<String>,
    /// Give a policy to the members of an LDAP group, such as `readonly:cn=staff,ou=groups,dc=example,dc=com`.
    ///
    /// Other groups grant nothing. Repeat the flag, or separate several assignments with semicolons.
    #[arg(long, value_name = "POLICY:DN", env = "STONECROP_LDAP_GROUP_POLICY", value_delimiter = ';')]
    ldap_group_policy: Option<Vec<String>>,
}

/// The external identity providers.
#[derive(Clone, Debug)]
pub(crate) struct LoginConfig {
    pub(crate) oidc: Option<Registration>,
    pub(crate) ldap: Option<ldap::Config>,
}

impl LoginSettings {
    pub(super) fn check(self, files: &dyn Files) -> Result<LoginConfig, Error> {
        Ok(LoginConfig { oidc: self.oidc(files)?, ldap: self.ldap(files)? })
    }

    fn oidc(&self, files: &dyn Files) -> Result<Option<Registration>, Error> {
        let client_secret = secret(files, self.oidc_client_secret.clone(), self.oidc_client_secret_file.clone())?;
        let all = [
            &self.oidc_issuer,
            &self.oidc_client_id,
            &client_secret,
            &self.oidc_scopes,
            &self.oidc_policy_claim,
            &self.oidc_policy,
        ];
        if all.into_iter().all(Option::is_none) && !self.oidc_userinfo {
            return Ok(None);
        }
        let needed = self.oidc_issuer.clone().zip(self.oidc_client_id.clone());
        let (issuer, client_id) =
            needed.ok_or(Error::Together("OpenID Connect needs --oidc-issuer and --oidc-client-id"))?;
        if !https::is_confidential(&issuer) {
            return Err(Error::value("--oidc-issuer takes an https:// URL, or a loopback http:// URL", issuer));
        }
        let given = self.oidc_scopes.as_deref().unwrap_or("profile email").split([' ', ',']);
        let scopes: Vec<_> =
            ["openid"].into_iter().chain(given.filter(|scope| !["", "openid"].contains(scope))).collect();
        let policies = match (&self.oidc_policy, &self.oidc_policy_claim) {
            (None, claim) => Policies::Claim(claim.clone().unwrap_or_else(|| "policy".to_owned())),
            (Some(names), None) => Policies::Fixed(names.split(',').map(|name| name.trim().to_owned()).collect()),
            _ => return Err(Error::Together("--oidc-policy and --oidc-policy-claim cannot be combined")),
        };
        Ok(Some(Registration {
            issuer: issuer.trim_end_matches("/.well-known/openid-configuration").to_owned(),
            client_id,
            client_secret,
            scopes: scopes.join(" "),
            policies,
            reads_userinfo: self.oidc_userinfo,
        }))
    }

    fn ldap(&self, files: &dyn Files) -> Result<Option<ldap::Config>, Error> {
        let password = secret(files, self.ldap_bind_password.clone(), self.ldap_bind_password_file.clone())?;
        let service_account = match (self.ldap_bind_dn.clone(), password) {
            (None, None) => None,
            (Some(dn), Some(password)) if !password.is_empty() => {
                Some(ServiceAccount { dn, password: password.into() })
            }
            _ => return Err(Error::Together("--ldap-bind-dn and --ldap-bind-password must be set together")),
        };
        let all = [
            &self.ldap_url,
            &self.ldap_bind_dn,
            &self.ldap_user_dn,
            &self.ldap_user_base,
            &self.ldap_user_filter,
            &self.ldap_group_base,
            &self.ldap_group_filter,
        ];
        let takes = "--ldap-group-policy takes POLICY:DN, such as readonly:cn=staff,dc=example,dc=com";
        let assignments = self.ldap_group_policy.iter().flatten().filter(|text| !text.trim().is_empty());
        let group_policies = assignments.map(|text| GroupPolicy::parse(text).ok_or_else(|| Error::value(takes, text)));
        let group_policies: Vec<_> = group_policies.collect::<Result<_, _>>()?;
        if all.into_iter().all(Option::is_none) && group_policies.is_empty() {
            return Ok(None);
        }
        let needed = self.ldap_url.as_deref().zip(self.ldap_group_base.as_deref());
        let (url, base) = needed.ok_or(Error::Together("LDAP needs --ldap-url and --ldap-group-base"))?;
        let url = url.trim_end_matches('/').to_owned();
        let host = url.strip_prefix("ldaps://").or_else(|| url.strip_prefix("ldap://"));
        if host.is_none_or(|host| host.contains('@') || host.parse::<http::uri::Authority>().is_err()) {
            return Err(Error::Together("--ldap-url takes ldaps://HOST[:PORT] or ldap://HOST[:PORT]"));
        }
        let filter = self.ldap_group_filter.as_deref().unwrap_or("(|(member=%d)(uniqueMember=%d))");
        let groups = Search::new(base.to_owned(), filter)
            .ok_or_else(|| Error::value("--ldap-group-filter takes a filter with %d or %s", filter))?;
        Ok(Some(ldap::Config { url, service_account, users: self.users()?, groups, group_policies }))
    }

    fn users(&self) -> Result<Lookup, Error> {
        match (&self.ldap_user_dn, &self.ldap_user_base, self.ldap_user_filter.as_deref()) {
            (Some(dn), None, None) if dn.contains("=%s") => Ok(Lookup::Dn(dn.clone())),
            (Some(dn), None, None) => {
                Err(Error::value("--ldap-user-dn takes a DN such as uid=%s,dc=example,dc=com", dn))
            }
            (None, Some(base), filter) => {
                let filter = filter.unwrap_or("(uid=%s)");
                let search = Search::new(base.clone(), filter).filter(|_| !filter.contains("%d"));
                search
                    .map(Lookup::Search)
                    .ok_or_else(|| Error::value("--ldap-user-filter takes a filter with %s", filter))
            }
            _ => Err(Error::Together("LDAP needs either --ldap-user-dn, or --ldap-user-base and its filter")),
        }
    }
}
