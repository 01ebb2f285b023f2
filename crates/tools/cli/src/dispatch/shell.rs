//! Dispatches the commands for buckets and objects to [`Shell`], with their flags and environment variables.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use env::Env;
use s3_client::Keys;

use crate::arguments::{AgeArguments, CatArguments, HeadArguments, PutArguments, RevisionArguments};
use crate::arguments::{
    AliasAction, Confirmed, CopyArguments, DiffArguments, FilterArguments, FindArguments, FolderArguments,
    HistoryCommand, MirrorArguments, Openness, RemoveArguments, ServiceArguments, ShellCommand, SnapshotCommand,
    SyncArguments, With,
};
use crate::bulk::age::Age;
use crate::bulk::entries::Revision;
use crate::bulk::pattern::{Filter, PatternScope};
use crate::bulk::run::{Afterwards, Mode};
use crate::commands::alias::NewAlias;
use crate::commands::buckets::{BucketOptions, Remains};
use crate::commands::content::Start;
use crate::commands::copy::{CopyOptions, FolderNames};
use crate::commands::diff::Compared;
use crate::commands::find::FindOptions;
use crate::commands::list::ListOptions;
use crate::commands::public;
use crate::commands::remove::{Removal, RemoveOptions};
use crate::commands::share::Access;
use crate::commands::snapshots::{MergeOptions, RestoreOptions, Snapshots};
use crate::commands::sync::{DeletionLimits, Existing, SyncOptions};
use crate::commands::undo::UndoOptions;
use crate::exit::{self, WRONG_USE};
use crate::hooks::ServerHooks;
use crate::services::ClientConfig;
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::terminal::output::{Form, Output};
use crate::{Error, Result, Shell};

/// Common storage directories, searched for root credentials on the server's machine or in its container.
const USUAL_DISKS: [&str; 4] = ["data", "/data/1", "/data", "/var/lib/stonecrop/data"];

/// Runs a command for buckets or objects, and returns its exit code.
///
/// # Errors
///
/// Fails only if the runtime cannot start. Errors of the command are printed and reflected in the exit code.
pub(crate) fn run(hooks: &ServerHooks, command: ShellCommand) -> anyhow::Result<ExitCode> {
    with_shell(hooks, &command.service().clone(), async |shell| carry_out(shell, command).await)
}

/// Runs any work that needs a `Shell`, in the way that [`run`] runs a command.
pub(crate) fn with_shell(
    hooks: &ServerHooks,
    service: &ServiceArguments,
    work: impl AsyncFnOnce(&Shell) -> Result<ExitCode>,
) -> anyhow::Result<ExitCode> {
    run_in(&open(hooks, service), work)
}

/// Runs `work` with `shell`, prints its error, and returns the exit code.
pub(crate) fn run_in(shell: &Shell, work: impl AsyncFnOnce(&Shell) -> Result<ExitCode>) -> anyhow::Result<ExitCode> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let done = runtime.block_on(work(shell));
    // Do not wait for tasks that are blocked on standard input or on a hung file system.
    runtime.shutdown_background();
    Ok(match done {
        Ok(code) if shell.failures() == 0 => code,
        Ok(_) => ExitCode::FAILURE,
        // A broken pipe is normal, as in `stonecrop ls | head`.
        Err(Error::Pipe(error)) if error.kind() == io::ErrorKind::BrokenPipe => exit::of_check(shell.failures() == 0),
        Err(error) => {
            shell.fail(&error);
            if error.is_usage() { ExitCode::from(WRONG_USE) } else { ExitCode::FAILURE }
        }
    })
}

/// Runs work with a `Shell` like [`with_shell`], for work that has no exit code of its own.
pub(crate) fn just(
    hooks: &ServerHooks,
    service: &ServiceArguments,
    work: impl AsyncFnOnce(&Shell) -> Result<()>,
) -> anyhow::Result<ExitCode> {
    with_shell(hooks, service, async |shell| work(shell).await.map(|()| ExitCode::SUCCESS))
}

/// Creates a `Shell` from the command's arguments and the environment.
pub(crate) fn open(hooks: &ServerHooks, service: &ServiceArguments) -> Shell {
    let env = Env::real();
    let output = Output::new(if service.json { Form::Json } else { Form::Text });
    let config = ClientConfig { key_decoder: Some(hooks.decode_root_keys), ..client_config(hooks, &env, service) };
    Shell::new(&env, config, output)
}

/// Returns the client configuration from the command's arguments and the environment.
pub(crate) fn client_config(hooks: &ServerHooks, env: &Env, service: &ServiceArguments) -> ClientConfig {
    let variables: BTreeMap<String, String> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let ServiceArguments { endpoint, region, profile, no_sign_request, ca_bundle, insecure, opaque_etags, .. } =
        service.clone();
    let ca_bundle = ca_bundle.map(PathBuf::from);
    let kept = kept_keys(hooks, env, &variables);
    // In `cp --no-sign-request s3://public/key ALIAS/bucket`, the flag is meant for the `s3://` path only.
    let has_s3_path = std::env::args_os().any(|word| word.as_encoded_bytes().starts_with(b"s3://"));
    ClientConfig {
        variables,
        endpoint,
        region,
        profile,
        ca_bundle,
        is_insecure: insecure,
        is_mc: crate::mc::is_called(&Vec::from_iter(std::env::args_os().take(1))),
        has_opaque_etags: opaque_etags,
        is_anonymous: no_sign_request,
        has_anonymous_aliases: no_sign_request && !has_s3_path,
        kept,
        key_decoder: None,
    }
}

/// Returns the root credentials of the local server, if this user can read them.
fn kept_keys(hooks: &ServerHooks, env: &Env, variables: &BTreeMap<String, String>) -> Option<Keys> {
    let given = |name: &str| variables.get(name).filter(|value| !value.is_empty()).cloned();
    if let Some((access_key, secret_key)) = given("STONECROP_ACCESS_KEY").zip(given("STONECROP_SECRET_KEY")) {
        return Some(Keys { access_key, secret_key, session_token: None });
    }
    let named = given("STONECROP_DISKS").unwrap_or_default();
    let disks = named.split(',').filter(|disk| !disk.is_empty()).chain(USUAL_DISKS);
    disks.map(PathBuf::from).find_map(|disk| (hooks.stored_root_keys)(env, &disk)).or_else(|| {
        let (access_key, secret_key) = given("MINIO_ROOT_USER").zip(given("MINIO_ROOT_PASSWORD"))?;
        Some(Keys { access_key, secret_key, session_token: None })
    })
}

pub(crate) async fn carry_out(shell: &Shell, command: ShellCommand) -> Result<ExitCode> {
    match command {
        ShellCommand::Ls(With { own, .. }) => {
            let options = ListOptions { is_recursive: own.recursive, with_versions: own.versions };
            shell.list(&own.place, options).await?;
        }
        ShellCommand::Versions(With { own, .. }) => {
            shell.list(&own.place, ListOptions { is_recursive: true, with_versions: true }).await?;
        }
        ShellCommand::Locate(With { own, .. }) => shell.locate(&own.place).await?,
        ShellCommand::Cp(With { own, .. }) => copy(shell, own, Afterwards::Keep, FolderNames::OfSeveral).await?,
        ShellCommand::Mv(With { own, .. }) => copy(shell, own, Afterwards::Delete, FolderNames::OfSeveral).await?,
        ShellCommand::Sync(With { own: Confirmed { own, yes }, .. }) => sync(&shell.asking(yes), own).await?,
        ShellCommand::Mirror(With { own: Confirmed { own, yes }, .. }) => {
            mirror(&shell.asking(yes), own, PatternScope::LastPart, Existing::Keep).await?
        }
        ShellCommand::Import(With { own: Confirmed { own, yes }, .. }) => {
            return Ok(exit::of_check(shell.asking(yes).import(&own.from, own.options()).await? == 0));
        }
        ShellCommand::Rm(With { own: Confirmed { own, yes }, .. }) => remove(&shell.asking(yes), own).await?,
        ShellCommand::Cat(With { own, .. }) => cat(shell, own).await?,
        ShellCommand::Head(With { own, .. }) => head(shell, own).await?,
        ShellCommand::Stat(With { own, .. }) => shell.stat(&own.places, own.version_id.as_deref()).await?,
        ShellCommand::Du(With { own, .. }) if own.is_own => shell.snapshots().own_usage(&own.places, own.depth).await?,
        ShellCommand::Du(With { own, .. }) => shell.usage(&own.places, own.depth).await?,
        ShellCommand::Put(With { own, .. }) => put(shell, own).await.map(drop)?,
        ShellCommand::Find(With { own, .. }) => {
            let FindArguments { place, name: names, older, newer, larger, smaller } = own;
            let age = Age { older_than: older, newer_than: newer };
            shell.find(&place, age, &FindOptions { names, larger, smaller, ..FindOptions::default() }).await?;
        }
        ShellCommand::Diff(With { own: DiffArguments { first, second, inventory: Some(target), .. }, .. }) => {
            shell.snapshots().diff_into_inventory(&first, &second, &target).await?;
        }
        ShellCommand::Diff(With { own, .. }) => {
            let compared = if own.checksum { Compared::Content } else { Compared::Size };
            let count = if own.renames {
                shell.snapshots().diff_with_renames(&own.first, &own.second).await?
            } else if own.changes || [&own.first, &own.second].iter().any(|name| shell.snapshots().names_snapshot(name))
            {
                shell.snapshots().diff_changes(&own.first, &own.second).await?
            } else {
                shell.diff(&own.first, &own.second, compared).await?
            };
            return Ok(if count == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        other => change(shell, other).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs the commands that change buckets or their access.
async fn change(shell: &Shell, command: ShellCommand) -> Result<()> {
    match command {
        ShellCommand::Mb(With { own, .. }) => {
            let (with_lock, with_versioning) = (own.with_lock, own.with_versioning);
            let options = BucketOptions { with_lock, with_versioning, may_exist: own.ignore_existing };
            shell.make_buckets(&own.places, options).await
        }
        ShellCommand::History(command) => travel(shell, command).await,
        ShellCommand::Rb(With { own, .. }) if own.with_objects && !own.dry_run => {
            shell.snapshots().remove_with_objects(&own.places, consent(own.yes)).await
        }
        ShellCommand::Rb(With { own, .. }) => {
            let remains = if own.force || own.with_objects { Remains::Delete } else { Remains::Refuse };
            shell
                .asking(own.yes)
                .remove_buckets(&own.places, remains, mode(own.dry_run), Consent::on_terminal(own.yes))
                .await
        }
        ShellCommand::Share(With { own, .. }) if own.recursive => {
            shell.share_folders(&own.share.places, own.share.expire).await
        }
        ShellCommand::Share(With { own, .. }) => {
            let own = own.share;
            let access = if own.upload { Access::Upload } else { Access::Download };
            shell.share(&own.places, access, own.expire).await
        }
        ShellCommand::Public(With { own, .. }) => match own.openness {
            None => shell.public(&own.place).await,
            Some(openness) => shell.set_public(&own.place, openness.into()).await,
        },
        ShellCommand::Undo(With { own, .. }) => {
            let options = UndoOptions { is_recursive: own.recursive, steps: own.last, mode: mode(own.dry_run) };
            shell.undo(&own.place, options).await
        }
        ShellCommand::Alias(With { own, service }) => match own.action {
            AliasAction::Set { name, url, access_key, secret_key } => {
                let (region, is_anonymous) = (service.region, service.no_sign_request);
                shell.set_alias(NewAlias { name, url, access_key, secret_key, region, is_anonymous }).await
            }
            AliasAction::List => shell.list_aliases(),
            AliasAction::Remove { name } => shell.remove_alias(&name),
        },
        other => unreachable!("{other:?} is handled by the caller"),
    }
}

async fn travel(shell: &Shell, command: HistoryCommand) -> Result<()> {
    let snapshots = &shell.snapshots();
    match command {
        HistoryCommand::Snapshot(command) => snapshot(snapshots, command).await,
        HistoryCommand::Restore(With { own, .. }) => {
            let (to, mode, consent) = (own.to.filter(|_| !own.undo), mode(own.dry_run), consent(own.yes));
            let (keeps_lifecycle, allows_unreadable) = (own.keep_lifecycle, own.allow_unreadable);
            let allows_unencrypted = own.allow_unencrypted;
            snapshots
                .restore(
                    &own.place,
                    &RestoreOptions { to, keeps_lifecycle, allows_unreadable, allows_unencrypted, mode, consent },
                )
                .await
        }
        HistoryCommand::Fork(With { own, .. }) if own.deleted => {
            snapshots.fork_deleted(&own.bucket, &own.fork, own.at.as_deref()).await
        }
        HistoryCommand::Fork(With { own, .. }) => snapshots.fork(&own.bucket, &own.fork, own.at.as_deref()).await,
        HistoryCommand::Changes(With { own, .. }) if own.follow => {
            snapshots.follow_changes(&own.bucket, own.after).await
        }
        HistoryCommand::Changes(With { own, .. }) => snapshots.list_changes(&own.bucket, own.after).await,
        HistoryCommand::Merge(With { own: Confirmed { own, yes }, .. }) => {
            let (conflicts, allows_unreadable, mode) = (own.conflicts, own.allow_unreadable, mode(own.dry_run));
            let allows_unencrypted = own.allow_unencrypted;
            let consent = shell.asking(yes).consent;
            let options =
                MergeOptions { conflicts, prefix: own.prefix, allows_unreadable, allows_unencrypted, mode, consent };
            snapshots.merge(&own.source, &own.target, options).await
        }
    }
}

async fn snapshot(snapshots: &Snapshots, command: SnapshotCommand) -> Result<()> {
    match command {
        SnapshotCommand::Create(With { own, .. }) => {
            snapshots.take_snapshot(&own.bucket, own.name, (own.lock, own.expire), consent(own.yes)).await
        }
        SnapshotCommand::List(With { own, .. }) if own.deleted => snapshots.list_deleted(own.bucket.as_deref()).await,
        SnapshotCommand::List(With { own, .. }) => snapshots.list(own.bucket.as_deref()).await,
        SnapshotCommand::Delete(With { own, .. }) => {
            snapshots
                .delete_snapshots(&own.bucket, (&own.names, own.older_than), mode(own.dry_run), consent(own.yes))
                .await
        }
        SnapshotCommand::Lock(With { own, .. }) => {
            snapshots.lock_snapshot(&own.bucket, own.name, own.time, consent(own.yes)).await
        }
        SnapshotCommand::Expire(With { own, .. }) => {
            snapshots
                .expire_snapshot(&own.bucket, own.name, own.time.filter(|_| !own.never), Consent::on_terminal(own.yes))
                .await
        }
        SnapshotCommand::Schedule(With { own, .. }) => {
            snapshots.schedule_snapshots(&own.bucket, &own.rules, consent(own.yes)).await
        }
    }
}

pub(crate) async fn cat(shell: &Shell, own: CatArguments) -> Result<()> {
    own.keys.apply(shell)?;
    shell.cat(&own.places, &own.revision.select(shell), own.tail.map_or(Start::Offset(own.offset), Start::Tail)).await
}

pub(crate) async fn head(shell: &Shell, own: HeadArguments) -> Result<()> {
    own.keys.apply(shell)?;
    shell.head(&own.places, own.lines, &own.revision.select(shell)).await
}

pub(crate) async fn put(shell: &Shell, own: PutArguments) -> Result<u64> {
    let (target, source) = own.places.split_last().ok_or(Error::Usage("specify the object to write"))?;
    own.write.apply(shell)?.put(source.first().map(String::as_str), target).await
}

pub(crate) async fn copy(
    shell: &Shell,
    own: CopyArguments,
    afterwards: Afterwards,
    folder_names: FolderNames,
) -> Result<()> {
    let (is_recursive, mode, filter) = (own.recursive, mode(own.dry_run), filter(&own.filter));
    let options =
        CopyOptions { is_recursive, afterwards, folder_names, mode, filter, revision: own.revision.select(shell) };
    let (target, sources) = own.places.split_last().ok_or(Error::Usage("specify a source and a target"))?;
    own.write.apply(shell)?.telling(own.verbose).copy(sources, target, &options).await
}

async fn sync(shell: &Shell, SyncArguments { folders, delete, write }: SyncArguments) -> Result<()> {
    let options = SyncOptions {
        deletes: delete.then(|| deletion_limits(&folders)),
        existing: Existing::Overwrite,
        by_content: folders.checksum,
        mode: mode(folders.dry_run),
        filter: filter(&folders.filter),
        excluded_buckets: folders.exclude_bucket,
        watch: None,
    };
    write.apply(shell)?.telling(folders.verbose).sync(&folders.source, &folders.target, &options).await
}

fn deletion_limits(folders: &FolderArguments) -> DeletionLimits {
    DeletionLimits {
        allows_empty_source: folders.allow_empty_source,
        allows_table_files: folders.allow_table_files,
        count_max: folders.max_delete,
    }
}

pub(crate) async fn mirror(shell: &Shell, own: MirrorArguments, scope: PatternScope, kept: Existing) -> Result<()> {
    let folders = own.folders;
    let options = SyncOptions {
        deletes: own.remove.then(|| deletion_limits(&folders)),
        existing: if own.overwrite { Existing::Overwrite } else { kept },
        by_content: folders.checksum,
        mode: mode(folders.dry_run),
        filter: Filter { scope, ..filter(&folders.filter) },
        excluded_buckets: folders.exclude_bucket,
        watch: own.watch.then_some(own.interval),
    };
    own.write.apply(shell)?.telling(folders.verbose || own.watch).sync(&folders.source, &folders.target, &options).await
}

async fn remove(shell: &Shell, own: RemoveArguments) -> Result<()> {
    if own.bypass {
        own.places.iter().try_for_each(|place| bypass_governance(shell, place))?;
    }
    shell.telling(own.verbose).remove(&own.places, &remove_options(&own)).await
}

pub(crate) fn bypass_governance(shell: &Shell, place: &str) -> Result<()> {
    shell.services.adjust(&Remote::parse(&shell.services, place)?, s3_client::Endpoint::bypassing_governance);
    Ok(())
}

pub(crate) fn remove_options(own: &RemoveArguments) -> RemoveOptions {
    RemoveOptions {
        is_recursive: own.recursive,
        includes_named_object: false,
        removal: match &own.version_id {
            Some(id) => Removal::Version(id.clone()),
            None if own.incomplete => Removal::Uploads,
            None if own.non_current => Removal::Noncurrent,
            None if own.versions => Removal::AllVersions,
            None => Removal::Current,
        },
        is_forced: own.force,
        allows_table_files: own.allow_table_files,
        mode: mode(own.dry_run),
        filter: filter(&own.filter),
    }
}

pub(crate) fn consent(yes: bool) -> Consent {
    if yes { Consent::Given } else { Consent::Ask }
}

pub(crate) fn mode(dry_run: bool) -> Mode {
    if dry_run { Mode::DryRun } else { Mode::Act }
}

fn filter(FilterArguments { exclude, include, age }: &FilterArguments) -> Filter {
    Filter { include: include.clone(), exclude: exclude.clone(), age: age.into(), ..Filter::default() }
}

impl From<&AgeArguments> for Age {
    fn from(&AgeArguments { older_than, newer_than }: &AgeArguments) -> Self {
        Self { older_than, newer_than }
    }
}

impl RevisionArguments {
    pub(crate) fn select(&self, shell: &Shell) -> Revision {
        let at = self.rewind.map(|moment| Revision::At(moment.time(shell.env.clock.now())));
        self.version_id.clone().map(Revision::Id).or(at).unwrap_or_default()
    }
}

impl From<Openness> for public::Openness {
    fn from(openness: Openness) -> Self {
        match openness {
            Openness::None => Self::Private,
            Openness::Download => Self::Download,
            Openness::Upload => Self::Upload,
            Openness::Public => Self::Public,
        }
    }
}
