//! Creating, listing, locking and scheduling snapshots. Any S3 client can take a snapshot with CreateBucket: creating
//! `photos--at-before-deploy` takes a snapshot of `photos`.

use http::StatusCode;
use http::header::LOCATION;
use iam::Action;
use replication_wire::protocol::SnapshotPin;
use s3_wire::extension::snapshots::{self as requests, ExpireSnapshot, ListSnapshots, LockSnapshot, ScheduleSnapshots};
use s3_wire::extension::{Request as _, Seconds};
use s3_wire::snapshots::{self, SnapshotList};
use s3_wire::timestamp::iso_8601;
use store::bucket::{Bucket, SNAPSHOT_SEPARATOR};
use store::snapshot::{
    KeySelection, Schedule, Snapshot, SnapshotKind, SnapshotSize, SnapshotTerm, TakeSnapshot, UnfinishedRun,
    is_time_name, time_name,
};

use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::table_step::{journal_key, levels, table_undo_target};
use crate::operate::{Context, Permitted};
use crate::protocol::{Response, response, snapshot_name};
use crate::request::Request;

/// The maximum number of snapshots of one bucket that can be named after the same second.
const NAMESAKES_MAX: u32 = 20;

/// Handles a CreateBucket whose bucket name is a snapshot name, by taking that snapshot.
pub(crate) async fn create_snapshot(frontend: &Context, mut request: Request) -> Result<Response> {
    let full_name = request.bucket().to_owned();
    let (bucket, name) = snapshot_name(&full_name).ok_or(ErrorCode::InvalidBucketName)?;
    let (access, permit) = frontend.authorize_other(&mut request, bucket, Action::CreateSnapshot).await?;
    let snapshot = TakeSnapshot::manual(access.bucket.id, chosen_name(bucket, name)?);
    frontend.permitted(&permit).store.snapshots().take(snapshot).await.map_err(taken(name))?;
    let mut created = response::empty(StatusCode::OK);
    response::set(created.headers_mut(), LOCATION, &format!("/{full_name}"));
    Ok(created)
}

/// `POST ?stonecrop-snapshots`.
pub(crate) async fn take_snapshot(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let wanted = requests::TakeSnapshot::parse(&request.query)?;
    let [lock_millis, expiry_millis] = [wanted.lock, wanted.expire].map(|period| period.map(Seconds::millis));
    if lock_millis.is_some() {
        frontend.check_bucket(&request, request.access(), Action::LockSnapshot)?;
    }
    let chosen = wanted.name.map(|name| chosen_name(request.bucket(), &name)).transpose()?;
    let (bucket, time) = (request.found().clone(), time_name(frontend.env.clock.now()));
    let (mut name, mut number) = (chosen.clone().unwrap_or_else(|| time.clone()), 1);
    loop {
        let snapshot = TakeSnapshot { expiry_millis, lock_millis, ..TakeSnapshot::manual(bucket.id, name.clone()) };
        match frontend.store.snapshots().take(snapshot).await {
            Err(store::Error::BucketExists) if chosen.is_none() && number < NAMESAKES_MAX => number += 1,
            outcome => break outcome.map_err(taken(&name))?,
        }
        name = format!("{time}-{number}");
    }
    Ok(response::json(&encode(frontend, &frontend.store.snapshots().find(&bucket, &name).await?, None)))
}

/// `GET ?stonecrop-snapshots`.
pub(crate) async fn list_snapshots(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let ListSnapshots { has_sizes, undo_key, undo_prefix, undo_table } = ListSnapshots::parse(&request.query)?;
    let (snapshots, bucket) = (frontend.store.snapshots(), request.found());
    let listed = if has_sizes {
        snapshots
            .list_with_sizes(bucket)
            .await?
            .iter()
            .map(|(snapshot, size)| encode(frontend, snapshot, Some(*size)))
            .collect()
    } else {
        snapshots.list(bucket).await?.iter().map(|snapshot| encode(frontend, snapshot, None)).collect()
    };
    let schedule = snapshots.schedule(bucket).await?.map(|schedule| schedule.text().to_owned());
    let folder = KeySelection::Page { prefix: undo_prefix.unwrap_or_default(), after: None, limit: 0 };
    let undo = match undo_table {
        Some(table) => Box::pin(table_undo_target(frontend, bucket, &table)).await?,
        None => snapshots.undo_target(bucket, &undo_key.map_or(folder, KeySelection::Key)).await?,
    };
    let unfinished = snapshots.unfinished_runs(bucket).await?.into_iter().map(|run| encode_run(bucket, run)).collect();
    Ok(response::json(&SnapshotList { snapshots: listed, schedule, undo, unfinished }))
}

fn encode_run(bucket: &Bucket, UnfinishedRun { source, keys, undo }: UnfinishedRun) -> snapshots::UnfinishedRun {
    let mut run = snapshots::UnfinishedRun { undo, ..Default::default() };
    match source {
        Some(source) if source.snapshot_of == Some(bucket.id) => {
            run.to = source.name.rsplit(SNAPSHOT_SEPARATOR).next().map(str::to_owned);
        }
        source => run.from = source.map(|source| source.name),
    }
    match keys {
        KeySelection::Page { prefix, .. } => run.prefix = prefix,
        KeySelection::Key(key) => match key.strip_prefix(&journal_key("")) {
            Some(table) => run.table = Some(levels(table)),
            None => run.key = Some(key),
        },
    }
    run
}

/// `POST ?stonecrop-lock`.
pub(crate) async fn lock_snapshot(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let LockSnapshot { name, period } = LockSnapshot::parse(&request.query)?;
    set_term(frontend, request, &name, SnapshotTerm::Lock(period.millis())).await
}

/// `POST ?stonecrop-expiry`.
pub(crate) async fn put_snapshot_expiry(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let ExpireSnapshot { name, period } = ExpireSnapshot::parse(&request.query)?;
    set_term(frontend, request, &name, SnapshotTerm::Expiry(period.0.map(Seconds::millis))).await
}

async fn set_term(frontend: &Permitted<'_>, request: Request, name: &str, term: SnapshotTerm) -> Result<Response> {
    let (snapshots, bucket) = (frontend.store.snapshots(), request.found());
    let (snapshot, expires) =
        (snapshots.find(bucket, name).await?.bucket, matches!(term, SnapshotTerm::Expiry(Some(_))));
    snapshots.set_term(&snapshot, term).await?;
    if expires {
        log_if_pinned(&request, &snapshot, "set to expire");
    }
    Ok(response::json(&encode(frontend, &snapshots.find(bucket, name).await?, None)))
}

/// Logs a warning if `changed` is a snapshot that a replication or a backup has pinned. Replication and backup release
/// their own snapshots with other requests.
pub(crate) fn log_if_pinned(request: &Request, changed: &Bucket, change: &str) {
    let name = changed.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default();
    if changed.snapshot_of.is_some() && SnapshotPin::is_name(name) {
        tracing::warn!(
            snapshot = changed.name,
            caller = request.caller.principal.caller_arn(),
            "a snapshot pinned by replication or backup was {change}: without it, the next run compares all objects"
        );
    }
}

/// `POST ?stonecrop-schedule`.
pub(crate) async fn put_snapshot_schedule(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let schedule = match ScheduleSnapshots::parse(&request.query)?.rules.as_str() {
        "off" => None,
        rules => Some(Schedule::parse(rules)?),
    };
    if schedule.as_ref().is_some_and(Schedule::locks) {
        frontend.check_bucket(&request, request.access(), Action::LockSnapshot)?;
    }
    frontend.store.snapshots().set_schedule(request.found(), schedule.as_ref()).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Validates a client-chosen name for a snapshot of `bucket`.
pub(crate) fn chosen_name(bucket: &str, name: &str) -> Result<String> {
    let message = if snapshot_name(&format!("{bucket}{SNAPSHOT_SEPARATOR}{name}")) != Some((bucket, name)) {
        "A snapshot name must have 1 to 40 characters from a-z, 0-9 and '-'. It must not start or end with '-', or \
         contain '--'."
    } else if is_time_name(name) {
        "Snapshot names in timestamp format are reserved for the server. Choose another name."
    } else if SnapshotPin::is_name(name) {
        "This snapshot name is reserved for replication and backup. Choose another name."
    } else {
        return Ok(name.to_owned());
    };
    Err(Error::with_message(ErrorCode::InvalidBucketName, message))
}

/// Returns a function that maps the error of taking the snapshot `name`. Unlike CreateBucket, a repeated request is an
/// error, because a second snapshot would capture a different point in time.
pub(crate) fn taken(name: &str) -> impl FnOnce(store::Error) -> Error {
    move |error| match error {
        store::Error::BucketExists => {
            let message = format!("The bucket already has a snapshot named {name}. Choose another name.");
            Error::with_message(ErrorCode::BucketAlreadyOwnedByYou, message)
        }
        error => error.into(),
    }
}

fn encode(frontend: &Permitted<'_>, snapshot: &Snapshot, size: Option<SnapshotSize>) -> snapshots::Snapshot {
    let kind = match snapshot.kind {
        SnapshotKind::Manual => "manual",
        SnapshotKind::Scheduled => "scheduled",
        SnapshotKind::Undo => snapshots::UNDO,
        SnapshotKind::ForkBase => "fork-base",
    };
    snapshots::Snapshot {
        name: snapshot.name().to_owned(),
        bucket: snapshot.bucket.name.clone(),
        taken: iso_8601(snapshot.bucket.created),
        kind: kind.to_owned(),
        expires: snapshot.expires.map(iso_8601),
        locked_until: snapshot.locked_until.filter(|until| frontend.env.clock.now() < *until).map(iso_8601),
        objects: size.map(|size| size.usage.objects),
        bytes: size.map(|size| size.usage.bytes),
        frees: size.and_then(|size| size.frees),
        holds: size.map(|size| size.holds),
    }
}
