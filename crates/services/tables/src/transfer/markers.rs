//! Keeps the files in unclaimed default locations guarded while a restore or a merge changes them.
//!
//! Without a claim, the marker `.dropped` names the table that may reach these files. Without a marker, that is the
//! table from whose name the folder was derived. A marker is therefore written before the first file, and deleted after
//! the last one.

use std::collections::BTreeSet;

use encryption::Protection;
use iceberg::Identifier;
use meta::warehouse::{claim_key, generated_folder, managed_parent};
use store::bucket::Bucket;
use store::snapshot::Plan;

use crate::attempt::Attempt;
use crate::catalog::{ATTEMPTS_MAX, Catalog, contended};
use crate::claim::last_key;
use crate::error::{Error, Result};
use crate::location;
use crate::memory::Memory;
use crate::record::{Claim, ClaimState};

/// The table whose permissions reach the files of a default location.
#[derive(PartialEq)]
enum Audience {
    /// The one from whose name and UUID the folder was derived.
    Creator,
    Table(Identifier, String),
    Nobody,
}

impl Catalog {
    /// Ensures that no table reaches a file of `plan` in `target` unless it reaches that file in `source`. Call it
    /// before the files are copied.
    ///
    /// # Errors
    ///
    /// Any [`Error`].
    pub async fn guard_files(
        &self,
        [target, source]: [&Bucket; 2],
        plan: &Plan,
        protection: Option<Protection>,
    ) -> Result<()> {
        let folders: BTreeSet<&str> = plan.written_keys().filter_map(generated_folder).collect();
        if folders.is_empty() {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let memory = self.memory();
            let mut source = open(self, &memory, source.clone());
            let mut target = open(self, &memory, self.refresh(target).await?);
            target.protection.clone_from(&protection);
            for folder in &folders {
                guard(&mut target, &mut source, folder).await?;
            }
            if target.change.puts.is_empty() || target.commit().await? {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Deletes the markers that are alone in their folders after the keys of `plan` were copied.
    ///
    /// # Errors
    ///
    /// Any [`Error`].
    pub async fn remove_idle_markers(&self, bucket: &Bucket, plan: &Plan) -> Result<()> {
        let mut folders = BTreeSet::new();
        folders.extend(plan.replaced_keys().filter_map(managed_parent));
        folders.extend(plan.omissions.markers.iter().map(String::as_str).filter_map(managed_parent));
        for folder in folders {
            let memory = self.memory();
            let mut target = open(self, &memory, self.refresh(bucket).await?);
            if !matches!(target.read::<Claim>(&last_key(folder)).await, Ok(Some(_))) {
                continue;
            }
            target.change.deletes.push(last_key(folder));
            // If another change comes first, the marker stays, which is safe.
            if target.is_empty(folder).await? {
                target.commit().await?;
            }
        }
        Ok(())
    }
}

/// Starts an attempt that also reads the markers of a bucket without a catalog.
fn open<'a>(catalog: &'a Catalog, memory: &'a Memory, bucket: Bucket) -> Attempt<'a> {
    let mut side = Attempt::new(catalog, memory, bucket);
    side.has_catalog = true;
    side.change.ignores_quota = true;
    side
}

async fn guard(target: &mut Attempt<'_>, source: &mut Attempt<'_>, folder: &str) -> Result<()> {
    let (claim, marker) = (claim_key(folder), last_key(folder));
    if named_by(target, &claim, folder).await?.is_some() {
        return Ok(());
    }
    let wanted = match named_by(source, &claim, folder).await? {
        Some(owner) => owner,
        None => named_by(source, &marker, folder).await?.unwrap_or(Audience::Creator),
    };
    let present = named_by(target, &marker, folder).await?.unwrap_or(Audience::Creator);
    if present == wanted || present == Audience::Nobody {
        return Ok(());
    }
    // A folder with the files of two audiences is left to callers with S3 permissions.
    let is_empty = target.is_empty(folder).await?;
    let (identifier, uuid) = match wanted {
        Audience::Table(identifier, uuid) if is_empty => (identifier, uuid),
        _ => (Identifier { namespace: Vec::new(), name: String::new() }, String::new()),
    };
    target.write(marker, &Claim { state: ClaimState::Owned { identifier, uuid } })
}

/// Reads the claim or the marker `key` of `folder`. A damaged record admits nobody.
async fn named_by(side: &mut Attempt<'_>, key: &str, folder: &str) -> Result<Option<Audience>> {
    Ok(Some(match side.read::<Claim>(key).await {
        Ok(None) => return Ok(None),
        Ok(Some(Claim { state: ClaimState::Owned { identifier, uuid } })) if !uuid.is_empty() => {
            let is_derived = location::managed_folder(&identifier, &uuid) == folder;
            if is_derived { Audience::Creator } else { Audience::Table(identifier, uuid) }
        }
        Ok(Some(_)) | Err(Error::Invalid(_)) => Audience::Nobody,
        Err(error) => return Err(error),
    }))
}
