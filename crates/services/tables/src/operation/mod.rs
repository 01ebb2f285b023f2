//! The operations of the protocol. Each authorizes the caller, plans its change in an attempt, and builds the reply.

mod commit;
mod create;
mod entry;
mod file_counts;
mod guarded;
mod list;
mod load;
pub(crate) mod maintenance;
mod namespace;

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use iam::{Action, Permit};
use iceberg::Identifier;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::commit::EntryCommit;
pub(crate) use self::entry::allows_deletion;
pub(crate) use self::guarded::GuardedAttempt;
pub(crate) use self::namespace::create_catalog;
use crate::attempt::Attempt;
use crate::caller::Resource;
use crate::catalog::Call;
use crate::error::{Error, Result};
use crate::memory::{Memory, Reserved};
use crate::reply::Reply;
use crate::route::{self, Operation, Route};

/// The maximum size of a request that contains no table metadata.
const SMALL_BODY_SIZE_MAX: usize = 128 << 10;

/// The parts of a request that are the same in all attempts.
pub(crate) struct Request<'a> {
    pub(crate) route: &'a Route,
    pub(crate) call: &'a Call<'a>,
    commits: Option<Reserved<Vec<EntryCommit>>>,
}

impl<'a> Request<'a> {
    pub(crate) async fn new(memory: &Memory, route: &'a Route, call: &'a Call<'a>) -> Result<Self> {
        let (operation, target) = (route.operation, route.target.clone());
        let commits = if route.commits() {
            Some(memory.parse(call.body.clone(), move |json| commit::parse(operation, target, json)).await?)
        } else {
            None
        };
        Ok(Self { route, call, commits })
    }

    /// Returns the tables and views that the request commits to or drops.
    pub(crate) fn changed_entries(&self) -> BTreeSet<&Identifier> {
        let dropped = matches!(self.route.operation, Operation::Drop(_)).then_some(&self.route.target);
        self.commits().iter().map(|commit| &commit.identifier).chain(dropped).collect()
    }

    /// Returns whether the request commits to an existing table or view.
    pub(crate) fn updates_entries(&self) -> bool {
        self.commits().iter().any(|commit| !commit.commit.creates())
    }

    pub(crate) fn plan<'b>(&'b self, attempt: &'b mut GuardedAttempt<'_, '_>) -> BoxFuture<'b, Result<Reply>> {
        match self.route.operation {
            Operation::Config => Box::pin(std::future::ready(self.config(attempt))),
            Operation::ListNamespaces => Box::pin(list::namespaces(self, attempt)),
            Operation::CreateNamespace => Box::pin(namespace::create(self, attempt)),
            Operation::LoadNamespace | Operation::NamespaceExists => Box::pin(namespace::load(self, attempt)),
            Operation::UpdateNamespace => Box::pin(namespace::update(self, attempt)),
            Operation::DropNamespace => Box::pin(namespace::drop(self, attempt)),
            Operation::List(kind) => Box::pin(list::entries(self, attempt, kind)),
            Operation::Create(kind) => Box::pin(create::create(self, attempt, kind)),
            Operation::Register(kind) => Box::pin(create::register(self, attempt, kind)),
            Operation::Load(kind) => Box::pin(load::load(self, attempt, kind)),
            Operation::LoadCredentials | Operation::Sign => Box::pin(load::delegate(self, attempt)),
            Operation::Commit(_) => Box::pin(commit::commit(self, attempt)),
            Operation::CommitTransaction => Box::pin(commit::transaction(self, attempt)),
            Operation::Exists(kind) => Box::pin(entry::exists(self, attempt, kind)),
            Operation::Rename(kind) => Box::pin(entry::rename(self, attempt, kind)),
            Operation::Drop(kind) => Box::pin(entry::drop(self, attempt, kind)),
            Operation::CountFiles => Box::pin(file_counts::count(self, attempt)),
            Operation::Maintenance(_) => unreachable!("maintenance requests run outside attempts"),
        }
    }

    fn config(&self, guarded: &mut GuardedAttempt<'_, '_>) -> Result<Reply> {
        let attempt = guarded.open(&self.authorize(&[Action::GetTableBucket], &Resource::default())?);
        let (defaults, overrides) = (self.call.caller.client_settings(), json!({"prefix": self.route.warehouse()}));
        reply(attempt, &json!({"defaults": defaults, "overrides": overrides, "endpoints": route::endpoints()}))
    }

    fn commits(&self) -> &[EntryCommit] {
        self.commits.as_ref().map_or(&[], |commits| &commits.value)
    }

    /// Authorizes all `actions`, and returns the permit of the last.
    fn authorize(&self, actions: &[Action], resource: &Resource) -> Result<Permit> {
        let (last, others) = actions.split_last().expect("each operation has an action");
        for action in others {
            self.call.caller.authorize(*action, resource)?;
        }
        self.call.caller.authorize(*last, resource)
    }

    /// Parses a body that contains no table metadata.
    fn small_body<T: DeserializeOwned>(&self, memory: &Memory) -> Result<Reserved<T>> {
        let json = &self.call.body;
        if SMALL_BODY_SIZE_MAX < json.len() || !json.trim_ascii_start().starts_with(b"{") {
            return Err(Error::Invalid(format!(
                "The request must be a JSON object of up to {SMALL_BODY_SIZE_MAX} bytes"
            )));
        }
        let reservation = memory.reserve(iceberg::memory_to_parse(json))?;
        let parsed =
            serde_json::from_slice(json).map_err(|error| Error::Invalid(format!("Invalid request: {error}")))?;
        Ok(reservation.hold(parsed))
    }
}

fn reply(attempt: &Attempt<'_>, body: &Value) -> Result<Reply> {
    attempt.memory.keep(body.to_string().into_bytes()).map(Reply::new)
}
