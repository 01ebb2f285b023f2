//! Resolves the flags and the environment of an admin command to an admin address and credentials.
//!
//! Invariant: root credentials that are found on this machine never sign for a discovered address on another host.

use std::io::{IsTerminal, stderr};

use anyhow::ensure;
use env::Env;
use s3_client::Keys;

use super::session::{S3Address, failure};
use crate::arguments::{
    AdminArguments, AdminCommand, AdminConnection, BucketAction, IdentityCommand, LimitAction, LimitSubject,
    ServiceArguments, ShadowArguments, TraceArguments, UserAction, variable,
};
use crate::discovery::{Discovery, Listener};
use crate::dispatch::shell::client_config;
use crate::exit::UsageError;
use crate::hooks::ServerHooks;
use crate::services::place::split_bucket;
use crate::services::{Alias, ClientConfig, Services, is_alias, is_on_this_machine};

const DEFAULT_URL: &str = "http://127.0.0.1:9001";

const LACKING: &str = "no credentials were given: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the root \
                       credentials, or pass --alias or --profile";

/// Reduces the command's bucket to its name. An alias before the bucket or in `--endpoint` becomes `--alias`.
pub(super) fn extract_alias(AdminArguments { connection, command, .. }: &mut AdminArguments) -> anyhow::Result<()> {
    let mut aliases = Vec::from_iter(connection.alias.take());
    aliases.extend(connection.endpoint.take_if(|name| is_alias(name)));
    if let AdminCommand::Bucket(BucketAction::Quota { name, .. } | BucketAction::Shadow(ShadowArguments { name, .. }))
    | AdminCommand::Identity(IdentityCommand::User(UserAction::Create { bucket: Some(name), .. }))
    | AdminCommand::Limit(LimitAction::Set { subject: LimitSubject { bucket: Some(name), .. }, .. })
    | AdminCommand::Limit(LimitAction::Delete(LimitSubject { bucket: Some(name), .. }))
    | AdminCommand::Trace(TraceArguments { bucket: Some(name), .. }) = command
    {
        let (alias, bucket) = split_bucket(name).map_err(UsageError)?;
        aliases.extend(alias);
        *name = bucket;
    }
    aliases.dedup();
    let count = aliases.len() + usize::from(connection.profile.is_some());
    ensure!(count <= 1, UsageError("specify only one alias or profile"));
    connection.alias = aliases.pop();
    Ok(())
}

/// Returns the aliases, profiles and TLS settings of the client, without any credentials of a local server.
pub(super) fn services(hooks: &ServerHooks, env: &Env, flags: &AdminConnection) -> Services {
    let (profile, ca_bundle) = (flags.profile.clone(), flags.signing.ca_bundle.clone());
    let service = ServiceArguments { profile, ca_bundle, insecure: flags.insecure, ..ServiceArguments::default() };
    Services::new(env, ClientConfig { kept: None, ..client_config(hooks, env, &service) })
}

/// Returns the address to which the command sends its requests, with the credentials for it.
pub(super) async fn resolve(
    hooks: &ServerHooks,
    discovery: Discovery<'_>,
    arguments: &AdminArguments,
) -> anyhow::Result<Alias> {
    let (flags, services) = (&arguments.connection, discovery.services);
    let (named_url, named) = match (&flags.alias, &flags.profile) {
        (Some(name), _) => services.alias(name).map(|alias| (Some(alias.url.clone()), Some(alias)))?,
        (None, Some(_)) => (services.configured_url()?, Some(services.main_alias()?)),
        (None, None) => (None, None),
    };
    // An empty variable is an invalid address, and must not select another server.
    let of_variable = std::env::var_os("STONECROP_ADMIN_URL").map(|url| url.to_string_lossy().into_owned());
    let given = flags.endpoint.clone().or(named_url).or(of_variable);
    let start = match &given {
        Some(url) => url.clone(),
        None => fallback_url(discovery, &arguments.command).await.unwrap_or_else(|| DEFAULT_URL.to_owned()),
    };
    let is_iam = matches!(arguments.command, AdminCommand::Identity(_));
    let listener = discovery.identify(&start).await;
    let url = match &listener {
        // The S3 address serves the IAM API too. Only the search for local credentials needs the admin address.
        Listener::S3(Some(admin)) if !is_iam || is_on_this_machine(admin) => admin.clone(),
        _ => start,
    };
    let (keys, region) = (flags.signing.keys()?, flags.signing.region.clone());
    if let Some(named) = named {
        // Flags take precedence over an alias or a profile, but their environment variables do not.
        let keys = keys.filter(|keys| variable("AWS_ACCESS_KEY_ID").as_ref() != Some(&keys.access_key));
        let region = if region == variable("AWS_DEFAULT_REGION") { named.region.or(region) } else { region };
        return Ok(Alias { url, keys: keys.or(named.keys), region, ..named });
    }
    let is_given_as_is = given.is_some() && (is_iam || !matches!(listener, Listener::S3(_)));
    let keys = match keys {
        Some(keys) => Ok(keys),
        None => discovery.root_keys(&url, hooks.decode_root_keys).await,
    };
    match keys.or_else(|error| server_keys().filter(|_| is_given_as_is || is_on_this_machine(&url)).ok_or(error)) {
        Ok(keys) => Ok(Alias { url, keys: Some(keys), region, ..Alias::default() }),
        Err(error) => {
            let former = former_server_alias().filter(|_| is_on_this_machine(&url));
            let profile = implicit_profile(services).or(former).ok_or_else(|| lacking(&url, error))?;
            Ok(Alias { url, region: region.or(profile.region), ..profile })
        }
    }
}

/// Returns the endpoint of `s3://` if it replaces [`DEFAULT_URL`]. A server at that address takes precedence, because
/// scripts on a node point `s3://` at a load balancer or another store, and expect `admin` to query their own node.
async fn fallback_url(discovery: Discovery<'_>, command: &AdminCommand) -> Option<String> {
    let url = discovery.services.configured_url().ok()??;
    let is_local = is_on_this_machine(&url);
    if discovery.identify(DEFAULT_URL).await != Listener::Absent {
        let is_default = |listener| matches!(listener, Listener::S3(Some(admin)) if admin.ends_with(":9001"));
        if stderr().is_terminal() && !(is_local && is_default(discovery.identify(&url).await)) {
            eprintln!("stonecrop: the command uses the server at {DEFAULT_URL}; for {url}, pass --endpoint");
        }
        return None;
    }
    // Another node would answer this question about itself.
    if matches!(command, AdminCommand::SafeToStop { node: None }) {
        return None;
    }
    match discovery.identify(&url).await {
        Listener::S3(Some(_)) if is_local => Some(url),
        Listener::S3(_) if !is_local => {
            eprintln!("stonecrop: no server listens at {DEFAULT_URL}, so the command uses {url}");
            Some(url)
        }
        _ => None,
    }
}

/// Returns the profile that the environment selects. A default profile without an endpoint belongs to Amazon S3.
fn implicit_profile(services: &Services) -> Option<Alias> {
    let is_meant = services.profile_name().is_some() || services.configured_url().ok()?.is_some();
    services.main_alias().ok().filter(|_| is_meant)
}

/// Explains why no credentials were found. They would not help with an unreachable server or a wrong address.
fn lacking(url: &str, error: anyhow::Error) -> anyhow::Error {
    let error = error.downcast().map_or_else(|other| other, |error| failure(url, error));
    let is_elsewhere = error.is::<s3_client::Error>() || error.is::<S3Address>() || error.is::<crate::Error>();
    if is_elsewhere { error } else { error.context(UsageError(LACKING)) }
}

/// Returns the root credentials from the server's environment variables, which are set in its container.
fn server_keys() -> Option<Keys> {
    let pairs = [("STONECROP_ACCESS_KEY", "STONECROP_SECRET_KEY"), ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")];
    let (access_key, secret_key) =
        pairs.into_iter().find_map(|(access, secret)| variable(access).zip(variable(secret)))?;
    Some(Keys { access_key, secret_key, session_token: None })
}

/// Returns the root credentials under MinIO's former names. They come last, because applications use these names too.
fn former_server_alias() -> Option<Alias> {
    let (access_key, secret_key) = variable("MINIO_ACCESS_KEY").zip(variable("MINIO_SECRET_KEY"))?;
    Some(Alias { keys: Some(Keys { access_key, secret_key, session_token: None }), ..Alias::default() })
}
