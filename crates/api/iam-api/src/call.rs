//! The authorization of an IAM or STS request, which turns an [`Attempt`] into the [`Call`] that handlers take.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;

use env::UnixMillis;
use http::HeaderMap;
use http::header::{REFERER, USER_AGENT};
use https::ClientCertificate;
use iam::condition::{ConditionKey, Context, Value, Values, tag_in_any_case};
use iam::{
    AccessRequest, Account, Action, Denied, Effect, Grant, IdentityPolicies, Permit, Principal, Refusal, Resource,
    Trail, authorize, authorize_exempt,
};
use identity::{Directory, EffectivePolicies, KeyHolder, Known, Provider, Role};
use oidc::Claims;

use crate::IamApi;
use crate::admin_grant::AdminGrant;
use crate::error::{CallError, Result};
use crate::parameters::Parameters;

/// An authorized request.
pub(crate) struct Call<'a> {
    attempt: &'a Attempt<'a>,
    permit: Permit,
}

impl Call<'_> {
    /// Returns the cluster's identity directory.
    pub(crate) fn directory(&self) -> &Directory {
        self.api.directory.open(&self.permit)
    }
}

impl<'a> Deref for Call<'a> {
    type Target = Attempt<'a>;

    fn deref(&self) -> &Attempt<'a> {
        self.attempt
    }
}

/// The directory in which authorization finds the ARN and the tags of a target. Other modules cannot open it.
pub(crate) struct Lookup(Arc<Directory>);

impl Lookup {
    pub(crate) fn new(directory: Arc<Directory>) -> Self {
        Self(directory)
    }
}

/// An IAM or STS request with its identified caller, before authorization.
pub(crate) struct Attempt<'a> {
    pub(crate) api: &'a IamApi,
    pub(crate) parameters: Parameters,
    pub(crate) caller: Caller,
    /// The owner of the signing key, or `None` for an unsigned request.
    pub(crate) known: Option<Arc<Known>>,
    pub(crate) headers: HeaderMap,
    /// The client's address, if it is known.
    pub(crate) address: Option<IpAddr>,
    /// Whether the client uses TLS.
    pub(crate) is_secure: bool,
    /// The client's verified TLS certificate, if any.
    pub(crate) client_certificate: Option<ClientCertificate>,
    pub(crate) request_id: String,
    /// The record for the audit event.
    pub(crate) trail: Trail,
}

/// The caller's account, principal and policies.
pub(crate) struct Caller {
    /// The caller's account, which all IAM actions operate on.
    pub(crate) account: Account,
    /// The principal that policies are evaluated for.
    pub(crate) principal: Principal,
    policies: EffectivePolicies,
}

impl Caller {
    /// Returns the caller for `signer`, or the anonymous caller for `None`.
    pub(crate) fn of(signer: Option<&Known>) -> Self {
        let anonymous = || (Account::anonymous(), Principal::anonymous(), EffectivePolicies::default());
        let own = |known: &Known| (known.credential.account.clone(), known.principal.clone(), known.policies.clone());
        let (account, principal, policies) = signer.map_or_else(anonymous, own);
        Self { account, principal, policies }
    }

    /// Returns the policies that apply to the caller's identity.
    pub(crate) fn policies(&self) -> IdentityPolicies<'_> {
        self.policies.as_identity()
    }
}

/// The target of an action, which determines the resource ARN used for authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The action targets no specific resource (`*`).
    Everything,
    /// The action targets the caller itself. No permission is required.
    Oneself,
    /// The action targets a role in any account. The handler authorizes the request with the role's trust policy.
    RoleToTake,
    /// The action targets a user to be created. The variant `User` targets the existing user in `UserName`, or by
    /// default the caller.
    NewUser,
    User,
    UsersBelow,
    /// The action targets the user that owns the key in `AccessKeyId`.
    KeyHolder,
    NewGroup,
    Group,
    GroupsBelow,
    NewRole,
    Role,
    RolesBelow,
    NewPolicy,
    Policy,
    PoliciesBelow,
    NewProvider,
    Provider,
}

impl Attempt<'_> {
    fn lookup(&self) -> &Directory {
        &self.api.lookup.0
    }

    /// Returns the 12-digit ID of the caller's account, which all IAM actions operate on.
    pub(crate) fn account(&self) -> String {
        self.caller.account.account_id().to_owned()
    }

    /// Returns the user that the parameter `UserName` names, or by default the caller.
    ///
    /// # Errors
    ///
    /// `ValidationError` if `UserName` is missing and the caller is neither a user nor a root user.
    pub(crate) fn key_holder(&self) -> Result<KeyHolder> {
        let named = self.parameters.owned("UserName");
        let own = self.caller.principal.user_name().map(str::to_owned);
        if named.is_none() && own.is_none() && !self.caller.principal.is_root() {
            return Err(CallError::validation("Must specify userName when calling with non-User credentials"));
        }
        Ok(KeyHolder { account: self.account(), user: named.or(own) })
    }

    /// Returns the user name in the parameter `UserName`, or by default the caller's. Returns `None` for the root user.
    pub(crate) fn user_name(&self) -> Result<Option<String>> {
        Ok(self.key_holder()?.user)
    }

    /// Checks that the caller may perform `action` on `subject`.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) async fn permit(&self, action: Action, subject: Subject) -> Result<Call<'_>> {
        if subject == Subject::Oneself {
            return Ok(Call { attempt: self, permit: authorize_exempt(&self.caller.principal, action) });
        }
        let (resource, tags) = self.resource(subject).await?;
        Ok(Call { attempt: self, permit: self.check(action, &resource, &tags)? })
    }

    /// Authorizes the assumption of a role. `check` evaluates its trust policy for one of the request's `actions`.
    pub(crate) fn permit_role(
        &self,
        actions: impl IntoIterator<Item = Action>,
        check: impl Fn(Action) -> Result<Permit>,
    ) -> Result<Call<'_>> {
        let permits = actions.into_iter().map(check).collect::<Result<Vec<_>>>()?;
        permits.iter().for_each(|permit| self.trail.permit(permit));
        Ok(Call { attempt: self, permit: permits.into_iter().next().expect("each request has an action") })
    }

    /// Returns the account ID and the role for `arn`. A missing role is reported as `AccessDenied`, so that callers
    /// cannot probe for roles.
    pub(crate) async fn find_role(&self, action: Action, arn: &str) -> Result<(String, Role)> {
        let malformed = || CallError::validation(format!("{arn} is invalid"));
        let (account, rest) =
            arn.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(":role/")).ok_or_else(malformed)?;
        let name = rest.rsplit('/').next().unwrap_or_default();
        match self.lookup().roles().find(account.to_owned(), name.to_owned()).await {
            Ok(role) if role.arn == arn => Ok((account.to_owned(), role)),
            Ok(_) | Err(identity::Error::NoSuchEntity { .. }) => Err(self.denied(action, arn, "")),
            Err(error) => Err(error.into()),
        }
    }

    /// Looks up the provider in the role's account by the token's `iss` claim, which has not been verified yet.
    pub(crate) async fn trusted_provider(&self, account: &str, claims: &Claims) -> Result<Provider> {
        let issuer = claims.text("iss").ok_or_else(|| CallError::bad_web_token("The token has no issuer."))?;
        match self.lookup().providers().find_by_issuer(account.to_owned(), issuer.to_owned()).await {
            Ok(provider) => Ok(provider),
            Err(identity::Error::NoSuchEntity { .. }) => {
                Err(CallError::bad_web_token(format!("No OpenIDConnect provider found in your account for {issuer}")))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Checks that the caller's policies allow `action` on `resource`, whose tags are `tags`. An [`AdminGrant`] can
    /// replace a missing `Allow`, and a `Deny` of either name refuses the request.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check(&self, action: Action, resource: &str, tags: &BTreeMap<String, String>) -> Result<Permit> {
        let principal = &self.caller.principal;
        let context = self.context(tags);
        let request = AccessRequest { principal, action, resource: Resource::Arn(resource), context: &context };
        let resources = [Resource::S3(""), request.resource];
        let of_admin = |action| resources.map(|resource| AccessRequest { action, resource, ..request });
        let synonyms = Vec::from_iter(AdminGrant::synonyms(self).flat_map(of_admin));
        let admin_grant = AdminGrant::of(self);
        let (grant, limit) = match admin_grant {
            Some(grant) if grant.is_held(self) => (Grant::Implicit, None),
            _ => (Grant::Explicit, self.credential_limit(action)),
        };
        let effect = Effect { request, synonyms: &synonyms, grant };
        let reason = match (authorize(&effect, &self.caller.policies(), None), limit) {
            (Ok(permit), None) => {
                self.trail.permit(&permit);
                return Ok(permit);
            }
            (Err(refusal @ Refusal { denied: Denied::Explicitly { .. }, .. }), _) => {
                return Err(self.denied(refusal.action, resource, &refusal.explain()));
            }
            (_, Some(limit)) => limit.to_owned(),
            (Err(refusal), None) => refusal.explain(),
        };
        match admin_grant {
            Some(grant) if self.caller.account == Account::root() => {
                Err(self.denied(action, resource, &format!("{reason}, and the caller lacks {grant}")))
            }
            _ => Err(self.denied(action, resource, &reason)),
        }
    }

    /// Returns the reason why no `iam:` permission is sufficient for `action` with the caller's credentials, if any.
    pub(crate) fn credential_limit(&self, action: Action) -> Option<&'static str> {
        let known = self.known.as_ref()?;
        if known.is_temporary() && !known.is_external() && !self.caller.principal.is_assumed_role() {
            // AWS also denies IAM actions to a user's temporary credentials, unless the session was authenticated with
            // MFA.
            return Some("because iam: permissions do not apply to the temporary credentials of a user");
        }
        // Otherwise a key whose policy allows `*` with some exceptions could create an identity without them.
        let reads = ["iam:Get", "iam:List"].iter().any(|prefix| action.name().starts_with(prefix));
        (known.is_restricted() && !known.is_temporary() && !reads)
            .then_some("because iam: permissions are read-only for an access key with its own policy")
    }

    /// Logs a denial and returns its `AccessDenied` error.
    pub(crate) fn denied(&self, action: Action, resource: &str, reason: &str) -> CallError {
        let (caller, name) = (self.caller.principal.caller_arn().unwrap_or("anonymous"), action.name());
        tracing::debug!(action = name, caller, reason, "denied");
        CallError::denied(format!(
            "User: {caller} is not authorized to perform: {name} on resource: {resource} {reason}"
        ))
    }

    /// Returns the condition context of this request for a resource with `tags`.
    pub(crate) fn context<'a>(&'a self, tags: &'a BTreeMap<String, String>) -> CallContext<'a> {
        CallContext { call: self, tags, now: self.api.env.clock.now() }
    }

    /// Returns the ARN and the tags of an action's target. A missing entity gets the ARN that it would have under the
    /// path `/`, so that `NoSuchEntity` is returned only to authorized callers.
    pub(crate) async fn resource(&self, subject: Subject) -> Result<(String, BTreeMap<String, String>)> {
        let account = self.account();
        let arn = |kind: &str, rest: &str| format!("arn:aws:iam::{account}:{kind}{rest}");
        let named = |kind: &str, name: &str| arn(kind, &format!("{}{name}", self.parameters.path()));
        let below = |kind: &str| arn(kind, self.parameters.optional("PathPrefix").unwrap_or("/"));
        let untagged = |arn: String| (arn, BTreeMap::new());
        let required = |name: &str| self.parameters.required(name);
        Ok(match subject {
            Subject::Everything | Subject::Oneself | Subject::RoleToTake => untagged("*".to_owned()),
            Subject::NewUser => untagged(named("user", required("UserName")?)),
            Subject::User => self.user(self.user_name()?).await?,
            Subject::KeyHolder => {
                let id = required("AccessKeyId")?.to_owned();
                let holder = self.lookup().users().find_key_holder(id).await;
                match holder {
                    Ok(holder) if holder.account == account => self.user(holder.user).await?,
                    // A key of another account is treated like an unknown key, so that its existence is not revealed.
                    Ok(_) | Err(identity::Error::NoSuchEntity { .. }) => untagged(arn("user", "/")),
                    Err(error) => return Err(error.into()),
                }
            }
            Subject::UsersBelow => untagged(below("user")),
            Subject::NewGroup => untagged(named("group", required("GroupName")?)),
            Subject::Group => {
                let name = required("GroupName")?.to_owned();
                let missing = arn("group", &format!("/{name}"));
                let listing = identity::Listing { limit: 1, ..identity::Listing::default() };
                untagged(
                    found(self.lookup().users().find_group(account.clone(), name, listing).await)?
                        .map_or(missing, |(group, _)| group.arn),
                )
            }
            Subject::GroupsBelow => untagged(below("group")),
            Subject::NewRole => untagged(named("role", required("RoleName")?)),
            Subject::Role => {
                let name = required("RoleName")?.to_owned();
                let missing = arn("role", &format!("/{name}"));
                let role = found(self.lookup().roles().find(account.clone(), name).await)?;
                role.map_or_else(|| untagged(missing), |role| (role.arn, role.tags))
            }
            Subject::RolesBelow => untagged(below("role")),
            Subject::NewPolicy => untagged(named("policy", required("PolicyName")?)),
            Subject::Policy => untagged(required("PolicyArn")?.to_owned()),
            Subject::PoliciesBelow => untagged(below("policy")),
            Subject::NewProvider => {
                let url = required("Url")?;
                let address = url.split_once("://").map_or(url, |(_, address)| address);
                untagged(arn("oidc-provider/", address))
            }
            Subject::Provider => untagged(required("OpenIDConnectProviderArn")?.to_owned()),
        })
    }

    async fn user(&self, name: Option<String>) -> Result<(String, BTreeMap<String, String>)> {
        let account = self.account();
        let Some(name) = name else { return Ok((format!("arn:aws:iam::{account}:root"), BTreeMap::new())) };
        let missing = format!("arn:aws:iam::{account}:user/{name}");
        let user = found(self.lookup().users().find(account, name).await)?;
        Ok(user.map_or_else(|| (missing, BTreeMap::new()), |user| (user.arn, user.tags)))
    }
}

/// Maps `NoSuchEntity` to `None`.
fn found<T>(result: identity::Result<T>) -> Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(identity::Error::NoSuchEntity { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The condition context of a request, without the keys that describe the caller.
pub(crate) struct CallContext<'a> {
    call: &'a Attempt<'a>,
    tags: &'a BTreeMap<String, String>,
    now: UnixMillis,
}

impl Context for CallContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        let Attempt { api, parameters, caller, headers, address, is_secure, .. } = self.call;
        let header = |name| Values::of_text(headers.get(name).and_then(|value| value.to_str().ok()));
        let one = |value| Values::One(value);
        let millis = i64::try_from(self.now.0).unwrap_or(i64::MAX);
        let named = |tags: &'_ BTreeMap<String, String>, name: &str| {
            tag_in_any_case(tags, name)
                .map_or(Values::Missing, |value| Values::One(Value::Text(value.to_owned().into())))
        };
        match key {
            Key::SourceIp => address.map_or(Values::Missing, |address| one(Value::Address(address))),
            Key::CurrentTime => one(Value::Time(millis)),
            Key::EpochTime => one(Value::Number(millis / 1000)),
            Key::SecureTransport => one(Value::Flag(*is_secure)),
            Key::RequestedRegion => Values::of_text(Some(&api.region)),
            Key::UserAgent => header(USER_AGENT),
            Key::Referer => header(REFERER),
            Key::AccountOfResource => Values::of_text(Some(caller.account.account_id())),
            Key::PolicyArn => Values::of_text(parameters.optional("PolicyArn")),
            Key::PermissionsBoundary => Values::of_text(parameters.optional("PermissionsBoundary")),
            Key::RoleSessionName => Values::of_text(parameters.optional("RoleSessionName")),
            Key::ExternalId => Values::of_text(parameters.optional("ExternalId")),
            Key::RequestTag(name) => named(&parameters.tags().unwrap_or_default(), name),
            Key::ResourceTag(name) => named(self.tags, name),
            Key::TagKeys => {
                let keys = parameters.members("Tags", "Key").into_iter().chain(parameters.list("TagKeys"));
                Values::Many(keys.map(|key| Value::Text(key.into())).collect())
            }
            Key::Other(_) if *key == Key::parse("svc:DurationSeconds") => {
                let seconds = parameters.number("DurationSeconds").ok().flatten();
                seconds.map_or(Values::Missing, |seconds| one(Value::Number(seconds.into())))
            }
            _ => Values::Missing,
        }
    }
}
