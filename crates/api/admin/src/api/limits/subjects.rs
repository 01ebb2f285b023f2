//! Looks up the access keys, accounts and buckets that rate limits name.

use admission::{Scope, Subject};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use iam::Account;
use identity::AccountEntry;

use crate::api::AdminState;
use crate::refused::Refused;

/// The number of concurrent lookups. They share their round trips to the leader.
const BATCH_SIZE: usize = 32;

/// An existing subject. Only an access key has an account and a user.
#[derive(Default)]
pub(super) struct Found {
    pub(super) account: Option<String>,
    pub(super) user: Option<String>,
}

pub(super) async fn find(state: &AdminState, subject: &Subject) -> Result<Option<Found>, Refused> {
    Ok(find_all(state, vec![subject.clone()]).await?.pop().flatten())
}

/// Returns one result for each subject. The future is boxed so that it is compiled only once.
pub(super) fn find_all(
    state: &AdminState,
    subjects: Vec<Subject>,
) -> BoxFuture<'_, Result<Vec<Option<Found>>, Refused>> {
    async move {
        let (accounts, mut all) = (state.directory.accounts().list().await?, Vec::new());
        for batch in subjects.chunks(BATCH_SIZE) {
            for found in join_all(batch.iter().map(|subject| look_up(state, &accounts, subject))).await {
                all.push(found?);
            }
        }
        Ok(all)
    }
    .boxed()
}

async fn look_up(state: &AdminState, accounts: &[AccountEntry], subject: &Subject) -> Result<Option<Found>, Refused> {
    let name = subject.name.as_str();
    match subject.scope {
        Scope::Key if name == state.directory.root_key().as_str() => {
            Ok(Some(Found { account: Some(Account::root().display_name().to_owned()), user: None }))
        }
        Scope::Key => match state.directory.users().find_key_holder(name.to_owned()).await {
            Ok(holder) => {
                let entry = accounts.iter().find(|entry| entry.account.account_id() == holder.account);
                Ok(Some(Found { account: entry.map(|it| it.account.display_name().to_owned()), user: holder.user }))
            }
            Err(identity::Error::NoSuchEntity { .. } | identity::Error::Validation(_)) => Ok(None),
            Err(error) => Err(error.into()),
        },
        Scope::Account => Ok(accounts.iter().any(|entry| entry.account.display_name() == name).then(Found::default)),
        Scope::Bucket => match state.store.buckets().find(name).await {
            // Requests to a snapshot count for its bucket, so a limit under the snapshot's name would have no effect.
            Ok(bucket) => Ok((bucket.plain_name() == name).then(Found::default)),
            Err(store::Error::NoSuchBucket) => Ok(None),
            Err(error) => Err(error.into()),
        },
    }
}
