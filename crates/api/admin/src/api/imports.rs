//! Import of identities from another object store.

use admin_wire::imports::{Identity, IdentityImport, Imported, Presence, Revoked, SourceIdentities};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use iam::{Action, AdminRule, SecretKey};
use identity::minio::{Attachment, Intent, Resolver};
use identity::{Copied, Dependencies, Error, ForeignIdentity, HolderKind, PolicyText, Status};
use serde::{Deserialize, Serialize};

use super::{AdminState, ApiResult, Sent};
use crate::permission::Caller;
use crate::refused::Refused;

/// The import record of an identity that follows its source (`docs/formats/cluster-documents.md`).
#[derive(PartialEq, Serialize, Deserialize)]
struct Origin {
    source: String,
    name: String,
    copied: Copied,
}

/// Imports a policy, group, user or access key from another object store, unless its name exists, or was deleted
/// after an earlier import. An identity from the same source receives the changes that were made there since.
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
    Sent(sent): Sent<IdentityImport>,
) -> ApiResult<Imported> {
    let IdentityImport { name, identity, dry_run, restore, source, lacks_dependency } = sent;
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
    let synonyms = &synonyms(&name, &identity);
    authorize(&state, &caller, synonyms, vec![Intent::Import(name.clone(), identity.clone())]).await?;
    let kind = match identity {
        ForeignIdentity::Policy(_) => "policy",
        ForeignIdentity::Group(..) => "group",
        ForeignIdentity::User { .. } => "user",
        ForeignIdentity::Key { .. } => "key",
    };
    let record = state.store.buckets().identity_import(kind, &name).await?;
    let origin = record.as_deref().and_then(|record| serde_json::from_slice::<Origin>(record).ok());
    let may_create = restore || record.is_none();
    let compared = match dry_run || lacks_dependency || !may_create {
        true => state.directory.compare_foreign(name.clone(), identity.clone()).await,
        false => state.directory.import(name.clone(), identity.clone()).await,
    };
    let mut found = presence(compared.map_err(refusal)?);
    if found == Presence::Missing && !may_create {
        return Err(Refused::invalid(format!(
            "the {kind} was deleted after an earlier import: `import --allow-changed-target` restores it"
        )));
    }
    let is_foreign = origin.as_ref().is_some_and(|origin| Some(&origin.source) != source.as_ref());
    let mut changed = false;
    let copied = match (found.clone(), &origin) {
        _ if dry_run || found == Presence::Missing && lacks_dependency => return Ok(Json(Imported { found, changed })),
        (Presence::Different, Some(Origin { copied: base, .. })) if !is_foreign => {
            authorize(&state, &caller, synonyms, changes(&state, &name, &identity, base).await?).await?;
            let dependencies = if lacks_dependency { Dependencies::Lacking } else { Dependencies::Imported };
            let copied = state.directory.import_changes(name.clone(), identity.clone(), base.clone(), dependencies);
            let copied = copied.await.map_err(refusal)?;
            changed = copied != *base;
            found = presence(state.directory.compare_foreign(name.clone(), identity).await?);
            Some(copied)
        }
        (Presence::Different, None)
            if record.is_none()
                && source.is_some()
                && kind != "policy"
                && state.store.buckets().has_unrecorded_import().await? =>
        {
            let copied = state.directory.copied(name.clone(), identity.clone()).await?;
            let Some(base) = copied.map(Copied::unrestricted) else { return Ok(Json(Imported { found, changed })) };
            authorize(&state, &caller, synonyms, changes(&state, &name, &identity, &base).await?).await?;
            let copied = state.directory.import_changes(name.clone(), identity.clone(), base, Dependencies::Lacking);
            let is_enabled = copied.await.map_err(refusal)?.enabled;
            found = presence(state.directory.compare_foreign(name.clone(), identity.clone()).await?);
            changed = found == Presence::Same || !is_enabled;
            // An identity that still differs may be unrelated, and must not follow the source's grants.
            state.directory.copied(name.clone(), identity).await?.filter(|_| found == Presence::Same)
        }
        (Presence::Different, _) => return Ok(Json(Imported { found, changed })),
        (Presence::Same, _) if is_foreign => return Ok(Json(Imported { found, changed })),
        _ => state.directory.copied(name.clone(), identity).await?,
    };
    let next = source.zip(copied).map(|(source, copied)| Origin { source, name: name.clone(), copied });
    if record.is_none() || next != origin {
        write_record(&state, kind, &name, next).await?;
    }
    Ok(Json(Imported { found, changed }))
}

/// Disables the users and access keys that were imported from a migration source, and that it no longer has.
#[utoipa::path(
    post,
    path = request::revoke_imported::PATH,
    tag = "accounts",
    request_body = SourceIdentities,
    responses((status = 200, body = Revoked))
)]
pub(crate) async fn revoke_imported(
    State(state): State<AdminState>,
    caller: Caller,
    Sent(SourceIdentities { source, users, keys }): Sent<SourceIdentities>,
) -> ApiResult<Revoked> {
    let mut revoked = Revoked::default();
    for (kind, present, names) in [("user", users, &mut revoked.users), ("key", keys, &mut revoked.keys)] {
        let records = state.store.buckets().identity_imports(kind).await?;
        let origins = records.iter().filter_map(|record| serde_json::from_slice::<Origin>(record).ok());
        for Origin { name, copied, .. } in origins.filter(|it| it.source == source && !present.contains(&it.name)) {
            let was_enabled = if kind == "user" {
                let intent = Intent::User(&[Action::UpdateUser], Some(name.clone()));
                authorize(&state, &caller, &[Action::AdminDisableUser], vec![intent]).await?;
                state.directory.revoke_imported_user(name.clone(), copied).await?
            } else {
                authorize(&state, &caller, &[], key_changes(&state, &name).await?).await?;
                state.directory.revoke_imported_key(name.clone(), copied).await?
            };
            // A later identity of this name in the source is another one, and must not enable this one.
            write_record(&state, kind, &name, None).await?;
            names.extend(was_enabled.then_some(name));
        }
    }
    Ok(Json(revoked))
}

async fn authorize(
    state: &AdminState,
    caller: &Caller,
    synonyms: &[Action],
    intents: Vec<Intent>,
) -> Result<(), Refused> {
    let resolver = Resolver::new(state.directory.clone());
    let mut targets = Vec::new();
    for intent in intents {
        targets.extend(resolver.targets(intent).await?);
    }
    caller.authorize(AdminRule { synonyms, ..Action::AdminImportIAM.into() }, &targets).map(drop)
}

/// Returns the operations that a change of an existing identity adds to those of its creation.
async fn changes(
    state: &AdminState,
    name: &str,
    next: &ForeignIdentity,
    base: &Copied,
) -> Result<Vec<Intent>, Refused> {
    let attach = |kind, policies| Intent::Attach((kind, name.to_owned()), Attachment::Replace, policies);
    Ok(match next.clone() {
        ForeignIdentity::Policy(_) => vec![Intent::PutPolicy(name.to_owned())],
        ForeignIdentity::Group(policies, _) => {
            vec![Intent::Group(Action::UpdateGroup, name.to_owned()), attach(HolderKind::Group, policies)]
        }
        ForeignIdentity::User { policies, groups, .. } => {
            let own = [Intent::User(&[Action::UpdateUser], Some(name.to_owned())), attach(HolderKind::User, policies)];
            let left = base.groups.difference(&groups);
            left.map(|group| Intent::Group(Action::RemoveUserFromGroup, group.clone())).chain(own).collect()
        }
        ForeignIdentity::Key { .. } => key_changes(state, name).await?,
    })
}

async fn key_changes(state: &AdminState, id: &str) -> Result<Vec<Intent>, Refused> {
    match state.directory.users().find_key_holder(id.to_owned()).await {
        Err(Error::NoSuchEntity { .. }) => Ok(Vec::new()),
        holder => Ok(vec![Intent::User(&[Action::UpdateAccessKey], holder?.user)]),
    }
}

async fn write_record(state: &AdminState, kind: &str, name: &str, origin: Option<Origin>) -> Result<(), Refused> {
    let encode = |origin: Origin| serde_json::to_vec(&origin).expect("a record consists of strings and numbers");
    Ok(state.store.buckets().record_identity_import(kind, name, origin.map_or_else(|| b"{}".to_vec(), encode)).await?)
}

fn presence(is_same: Option<bool>) -> Presence {
    is_same.map_or(Presence::Missing, |is_same| if is_same { Presence::Same } else { Presence::Different })
}

fn refusal(error: Error) -> Refused {
    match error {
        Error::MalformedPolicy(_) | Error::NoSuchEntity { .. } => Refused::invalid(error.to_string()),
        error => error.into(),
    }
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
