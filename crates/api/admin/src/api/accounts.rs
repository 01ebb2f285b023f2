//! Accounts as operators make and remove them.

use admin_wire::accounts::{Account, Accounts, ChangedAccount, CreatedAccount, NewAccount};
use admin_wire::refusal::Code;
use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use identity::AccountEntry;

use super::{AdminState, Answer, Sent};
use crate::refused::Refused;

/// All accounts with their ids.
#[utoipa::path(get, path = "/admin/v2/accounts", tag = "accounts", responses((status = 200, body = Accounts)))]
pub(crate) async fn list_accounts(State(state): State<AdminState>) -> Answer<Accounts> {
    let accounts = state.directory.accounts().list().await?;
    Ok(Json(Accounts { accounts: accounts.iter().map(describe).collect() }))
}

/// Makes an account.
///
/// The answer has the secret key of its root user, which nobody can ask for again.
#[utoipa::path(
    post,
    path = "/admin/v2/accounts",
    tag = "accounts",
    request_body = NewAccount,
    responses((status = 200, body = CreatedAccount))
)]
pub(crate) async fn create_account(
    State(state): State<AdminState>,
    Sent(new): Sent<NewAccount>,
) -> Answer<CreatedAccount> {
    let created = state.directory.accounts().create(new.name, new.email, None).await?;
    Ok(Json(CreatedAccount {
        access_key: created.access_key,
        account: describe(&created.entry),
        secret_key: created.secret_key,
    }))
}

/// Removes an account that owns no bucket and has no users, groups, roles or policies any more.
#[utoipa::path(
    delete,
    path = "/admin/v2/accounts/{name}",
    tag = "accounts",
    params(("name" = String, Path, description = "Its name")),
    responses((status = 200, body = ChangedAccount))
)]
pub(crate) async fn remove_account(
    State(state): State<AdminState>,
    Path(name): Path<String>,
) -> Answer<ChangedAccount> {
    let accounts = state.directory.accounts().list().await?;
    if let Some(found) = accounts.iter().find(|entry| entry.account.display_name() == name)
        && let Some(bucket) = owned_bucket(&state, found.account.canonical_id()).await?
    {
        let message = format!("it owns buckets, {bucket} for one: delete them first");
        return Err(Refused::new(StatusCode::CONFLICT, Code::Conflict, message));
    }
    state.directory.accounts().delete(name.clone()).await?;
    Ok(Json(ChangedAccount { account: name }))
}

/// The name of some bucket that the account with this canonical id owns, or of a deleted one that has left snapshots.
async fn owned_bucket(state: &AdminState, owner: &str) -> store::Result<Option<String>> {
    for prefix in ["", store::bucket::deleted::PREFIX] {
        let owner = owner.to_owned();
        if let Some(own) =
            state.store.buckets().list_where(move |bucket| bucket.owner == owner, prefix, None, 1).await?.pop()
        {
            return Ok(Some(own.name));
        }
    }
    Ok(None)
}

fn describe(entry: &AccountEntry) -> Account {
    let AccountEntry { account, email, created } = entry;
    Account {
        account_id: account.account_id().to_owned(),
        canonical_id: account.canonical_id().to_owned(),
        created: created.0,
        email: email.clone(),
        name: account.display_name().to_owned(),
    }
}
