//! [`Catalog`]: runs each request as a series of attempts.

use std::sync::Arc;
use std::time::Duration;

use admission::Shares;
use bucket_config::{BucketEncryption, Document};
use bytes::Bytes;
use encryption::Protection;
use env::Env;
use http::HeaderMap;
use iam::Guarded;
use jobs::Group;
use store::bucket::{Bucket, ConfigurationKind};
use store::{ImportState, Store};
use tokio::sync::Notify;

use crate::attempt::Attempt;
use crate::caller::{Caller, Grant, Resource};
use crate::error::{Error, Result};
use crate::maintenance::{schedule, state};
use crate::memory::{Budget, Memory};
use crate::operation::{self, GuardedAttempt, Request};
use crate::purge::{self, PurgeQueue};
use crate::reply::Reply;
use crate::route::{Operation, Route};
use crate::table_locks::TableLocks;
use crate::uuids::UuidCache;
use crate::{claim, plus_sign, vacated};

pub(crate) const ATTEMPTS_MAX: u32 = 10;

/// The maximum wait for earlier changes of the same tables.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(20);

type ConfigurationEdit<'a> = dyn Fn(Option<&[u8]>) -> Result<Option<Vec<u8>>> + Sync + 'a;

/// The catalogs of all buckets, as one node serves them.
pub struct Catalog {
    pub(crate) env: Env,
    pub(crate) store: Store,
    pub(crate) purges: PurgeQueue,
    /// Wakes the schedule after this node has accepted a setting or a run.
    pub(crate) maintenance_requests: Notify,
    /// Wakes the schedule of inventory tables after this node has enabled one.
    pub(crate) inventory_requests: Notify,
    memory: Budget,
    pub(crate) locks: TableLocks,
    pub(crate) uuids: UuidCache,
}

/// An authenticated request.
pub struct Call<'a> {
    /// The bucket that the route names.
    pub bucket: Bucket,
    /// The bucket's default encryption.
    pub protection: Option<Protection>,
    /// The sender.
    pub caller: &'a dyn Caller,
    /// The request headers.
    pub headers: &'a HeaderMap,
    /// The request body.
    pub body: Bytes,
}

impl Catalog {
    /// Creates the service. Its owner calls [`Catalog::start_purges`], [`Catalog::start_maintenance`] and
    /// [`Catalog::start_metadata_tables`].
    pub fn new(env: Env, store: Store) -> Self {
        let (purges, maintenance_requests, inventory_requests, locks, uuids) = Default::default();
        let memory = Budget::new();
        Self { env, store, purges, maintenance_requests, inventory_requests, memory, locks, uuids }
    }

    /// Replaces the catalog's own budget with `working_memory`, if the server has any. None of it may be in use yet.
    #[must_use]
    pub fn within(self, working_memory: Option<Shares>) -> Self {
        Self { memory: working_memory.map_or(self.memory, Budget::within), ..self }
    }

    /// Authorizes and runs a request. If the future is dropped, the change takes effect completely or not at all.
    ///
    /// # Errors
    ///
    /// Any [`Error`]. Only after `OutcomeUnknown` may the request have had an effect.
    pub fn handle<'a>(
        &'a self,
        route: &'a Route,
        call: Call<'a>,
    ) -> futures_util::future::BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let memory = Memory::new(self.env.clone(), self.memory.clone(), call.caller.account());
            let route = plus_sign::resolve(&self.store, route, &call).await?;
            let request = Request::new(&memory, &route, &call).await?;
            if let Operation::Maintenance(operation) = route.operation {
                return Box::pin(operation::maintenance::handle(Guarded::new(self), &memory, &request, operation))
                    .await;
            }
            let locking = self.locks.lock(call.bucket.id, request.changed_entries());
            let _guards = env::timeout(self.env.clock.as_ref(), LOCK_TIMEOUT, locking).await.ok_or_else(contended)?;
            self.run(&memory, &request).await
        })
    }

    /// Returns the table that table credentials refer to, under its present name.
    ///
    /// # Errors
    ///
    /// `Forbidden` if the location no longer belongs to that table.
    pub async fn resolve(&self, bucket: &Bucket, grant: &Grant) -> Result<Resource> {
        // File access reads one small record at a time, and must not fail while large commits use the node's budget.
        let memory = Memory::new(self.env.clone(), Budget::new(), "");
        let mut attempt = Attempt::new(self, &memory, bucket.clone());
        let resolved = async {
            attempt.read_warehouse().await?;
            claim::resolve(&mut attempt, grant).await
        };
        resolved.await.map_err(|error| if attempt.lacks_key() { Error::Unavailable(error.to_string()) } else { error })
    }

    /// Starts the job that deletes the files of purged tables.
    pub fn start_purges(self: &Arc<Self>, group: &Group) {
        purge::start_job(group, self.clone());
    }

    /// Starts the job that maintains tables on the leader.
    ///
    /// `pass_size` is [`crate::SWEEP_PASS_SIZE`], except in tests.
    pub fn start_maintenance(self: &Arc<Self>, group: &Group, pass_size: usize) {
        schedule::start(group, self.clone(), pass_size);
    }

    /// Returns memory for the server's own work, which counts as one more account.
    pub(crate) fn memory(&self) -> Memory {
        Memory::new(self.env.clone(), self.memory.clone(), "")
    }

    /// Looks the bucket up again, for its present epoch.
    pub(crate) async fn refresh(&self, bucket: &Bucket) -> Result<Bucket> {
        let present = self.store.buckets().find(&bucket.name).await?;
        if present.id != bucket.id {
            return Err(store::Error::NoSuchBucket.into());
        }
        Ok(Bucket { cause: bucket.cause.clone(), ..present })
    }

    /// Replaces a configuration of `bucket` with the result of `edit`, by compare-and-swap. Returns that result.
    pub(crate) async fn change_configuration(
        &self,
        bucket: &Bucket,
        kind: ConfigurationKind,
        edit: &ConfigurationEdit<'_>,
    ) -> Result<Option<Vec<u8>>> {
        for _ in 0..ATTEMPTS_MAX {
            let bucket = self.refresh(bucket).await?;
            let before = self.store.buckets().configuration(&bucket, kind).await?;
            let after = edit(before.as_deref())?;
            if after.as_deref() == before.as_deref() {
                return Ok(after);
            }
            self.store.require_level(meta::level::TABLES)?;
            match self.store.buckets().change_configuration(&bucket, kind, after.clone()).await {
                Ok(()) => return Ok(after),
                Err(store::Error::ConcurrentChange) => {}
                Err(store::Error::Unavailable { reason }) => return Err(Error::OutcomeUnknown(reason)),
                Err(error) => return Err(error.into()),
            }
        }
        Err(contended())
    }

    /// Returns the default encryption of `bucket`.
    pub(crate) async fn default_protection(&self, bucket: &Bucket) -> Result<Option<Protection>> {
        const KIND: ConfigurationKind = ConfigurationKind::new(BucketEncryption::KIND).expect("not zero");
        let Some(stored) = self.store.buckets().configuration(bucket, KIND).await? else { return Ok(None) };
        let damaged = |error| Error::Invalid(format!("Cannot read the bucket's default encryption: {error}"));
        Ok(BucketEncryption::parse(&stored, &bucket.name).map_err(damaged)?.protection())
    }

    async fn run(&self, memory: &Memory, request: &Request<'_>) -> Result<Reply> {
        let mut bucket = request.call.bucket.clone();
        for number in 0..ATTEMPTS_MAX {
            let started = self.env.clock.monotonic();
            if let Some(reply) = self.attempt(memory, request, &bucket, number).await? {
                return Ok(reply);
            }
            metrics::counter!("stonecrop_catalog_retries_total").increment(1);
            if 2 <= number && request.route.writes() {
                // The job may invalidate one more attempt before it sees the request.
                let cycle = self.env.clock.monotonic().saturating_sub(started) + Duration::from_millis(1 << number);
                Box::pin(state::request_pause(self, &bucket, 3 * cycle)).await;
            }
            let jitter = u64::try_from(self.env.random_u128() % (1 << number)).unwrap_or_default();
            self.env.clock.sleep(Duration::from_millis(jitter)).await;
            bucket = self.refresh(&bucket).await?;
        }
        // In other operations, clients take 409 to mean that the name exists.
        Err(if request.updates_entries() { Error::CommitFailed(contended().to_string()) } else { contended() })
    }

    /// Keeps an import into `bucket` from undoing a change of its catalog (decision 0022).
    async fn interrupt_import(&self, bucket: &Bucket) -> Result<()> {
        if self.store.buckets().import_state(bucket).await?.is_some_and(|state| state != ImportState::Outdated) {
            // A store that is too full for the mark must still drop tables.
            drop(self.store.buckets().outdate_import_mark(bucket).await);
        }
        Ok(())
    }

    /// Returns `None` if a concurrent change has invalidated the attempt. `number` counts the earlier attempts.
    async fn attempt(
        &self,
        memory: &Memory,
        request: &Request<'_>,
        bucket: &Bucket,
        number: u32,
    ) -> Result<Option<Reply>> {
        let mut attempt = Attempt::new(self, memory, self.store.warehouses().readable(bucket).await?);
        attempt.protection.clone_from(&request.call.protection);
        let planned = async {
            attempt.read_warehouse().await?;
            request.plan(&mut GuardedAttempt::new(&mut attempt)).await
        };
        // The reply is complete before the proposal, so that nothing can fail after it (decision 0067, rule 9).
        let reply = match planned.await {
            // A replica has replaced the snapshot of its last round.
            Err(Error::NoSuchWarehouse(_)) if attempt.bucket.id != bucket.id => return Ok(None),
            // The unreadable table may already have this commit, and a refusal would make the client delete its files.
            Err(error) if request.route.commits() && attempt.lacks_key() && error.status().is_client_error() => {
                return Err(Error::Unavailable(error.to_string()));
            }
            // A concurrent commit, purge or restore may have removed a file.
            Err(Error::Invalid(_)) if !attempt.is_current().await? => return Ok(None),
            planned => planned?,
        };
        if !request.route.writes() {
            return Ok(Some(reply));
        }
        if attempt.bucket.snapshot_of.is_some() {
            return Err(Error::Invalid("The warehouse is read-only, because it is a snapshot or a replica".to_owned()));
        }
        // A purge has set the encryption aside, so that it needs no further key.
        if attempt.protection.is_some() == request.call.protection.is_some() {
            attempt.renew_shared_records()?;
        }
        // Each write of the log invalidates the attempts that have settled, so its writers and their victims queue.
        let log_guard = if attempt.moves.writes_log() || (attempt.moves.reads_log() && 0 < number) {
            let locking = self.locks.lock_log(bucket.id);
            Some(env::timeout(self.env.clock.as_ref(), LOCK_TIMEOUT, locking).await.ok_or_else(contended)?)
        } else {
            None
        };
        vacated::settle(&mut attempt).await?;
        Box::pin(self.interrupt_import(bucket)).await?;
        let stored_size = attempt.change.puts.iter().map(|put| put.body.len()).sum();
        let purged = purge::started_by(&attempt.change);
        if !attempt.commit().await? {
            return Ok(None);
        }
        drop(log_guard);
        if let Some(folder) = purged {
            purge::continue_briefly(self, bucket, &folder).await;
        } else if request.route.operation == Operation::DropNamespace {
            purge::remove_empty_catalog(self, bucket).await;
        }
        Ok(Some(Reply { stored_size, ..reply }))
    }
}

pub(crate) fn contended() -> Error {
    Error::Unavailable("The warehouse has too many concurrent changes. Please retry".to_owned())
}
