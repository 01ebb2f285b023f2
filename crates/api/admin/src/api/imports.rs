//! Import of identities from another object store.

use admin_wire::imports::{Identity, IdentityImport, Imported, Presence};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use iam::{Action, AdminRule, SecretKey};
use identity::minio::{Intent, Resolver};
use identity::{Error, ForeignIdentity, PolicyText, Status};

use super::{AdminState, ApiResult, Sent};
use crate::permission::Caller;
use crate::refused::Refused;

/// Imports a policy, group, user or access key from another object store, unless its name exists, or was deleted
/// after an earlier import.
#[utoipa::path(
    post,
    path = request::import_identity::PATH,
    tag = "accounts",
    request_body = IdentityImport,
    responses((status = 200, body = Imported))
)]
pub(crate) async fn import_identity(
    State(state): State<AdminState>,
    caller: Caller,
    Sent(IdentityImport { name, identity, dry_run, restore }): Sent<IdentityImport>,
) -> ApiResult<Imported> {
    let status = |disabled| if disabled { Status::Disabled } else { Status::Enabled };
    let identity = match identity {
        Identity::Policy { document, minio: false } => ForeignIdentity::Policy(PolicyText::amazon(document)),
        Identity::Policy { document, minio: true } => ForeignIdentity::Policy(PolicyText::minio(document)),
        Identity::Group { policies, disabled } => ForeignIdentity::Group(policies, status(disabled)),
        Identity::User { policies, groups, boundary, disabled } => {
            ForeignIdentity::User { policies, groups, boundary, status: status(disabled) }
        }
        Identity::Key { user, secret_key, active, expires, policy, name: display_name, description } => {
            caller.known.check_new_key(expires.map(env::UnixMillis))?;
            let policy = policy.map(PolicyText::minio);
            let secret_key =
                SecretKey::parse_passphrase(&secret_key).map_err(|error| Refused::invalid(format!("the {error}")))?;
            ForeignIdentity::Key { user, secret_key, active, expires, policy, display_name, description }
        }
    };
    let targets =
        Resolver::new(state.directory.clone()).targets(Intent::Import(name.clone(), identity.clone())).await?;
    let synonyms = &synonyms(&name, &identity);
    caller.authorize(AdminRule { synonyms, ..Action::AdminImportIAM.into() }, &targets)?;
    let kind = match identity {
        ForeignIdentity::Policy(_) => "policy",
        ForeignIdentity::Group(..) => "group",
        ForeignIdentity::User { .. } => "user",
        ForeignIdentity::Key { .. } => "key",
    };
    let records = state.store.buckets();
    let is_recorded = records.was_identity_imported(kind, &name).await?;
    let may_create = restore || !is_recorded;
    let compared = match dry_run || !may_create {
        true => state.directory.compare_foreign(name.clone(), identity).await,
        false => state.directory.import(name.clone(), identity).await,
    };
    let found = match compared {
        Ok(None) if !may_create => {
            return Err(Refused::invalid(format!(
                "the {kind} was deleted after an earlier import: `import --allow-changed-target` restores it"
            )));
        }
        Ok(None) => Presence::Missing,
        Ok(Some(true)) => Presence::Same,
        Ok(Some(false)) => Presence::Different,
        Err(error @ (Error::MalformedPolicy(_) | Error::NoSuchEntity { .. })) => {
            return Err(Refused::invalid(error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    if !dry_run && !is_recorded && found != Presence::Different {
        records.record_identity_import(kind, &name).await?;
    }
    Ok(Json(Imported { found }))
}

/// Returns the admin actions with which MinIO's protocol creates the same identity.
fn synonyms(name: &str, identity: &ForeignIdentity) -> Vec<Action> {
    let mut actions = match identity {
        ForeignIdentity::Policy(_) => vec![Action::AdminCreatePolicy],
        ForeignIdentity::Group(..) => vec![Action::AdminAddUserToGroup],
        ForeignIdentity::User { groups, .. } if groups.is_empty() => vec![Action::AdminCreateUser],
        ForeignIdentity::User { .. } => vec![Action::AdminCreateUser, Action::AdminAddUserToGroup],
        ForeignIdentity::Key { user: Some(user), .. } if user.eq_ignore_ascii_case(name) => {
            vec![Action::AdminCreateUser]
        }
        ForeignIdentity::Key { .. } => vec![Action::AdminCreateServiceAccount],
    };
    if let ForeignIdentity::Group(policies, _) | ForeignIdentity::User { policies, .. } = identity
        && !policies.is_empty()
    {
        actions.extend([Action::AdminAttachUserOrGroupPolicy, Action::AdminUpdatePolicyAssociation]);
    }
    actions
}
