//! [`Storage`]: named, immutable files that are written atomically, in a directory or an S3 bucket.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use env::{Env, FileKind, Files, OpenMode, UserFiles};
use http::{HeaderMap, HeaderValue};
use s3_client::{Checksum, ChecksumKind, Histories, KeyRange, ObjectName, Service};

use crate::error::{Error, Result};
use crate::file_name::generation;

/// Maximum number of bytes read from a local file when no range is given.
const WHOLE_SIZE_MAX: u64 = 64 << 20;

/// The location of a repository.
#[derive(Clone)]
pub enum Storage {
    /// A local directory.
    Directory(Env, PathBuf),
    /// An S3 bucket and a key prefix, which is empty or ends with `/`.
    Bucket(Service, String, String),
}

impl Storage {
    /// Returns whether the location contains no files.
    ///
    /// # Errors
    ///
    /// [`Error::File`], [`Error::Storage`].
    pub async fn is_empty(&self) -> Result<bool> {
        match self {
            Self::Directory(env, root) => {
                on_disk(env, root.clone(), |files, path| Ok(!files.exists(path)? || files.list(path)?.is_empty())).await
            }
            Self::Bucket(service, bucket, prefix) => {
                Ok(listing(service, bucket, prefix.clone()).next().await?.is_none())
            }
        }
    }

    /// Returns the names and sizes of the repository's files below `folder`. Files with other names are omitted.
    pub(crate) async fn list(&self, folder: &'static str) -> Result<BTreeMap<String, u64>> {
        let mut files = match self {
            Self::Directory(env, root) => on_disk(env, root.join(folder), move |_, path| walk(path, folder)).await?,
            Self::Bucket(service, bucket, prefix) => {
                let (mut listing, mut found) =
                    (listing(service, bucket, format!("{prefix}{folder}/")), BTreeMap::new());
                while let Some(listed) = listing.next().await? {
                    let name = listed.key.strip_prefix(prefix).map(str::to_owned);
                    found.extend(name.zip(listed.versions.last().map(|object| object.size)));
                }
                found
            }
        };
        files.retain(|name, _| generation(name).is_some());
        Ok(files)
    }

    /// Reads a file, or a range of it.
    pub(crate) async fn read(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let found = match self {
            Self::Directory(env, root) => on_disk(env, root.join(name), |files, path| read(files, path, range)).await?,
            Self::Bucket(service, bucket, prefix) => {
                match service.fetch(ObjectName { bucket, key: &format!("{prefix}{name}"), version: None }, range).await
                {
                    Err(error) if error.has_code(&["NoSuchKey", "InvalidRange"]) => None,
                    found => Some(found?),
                }
            }
        };
        found.ok_or_else(|| Error::damaged(name))
    }

    /// Writes a file whose name is unique to the caller. Durable on return.
    pub(crate) async fn write(&self, name: &str, content: Bytes) -> Result<()> {
        self.put(name, content, HeaderMap::new()).await
    }

    /// Creates a file unless it exists. Fails with `Overtaken` if it exists with different content.
    pub(crate) async fn create(&self, name: &str, content: Bytes) -> Result<()> {
        let unless_there = HeaderMap::from_iter([(http::header::IF_NONE_MATCH, HeaderValue::from_static("*"))]);
        match self.put(name, content.clone(), unless_there).await {
            Err(Error::Storage(error)) if error.has_code("NotImplemented") => self.write(name, content.clone()).await?,
            // The file exists, possibly because this request was retried. The comparison of its content below detects
            // that.
            Err(Error::Storage(error)) if error.has_code("PreconditionFailed") => {}
            written => written?,
        }
        if self.read(name, None).await? == content { Ok(()) } else { Err(Error::Overtaken) }
    }

    /// Deletes a file. Durable on return.
    pub(crate) async fn remove(&self, name: &str) -> Result<()> {
        match self {
            Self::Directory(env, root) => {
                let remove = |files: &dyn Files, path: &Path| {
                    files.remove(path)?;
                    files.sync_directory(path.parent().unwrap_or(path))
                };
                on_disk(env, root.join(name), remove).await
            }
            Self::Bucket(service, bucket, prefix) => {
                Ok(service.delete(ObjectName { bucket, key: &format!("{prefix}{name}"), version: None }).await?)
            }
        }
    }

    async fn put(&self, name: &str, content: Bytes, headers: HeaderMap) -> Result<()> {
        match self {
            Self::Directory(env, root) => {
                let (partial, depth) =
                    (root.join(format!("{name}.{:x}.partial", env.random_u128())), name.split('/').count());
                on_disk(env, root.join(name), move |files, path| write(files, (path, depth), &partial, &content)).await
            }
            Self::Bucket(service, bucket, prefix) => {
                let (key, sum) = (&format!("{prefix}{name}"), Checksum::of(ChecksumKind::Crc64Nvme, &content));
                Ok(service.put(ObjectName { bucket, key, version: None }, content, headers, sum).await.map(drop)?)
            }
        }
    }
}

fn listing(service: &Service, bucket: &str, prefix: String) -> Histories {
    Histories::new(service, bucket, KeyRange { prefix, ..KeyRange::default() })
}

async fn on_disk<T: Send + 'static>(
    env: &Env,
    path: PathBuf,
    work: impl FnOnce(&dyn Files, &Path) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let files = env.files.clone();
    env.blocking(move || work(files.as_ref(), &path).map_err(|source| Error::File { path, source })).await
}

fn walk(path: &Path, folder: &str) -> io::Result<BTreeMap<String, u64>> {
    let mut found = BTreeMap::new();
    for (name, stat) in unless_missing(UserFiles.entries(path))?.unwrap_or_default() {
        let full_name = format!("{folder}/{}", name.to_string_lossy());
        match unless_missing(stat)? {
            Some(stat) if stat.kind == FileKind::Directory => found.append(&mut walk(&path.join(name), &full_name)?),
            stat => found.extend(stat.map(|stat| (full_name, stat.size))),
        }
    }
    Ok(found)
}

fn read(files: &dyn Files, path: &Path, range: Option<Range<u64>>) -> io::Result<Option<Bytes>> {
    let Some(file) = unless_missing(files.open(path, OpenMode::Read))? else { return Ok(None) };
    let size = file.size()?;
    let range = range.unwrap_or(0..size.min(WHOLE_SIZE_MAX));
    let count = usize::try_from(range.end - range.start).ok().filter(|_| range.end <= size);
    count.map(|count| file.read_at(range.start, count)).transpose()
}

/// Writes a file atomically through the temporary file `partial`, unless `path` exists. Syncs its `depth` ancestor
/// directories.
fn write(files: &dyn Files, (path, depth): (&Path, usize), partial: &Path, content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    if !files.exists(directory)? {
        files.create_directories_durably(directory)?;
    }
    let file = files.open(partial, OpenMode::CreateNew)?;
    let written = file.write_all_at(&[content], 0).and_then(|()| file.sync_data());
    if written.is_err() || files.exists(path)? {
        return written.and(files.remove(partial));
    }
    files.rename(partial, path)?;
    path.ancestors().skip(1).take(depth).try_for_each(|directory| files.sync_directory(directory))
}

fn unless_missing<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}
