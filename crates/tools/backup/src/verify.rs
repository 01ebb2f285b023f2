//! Verifies that every restore point can be restored. No cluster is needed.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use replication_wire::SetDigest;

use crate::error::{Error, Result};
use crate::pack::{Chunk, PackId};
use crate::point::{Entry, Index, PageLink, Point, SavedBucket};
use crate::repository::{READS_AT_ONCE, Repository};

/// The bytes that encryption adds to a chunk: the nonce and the authentication tag.
const OVERHEAD: u64 = 28;

/// The result of a verification.
#[derive(Debug, Default)]
pub struct Verification {
    /// The number of restore points checked.
    pub points: usize,
    /// The number of bytes of object data that were read and decrypted.
    pub read: u64,
    /// The first problem of each bucket that cannot be restored, in each restore point.
    pub problems: Vec<String>,
}

struct Verifier<'a> {
    repository: &'a Repository,
    packs: BTreeMap<String, u64>,
    percent: u8,
    /// For each bucket, the last backup index that passed verification. Only pages that differ from it are read.
    intact: BTreeMap<String, Index>,
    read: u64,
}

impl Repository {
    /// Recomputes the digest of each bucket in each restore point from its records, checks that all their chunks exist,
    /// and reads a random sample of `percent` percent of the chunks.
    ///
    /// # Errors
    ///
    /// Fails if the storage fails. Damage is reported in the result.
    pub async fn verify(&self, percent: u8) -> Result<Verification> {
        let points = self.points().await?;
        let mut found = self.verify_points(&points.intact, percent).await?;
        found.points += points.damaged.len();
        found.problems.splice(..0, points.damaged.iter().map(Error::to_string));
        Ok(found)
    }

    /// Verifies only the given restore points.
    pub(crate) async fn verify_points(&self, points: &[Point], percent: u8) -> Result<Verification> {
        let packs = self.storage.list(PackId::FOLDER).await?;
        let mut verifier = Verifier { repository: self, packs, percent, intact: BTreeMap::new(), read: 0 };
        let mut problems = Vec::new();
        for point in points {
            let mut note = |what: &str, checked: Result<()>| match checked {
                Err(error @ Error::Damaged { .. }) => {
                    problems.push(format!("point {}, {what}: {error}", point.number));
                    Ok(())
                }
                checked => checked,
            };
            if let Some(identities) = &point.identities {
                note("identities", self.read::<String>(identities).await.map(drop))?;
            }
            for (name, saved) in &point.buckets {
                note(name, verifier.bucket(name, saved).await)?;
            }
        }
        Ok(Verification { points: points.len(), read: verifier.read, problems })
    }
}

impl Verifier<'_> {
    async fn bucket(&mut self, name: &str, saved: &SavedBucket) -> Result<()> {
        let (repository, index) = (self.repository, self.repository.read::<Index>(&saved.index).await?);
        let (mut set_digest, before): (SetDigest, _) =
            self.intact.get(name).map(|it| (it.set_digest.clone(), it.pages.clone())).unwrap_or_default();
        let mut checked = BTreeSet::new();
        for page in lacking(&before, &index.pages) {
            for Entry { record, pieces } in repository.read::<Vec<Entry>>(&page.blob).await? {
                set_digest.remove(&record);
                checked.extend(pieces.into_values().flatten());
            }
        }
        for page in lacking(&index.pages, &before) {
            let entries: Vec<Entry> = repository.read(&page.blob).await?;
            entries.iter().for_each(|entry| set_digest.insert(&entry.record));
            self.page(page, &entries, &checked).await?;
        }
        if set_digest != index.set_digest
            || set_digest.digest() != saved.digest
            || !index.pages.is_sorted_by(|a, b| a.last < b.last)
        {
            return Err(Error::damaged("a record"));
        }
        self.intact.insert(name.to_owned(), index);
        Ok(())
    }

    async fn page(&mut self, page: &PageLink, entries: &[Entry], checked: &BTreeSet<Chunk>) -> Result<()> {
        let mut chosen = BTreeSet::new();
        for Entry { record, pieces } in entries.iter().filter(|entry| entry.record.is_readable()) {
            let sizes =
                pieces.iter().map(|(piece, blob)| (piece.clone(), blob.iter().map(|it| it.size - OVERHEAD).sum()));
            if !record.pieces_beyond(None).into_iter().eq(sizes) {
                return Err(Error::damaged(&record.name.key));
            }
            for chunk in pieces.values().flatten() {
                if !chunk.is_stored_in(&self.packs) || !page.packs.contains(&chunk.pack) {
                    return Err(Error::damaged(chunk.pack.name()));
                }
                let is_chosen =
                    !checked.contains(chunk) && self.repository.env.random_u128() % 100 < self.percent.into();
                chosen.extend(is_chosen.then_some(*chunk));
            }
        }
        let mut reads = stream::iter(chosen).map(|chunk| self.repository.read_chunk(chunk)).buffered(READS_AT_ONCE);
        while let Some(plain) = reads.try_next().await? {
            self.read += plain.len() as u64;
        }
        Ok(())
    }
}

/// Returns the `pages` that are not in `others`.
fn lacking<'a>(pages: &'a [PageLink], others: &[PageLink]) -> Vec<&'a PageLink> {
    let others: BTreeSet<_> = others.iter().map(|page| &page.blob).collect();
    pages.iter().filter(|page| !others.contains(&page.blob)).collect()
}
