//! Scheduled reports of S3 Inventory: the leader makes those that are due, one after the other.
//!
//! `delivery` lists a snapshot into the destination, `row` describes one version. The time of the next report is stored
//! after the last file, so a crash or a new leader may repeat a report and never skips one.

mod delivery;
mod row;

use std::time::Duration;

use bucket_config::Document;
use bucket_config::inventory::{Inventories, Scheduled};
use store::bucket::{Bucket, Hlc};

use crate::error::{ErrorCode, Result};
use crate::frontend::Frontend;
use crate::settings::{self, kind};

/// How long the leader rests between two looks at all buckets.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Buckets that are looked at in one step.
const PAGE_SIZE: usize = 256;

/// How often a change is tried while others configure the bucket.
const ATTEMPTS_MAX: usize = 16;

impl Frontend {
    /// Delivers inventory reports whenever this node leads. Never returns, and may be dropped at any time.
    pub async fn deliver_inventories(&self) {
        loop {
            self.env.clock.sleep((self.config.lifecycle_day / 10).min(PAUSE_MAX)).await;
            if let Err(error) = visit_buckets(self).await {
                tracing::debug!(%error, "buckets cannot be listed for their inventories");
            }
        }
    }
}

/// The configurations of a bucket. They are not among its cached settings, since no other request needs them.
pub(crate) async fn read(frontend: &Frontend, bucket: &Bucket) -> Result<Inventories> {
    Ok(settings::read(&frontend.store, bucket).await?.unwrap_or_default())
}

/// Has `edit` change the configurations of a bucket, whoever else changes them meanwhile.
pub(crate) async fn change(
    frontend: &Frontend,
    bucket: &Bucket,
    edit: impl Fn(&mut Inventories) -> Result<()>,
) -> Result<()> {
    let _turn = frontend.inventory_changes.lock().await;
    for _ in 0..ATTEMPTS_MAX {
        let current = frontend.store.buckets().find(&bucket.name).await?;
        if current.id != bucket.id {
            return Err(ErrorCode::NoSuchBucket.into());
        }
        let mut all = read(frontend, &current).await?;
        edit(&mut all)?;
        let value = (!all.0.is_empty()).then(|| all.write().into_bytes());
        match frontend.store.buckets().change_configuration(&current, kind::<Inventories>(), value).await {
            Err(store::Error::ConcurrentChange) => {}
            outcome => return Ok(outcome?),
        }
    }
    Err(ErrorCode::OperationAborted.into())
}

async fn visit_buckets(frontend: &Frontend) -> Result<()> {
    let mut after = String::new();
    while frontend.store.is_leader() {
        let mut page = frontend.store.buckets().list("", Some(&after), PAGE_SIZE).await?;
        for bucket in page.iter().filter(|bucket| bucket.configured != Hlc::ZERO) {
            if let Err(error) = visit_bucket(frontend, bucket).await {
                tracing::warn!(bucket = bucket.name, %error, "the inventories of a bucket cannot be scheduled");
            }
        }
        let Some(last) = page.pop() else { break };
        after = last.name;
    }
    Ok(())
}

/// Reads the configurations again after each report, which may have taken long.
async fn visit_bucket(frontend: &Frontend, bucket: &Bucket) -> Result<()> {
    let mut after = String::new();
    while frontend.store.is_leader() {
        let Inventories(all) = read(frontend, bucket).await?;
        let (now, day) = (frontend.env.clock.now(), frontend.config.lifecycle_day);
        let Some((id, due)) = all.into_iter().find(|(id, next)| after < *id && next.is_due(now, day)) else { break };
        report(frontend, bucket, &due).await?;
        after = id;
    }
    Ok(())
}

async fn report(frontend: &Frontend, bucket: &Bucket, due: &Scheduled) -> Result<()> {
    let (began, day, id) = (frontend.env.clock.now(), frontend.config.lifecycle_day, &due.inventory.id);
    let mut next = due.clone();
    let outcome = match delivery::deliver(frontend, bucket, &due.inventory, began).await {
        Ok(()) => {
            next.note_delivery(began, day);
            "delivered"
        }
        Err(error) => {
            let destination = &due.inventory.destination.bucket;
            tracing::warn!(bucket = bucket.name, id, destination, %error, "an inventory report cannot be delivered");
            next.note_failure(frontend.env.clock.now(), day);
            "failed"
        }
    };
    metrics::counter!("stonecrop_inventory_reports_total", "outcome" => outcome).increment(1);
    let note = |Inventories(all): &mut Inventories| {
        // A configuration that has changed meanwhile keeps its own time.
        if all.get(id) == Some(due) {
            all.insert(id.clone(), next.clone());
        }
        Ok(())
    };
    change(frontend, bucket, note).await
}
