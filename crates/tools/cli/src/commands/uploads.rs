//! Lists and aborts incomplete multipart uploads.

use env::UnixMillis;
use s3_client::Upload;

use crate::bulk::run::Mode;
use crate::commands::remove::RemoveOptions;
use crate::services::place::Remote;
use crate::{Result, Shell};

/// Calls `visit` for each incomplete upload whose key starts with that of `prefix`, with the time of its start.
pub(crate) async fn for_each_upload(
    prefix: &Remote,
    mut visit: impl AsyncFnMut(Upload, UnixMillis) -> Result<()>,
) -> Result<()> {
    let mut from = None;
    loop {
        let page = prefix.service.list_uploads(&prefix.bucket, &prefix.key, from.as_ref()).await;
        let (uploads, next) = page.map_err(prefix.error())?;
        for (upload, started) in uploads {
            visit(upload, started).await?;
        }
        from = next;
        if from.is_none() {
            return Ok(());
        }
    }
}

impl Shell {
    /// Aborts the incomplete uploads that `options` selects, and returns their number.
    pub(crate) async fn abort_uploads(&self, target: &Remote, options: &RemoveOptions) -> Result<u64> {
        let start = if options.is_recursive { target.as_folder() } else { target.clone() };
        let (now, mut aborted) = (self.env.clock.now(), 0);
        let abort = async |upload: Upload, started| {
            if options.selects(&start, &upload.key) && options.filter.age.has(started, now) {
                if options.mode == Mode::Act {
                    start.service.abort_upload(&upload).await.map_err(start.error())?;
                }
                let status = if options.mode == Mode::Act { "success" } else { "would" };
                self.report_deletion(status, &start.shown_key(&upload.key), None);
                aborted += 1;
            }
            Ok(())
        };
        for_each_upload(&start, abort).await?;
        Ok(aborted)
    }
}
