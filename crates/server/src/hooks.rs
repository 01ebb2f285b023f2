//! Passes the server's formats and rules to the commands of the crate `cli`.

use cli::{Retention, ServerHooks};
use keyring::{KeyPair, MASTER, ROOT, master_fingerprint};
use s3_client::Keys;
use store::class::Profile;
use store::snapshot::Schedule;
use store::tier::TierAddress;

use crate::config::read_plan_secrets;
use crate::minio_volume::disks::SUBDIRECTORY;

/// The server's formats and rules, as passed to every client and admin command.
pub(crate) static HOOKS: ServerHooks = ServerHooks {
    stored_root_keys: |env, directory| {
        ROOT.peek(env, directory).or_else(|| ROOT.peek(env, &directory.join(SUBDIRECTORY))).map(signing_keys)
    },
    decode_root_keys: |bytes| (ROOT.decode)(bytes).map(signing_keys),
    generate_root_secret: |env| (ROOT.generate)(env).secret_key,
    rotation_proof: identity::rotation_proof,
    generate_master_key: |env| (MASTER.encode)(&(MASTER.generate)(env)),
    decode_master_key: |bytes| (MASTER.decode)(bytes).map(|key| (key.encode().to_string(), master_fingerprint(&key))),
    parse_retention,
    read_plan_secrets,
    check_erasure: |text| text.parse::<Profile>().map(drop).map_err(|error| error.to_string()),
    check_disk_kind: |kind| cluster::check_disk_kind(kind).map_err(|error| error.to_string()),
    check_tier_url: |url| TierAddress::parse(url).map(drop).map_err(|error| error.to_string()),
    no_parity_warning: cluster::NO_PARITY_WARNING,
};

/// Returns the root credentials as the keys of a client.
pub(crate) fn signing_keys(pair: KeyPair) -> Keys {
    let (access_key, secret_key) = (pair.access_key.as_str().to_owned(), pair.secret_key.expose().to_owned());
    Keys { access_key, secret_key, session_token: None }
}

fn parse_retention(rules: &str) -> Option<Retention> {
    let schedule = Schedule::parse(rules).ok().filter(|schedule| !schedule.locks())?;
    // A repository has no confirmed time.
    Some(Box::new(move |taken| schedule.keeps(taken, env::UnixMillis(0))))
}
