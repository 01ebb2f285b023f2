//! The settings of a bucket, in the form that replication and backups transfer.

use meta::{View, query};
use replication_wire::message;
use replication_wire::protocol::{Pairing, Settings};
use replication_wire::settings::{INHERITANCE, Inheritance, KINDS, Offer, QUOTA, RETENTION};

use super::Records;
use crate::bucket::{Bucket, ConfigurationKind, DefaultRetention, RetentionPeriod};
use crate::error::{Error, Result};
use crate::object::RetentionMode;

/// Configurations that are not transferred, because they refer to the targets or buckets of one cluster.
const OMITTED: [(u8, &str); 2] = [(42, "notification rules"), (46, "inventories")];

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
            let retention = record.lock.and_then(|lock| lock.default).map(retention);
            let quota = record.quota.map(|quota| (quota.bytes, quota.objects));
            let (owner, region) = (record.owner.clone(), record.region.clone());
            let mut settings = Settings { owner, region, configurations: [].into(), retention, quota };
            for (kind, _) in KINDS.into_iter().filter(|(kind, _)| ![RETENTION, QUOTA].contains(kind)) {
                let text = read(kind)?.map(|text| String::from_utf8_lossy(&text).into_owned());
                settings.configurations.extend(text.map(|text| (kind, text)));
            }
            let mut omitted = Vec::new();
            for (kind, name) in OMITTED {
                omitted.extend(read(kind)?.map(|_| name.to_owned()));
            }
            let versioning = super::description(String::new(), &record).versioning;
            Ok(Offer { bucket: record.name, versioning, settings, omitted })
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
        let (own, Pairing { description, is_paired, .. }) = (self.offer(bucket).await?, self.pairing(bucket).await?);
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

fn retention(DefaultRetention { mode, period }: DefaultRetention) -> (bool, bool, u32) {
    match period {
        RetentionPeriod::Days(days) => (mode == RetentionMode::Compliance, false, days),
        RetentionPeriod::Years(years) => (mode == RetentionMode::Compliance, true, years),
    }
}
