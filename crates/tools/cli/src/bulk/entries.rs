//! [`Entries`]: a listing of a service, a key prefix or a local folder, with folders, versions or an earlier state.

use std::collections::VecDeque;
use std::path::Path;

use env::{FileKind, FileStat, UnixMillis, UserFiles};
use s3_client::{Histories, History, KeyRange, Object};

use crate::bulk::tree::{Leaf, Leaves};
use crate::commands::copy::inside;
use crate::services::place::{Place, Remote, last_part};
use crate::{Error, Result, Shell};

/// The options of a listing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct View {
    pub(crate) is_recursive: bool,
    /// Whether all versions and delete markers are listed, newest first.
    pub(crate) with_versions: bool,
    /// The time whose state is listed. Later versions are left out.
    pub(crate) at: Option<UnixMillis>,
}

/// A file, an object, a version, a folder or a bucket.
pub(crate) struct Entry {
    /// The location, which includes the ID of a version.
    pub(crate) place: Place,
    /// The name relative to the listed folder. The name of a folder ends with a slash.
    pub(crate) name: String,
    /// The attributes. A common prefix has the defaults.
    pub(crate) object: Object,
    /// The position among the key's versions, from 1 for the oldest.
    pub(crate) ordinal: usize,
}

impl Entry {
    /// Returns whether this is a folder or the marker object of one.
    pub(crate) fn is_folder(&self) -> bool {
        self.name.is_empty() || self.name.ends_with('/')
    }

    /// Creates an entry without an ETag or a version.
    pub(crate) fn plain(place: Place, name: String, size: u64, modified: UnixMillis) -> Self {
        Self { place, name, object: Object { size, modified, ..Object::default() }, ordinal: 1 }
    }
}

pub(crate) struct Entries {
    root: Place,
    view: View,
    ready: VecDeque<Entry>,
    /// The prefixes that remain to be listed, one for each bucket.
    buckets: VecDeque<(Remote, Histories)>,
    files: Option<Leaves>,
}

impl Entries {
    /// Starts a listing in name order. A key without a trailing slash is a prefix within its parent folder.
    pub(crate) async fn open(shell: &Shell, root: &Place, view: View) -> Result<Self> {
        let mut entries = Self { root: root.clone(), view, ready: [].into(), buckets: [].into(), files: None };
        match root {
            Place::Local(path) => entries.add_local(shell, path)?,
            Place::Remote(service) if service.bucket.is_empty() && service.key.is_empty() => {
                for bucket in service.service.buckets().await.map_err(service.error())? {
                    let (place, name) = (service.with_bucket(&bucket.name), format!("{}/", bucket.name));
                    if view.is_recursive {
                        entries.add_prefix(place);
                    } else {
                        entries.ready.push_back(Entry::plain(Place::Remote(place), name, 0, bucket.created));
                    }
                }
            }
            Place::Remote(prefix) => entries.add_prefix(prefix.clone().in_bucket()?),
        }
        Ok(entries)
    }

    /// Returns the next entry. A file that cannot be read is reported to `shell` and skipped.
    pub(crate) async fn next(&mut self, shell: &Shell) -> Result<Option<Entry>> {
        while let Some(files) = &mut self.files
            && let Some(found) = files.next().await
        {
            match found {
                Ok(Leaf { name, size, modified, .. }) => {
                    return Ok(Some(Entry::plain(inside(&self.root, &name), name, size, modified)));
                }
                Err(error) => shell.fail(&error),
            }
        }
        while self.ready.is_empty()
            && let Some((prefix, mut histories)) = self.buckets.pop_front()
        {
            if let Some(history) = histories.next().await.map_err(prefix.error())? {
                self.add_history(&prefix, history);
                self.buckets.push_front((prefix, histories));
            }
        }
        Ok(self.ready.pop_front())
    }

    fn add_prefix(&mut self, prefix: Remote) {
        let range = KeyRange {
            prefix: prefix.key.clone(),
            delimiter: (!self.view.is_recursive).then(|| "/".to_owned()),
            with_versions: self.view.with_versions || self.view.at.is_some(),
            ..KeyRange::default()
        };
        let histories = Histories::new(&prefix.service, &prefix.bucket, range);
        self.buckets.push_back((prefix, histories));
    }

    fn add_history(&mut self, prefix: &Remote, History { key, mut versions }: History) {
        let folder = &prefix.key[..prefix.key.rfind('/').map_or(0, |at| at + 1)];
        let name = match &self.root {
            Place::Remote(root) if root.bucket.is_empty() => format!("{}/{key}", prefix.bucket),
            _ => key.strip_prefix(folder).unwrap_or(&key).to_owned(),
        };
        if versions.is_empty() {
            return self.ready.push_back(Entry::plain(Place::Remote(prefix.at(key)), name, 0, UnixMillis(0)));
        }
        versions.retain(|version| self.view.at.is_none_or(|at| version.modified <= at));
        if !self.view.with_versions {
            versions = Vec::from_iter(versions.pop().filter(|version| !version.is_marker()));
        }
        for (at, object) in versions.into_iter().enumerate().rev() {
            let place = Place::Remote(prefix.at_version(&object));
            self.ready.push_back(Entry { place, name: name.clone(), object, ordinal: at + 1 });
        }
    }

    fn add_local(&mut self, shell: &Shell, path: &Path) -> Result<()> {
        let FileStat { kind, size, modified, .. } = UserFiles.stat(path).map_err(Error::file("read", path))?;
        if kind != FileKind::Directory {
            self.ready.push_back(Entry::plain(self.root.clone(), last_part(&self.root)?, size, modified));
        } else if self.view.is_recursive {
            self.files = Some(Leaves::of(&shell.env, &self.root));
        } else {
            let found = UserFiles.entries(path).map_err(Error::file("read", path))?;
            // A dangling symbolic link has nothing to show.
            for (name, found) in found.into_iter().filter_map(|(name, found)| Some((name, found.ok()?))) {
                let shown = format!("{}{}", name.display(), if found.kind == FileKind::Directory { "/" } else { "" });
                self.ready.push_back(Entry::plain(Place::Local(path.join(name)), shown, found.size, found.modified));
            }
            self.ready.make_contiguous().sort_by(|one, other| one.name.cmp(&other.name));
        }
        Ok(())
    }
}

/// Returns whether any key starts with the key of `prefix`. Deleted keys count if `view` includes the past.
pub(crate) async fn has_keys(prefix: &Remote, view: View) -> Result<bool> {
    let with_versions = view.with_versions || view.at.is_some();
    let (start, delimiter) = (prefix.key.clone(), Some("/".to_owned()));
    let range = KeyRange { prefix: start, delimiter, with_versions, expected: Some(1), ..KeyRange::default() };
    Ok(Histories::new(&prefix.service, &prefix.bucket, range).next().await.map_err(prefix.error())?.is_some())
}

/// Selects one version of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Revision {
    #[default]
    Current,
    Id(String),
    /// The version that was current at this time.
    At(UnixMillis),
}

impl Revision {
    /// Returns the location of the selected version of `place`.
    pub(crate) async fn of(&self, shell: &Shell, place: &Place) -> Result<Place> {
        match (self, place) {
            (Self::Current, _) => Ok(place.clone()),
            (_, Place::Local(_)) => Err(Error::Usage("a local file has no versions")),
            (Self::Id(id), Place::Remote(object)) => Ok(Place::Remote(object.pinned_to(id))),
            (Self::At(time), Place::Remote(object)) => {
                let mut entries = Entries::open(shell, place, View { at: Some(*time), ..View::default() }).await?;
                let found = entries.next(shell).await?.filter(|entry| entry.object.key == object.key);
                found.map(|entry| entry.place).ok_or_else(|| Error::Nothing { name: object.shown() })
            }
        }
    }
}
