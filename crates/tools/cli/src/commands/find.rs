//! The `find` command, which selects files and objects by name, age and size.

use std::time::Duration;

use env::UnixMillis;
use s3_client::{Object, printable};

use crate::bulk::pattern::is_match;
use crate::bulk::tree::{Leaf, Leaves};
use crate::commands::copy::inside;
use crate::commands::list::Entry;
use crate::commands::sync::bucket_or_folder;
use crate::services::place::Place;
use crate::{Result, Shell};

/// The criteria of a search. A file must satisfy all of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct FindOptions {
    /// Patterns of which one must match the name. An empty list matches all names.
    pub(crate) names: Vec<String>,
    /// A file or object matches only if it is older than this.
    pub(crate) older: Option<Duration>,
    /// A file or object matches only if it is newer than this.
    pub(crate) newer: Option<Duration>,
    /// A file or object matches only if it is larger than this many bytes.
    pub(crate) larger: Option<u64>,
    /// A file or object matches only if it is smaller than this many bytes.
    pub(crate) smaller: Option<u64>,
}

impl FindOptions {
    fn has(&self, leaf: &Leaf, now: UnixMillis) -> bool {
        let age = Duration::from_millis(now.0.saturating_sub(leaf.modified.0));
        (self.names.is_empty() || self.names.iter().any(|pattern| is_match(pattern, &leaf.name)))
            && self.older.is_none_or(|older| older < age)
            && self.newer.is_none_or(|newer| age < newer)
            && self.larger.is_none_or(|larger| larger < leaf.size)
            && self.smaller.is_none_or(|smaller| leaf.size < smaller)
    }
}

impl Shell {
    /// Prints the files or objects below a folder that match `options`.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or a request fails.
    pub(crate) async fn find(&self, place: &str, options: &FindOptions) -> Result<()> {
        let place = bucket_or_folder(self.services.or_bucket(Place::parse(&self.services, place)?).await)?;
        let now = self.env.clock.now();
        let mut leaves = Leaves::of(&self.env, &place);
        while let Some(found) = leaves.next().await {
            let leaf = match found {
                Ok(leaf) => leaf,
                Err(error) if error.is_of_one_file() => {
                    self.output.fail(&error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            if options.has(&leaf, now) {
                let shown = inside(&place, &leaf.name).shown();
                let Leaf { size, modified, etag, .. } = leaf;
                let (key, etag) = (shown.clone(), etag.unwrap_or_default());
                let object = Object { key, size, modified, etag, ..Object::default() };
                self.output.report(&Entry::of(&object), || printable(&shown).into_owned())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_asked_for_has_to_be_true() {
        let leaf = Leaf { name: "a/b.jpg".to_owned(), size: 100, modified: UnixMillis(50_000), etag: None };
        let found = |options: FindOptions| options.has(&leaf, UnixMillis(60_000));
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        assert!(found(FindOptions::default()));
        assert!(found(FindOptions {
            older: seconds(9),
            newer: seconds(11),
            larger: Some(99),
            smaller: Some(101),
            ..FindOptions::default()
        }));
        assert!(!found(FindOptions { older: seconds(10), ..FindOptions::default() }));
        assert!(!found(FindOptions { newer: seconds(10), ..FindOptions::default() }));
        assert!(!found(FindOptions { larger: Some(100), ..FindOptions::default() }));
        assert!(!found(FindOptions { names: vec!["*.png".to_owned()], ..FindOptions::default() }));
    }
}
