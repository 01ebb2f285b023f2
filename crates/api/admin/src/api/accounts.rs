//! Routes that list, create and remove accounts.

use admin_wire::accounts::{Account, Accounts, ChangedAccount, CreatedAccount, NewAccount};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use identity::{AccountEntry, KeyHolder};

use super::{AdminState, ApiResult, Sent};
use crate::permission::Caller;
use crate::refused::Refused;

/// Lists all accounts with their ids.
#[utoipa::path(get, path = request::list_accounts::PATH, tag = "accounts", responses((status = 200, body = Accounts)))]
pub(crate) async fn list_accounts(State(state): State<AdminState>) -> ApiResult<Accounts> {
    let accounts = state.directory.accounts().list().await?;
    Ok(Json(Accounts { accounts: accounts.iter().map(describe).collect() }))
}

/// Creates an account.
///
/// The response contains the secret key of the account's root user, which cannot be retrieved again.
#[utoipa::path(
    post,
    path = request::create_account::PATH,
    tag = "accounts",
    request_body = NewAccount,
    responses((status = 200, body = CreatedAccount))
)]
pub(crate) async fn create_account(
    State(state): State<AdminState>,
    caller: Caller,
    Sent(new): Sent<NewAccount>,
) -> ApiResult<CreatedAccount> {
    caller.known.check_new_key(None)?;
    let created = state.directory.accounts().create(new.name, new.email, None).await?;
    Ok(Json(CreatedAccount {
        access_key: created.access_key,
        account: describe(&created.entry),
        secret_key: created.secret_key,
    }))
}

/// Creates an access key for the root user of an account, such as one that a backup without secrets has restored.
///
/// The response contains the secret key, which cannot be retrieved again. The other keys stay valid.
#[utoipa::path(
    post,
    path = request::create_account_key::PATH,
    tag = "accounts",
    params(("name" = String, Path, description = "The account name")),
    responses((status = 200, body = CreatedAccount))
)]
pub(crate) async fn create_account_key(
    State(state): State<AdminState>,
    Path(name): Path<String>,
) -> ApiResult<CreatedAccount> {
    let found = state.directory.accounts().list().await?.into_iter().find(|it| it.account.display_name() == name);
    let found = found.ok_or(identity::Error::NoSuchEntity { what: "account", name })?;
    let holder = KeyHolder { account: found.account.account_id().to_owned(), user: None };
    let key = state.directory.users().create_access_key(holder, None).await?;
    Ok(Json(CreatedAccount { access_key: key.entry.id, account: describe(&found), secret_key: key.secret_key }))
}

/// Removes an account. The account must own no buckets and have no users, groups, roles or policies.
#[utoipa::path(
    delete,
    path = request::remove_account::PATH,
    tag = "accounts",
    params(("name" = String, Path, description = "The account name")),
    responses((status = 200, body = ChangedAccount))
)]
pub(crate) async fn remove_account(
    State(state): State<AdminState>,
    Path(name): Path<String>,
) -> ApiResult<ChangedAccount> {
    let accounts = state.directory.accounts().list().await?;
    if let Some(found) = accounts.iter().find(|entry| entry.account.display_name() == name)
        && let Some(bucket) = owned_bucket(&state, found.account.canonical_id()).await?
    {
        let message = format!("the account still owns buckets, such as {bucket}: delete them first");
        return Err(Refused::new(StatusCode::CONFLICT, Code::Conflict, message));
    }
    state.directory.accounts().delete(name.clone()).await?;
    Ok(Json(ChangedAccount { account: name }))
}

/// Returns the name of any bucket that the account with this canonical id owns, including a deleted bucket that still
/// has snapshots.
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
