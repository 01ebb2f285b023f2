//! The settings of a bucket, in the form that replication and backups transfer.

use meta::record::BucketRecord;
use meta::{View, query};
use replication_wire::message;
use replication_wire::protocol::{Pairing, Settings};
use replication_wire::settings::{
    INHERITANCE, INVENTORIES, Inheritance, KINDS, METADATA_TABLES, NOTIFICATIONS, ORIGINS, Offer, QUOTA, RETENTION,
    SERVICES, TABLE_MAINTENANCE,
};
use serde_json::Value as Json;

use super::Records;
use crate::bucket::{Bucket, ConfigurationKind, DefaultRetention, RetentionPeriod};
use crate::error::{Error, Result};
use crate::object::RetentionMode;
use crate::snapshot::Origins;

/// The largest size of the inventories that a replica receives. It stores all settings in one configuration of 2 MiB.
const INVENTORIES_SIZE_MAX: usize = 1 << 20;

impl Records<'_> {
    /// Returns the current settings of a bucket, from one view of the metadata.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn offer(self, bucket: &Bucket) -> Result<Offer> {
        let id = bucket.id;
        let offer = move |view: &dyn View| {
            let record = query::bucket_by_id(view, id)?.ok_or(Error::NoSuchBucket)?;
            let read = |kind| query::bucket_configuration(view, id, ConfigurationKind::new(kind).expect("not zero"));
            let versioning = super::description(String::new(), &record).versioning;
            // The pattern names every field, so that a new setting in the record cannot be forgotten here.
            let BucketRecord {
                name,
                owner,
                region,
                lock,
                quota,
                versioning: _,
                created: _,
                configured: _,
                lifecycle: _,
                shadow: _,
                has_consumers: _,
                copied: _,
                snapshot_of: _,
                origin,
                binding: _,
                site: _,
                epoch: _,
                id_lead: _,
                is_restored: _,
                unknown: _,
            } = record;
            let retention = lock.and_then(|lock| lock.default).map(retention);
            let quota = quota.map(|quota| (quota.bytes, quota.objects));
            let mut settings = Settings { owner, region, configurations: [].into(), retention, quota };
            let mut omitted = Vec::new();
            for (kind, name) in KINDS.into_iter().filter(|(kind, _)| ![RETENTION, QUOTA].contains(kind)) {
                let text = match kind {
                    ORIGINS => Origins::portable(view, id, origin.unwrap_or(id))?,
                    _ => read(kind)?.and_then(|stored| portable(kind, &String::from_utf8_lossy(&stored))),
                };
                let Some(text) = text else { continue };
                settings.configurations.insert(kind, text);
                omitted.extend((SERVICES.contains(&kind) || kind == ORIGINS).then(|| name.to_owned()));
            }
            Ok(Offer { bucket: name, versioning, settings, omitted })
        };
        self.store.metadata().query(move |view| Ok(offer(view))).await?
    }

    /// Returns the settings that a bucket sends to its replicas. A bucket that is itself a replica applies only a
    /// restricted form of its source's settings until promotion, so it forwards them as it received them.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn offer_to_replica(self, bucket: &Bucket) -> Result<Offer> {
        let (mut own, Pairing { description, is_paired, .. }) =
            (self.offer(bucket).await?, self.pairing(bucket).await?);
        own.settings.configurations.retain(|kind, text| *kind != INVENTORIES || text.len() <= INVENTORIES_SIZE_MAX);
        let Some(binding) = description.binding.filter(|_| !is_paired) else { return Ok(own) };
        let kind = ConfigurationKind::new(INHERITANCE).expect("not zero");
        let stored = self.store.buckets().configuration(bucket, kind).await?;
        let state = stored.and_then(|stored| message::decode::<Inheritance>(&stored).ok());
        Ok(state.filter(|state| state.source == binding.source).unwrap_or_default().forward(own))
    }

    /// Checks that new objects of a bucket can be encrypted according to `protection`.
    ///
    /// # Errors
    ///
    /// `Key`.
    pub async fn check_protection(self, bucket: &Bucket, protection: Option<&encryption::Protection>) -> Result<()> {
        self.store.keys().new_encryptor(protection, bucket.origin).await.map(drop)
    }
}

/// Returns a stored configuration without the progress of its work, which belongs to this cluster and changes by
/// itself. Returns `None` if it sets nothing.
fn portable(kind: u8, text: &str) -> Option<String> {
    match kind {
        NOTIFICATIONS => text.contains("<Event>").then(|| text.to_owned()),
        INVENTORIES => {
            let mut pieces = text.split("<Due>");
            let first = pieces.next()?.to_owned();
            let rest = pieces.map(|piece| piece.trim_start_matches(|letter: char| letter.is_ascii_digit()));
            Some(rest.fold(first, |all, piece| all + "<Due>0" + piece))
        }
        TABLE_MAINTENANCE => Some(serde_json::from_str::<Json>(text).ok()?.pointer("/status/settings")?.to_string()),
        METADATA_TABLES => {
            let mut json: Json = serde_json::from_str(text).ok()?;
            let fields = json.as_object_mut()?;
            fields.retain(|name, _| name != "start" && name != "promoted");
            for table in fields.values_mut().filter_map(Json::as_object_mut) {
                table.remove("status");
            }
            Some(json.to_string())
        }
        _ => Some(text.to_owned()),
    }
}

fn retention(DefaultRetention { mode, period }: DefaultRetention) -> (bool, bool, u32) {
    match period {
        RetentionPeriod::Days(days) => (mode == RetentionMode::Compliance, false, days),
        RetentionPeriod::Years(years) => (mode == RetentionMode::Compliance, true, years),
    }
}
