//! [`Leaves`]: a recursive listing of a local folder or a key prefix, sorted by name.
//!
//! Two trees are compared by a merge join of their listings, so neither has to fit in memory.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use env::{Env, FileKind, FileStat, Task, UnixMillis, UserFiles};
use s3_client::{Object, Scope};
use tokio::sync::mpsc;

use crate::bulk::file_name::PARTIAL;
use crate::services::place::{Place, Remote, not_utf8};
use crate::{Error, Result};

/// The maximum number of files or objects that are listed ahead of the consumer. It is large so that the progress
/// totals are known early.
const AHEAD_MAX: usize = 100_000;

/// A file or an object below a folder or key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    /// The name relative to the listed folder.
    pub(crate) name: String,
    pub(crate) size: u64,
    pub(crate) modified: UnixMillis,
    /// The ETag of an object, or `None` for a file.
    pub(crate) etag: Option<String>,
}

/// A stream of all files or objects below a folder.
pub(crate) struct Leaves {
    found: mpsc::Receiver<Result<Leaf>>,
    /// The listing task. It stops when the stream is dropped.
    _search: Option<Task>,
}

impl Leaves {
    /// Returns the next file or object, or `None` at the end. More may follow an error about a single file.
    pub(crate) async fn next(&mut self) -> Option<Result<Leaf>> {
        self.found.recv().await
    }

    /// Starts listing all files or objects below `place`.
    pub(crate) fn of(env: &Env, place: &Place) -> Self {
        let (sender, found) = mpsc::channel(AHEAD_MAX);
        let search = match place {
            Place::Remote(remote) => {
                let folder = remote.as_folder();
                Some(env.spawn.task("listing", Box::pin(async move { list(&folder, &sender).await })))
            }
            Place::Local(path) => {
                let walk = Walk { root: path.clone(), sender };
                env.spawn.blocking(Box::new(move || {
                    let mut above = Vec::from_iter(UserFiles.stat(&walk.root).ok().map(|root| root.identity));
                    // The traversal stops early if the receiver is dropped.
                    let _ = walk.walk(Path::new(""), &mut above);
                }));
                None
            }
        };
        Self { found, _search: search }
    }
}

#[cfg(test)]
impl FromIterator<Leaf> for Leaves {
    fn from_iter<T: IntoIterator<Item = Leaf>>(leaves: T) -> Self {
        let (sender, found) = mpsc::channel(AHEAD_MAX);
        leaves.into_iter().for_each(|leaf| sender.try_send(Ok(leaf)).unwrap());
        Self { found, _search: None }
    }
}

/// Returns whether the path from `folder` to its file `name` passes through a symbolic link, or cannot be resolved.
/// Such a file has another name, possibly outside of the folder, and is never deleted.
pub(crate) fn is_behind_link(env: &Env, folder: &Place, name: &str) -> bool {
    let (Place::Local(root), Some((parent, _))) = (folder, name.rsplit_once('/')) else { return false };
    match (env.files.canonical(root), env.files.canonical(&root.join(parent))) {
        (Ok(root), Ok(real)) => root.join(parent) != real,
        _ => true,
    }
}

/// Lists all objects below a folder into the channel `sender`. Stops early if the receiver is dropped.
async fn list(folder: &Remote, sender: &mpsc::Sender<Result<Leaf>>) {
    let mut next = None;
    loop {
        let scope = Scope { prefix: &folder.key, is_folded: false };
        let page = match folder.service.list(&folder.bucket, scope, next.as_ref()).await {
            Ok(page) => page,
            // A send error only means that the receiver was dropped.
            Err(error) => return drop(sender.send(Err(folder.error()(error))).await),
        };
        for Object { key, size, modified, etag, .. } in page.objects {
            let name = key.strip_prefix(&folder.key).unwrap_or(&key).to_owned();
            // Skip an empty relative name: it is the marker object that some tools create for the listed folder itself.
            if !name.is_empty() && sender.send(Ok(Leaf { name, size, modified, etag: Some(etag) })).await.is_err() {
                return;
            }
        }
        next = page.next;
        if next.is_none() {
            return;
        }
    }
}

/// A blocking traversal of a local folder.
struct Walk {
    root: PathBuf,
    sender: mpsc::Sender<Result<Leaf>>,
}

/// The signal to stop a folder traversal, because the receiver of its listing was dropped.
struct Unread;

impl Walk {
    /// Lists all files below `folder` into the channel, in key order. `folder` is relative to the root. `above`
    /// identifies its ancestors, and is used to detect symbolic link loops.
    fn walk(&self, folder: &Path, above: &mut Vec<(u64, u64)>) -> std::result::Result<(), Unread> {
        let path = self.root.join(folder);
        let entries = UserFiles.entries(&path);
        let mut entries = match entries {
            Ok(entries) => entries,
            Err(error) => return self.send(Err(Error::file("read", path)(error))),
        };
        // To match key order, a folder sorts as its name with a trailing slash.
        entries.sort_by_cached_key(|(name, found)| {
            let is_folder = found.as_ref().is_ok_and(|found| found.kind == FileKind::Directory);
            [name.as_bytes(), if is_folder { b"/" } else { b"" }].concat()
        });
        for (name, found) in entries {
            if !name.as_bytes().starts_with(PARTIAL.as_bytes()) {
                self.visit(joined(folder, name), found, above)?;
            }
        }
        Ok(())
    }

    fn visit(
        &self,
        name: PathBuf,
        found: std::io::Result<FileStat>,
        above: &mut Vec<(u64, u64)>,
    ) -> std::result::Result<(), Unread> {
        let path = self.root.join(&name);
        let FileStat { kind, size, modified, identity } = match found {
            Ok(found) => found,
            Err(error) => return self.send(Err(Error::file("read", path)(error))),
        };
        match kind {
            FileKind::Directory if above.contains(&identity) => {
                let reason = std::io::Error::other("the symbolic link points to one of its parent folders");
                self.send(Err(Error::file("follow", path)(reason)))
            }
            FileKind::Directory => {
                above.push(identity);
                let walked = self.walk(&name, above);
                above.pop();
                walked
            }
            FileKind::File => match name.to_str() {
                Some(name) => self.send(Ok(Leaf { name: name.to_owned(), size, modified, etag: None })),
                None => self.send(Err(not_utf8(&path))),
            },
            // Sockets, pipes and devices have nothing to copy.
            FileKind::Other => Ok(()),
        }
    }

    fn send(&self, found: Result<Leaf>) -> std::result::Result<(), Unread> {
        self.sender.blocking_send(found).map_err(|_| Unread)
    }
}

/// Appends `name` to `folder`. Unlike `Path::join`, this would not treat a name with a leading slash as an absolute
/// path.
fn joined(folder: &Path, name: OsString) -> PathBuf {
    let mut path = folder.as_os_str().as_bytes().to_vec();
    if !path.is_empty() {
        path.push(b'/');
    }
    path.extend_from_slice(name.as_bytes());
    PathBuf::from(OsString::from_vec(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_come_in_the_order_of_keys_and_links_end() {
        let root = tempfile::tempdir().unwrap();
        for name in ["a/b", "a/c/d", "a-b", "a.b", "b"] {
            let path = root.path().join(name);
            Env::real().files.create_directories(path.parent().unwrap()).unwrap();
            UserFiles.create_new(&path).unwrap();
        }
        UserFiles.create_new(&root.path().join(format!("{PARTIAL}x"))).unwrap();
        std::os::unix::fs::symlink("..", root.path().join("a/up")).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let found = runtime.block_on(async {
            let mut leaves = Leaves::of(&Env::real(), &Place::Local(root.path().to_owned()));
            let mut found = Vec::new();
            while let Some(leaf) = leaves.next().await {
                found.push(leaf.map(|leaf| leaf.name).map_err(|error| error.to_string()));
            }
            found
        });
        let names: Vec<&str> = found.iter().flatten().map(String::as_str).collect();
        let mut sorted = names.clone();
        sorted.sort_unstable();
        assert_eq!(names, sorted);
        assert_eq!(names, ["a-b", "a.b", "a/b", "a/c/d", "b"]);
        assert!(
            found
                .iter()
                .any(|leaf| leaf.as_ref().is_err_and(|error| error.contains("points to one of its parent folders")))
        );
    }
}
