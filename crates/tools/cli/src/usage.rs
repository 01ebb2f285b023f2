//! `du`: how much there is below a name.

use std::collections::BTreeMap;

use s3_client::{count, printable, size};
use serde::Serialize;

use crate::copy::inside;
use crate::place::Place;
use crate::sync::bucket_or_folder;
use crate::tree::Leaves;
use crate::{Output, Result, Shell};

#[derive(Default, Serialize)]
struct Usage<'a> {
    status: &'static str,
    prefix: &'a str,
    size: u64,
    objects: u64,
}

impl Shell {
    /// Tells the size of all that is below each name, and of the folders in it that are up to `depth` deep.
    ///
    /// # Errors
    ///
    /// What is wrong with a name, and what the service says.
    pub async fn usage(&self, places: &[String], depth: usize) -> Result<()> {
        for place in places {
            let place = bucket_or_folder(Place::parse(&self.services, place)?)?;
            let mut folders = FolderSizes::new(depth);
            let mut leaves = Leaves::of(&self.env, &place);
            while let Some(found) = leaves.next().await {
                match found {
                    Ok(leaf) => folders.add(&leaf.name, leaf.size),
                    Err(error) if error.is_of_one_file() => self.output.fail(&error),
                    Err(error) => return Err(error),
                }
            }
            folders.tell(&self.output, &place)?;
        }
        Ok(())
    }
}

/// Bytes and objects of a folder, and of those in it.
pub(crate) struct FolderSizes {
    depth: usize,
    folders: BTreeMap<String, (u64, u64)>,
}

impl FolderSizes {
    pub(crate) fn new(depth: usize) -> Self {
        Self { depth, folders: BTreeMap::from([(String::new(), (0, 0))]) }
    }

    /// Counts an object by its name within the folder.
    pub(crate) fn add(&mut self, name: &str, size: u64) {
        for folder in above(name, self.depth) {
            let (bytes, objects) = self.folders.entry(folder.to_owned()).or_default();
            (*bytes, *objects) = (*bytes + size, *objects + 1);
        }
    }

    pub(crate) fn tell(self, output: &Output, place: &Place) -> Result<()> {
        // The whole comes last, as it does with `du`.
        for (folder, (bytes, objects)) in self.folders.into_iter().rev() {
            let shown = if folder.is_empty() { place.shown() } else { inside(place, &folder).shown() };
            let usage = Usage { status: "success", prefix: &shown, size: bytes, objects };
            output.tell(&usage, || {
                format!("{:>10}  {:>15}  {}", size(bytes), count(objects, "object"), printable(&shown))
            })?;
        }
        Ok(())
    }
}

/// The folders that a name is in, at most so deep; the first is the whole.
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
