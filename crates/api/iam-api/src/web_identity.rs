//! AssumeRoleWithWebIdentity: a role session for a user of an OpenID Connect provider.

use std::collections::BTreeMap;
use std::time::Duration;

use iam::condition::{ConditionKey, Context, Value, Values};
use iam::{AccessRequest, Action, IdentityPolicies, Policy, Principal, Resource, ResourcePolicies, authorize};
use identity::{Provider, Role, SessionRequest, SessionSubject};
use oidc::{Claims, Token};
use s3_wire::xml::Writer;

use crate::api::IamApi;
use crate::attributes::{Attributes, SessionContext};
use crate::call::{Attempt, Call, CallContext, Subject};
use crate::error::{CallError, Result};
use crate::external;
use crate::session::{check_duration, role_arn, session_name, token_size_min, write_credential, write_role_user};

/// The default duration of a session from AssumeRoleWithWebIdentity.
const SECONDS: u32 = 3600;

/// The tolerated difference between the clocks of a provider and of this server, in seconds.
const LEEWAY: u64 = 60;

/// The claim that holds session tags (IAM user guide, "Passing session tags using AssumeRoleWithWebIdentity").
const TAGS: &str = "https://aws.amazon.com/tags";

/// The claim that holds the source identity of the session and of all sessions chained from it.
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";

/// Handles AssumeRoleWithWebIdentity. The request is unsigned, and the token authenticates the caller.
pub(crate) async fn assume_role(call: &Attempt<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    if let Some(provider) = call.api.logins.oidc.as_ref().filter(|_| role_arn(call).is_none()) {
        let call = &call.permit(Action::AssumeRoleWithWebIdentity, Subject::Oneself).await?;
        return external::by_claim(call, provider, document).await;
    }
    let arn = parameters.required("RoleArn")?;
    let session_name = session_name(call)?;
    let token = Token::parse(parameters.required("WebIdentityToken")?)?;
    let (account, role) = call.find_role(Action::AssumeRoleWithWebIdentity, arn).await?;
    let provider = call.trusted_provider(&account, &token.claims).await?;
    call.api.issuers.verify(&provider.url, &token).await?;
    let audience = check_claims(call.api, &provider.client_ids, &token.claims)?;
    let subject = token.claims.text("sub").ok_or_else(|| CallError::bad_web_token("The token has no subject."))?;
    let attributes = signed_attributes(&token.claims)?;
    attributes.check()?;
    let call = &check_trust(call, &role, &provider, &token.claims, &audience, &attributes)?;
    let seconds = check_duration(parameters.number("DurationSeconds")?.unwrap_or(SECONDS), role.session_seconds_max)?;
    let request = SessionRequest {
        subject: SessionSubject::Role { account, name: role.name.clone(), session_name: session_name.clone() },
        duration: Duration::from_secs(seconds.into()),
        ends_by: None,
        parent: identity::Parent::default(),
        policy: parameters.owned("Policy"),
        policy_arns: parameters.session_policy_arns()?,
        tags: attributes.tags,
        transitive: attributes.transitive,
        source_identity: attributes.source_identity.clone(),
        provider: Some(provider.arn.clone()),
        token_size_min: token_size_min(call)?,
    };
    let credential = call.directory().begin_session(request).await?;
    write_credential(call, document, &credential);
    document.text("SubjectFromWebIdentityToken", subject);
    write_role_user(document, &role, &session_name);
    document.text("Provider", &provider.arn);
    document.text("Audience", &audience);
    if let Some(identity) = &attributes.source_identity {
        document.text("SourceIdentity", identity);
    }
    document.value("SessionTokenSize", credential.token.len());
    Ok(())
}

/// Checks the token's validity period, and that its audience or its authorized party (`azp`) is one of `client_ids`.
/// Returns the matching client ID.
pub(crate) fn check_claims(api: &IamApi, client_ids: &[String], claims: &Claims) -> Result<String> {
    let now = api.env.clock.now().0 / 1000;
    let expires = claims
        .seconds("exp")
        .ok_or_else(|| CallError::bad_web_token("The token has no expiration time (exp claim)."))?;
    if expires.saturating_add(LEEWAY) <= now {
        return Err(CallError::expired_web_token());
    }
    if claims.seconds("nbf").is_some_and(|begins| now + LEEWAY < begins) {
        return Err(CallError::bad_web_token("The token is not valid yet."));
    }
    let own = |client: &&str| client_ids.iter().any(|own| own == client);
    let audience = claims.texts("aud").into_iter().chain(claims.text("azp")).find(own).map(str::to_owned);
    audience.ok_or_else(|| CallError::bad_web_token("Incorrect token audience"))
}

/// Reads the session tags and the source identity from the token's claims.
fn signed_attributes(claims: &Claims) -> Result<Attributes> {
    let malformed = || CallError::bad_web_token("The tags in the token are malformed.");
    let given = claims.value(TAGS);
    let transitive = match given.and_then(|given| given.get("transitive_tag_keys")) {
        None => Vec::new(),
        Some(keys) => {
            let keys = keys.as_array().ok_or_else(malformed)?.iter();
            keys.map(|key| key.as_str().map(str::to_owned).ok_or_else(malformed)).collect::<Result<_>>()?
        }
    };
    let tags = given.and_then(|given| given.get("principal_tags")).map_or(Ok(BTreeMap::new()), session_tags)?;
    Ok(Attributes { tags, transitive, source_identity: claims.text(SOURCE_IDENTITY).map(str::to_owned) })
}

fn session_tags(tags: &serde_json::Value) -> Result<BTreeMap<String, String>> {
    let malformed = || CallError::bad_web_token("The tags in the token are malformed.");
    let one = |(key, values): (&String, &serde_json::Value)| {
        let value = values.as_str().or_else(|| values.as_array()?.first()?.as_str());
        value.map(|value| (key.clone(), value.to_owned())).ok_or_else(malformed)
    };
    tags.as_object().ok_or_else(malformed)?.iter().map(one).collect()
}

/// Checks that the role's trust policy allows the provider's user to assume the role.
fn check_trust<'a>(
    call: &'a Attempt<'_>,
    role: &Role,
    provider: &Provider,
    claims: &Claims,
    audience: &str,
    attributes: &Attributes,
) -> Result<Call<'a>> {
    let trust = Policy::of_role(&role.trust).map_err(identity::Error::from)?;
    let principal = Principal::federated(&provider.arn, claims.text("sub").unwrap_or_default());
    let address = provider.arn.split_once(":oidc-provider/").map_or("", |(_, address)| address);
    let context = ClaimsContext { call: call.context(&role.tags), claims, audience, address };
    let context = SessionContext { call: context, attributes };
    call.permit_role(attributes.actions(Action::AssumeRoleWithWebIdentity), |action| {
        let request =
            AccessRequest { principal: &principal, action, resource: Resource::Arn(&role.arn), context: &context };
        let resource = ResourcePolicies::of_role("", &trust);
        authorize(&request.into(), &IdentityPolicies::default(), Some(&resource))
            .map_err(|_| CallError::denied(format!("Not authorized to perform {}", action.name())))
    })
}

/// A condition context for trust policies, which adds the token's claims as keys of the form `issuer:claim`.
struct ClaimsContext<'a> {
    call: CallContext<'a>,
    claims: &'a Claims,
    /// The client ID for which the token was accepted. It replaces the key `aud` if only the claim `azp` names it.
    audience: &'a str,
    /// The URL of the token's issuer, without its scheme.
    address: &'a str,
}

impl Context for ClaimsContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        let many = |texts: Vec<&str>| {
            Values::Many(texts.into_iter().map(|text| Value::Text(text.to_owned().into())).collect())
        };
        match key {
            ConditionKey::Other(name) => {
                let issuer = format!("{}:", self.address.to_ascii_lowercase());
                let wanted = name.strip_prefix(&issuer);
                if wanted == Some("aud") && !self.claims.texts("aud").contains(&self.audience) {
                    return Values::One(Value::Text(self.audience.to_owned().into()));
                }
                let found =
                    self.claims.names().find(|own| wanted.is_some_and(|wanted| own.eq_ignore_ascii_case(wanted)));
                match found.map(|own| self.claims.texts(own)).unwrap_or_default().as_slice() {
                    [] => Values::Missing,
                    [one] => Values::One(Value::Text((*one).to_owned().into())),
                    texts => many(texts.to_vec()),
                }
            }
            key => self.call.values(key),
        }
    }
}
