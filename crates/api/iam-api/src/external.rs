//! Sessions without a role, as in MinIO. A token claim or the user's LDAP groups select managed policies of the
//! cluster's own account.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use env::UnixMillis;
use http::header::HOST;
use iam::condition::{ConditionKey, Context, Value, Values, jwt_claims};
use iam::{
    AccessRequest, Account, Action, Effect, Grant, IdentityPolicies, Principal, Resource, authorize, authorize_exempt,
};
use identity::{Directory, SessionRequest, SessionSubject, TemporaryCredential};
use oidc::{Policies, Registration, RelyingParty, Token};
use s3_wire::xml::Writer;

use crate::api::IamApi;
use crate::call::Call;
use crate::error::{CallError, Result};
use crate::session::{SECONDS_MIN, check_duration, token_size_min, write_credential};
use crate::web_identity::check_claims;

/// The default and the maximum duration of an OIDC or LDAP session. The provider is not consulted again during a
/// session.
const SECONDS: u32 = 3600;
const SECONDS_MAX: u32 = 12 * 3600;

/// The external services that authenticate users who have no stored identity.
#[derive(Clone, Default)]
pub struct Logins {
    /// The OpenID Connect provider whose users may get sessions without a role.
    pub oidc: Option<Arc<RelyingParty>>,
    /// An LDAP directory.
    pub ldap: Option<Arc<ldap::Directory>>,
    /// The hosts under which passwords are accepted without TLS.
    pub plain_hosts: https::PlainHosts,
}

/// An authenticated OIDC or LDAP user.
struct ExternalUser {
    name: String,
    policies: Vec<String>,
    /// The names of the policies that apply only if they grant nothing.
    restrictions: Vec<String>,
    /// The values of the `jwt:` and `ldap:` condition keys.
    claims: BTreeMap<String, Vec<String>>,
}

/// The contents of a verified token of the OIDC provider.
struct WebIdentity {
    user: ExternalUser,
    /// The error message for a user without an existing policy.
    lacking: String,
    subject: String,
    audience: String,
    expires: Option<UnixMillis>,
}

impl ExternalUser {
    fn into_request(self, seconds: u32) -> SessionRequest {
        let account = Account::root().account_id().to_owned();
        let Self { name, policies, restrictions, claims } = self;
        SessionRequest::new(
            SessionSubject::External { account, name, policies, restrictions, claims },
            Duration::from_secs(seconds.into()),
        )
    }
}

/// Handles AssumeRoleWithWebIdentity without a role.
pub(crate) async fn by_claim(call: &Call<'_>, provider: &RelyingParty, document: &mut Writer) -> Result<()> {
    let text = call.parameters.required("WebIdentityToken")?;
    // The web identity token may itself be an access token.
    let access_token = call.parameters.optional("WebIdentityAccessToken").unwrap_or(text);
    let WebIdentity { user, lacking, subject, audience, .. } = verify(call.api, provider, text, access_token).await?;
    let credential = begin(call, user, lacking).await?;
    check_login(call.directory(), &credential, seconds(call)?.into()).await?;
    write_credential(call, document, &credential);
    document.text("SubjectFromWebIdentityToken", &subject);
    document.text("Provider", &provider.registration().issuer);
    document.text("Audience", &audience);
    Ok(())
}

/// Starts a session that ends when the bearer token `text` expires.
pub(crate) async fn by_bearer(api: &IamApi, text: &str) -> Result<TemporaryCredential> {
    let provider = api
        .logins
        .oidc
        .as_ref()
        .ok_or_else(|| CallError::bad_web_token("No OpenID Connect provider is configured."))?;
    let WebIdentity { user, lacking, expires, .. } = verify(api, provider, text, text).await?;
    let permit = authorize_exempt(&Principal::anonymous(), Action::AssumeRoleWithWebIdentity);
    let directory = api.directory.open(&permit);
    let request = SessionRequest { ends_by: expires, ..user.into_request(SECONDS_MAX) };
    let credential = start(directory, request, lacking).await?;
    // The client chooses no duration and never receives this session, so it counts as the shortest one.
    check_login(directory, &credential, SECONDS_MIN.into()).await?;
    Ok(credential)
}

/// Refuses a new session if one of its MinIO policies denies the login. At Amazon, only a trust policy can deny it.
async fn check_login(directory: &Directory, credential: &TemporaryCredential, seconds: i64) -> Result<()> {
    let known = directory.find(&credential.access_key, Some(&credential.token)).await?.known;
    let granted = Vec::from_iter(known.policies.as_identity().granted.iter().filter(|own| own.is_minio()).cloned());
    let request = AccessRequest {
        principal: &known.principal,
        action: Action::AssumeRoleWithWebIdentity,
        resource: Resource::Arn("*"),
        context: &SessionSeconds(seconds),
    };
    let policies = IdentityPolicies { granted: &granted, ..IdentityPolicies::default() };
    authorize(&Effect { grant: Grant::Implicit, ..request.into() }, &policies, None).map(drop).map_err(|_| {
        CallError::denied(format!("A policy denies sts:AssumeRoleWithWebIdentity for a session of {seconds} seconds."))
    })
}

/// The value of `sts:DurationSeconds`, which is the only condition key that MinIO accepts for a login.
struct SessionSeconds(i64);

impl Context for SessionSeconds {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        let is_duration = *key == ConditionKey::parse("sts:DurationSeconds");
        if is_duration { Values::One(Value::Number(self.0)) } else { Values::Missing }
    }
}

async fn verify(api: &IamApi, provider: &RelyingParty, text: &str, access_token: &str) -> Result<WebIdentity> {
    let Registration { client_id, policies, reads_userinfo, .. } = provider.registration();
    let mut token = Token::parse(text)?;
    provider.verify(&token).await?;
    let audience = check_claims(api, slice::from_ref(client_id), &token.claims)?;
    if *reads_userinfo && matches!(policies, Policies::Claim(claim) if token.claims.names_in(claim).is_empty()) {
        provider.add_userinfo(&mut token.claims, access_token).await?;
    }
    let subject = token.claims.text("sub").ok_or_else(|| CallError::bad_web_token("The token has no subject."))?;
    let (policies, lacking) = match policies {
        Policies::Claim(claim) => (
            token.claims.names_in(claim).into_iter().map(str::to_owned).collect(),
            format!("The token's {claim} claim does not name an existing policy."),
        ),
        Policies::Fixed(names) => (names.clone(), "None of the policies of --oidc-policy exists.".to_owned()),
    };
    let values = |name| Vec::from_iter(token.claims.texts(name).into_iter().map(str::to_owned));
    // Of the claims that are lists, MinIO reads only `groups`.
    let names = jwt_claims().filter(|name| *name == "groups" || token.claims.text(name).is_some());
    let claims = names.map(|name| (name.to_owned(), values(name))).collect();
    let user = ExternalUser { name: format!("oidc:{subject}"), policies, restrictions: Vec::new(), claims };
    let expires = token.claims.seconds("exp").map(|seconds| UnixMillis(seconds.saturating_mul(1000)));
    Ok(WebIdentity { user, lacking, subject: subject.to_owned(), audience, expires })
}

/// Handles AssumeRoleWithLDAPIdentity. The request is unsigned, and the password authenticates the caller.
pub(crate) async fn by_password(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let directory = call.api.logins.ldap.as_ref().ok_or_else(|| CallError::bad_value("LDAP is not configured."))?;
    let host = call.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !call.is_secure && !call.api.logins.plain_hosts.allows(host) {
        return Err(CallError::denied(
            "Passwords are accepted only over TLS, on a loopback address, or for a --plain-http-host.",
        ));
    }
    let password = call.parameters.text("LDAPPassword").unwrap_or_default();
    let user = directory.authenticate(call.parameters.required("LDAPUsername")?, &password).await?;
    let lacking = "No --ldap-group-policy gives a policy to one of the user's LDAP groups.".to_owned();
    let name = format!("ldap:{}", user.dn);
    let claims = [
        ("user", vec![user.dn.clone()]),
        ("userid", vec![user.dn]),
        ("username", vec![user.name]),
        ("groups", user.group_dns),
    ];
    let claims = claims.map(|(name, values)| (name.to_owned(), values)).into();
    let user = ExternalUser { name, policies: user.policies, restrictions: user.other_groups, claims };
    write_credential(call, document, &begin(call, user, lacking).await?);
    Ok(())
}

/// Starts a session for an OIDC or LDAP user. If none of the user's policies exists, denies
/// the request with the message `lacking`.
async fn begin(call: &Call<'_>, user: ExternalUser, lacking: String) -> Result<TemporaryCredential> {
    call.parameters.refuse(&["PolicyArns"])?;
    let request = SessionRequest {
        policy: call.parameters.owned("Policy"),
        token_size_min: token_size_min(call)?,
        ..user.into_request(seconds(call)?)
    };
    start(call.directory(), request, lacking).await
}

fn seconds(call: &Call<'_>) -> Result<u32> {
    check_duration(call.parameters.number("DurationSeconds")?.unwrap_or(SECONDS), SECONDS_MAX)
}

async fn start(directory: &Directory, request: SessionRequest, lacking: String) -> Result<TemporaryCredential> {
    match directory.begin_session(request).await {
        Err(identity::Error::NoSuchEntity { .. }) => Err(CallError::denied(lacking)),
        credential => Ok(credential?),
    }
}
