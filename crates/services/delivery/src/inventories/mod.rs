//! Scheduled S3 Inventory reports. The leader generates due reports sequentially.
//!
//! `delivery` writes the listing of a snapshot to the destination. `row` describes one version, and `lists` encodes the
//! rows. The time of the next report is stored after the last file. A crash or a leader change may therefore repeat a
//! report, but never skips one.

mod delivery;
mod lists;
mod row;

use std::time::Duration;

use bucket_access::{Result, read_inventories};
use bucket_config::inventory::{Inventories, Scheduled};
use jobs::{Group, Pass, Schedule};
use store::bucket::Bucket;

use crate::Delivery;

/// The maximum interval between two scans of all buckets for inventory reports that are due.
const INTERVAL_MAX: Duration = Duration::from_secs(60);

impl Delivery {
    /// Starts the job that delivers inventory reports on the leader.
    pub fn start_inventories(self, group: &Group) {
        let schedule = Schedule::every((self.day / 10).min(INTERVAL_MAX)).on_leader();
        group.periodic("inventory-reports", schedule, self, |service, pass| Box::pin(visit_buckets(service, pass)));
    }
}

async fn visit_buckets(service: &Delivery, pass: &mut Pass) -> Result<()> {
    let mut buckets = service.store.buckets().visit_configured();
    while let Some(bucket) = buckets.next().await? {
        if let Err(error) = visit_bucket(service, pass, &bucket).await {
            tracing::warn!(bucket = bucket.name, %error, "cannot schedule the inventory reports of a bucket");
            pass.fail_bucket(&bucket.name, error);
        }
    }
    Ok(())
}

/// Delivers the due inventory reports of a bucket. Rereads the configurations after each report, which may take a long
/// time.
async fn visit_bucket(service: &Delivery, pass: &mut Pass, bucket: &Bucket) -> Result<()> {
    let mut after = String::new();
    while service.store.is_leader() {
        let Inventories(all) = read_inventories(&service.store, bucket).await?;
        let (now, day) = (service.env.clock.now(), service.day);
        let Some((id, due)) = all.into_iter().find(|(id, next)| after < *id && next.is_due(now, day)) else { break };
        report(service, pass, bucket, &due).await?;
        after = id;
    }
    Ok(())
}

async fn report(service: &Delivery, pass: &mut Pass, bucket: &Bucket, due: &Scheduled) -> Result<()> {
    let (began, day, id) = (service.env.clock.now(), service.day, &due.inventory.id);
    let mut next = due.clone();
    let outcome = match delivery::deliver(service, bucket, &due.inventory, began).await {
        Ok(()) => {
            next.note_delivery(began, day);
            "delivered"
        }
        Err(error) => {
            let destination = &due.inventory.destination.bucket;
            tracing::warn!(bucket = bucket.name, id, destination, %error, "cannot deliver an inventory report");
            pass.fail_bucket(&bucket.name, error);
            next.note_failure(service.env.clock.now(), day);
            "failed"
        }
    };
    metrics::counter!("stonecrop_inventory_reports_total", "outcome" => outcome).increment(1);
    let note = |Inventories(all): &mut Inventories| {
        // Schedule the next report only if the inventory configuration is unchanged. One that was changed concurrently
        // keeps its own schedule.
        if all.get(id) == Some(due) {
            all.insert(id.clone(), next.clone());
        }
        Ok(())
    };
    service.settings.change_inventories(&service.store, bucket, note).await
}
