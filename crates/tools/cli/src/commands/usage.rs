//! The `du` command, which sums the sizes and counts the objects in a folder or prefix.

use std::collections::BTreeMap;

use s3_client::{count, printable, size};
use serde::Serialize;

use crate::bulk::tree::Leaves;
use crate::commands::copy::inside;
use crate::commands::sync::bucket_or_folder;
use crate::services::place::Place;
use crate::terminal::output::Output;
use crate::{Result, Shell};

#[derive(Default, Serialize)]
struct Usage<'a> {
    status: &'static str,
    prefix: &'a str,
    size: u64,
    objects: u64,
}

impl Shell {
    /// Prints the total size of each folder, and of its subfolders down to `depth`.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn usage(&self, places: &[String], depth: usize) -> Result<()> {
        for place in places {
            let place = bucket_or_folder(self.services.or_bucket(Place::parse(&self.services, place)?).await)?;
            let mut folders = FolderSizes::new(depth);
            let mut leaves = Leaves::of(&self.env, &place);
            while let Some(found) = leaves.next().await {
                match found {
                    Ok(leaf) => folders.add(&leaf.name, leaf.size),
                    Err(error) if error.is_of_one_file() => self.output.fail(&error),
                    Err(error) => return Err(error),
                }
            }
            folders.report(&self.output, &place)?;
        }
        Ok(())
    }
}

/// The total bytes and objects of a folder and its subfolders.
pub(crate) struct FolderSizes {
    depth: usize,
    folders: BTreeMap<String, (u64, u64)>,
}

impl FolderSizes {
    pub(crate) fn new(depth: usize) -> Self {
        Self { depth, folders: BTreeMap::from([(String::new(), (0, 0))]) }
    }

    /// Adds an object. `name` is relative to the folder.
    pub(crate) fn add(&mut self, name: &str, size: u64) {
        for folder in above(name, self.depth) {
            let (bytes, objects) = self.folders.entry(folder.to_owned()).or_default();
            (*bytes, *objects) = (*bytes + size, *objects + 1);
        }
    }

    /// Returns each folder with its bytes and objects, in name order after its subfolders.
    pub(crate) fn into_totals(self) -> Vec<(String, (u64, u64))> {
        let mut totals = Vec::from_iter(self.folders);
        totals.sort_by_cached_key(|(folder, _)| format!("{folder}{}", char::MAX));
        totals
    }

    pub(crate) fn report(self, output: &Output, place: &Place) -> Result<()> {
        // Print the folders in reverse order, so that the total comes last, as in `du`.
        for (folder, (bytes, objects)) in self.folders.into_iter().rev() {
            let shown = if folder.is_empty() { place.shown() } else { inside(place, &folder).shown() };
            let usage = Usage { status: "success", prefix: &shown, size: bytes, objects };
            output.report(&usage, || {
                format!("{:>10}  {:>15}  {}", size(bytes), count(objects, "object"), printable(&shown))
            })?;
        }
        Ok(())
    }
}

/// Returns the ancestor folders of `name` down to `depth`, starting with the root.
fn above(name: &str, depth: usize) -> impl Iterator<Item = &str> {
    let ends = name.match_indices('/').map(|(at, _)| at + 1);
    std::iter::once(0).chain(ends.take(depth)).map(|end| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_in_all_folders_above_it() {
        assert_eq!(above("a/b/c/d", 2).collect::<Vec<_>>(), ["", "a/", "a/b/"]);
        assert_eq!(above("a", 2).collect::<Vec<_>>(), [""]);
        assert_eq!(above("a/b", 0).collect::<Vec<_>>(), [""]);
    }
}
