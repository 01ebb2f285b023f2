//! Delivery of one inventory report: takes a snapshot, writes its listing to the destination, and deletes the snapshot.

use std::collections::BTreeMap;

use bucket_access::{BucketAccess, Result, Settings};
use bucket_config::BucketEncryption;
use bucket_config::inventory::{Inventory, ReportEncryption};
use bytes::Bytes;
use encryption::{KeyUse, Protection};
use env::UnixMillis;
use iam::Account;
use s3_wire::inventory::{File, Layout, Report};
use s3_wire::{Error, ErrorCode};
use store::PutRequest;
use store::bucket::Bucket;
use store::described::Marker;
use store::snapshot::TakeSnapshot;

use super::lists::Lists;
use super::row;
use crate::Delivery;
use crate::permission::{Deliverer, check_delivery};

/// The lifetime of an inventory report's snapshot, so that one that a crash leaves behind expires after a day.
const SNAPSHOT_MILLIS: u64 = 24 * 3600 * 1000;

struct Run<'a> {
    service: &'a Delivery,
    source: BucketAccess,
    inventory: &'a Inventory,
}

pub(super) async fn deliver(
    service: &Delivery,
    bucket: &Bucket,
    inventory: &Inventory,
    began: UnixMillis,
) -> Result<()> {
    let source = service.bucket_access(&bucket.name).await?;
    if source.bucket.id != bucket.id {
        return Err(store::Error::NoSuchBucket.into());
    }
    if source.bucket.shadow.is_some() {
        let message = "The bucket has a migration source, so the report could be incomplete";
        return Err(Error::with_message(ErrorCode::InvalidBucketState, message).into());
    }
    let layout = Layout {
        source: bucket.name.clone(),
        destination: inventory.destination.bucket.clone(),
        prefix: inventory.destination.prefix.clone().unwrap_or_default(),
        id: inventory.id.clone(),
        columns: row::columns(inventory).into_iter().map(|(name, _)| name).collect(),
    };
    let run = Run { service, source, inventory };
    let report = Report::new(layout, began, service.env.random_u128());
    run.destination(&report.manifest_key()).await?;

    let (snapshots, name) = (service.store.snapshots(), format!("inventory-{:012x}", service.env.random_u128() >> 80));
    snapshots
        .take(TakeSnapshot { expiry_millis: Some(SNAPSHOT_MILLIS), ..TakeSnapshot::manual(bucket.id, name.clone()) })
        .await?;
    let snapshot = snapshots.find(bucket, &name).await?.bucket;
    let outcome = run.write(&snapshot, report).await;
    if let Err(error) = service.store.buckets().delete(&snapshot).await {
        tracing::debug!(snapshot = snapshot.name, %error, "cannot delete an inventory snapshot; it will expire");
    }
    outcome
}

impl Run<'_> {
    async fn write(&self, snapshot: &Bucket, report: Report) -> Result<()> {
        let Self { service, source, inventory, .. } = self;
        let (mut lists, mut next) = (Lists::new(report, &source.bucket.name, inventory), Some(Marker::default()));
        while let Some(marker) = next {
            let prefix = inventory.prefix.as_deref().unwrap_or_default();
            let page = service.store.listings().described_versions(snapshot, prefix, marker).await?;
            let mut rows = Vec::new();
            for version in page.versions {
                if inventory.has_all_versions || version.is_latest && version.object.is_some() {
                    rows.push((row::values(&version, inventory, source)?, version.key));
                    tokio::task::coop::consume_budget().await;
                }
            }
            let encode =
                move || (rows.into_iter().filter_map(|(values, key)| lists.add(&key, values)).collect(), lists);
            let full;
            ((full, lists), next) = (service.env.blocking(encode).await, page.next);
            self.put(full).await?;
        }
        self.put(service.env.blocking(|| lists.finish()).await).await
    }

    async fn put(&self, files: Vec<File>) -> Result<()> {
        for File { key, content_type, body } in files {
            let target = self.destination(&key).await?;
            let put = PutRequest {
                headers: BTreeMap::from([("content-type".to_owned(), content_type.to_owned())]),
                protection: protection(self.inventory, &target.settings),
                ..PutRequest::default()
            };
            self.service.store.put_object(&target.bucket, &key, put, Box::new(Bytes::from(body))).await?;
        }
        Ok(())
    }

    /// Returns the destination bucket of the inventory report, after checking that it currently allows a write to
    /// `key`.
    async fn destination(&self, key: &str) -> Result<BucketAccess> {
        let (wanted, Bucket { name, owner, .. }) = (&self.inventory.destination, &self.source.bucket);
        let target = self.service.bucket_access(&wanted.bucket).await?;
        let denied = |message| Error::with_message(ErrorCode::AccessDenied, message);
        if wanted.account.is_some() && wanted.account != Account::account_id_of(&target.bucket.owner) {
            return Err(denied("The destination bucket is not owned by the account in AccountId").into());
        }
        let deliverer = Deliverer::Inventory(wanted.encryption.as_ref());
        check_delivery(deliverer, (name, owner), &target, key, self.service.env.clock.now()).map_err(|_| {
            denied("The destination bucket policy does not allow s3.amazonaws.com to write for this source bucket")
        })?;
        Ok(target)
    }
}

fn protection(inventory: &Inventory, target: &Settings) -> Option<Protection> {
    match &inventory.destination.encryption {
        None => target.default_protection(),
        Some(ReportEncryption::S3) => Some(Protection::S3),
        Some(ReportEncryption::Kms(key_id)) => {
            let bucket_key = target.encryption.as_ref().is_some_and(BucketEncryption::has_bucket_key);
            Some(Protection::Kms(KeyUse { key_id: key_id.clone(), context: None, bucket_key }))
        }
    }
}
