//! [`UploadRecord`]: which upload a file is on its way in, so that the next run goes on with it after a kill.
//!
//! The server knows which parts it has, and their checksums tell whether they are of this file: all that is kept here
//! is what the server calls the upload.

use std::path::{Path, PathBuf};

use env::{Env, File, FileLock, OpenMode};
use s3_client::hex_md5;
use std::sync::Arc;

use crate::place::Remote;

/// No service has longer names for uploads, in bytes.
const ID_SIZE_MAX: u64 = 4096;

/// A file with the name of an upload, which one process has for itself.
pub(super) struct UploadRecord {
    env: Env,
    path: PathBuf,
    file: Arc<dyn File>,
    _lock: Box<dyn FileLock>,
}

impl UploadRecord {
    /// The record of these bytes on their way to `target`. `None` if another process works on the same, or nothing can
    /// be kept on this machine: then the upload is one of its own, and begins anew after a kill.
    pub(super) async fn open(env: &Env, folder: &Path, identity: &str, target: &Remote) -> Option<Self> {
        let name = format!("{identity}\n{}\n{}\n{}", target.service.endpoint(), target.bucket, target.key);
        let (own_env, folder) = (env.clone(), folder.to_owned());
        let open = move || {
            let path = folder.join(hex_md5(name.as_bytes()));
            own_env.files.create_directories(&folder).ok()?;
            let lock = own_env.files.try_lock(&path).ok()??;
            let file = own_env.files.open(&path, OpenMode::CreateOrOpen).ok()?;
            Some(Self { env: own_env, path, file, _lock: lock })
        };
        env.blocking(open).await
    }

    /// What the server calls the upload that is under way.
    pub(super) fn id(&self) -> Option<String> {
        let size = self.file.size().ok().filter(|size| (1..=ID_SIZE_MAX).contains(size))?;
        let id = self.file.read_at(0, usize::try_from(size).ok()?).ok()?;
        String::from_utf8(id.to_vec()).ok()
    }

    /// Keeps the name of a fresh upload. Without it the next run only has more to do.
    pub(super) fn write(&self, id: &str) {
        let _ = self.file.set_size(0).and_then(|()| self.file.write_all_at(&[id.as_bytes()], 0));
    }

    /// Forgets the upload, which is over.
    pub(super) fn remove(self) {
        let _ = self.env.files.remove(&self.path);
    }
}
