//! [`UploadRecord`]: stores the ID of a multipart upload, so that the next run can resume it after an interruption.
//!
//! Only the upload ID is stored. The server lists the uploaded parts, and their checksums show whether they match the
//! source.

use std::path::{Path, PathBuf};

use env::{Env, File, FileLock, OpenMode};
use s3_client::hex_md5;
use std::sync::Arc;

use crate::services::place::Remote;

/// The maximum length of an upload ID, in bytes.
const ID_SIZE_MAX: u64 = 4096;

/// A local file that records the ID of a multipart upload, so that the upload can be resumed. One process holds its
/// lock.
pub(super) struct UploadRecord {
    env: Env,
    path: PathBuf,
    file: Arc<dyn File>,
    _lock: Box<dyn FileLock>,
}

impl UploadRecord {
    /// Opens the file that records the ID of the upload of `identity` to `target`. Returns `None` if another process
    /// holds it or it cannot be created. The upload then runs independently and cannot be resumed.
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

    /// Returns the recorded upload ID.
    pub(super) fn id(&self) -> Option<String> {
        let size = self.file.size().ok().filter(|size| (1..=ID_SIZE_MAX).contains(size))?;
        let id = self.file.read_at(0, usize::try_from(size).ok()?).ok()?;
        String::from_utf8(id.to_vec()).ok()
    }

    /// Records the ID of a new upload. Errors are ignored, because they only prevent resuming.
    pub(super) fn write(&self, id: &str) {
        let _ = self.file.set_size(0).and_then(|()| self.file.write_all_at(&[id.as_bytes()], 0));
    }

    /// Deletes the file that recorded the ID of a finished upload.
    pub(super) fn remove(self) {
        let _ = self.env.files.remove(&self.path);
    }
}
