//! Looks up, renames and drops tables and views.

use iam::Action;
use iceberg::{Identifier, Kind, Metadata};
use serde::Deserialize;

use super::{GuardedAttempt, Request, namespace};
use crate::attempt::Attempt;
use crate::caller::Resource;
use crate::error::{Error, Result};
use crate::name::{dotted, entry_key, title};
use crate::record::Entry;
use crate::reply::Reply;
use crate::{claim, location, metadata_file, purge};

#[derive(Deserialize)]
struct Renaming {
    source: Identifier,
    destination: Identifier,
}

/// Checks that the namespace of `identifier` exists, and returns the table or view that has the name.
pub(super) async fn occupant(attempt: &mut Attempt<'_>, identifier: &Identifier) -> Result<Option<(Kind, Entry)>> {
    namespace::require(attempt, &identifier.namespace).await?;
    for kind in [Kind::Table, Kind::View] {
        if let Some(entry) = attempt.read(&entry_key(kind, identifier)?).await? {
            return Ok(Some((kind, entry)));
        }
    }
    Ok(None)
}

pub(super) async fn exists(request: &Request<'_>, guarded: &mut GuardedAttempt<'_, '_>, kind: Kind) -> Result<Reply> {
    guarded.authorize_entry(request, (kind, &request.route.target), &[Action::GetTable]).await.map(|_| Reply::EMPTY)
}

pub(super) async fn rename(request: &Request<'_>, guarded: &mut GuardedAttempt<'_, '_>, kind: Kind) -> Result<Reply> {
    let body = request.small_body(guarded.memory())?;
    let Renaming { source, destination } = &body.value;
    let (mut entry, permit) = guarded.authorize_entry(request, (kind, source), &[Action::RenameTable]).await?;
    let attempt = guarded.open(&permit);
    entry.commit.time = attempt.env.clock.now().0;
    request.authorize(&[Action::RenameTable], &Resource::of_entry(destination, Some(&entry.uuid)))?;
    if let Some((other, _)) = occupant(attempt, destination).await? {
        let (from, to, other) = (dotted(source), dotted(destination), title(other));
        return Err(Error::AlreadyExists(format!("Cannot rename {from} to {to}. {other} already exists")));
    }
    let folder = attempt.names.folder(&entry.location)?;
    if claim::is_owner(attempt, &folder, source).await? {
        claim::assign(attempt, &folder, destination, &entry.uuid)?;
    }
    attempt.change.deletes.push(entry_key(kind, source)?);
    attempt.write(entry_key(kind, destination)?, &entry)?;
    Ok(Reply::EMPTY)
}

pub(super) async fn drop(request: &Request<'_>, guarded: &mut GuardedAttempt<'_, '_>, kind: Kind) -> Result<Reply> {
    let identifier = &request.route.target;
    let is_purge_requested = request.route.chooses("purgeRequested", ["false", "true"])?;
    let (entry, permit) = guarded.authorize_entry(request, (kind, identifier), &[Action::DeleteTable]).await?;
    let attempt = guarded.open(&permit);
    let folder = attempt.names.folder(&entry.location)?;
    let is_owner = claim::is_owner(attempt, &folder, identifier).await?;
    // Clients cannot request the purge of a view. A registered view may share its folder with other objects.
    let wants_purge = is_purge_requested || (kind == Kind::View && location::is_generated(&folder));
    let is_denied = wants_purge && purge::is_denied(attempt, request.call.caller, &folder).await?;
    if is_denied && is_purge_requested {
        return Err(Error::Forbidden(format!(
            "Cannot purge {}, because a policy denies s3:DeleteObject on a file. It can be dropped without a purge",
            dotted(identifier)
        )));
    }
    if wants_purge && !is_denied && is_owner && allows_deletion(attempt, kind, &entry).await? {
        purge::start(attempt, &folder)?;
    } else if is_purge_requested {
        let reason =
            if is_owner { "gc.enabled is false or its metadata is unreadable" } else { "its claim is missing" };
        let name = dotted(identifier);
        return Err(Error::Invalid(format!(
            "Cannot purge {name}, because {reason}. It can be dropped without a purge"
        )));
    } else if is_owner {
        claim::abandon(attempt, &folder, identifier, &entry.uuid).await?;
    }
    attempt.change.deletes.push(entry_key(kind, identifier)?);
    Ok(Reply::EMPTY)
}

/// Returns whether the metadata is readable and enables garbage collection. If not, its files may be shared.
pub(crate) async fn allows_deletion(attempt: &Attempt<'_>, kind: Kind, entry: &Entry) -> Result<bool> {
    let json = match metadata_file::read_current(attempt, entry).await {
        Err(Error::Invalid(_)) => return Ok(false),
        json => json?,
    };
    let metadata = attempt.memory.parse(json, move |json| Ok(Metadata::parse(kind, json)?)).await?;
    Ok(metadata.value.allows_deletion())
}
