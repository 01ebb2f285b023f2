//! The STS actions GetCallerIdentity, GetSessionToken and AssumeRole, and helpers for issuing temporary credentials.

use std::time::Duration;

use iam::{AccessRequest, Action, Permit, Policy, Resource, ResourcePolicies, authorize};
use identity::{Role, SessionRequest, SessionSubject, TemporaryCredential};
use s3_wire::xml::Writer;

use crate::attributes::{Attributes, SessionContext};
use crate::call::{Attempt, Call, Subject};
use crate::error::{CallError, Result};
use crate::response::write_time;

/// The minimum duration of an STS session.
pub(crate) const SECONDS_MIN: u32 = 900;

/// The default duration of a role session, and the maximum for a chained role session.
const ROLE_SECONDS: u32 = 3600;

/// The default and the maximum duration of a user's session.
const USER_SECONDS: u32 = 43_200;
const USER_SECONDS_MAX: u32 = 129_600;

/// The longest duration that MinIO accepts. A session without a role is shortened to the limits of GetSessionToken.
const MINIO_SECONDS_MAX: u32 = 365 * 86_400;

/// The maximum duration of a root user's session, which is also the default.
const ROOT_SECONDS_MAX: u32 = 3600;

/// The upper limit of `MinimumSessionTokenSize`, in bytes.
const TOKEN_SIZE_MIN_MAX: usize = 4096;

/// Handles GetCallerIdentity, which no policy can deny.
pub(crate) async fn get_caller_identity(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let principal = &call.caller.principal;
    document.text("Arn", principal.caller_arn().unwrap_or_default());
    document.text("UserId", principal.user_id());
    document.text("Account", &call.account());
    Ok(())
}

/// Handles GetSessionToken, which requires long-term credentials.
pub(crate) async fn get_session_token(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    refuse_second_factor(call)?;
    let known = call.known.as_ref().ok_or_else(CallError::unsigned)?;
    if known.is_temporary() {
        return Err(CallError::denied("Cannot call GetSessionToken with session credentials"));
    }
    let (usual, longest) =
        if known.principal.is_root() { (ROOT_SECONDS_MAX, ROOT_SECONDS_MAX) } else { (USER_SECONDS, USER_SECONDS_MAX) };
    let asked = call.parameters.number("DurationSeconds")?;
    let seconds = check_duration(asked.unwrap_or(usual), USER_SECONDS_MAX)?.min(longest);
    let request = SessionRequest::own(known, Duration::from_secs(seconds.into()));
    let request = SessionRequest { token_size_min: token_size_min(call)?, ..request };
    let credential = call.directory().begin_session(request).await?;
    write_credential(call, document, &credential);
    document.value("SessionTokenSize", credential.token.len());
    Ok(())
}

/// Handles AssumeRole. The role's trust policy must allow the caller. A caller from another account also needs
/// permission from its own policies.
pub(crate) async fn assume_role(call: &Attempt<'_>, document: &mut Writer) -> Result<()> {
    refuse_second_factor(call)?;
    call.parameters.refuse(&["ProvidedContexts"])?;
    let parameters = &call.parameters;
    let Some(arn) = role_arn(call) else {
        return assume_own_identity(&call.permit(Action::GetSessionToken, Subject::Oneself).await?, document).await;
    };
    let session_name = session_name(call)?;
    let known = call.known.as_ref().ok_or_else(CallError::unsigned)?;
    if call.caller.principal.is_root() {
        return Err(CallError::denied("Roles may not be assumed by root accounts."));
    }
    // Federated users may not assume roles: the role session could outlive the certificate, token or login that
    // authenticated the caller.
    if call.caller.principal.is_federated_user() {
        return Err(CallError::denied(
            "Roles may not be assumed by sessions from certificate, OIDC claim or LDAP logins.",
        ));
    }
    // The session of the role would not inherit the restriction.
    if known.is_restricted() && !call.caller.principal.is_assumed_role() {
        return Err(CallError::denied(
            "Roles may not be assumed with a user's key or session that has its own policy.",
        ));
    }
    let user_session = known.is_temporary() && !call.caller.principal.is_assumed_role();
    let (account, role) = call.find_role(Action::AssumeRole, arn).await?;
    let attributes = Attributes::requested(parameters)?.inherit(known)?;
    attributes.check()?;
    let check = |action| check_trust(call, action, &account, &role, &attributes);
    let call = &call.permit_role(attributes.actions(Action::AssumeRole), check)?;
    let chained = known.is_temporary() && !user_session;
    let longest = if chained { ROLE_SECONDS } else { role.session_seconds_max };
    let seconds = check_duration(parameters.number("DurationSeconds")?.unwrap_or(ROLE_SECONDS), longest)?;
    let subject = SessionSubject::Role { account, name: role.name.clone(), session_name: session_name.clone() };
    let request = SessionRequest {
        policy: parameters.owned("Policy"),
        policy_arns: parameters.session_policy_arns()?,
        tags: attributes.tags,
        transitive: attributes.transitive,
        source_identity: attributes.source_identity.clone(),
        token_size_min: token_size_min(call)?,
        ..SessionRequest::derived(known, subject, Duration::from_secs(seconds.into()))
    };
    let credential = call.directory().begin_session(request).await?;
    write_credential(call, document, &credential);
    write_role_user(document, &role, &session_name);
    if let Some(identity) = &attributes.source_identity {
        document.text("SourceIdentity", identity);
    }
    document.value("SessionTokenSize", credential.token.len());
    Ok(())
}

/// Returns the parameter `RoleArn`, unless it is missing or a placeholder. MinIO has no roles, so its clients pass any
/// text that their SDK accepts. A mistyped ARN of a role is no placeholder, and fails later.
pub(crate) fn role_arn<'a>(call: &'a Attempt<'_>) -> Option<&'a str> {
    let names_role = |arn: &&str| (arn.contains(":iam:") || arn.contains("role/")) && !arn.starts_with("arn:minio:");
    call.parameters.optional("RoleArn").filter(names_role)
}

/// Handles AssumeRole without a role, as in MinIO. The session has the permissions of the caller that its session
/// policies also allow.
async fn assume_own_identity(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    parameters.refuse(&["Tags", "TransitiveTagKeys", "SourceIdentity", "ExternalId"])?;
    let known = call.known.as_ref().ok_or_else(CallError::unsigned)?;
    if known.is_temporary() {
        return Err(CallError::denied("Session credentials can call AssumeRole only with the ARN of a role"));
    }
    let asked = parameters.number("DurationSeconds")?.unwrap_or(ROLE_SECONDS);
    let (policy, policy_arns) = (parameters.owned("Policy"), parameters.session_policy_arns()?);
    let is_whole_root = known.principal.is_root() && policy.is_none() && policy_arns.is_empty();
    let longest = if is_whole_root { ROOT_SECONDS_MAX } else { USER_SECONDS_MAX };
    let seconds = check_duration(asked, MINIO_SECONDS_MAX)?.min(longest);
    let request = SessionRequest {
        policy,
        policy_arns,
        token_size_min: token_size_min(call)?,
        ..SessionRequest::own(known, Duration::from_secs(seconds.into()))
    };
    let credential = call.directory().begin_session(request).await?;
    write_credential(call, document, &credential);
    document.value("SessionTokenSize", credential.token.len());
    Ok(())
}

/// Parses the `MinimumSessionTokenSize` parameter.
pub(crate) fn token_size_min(call: &Call<'_>) -> Result<usize> {
    let size = call.parameters.number("MinimumSessionTokenSize")?.unwrap_or(0);
    let size = usize::try_from(size).ok().filter(|size| *size <= TOKEN_SIZE_MIN_MAX);
    size.ok_or_else(|| CallError::validation("MinimumSessionTokenSize must not exceed 4096"))
}

/// Rejects MFA parameters, because there are no MFA devices to verify a code against.
fn refuse_second_factor(call: &Attempt<'_>) -> Result<()> {
    let named = ["SerialNumber", "TokenCode"].iter().any(|name| call.parameters.optional(name).is_some());
    if named {
        Err(CallError::denied("MultiFactorAuthentication failed: this server does not support MFA"))
    } else {
        Ok(())
    }
}

/// Evaluates the role's trust policy together with the caller's policies.
fn check_trust(
    call: &Attempt<'_>,
    action: Action,
    account: &str,
    role: &Role,
    attributes: &Attributes,
) -> Result<Permit> {
    let trust = Policy::of_role(&role.trust).map_err(identity::Error::from)?;
    let own = &call.caller.account;
    // If the role belongs to another account, the account ID stands in for the owner's canonical ID. It only has to
    // differ from the caller's.
    let owner = if own.account_id() == account { own.canonical_id() } else { account };
    let context = SessionContext { call: call.context(&role.tags), attributes };
    let principal = &call.caller.principal;
    let request = AccessRequest { principal, action, resource: Resource::Arn(&role.arn), context: &context };
    let permit = authorize(&request.into(), &call.caller.policies(), Some(&ResourcePolicies::of_role(owner, &trust)));
    permit.map_err(|_| call.denied(action, &role.arn, ""))
}

pub(crate) fn session_name(call: &Attempt<'_>) -> Result<String> {
    let name = call.parameters.required("RoleSessionName")?;
    check_name("RoleSessionName", name)?;
    Ok(name.to_owned())
}

/// Validates a session name or source identity.
pub(crate) fn check_name(parameter: &str, name: &str) -> Result<()> {
    let characters = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte));
    if (2..=64).contains(&name.len()) && characters {
        return Ok(());
    }
    Err(CallError::validation(format!(
        "1 validation error detected: Value '{name}' at '{parameter}' failed to satisfy constraint: Member must satisfy \
         regular expression pattern: [\\w+=,.@-]* and have a length of 2 to 64"
    )))
}

/// Checks that a session duration is between the minimum and `longest`.
pub(crate) fn check_duration(seconds: u32, longest: u32) -> Result<u32> {
    if (SECONDS_MIN..=longest).contains(&seconds) {
        return Ok(seconds);
    }
    Err(CallError::validation(format!(
        "The requested DurationSeconds must be between {SECONDS_MIN} and {longest}, the maximum session duration."
    )))
}

/// Writes new credentials. The audit event gets their key ID, which links the session's requests to this call.
pub(crate) fn write_credential(call: &Call<'_>, document: &mut Writer, credential: &TemporaryCredential) {
    call.trail.value("accessKey", &credential.access_key);
    document.open("Credentials");
    document.text("AccessKeyId", &credential.access_key);
    document.text("SecretAccessKey", &credential.secret_key);
    document.text("SessionToken", &credential.token);
    write_time(document, "Expiration", credential.expires);
    document.close();
}

pub(crate) fn write_role_user(document: &mut Writer, role: &Role, session_name: &str) {
    let account = role.arn.split(':').nth(4).unwrap_or_default();
    document.open("AssumedRoleUser");
    document.value("AssumedRoleId", format_args!("{}:{session_name}", role.id));
    document.value("Arn", format_args!("arn:aws:sts::{account}:assumed-role/{}/{session_name}", role.name));
    document.close();
}
