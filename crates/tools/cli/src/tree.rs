//! [`Tree`]: all that lies below a folder or a key, in the order of the names.
//!
//! Two trees are compared by walking both side by side, so that nobody holds either in memory.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use env::{Env, FileKind, FileStat, Task, UnixMillis, UserFiles};
use s3_client::{Object, Scope};
use tokio::sync::mpsc;

use crate::file_name::PARTIAL;
use crate::place::{Place, Remote, not_utf8};
use crate::{Error, Result};

/// Names that are read ahead of whoever uses them: enough to tell early how much there is to do.
const AHEAD_MAX: usize = 100_000;

/// A file or an object below a folder or key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    /// Its name from there on.
    pub(crate) name: String,
    pub(crate) size: u64,
    pub(crate) modified: UnixMillis,
    /// The entity tag of an object.
    pub(crate) etag: Option<String>,
}

/// The leaves of a tree, as they are found.
pub(crate) struct Leaves {
    found: mpsc::Receiver<Result<Leaf>>,
    /// Ends with whoever reads.
    _search: Option<Task>,
}

impl Leaves {
    /// The next leaf; `None` at the end. Errors are of single names, and others may follow.
    pub(crate) async fn next(&mut self) -> Option<Result<Leaf>> {
        self.found.recv().await
    }

    /// All leaves below `place`.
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
                    // It ends early once nobody reads.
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

/// Returns whether the path from `folder` to its leaf `name` passes through a symbolic link, or cannot be resolved.
/// Such a file has another name, possibly outside of the folder, and is never deleted.
pub(crate) fn is_behind_link(env: &Env, folder: &Place, name: &str) -> bool {
    let (Place::Local(root), Some((parent, _))) = (folder, name.rsplit_once('/')) else { return false };
    match (env.files.canonical(root), env.files.canonical(&root.join(parent))) {
        (Ok(root), Ok(real)) => root.join(parent) != real,
        _ => true,
    }
}

/// Sends all objects below a folder; ends early once nobody reads.
async fn list(folder: &Remote, sender: &mpsc::Sender<Result<Leaf>>) {
    let mut next = None;
    loop {
        let scope = Scope { prefix: &folder.key, is_folded: false };
        let page = match folder.service.list(&folder.bucket, scope, next.as_ref()).await {
            Ok(page) => page,
            // Who listens has gone: nobody wants to know.
            Err(error) => return drop(sender.send(Err(folder.error()(error))).await),
        };
        for Object { key, size, modified, etag, .. } in page.objects {
            let name = key.strip_prefix(&folder.key).unwrap_or(&key).to_owned();
            // The folder's own marker, which some tools make.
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

/// A walk through a folder of this machine. Blocks.
struct Walk {
    root: PathBuf,
    sender: mpsc::Sender<Result<Leaf>>,
}

/// Nobody reads any more.
struct Unread;

impl Walk {
    /// Sends all files below `folder`, a path from the root on, in the order of their keys. `above` are the folders
    /// that it is in, by which links that lead back are known.
    fn walk(&self, folder: &Path, above: &mut Vec<(u64, u64)>) -> std::result::Result<(), Unread> {
        let path = self.root.join(folder);
        let entries = UserFiles.entries(&path);
        let mut entries = match entries {
            Ok(entries) => entries,
            Err(error) => return self.send(Err(Error::file("read", path)(error))),
        };
        // As keys are sorted: what is in a folder stands where its name with a slash does.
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
                let reason = std::io::Error::other("the link leads back to a folder that it is in");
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

/// `Path::join` takes a name that begins with a slash for a path of its own; no name does, and none is worth the risk.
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
        assert!(found.iter().any(|leaf| leaf.as_ref().is_err_and(|error| error.contains("leads back"))));
    }
}
