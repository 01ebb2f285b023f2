//! Applies the rate limits of a plan. All rates of one subject are one entry.

use admission::{Rates, Scope, Subject, stored};
use identity::{Begun, Directory, ProvisionState};
use store::Store;

use crate::error::Result;
use crate::notes::Notes;
use crate::once::{Attempt, Found, Place, Start, give};

/// The names of the scopes in files and in entries.
pub(crate) const SCOPES: [(&str, Scope); 3] =
    [("key", Scope::Key), ("account", Scope::Account), ("bucket", Scope::Bucket)];

/// The rate limits that a provisioning file declares for one subject. There is at least one rate.
#[derive(Clone, Debug)]
pub(crate) struct PlannedLimit {
    /// Messages name the line instead of the subject, which could be a secret key that was entered by mistake.
    pub(crate) line: usize,
    pub(crate) subject: Subject,
    pub(crate) rates: Rates,
}

impl PlannedLimit {
    fn note_name(&self) -> String {
        ProvisionState::document_name(&entry(&self.subject))
    }
}

/// Returns the name of the entry that holds the limits of `subject`.
pub(crate) fn entry(subject: &Subject) -> String {
    let (scope, _) = SCOPES.into_iter().find(|(_, scope)| *scope == subject.scope).expect("all scopes are listed");
    format!("limit {scope} {}", subject.name)
}

/// Returns the value of an entry, or `None` if the subject has no limits.
pub(crate) fn value(rates: &Rates) -> Option<String> {
    let text = serde_json::to_string(rates).expect("measures are string keys");
    (!rates.is_empty()).then(|| ProvisionState::digest(&text))
}

pub(crate) struct Limits<'a> {
    pub(crate) notes: Notes<'a>,
    pub(crate) store: &'a Store,
    pub(crate) directory: &'a Directory,
}

impl Limits<'_> {
    /// Applies `limit` in the server start `me`. Returns a warning if it was skipped.
    pub(crate) async fn apply(&self, me: &Start, limit: &PlannedLimit) -> Result<Option<String>> {
        let reason = give(self, me, limit, &value(&limit.rates).unwrap_or_default()).await?;
        Ok(reason.map(|reason| format!("the rate limit on line {} of the plan was not set: {reason}", limit.line)))
    }

    pub(crate) async fn exists(&self, Subject { scope, name }: &Subject) -> Result<bool> {
        match scope {
            Scope::Key if name == self.directory.root_key().as_str() => Ok(true),
            Scope::Key => match self.directory.users().find_key_holder(name.clone()).await {
                Err(identity::Error::NoSuchEntity { .. }) => Ok(false),
                found => Ok(found.map(|_| true)?),
            },
            Scope::Account => {
                Ok(self.directory.accounts().list().await?.iter().any(|entry| entry.account.display_name() == name))
            }
            Scope::Bucket => match self.store.buckets().find(name).await {
                Err(store::Error::NoSuchBucket) => Ok(false),
                found => Ok(found?.plain_name() == name),
            },
        }
    }
}

impl Place for Limits<'_> {
    type Entry = PlannedLimit;

    async fn recall(&self, limit: &PlannedLimit) -> Result<(u64, ProvisionState)> {
        self.notes.recall(limit.note_name()).await
    }

    async fn note(&self, limit: &PlannedLimit, version: u64, note: &ProvisionState) -> Result<bool> {
        self.notes.note(limit.note_name(), version, note).await
    }

    async fn find(&self, limit: &PlannedLimit, begun: Option<&Begun>) -> Result<Found> {
        let view = self.notes.consensus.read().await?.view;
        let (stamp, limits) = (stored::version(view.as_ref())?.to_string(), stored::read(view.as_ref())?);
        let is_untouched = begun.is_some_and(|begun| begun.stamp == stamp);
        // A plan cannot create every subject. `set` refuses a missing one, so that the next start tries again.
        Ok(Found { has_owner: true, value: limits.get(&limit.subject).and_then(value), stamp, is_untouched })
    }

    async fn set(&self, limit: &PlannedLimit, found: &Found) -> Result<Attempt> {
        if !self.exists(&limit.subject).await? {
            return Ok(Attempt::Refused(format!("the {} does not exist", limit.subject.scope)));
        }
        let edit = |rates: &mut Rates| {
            if value(rates) == found.value {
                rates.clone_from(&limit.rates);
            }
        };
        match stored::change(self.notes.consensus, &limit.subject, &edit).await {
            Ok(rates) if rates == limit.rates => Ok(Attempt::Done),
            Ok(_) | Err(stored::Error::Contended) => Ok(Attempt::Overtaken),
            Err(refused @ (stored::Error::TooMany | stored::Error::Meta(meta::Error::UpgradeUnfinished))) => {
                Ok(Attempt::Refused(refused.to_string()))
            }
            Err(other) => Err(other.into()),
        }
    }

    async fn wait_for_other_node(&self) {
        self.notes.wait_for_other_node().await;
    }
}
