//! Checks and stores the settings that start work for a bucket: notification rules, inventories, table maintenance and
//! metadata tables. Their copies lack the progress of that work (`docs/formats/sites.md`).

use std::collections::BTreeSet;

use bucket_config::inventory::Inventories;
use bucket_config::{Document, Notifications};
use iam::Account;
use meta::level;
use replication_wire::protocol::Settings;
use replication_wire::settings::{INVENTORIES, NOTIFICATIONS, TABLE_MAINTENANCE};
use s3_wire::table_maintenance::Settings as Maintenance;
use store::bucket::Bucket;
use store::events::{EventKind, NotificationRule};

use super::kinds;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
#[cfg(feature = "tables")]
use crate::operate::tables::metadata_configuration::convert;

/// Resolves the notification rules of `bucket` against the server's targets.
///
/// # Errors
///
/// `InvalidArgument` for an unknown target, and `AccessDenied` for one that the bucket may not use.
pub(crate) async fn notification_rules(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    document: &Notifications,
) -> Result<Vec<NotificationRule>> {
    let rules = document.rules(&frontend.config.notification_targets)?;
    check_targets(frontend, bucket, &rules).await?;
    Ok(rules)
}

/// Refuses a target that the operator has not opened to the bucket's account, unless the bucket already uses it.
async fn check_targets(frontend: &Permitted<'_>, bucket: &Bucket, rules: &[NotificationRule]) -> Result<()> {
    let config = &frontend.config;
    if bucket.owner == Account::root().canonical_id() {
        return Ok(());
    }
    let account = Account::account_id_of(&bucket.owner).unwrap_or_default();
    let stored: Notifications = bucket_access::read(frontend.store, bucket).await?.unwrap_or_default();
    let used = stored.rules(&config.notification_targets).unwrap_or_default();
    let grants = config.notification_grants.iter().filter(|(_, to)| to == "*" || *to == account);
    let allowed: Vec<_> = grants.map(|(target, _)| target).chain(used.iter().map(|rule| &rule.target)).collect();
    let Some(rule) = rules.iter().find(|rule| !allowed.contains(&&rule.target)) else { return Ok(()) };
    let message = format!(
        "The bucket's account may not use this target. The operator can allow it with --notify-allow {}={account}",
        rule.target
    );
    Err(Error::with_message(ErrorCode::AccessDenied, message))
}

/// Refuses the copy of a setting that this cluster cannot give to `bucket`.
pub(super) async fn check(frontend: &Permitted<'_>, bucket: &Bucket, kind: u8, text: &str) -> Result<()> {
    kinds::check(kind, text, &bucket.name)?;
    let needed = match kind {
        NOTIFICATIONS => {
            let document = Notifications::parse(text.as_bytes(), &bucket.name)?;
            let rules = notification_rules(frontend, bucket, &document).await?;
            let has_reads = rules.iter().any(|rule| rule.kinds & EventKind::READS != 0);
            if has_reads { level::LISTENERS } else { level::EVENTS }
        }
        INVENTORIES => {
            // A restore may create the destination later.
            check_destinations(frontend, bucket, text, Missing::Allowed).await?;
            let Inventories(all) = Inventories::parse(text.as_bytes(), &bucket.name)?;
            let has_parquet = all.values().any(|scheduled| scheduled.inventory.destination.is_parquet);
            if has_parquet { level::PARQUET_INVENTORIES } else { level::INVENTORIES }
        }
        _ if cfg!(feature = "tables") => level::TABLES,
        _ => return Err(ErrorCode::NotImplemented.into()),
    };
    Ok(frontend.store.require_level(needed)?)
}

/// The treatment of an inventory whose destination bucket does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Missing {
    Allowed,
    Refused,
}

/// Refuses the inventories of a replica's source unless their destinations exist at this site.
pub(super) async fn require_destinations(frontend: &Permitted<'_>, bucket: &Bucket, text: &str) -> Result<()> {
    check_destinations(frontend, bucket, text, Missing::Refused).await
}

/// Refuses inventories of another cluster that would send the listing of `bucket` to an account that they do not name.
async fn check_destinations(frontend: &Permitted<'_>, bucket: &Bucket, text: &str, missing: Missing) -> Result<()> {
    let Inventories(all) = Inventories::parse(text.as_bytes(), &bucket.name)?;
    let destinations = all.into_values().map(|scheduled| scheduled.inventory.destination);
    let names = BTreeSet::from_iter(destinations.filter(|it| it.account.is_none()).map(|it| it.bucket));
    for name in names {
        let is_usable = match frontend.store.buckets().find(&name).await {
            Err(store::Error::NoSuchBucket) => missing == Missing::Allowed,
            found => found?.owner == bucket.owner,
        };
        if !is_usable {
            let message = format!("the destination bucket {name} is missing or has a different owner");
            return Err(Error::with_message(ErrorCode::InvalidRequest, message));
        }
    }
    Ok(())
}

/// Stores the copy of a setting that [`check`] has accepted, or removes the setting.
pub(super) async fn write(frontend: &Permitted<'_>, bucket: &Bucket, kind: u8, text: Option<&str>) -> Result<()> {
    match kind {
        NOTIFICATIONS => {
            let document = parse::<Notifications>(text, bucket)?;
            let rules = notification_rules(frontend, bucket, &document).await?;
            Ok(frontend.store.events().set_rules(bucket, document.write().into_bytes(), rules).await?)
        }
        INVENTORIES => {
            // The next report is not due at once, because its destination may be restored or promoted later.
            let mut copy = parse::<Inventories>(text, bucket)?;
            let (now, day) = (frontend.env.clock.now(), frontend.config.lifecycle_day);
            copy.0.values_mut().for_each(|scheduled| scheduled.note_delivery(now, day));
            let replace = |all: &mut Inventories| {
                all.clone_from(&copy);
                Ok(())
            };
            Ok(frontend.settings.change_inventories(frontend.store, bucket, replace).await?)
        }
        #[cfg(feature = "tables")]
        TABLE_MAINTENANCE => {
            let settings = text.map(parse_maintenance).transpose()?.unwrap_or_default();
            frontend.catalog.inherit_maintenance(bucket, settings).await.map_err(convert)
        }
        #[cfg(feature = "tables")]
        replication_wire::settings::METADATA_TABLES => {
            match text.map(tables::MetadataConfiguration::parse_copy).transpose().map_err(convert)? {
                Some(copy) => frontend.catalog.inherit_metadata_configuration(bucket, copy).await.map_err(convert),
                None => frontend.catalog.delete_metadata_configuration(bucket).await.map_err(convert),
            }
        }
        _ => Err(ErrorCode::NotImplemented.into()),
    }
}

fn parse<D: Document + Default>(text: Option<&str>, bucket: &Bucket) -> Result<D> {
    Ok(text.map(|text| D::parse(text.as_bytes(), &bucket.name)).transpose()?.unwrap_or_default())
}

/// Parses the copy of the settings of table maintenance.
pub(super) fn parse_maintenance(text: &str) -> Result<Maintenance> {
    let settings = serde_json::from_str::<Maintenance>(text).ok().filter(|settings| 0 < settings.interval_seconds);
    settings.ok_or_else(|| Error::with_message(ErrorCode::InvalidRequest, "the maintenance settings are invalid"))
}

/// Switches off the table maintenance in the settings of a backup. Like lifecycle rules, it would delete old data at
/// once.
pub(super) fn disable_maintenance(settings: &mut Settings) {
    if let Some(text) = settings.configurations.get_mut(&TABLE_MAINTENANCE)
        && let Ok(saved) = parse_maintenance(text)
    {
        *text = serde_json::json!(Maintenance { enabled: false, ..saved }).to_string();
    }
}

/// Validates the copy of the configuration of metadata tables.
#[cfg(feature = "tables")]
pub(super) fn check_metadata_tables(text: &str) -> Result<()> {
    tables::MetadataConfiguration::parse_copy(text).map(drop).map_err(convert)
}

/// Refuses metadata tables, which this build lacks.
#[cfg(not(feature = "tables"))]
pub(super) fn check_metadata_tables(_: &str) -> Result<()> {
    Err(ErrorCode::NotImplemented.into())
}
