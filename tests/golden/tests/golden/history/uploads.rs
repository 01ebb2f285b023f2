//! Commands about uploads.

use meta::command::*;
use meta::query::{self, Bucket, ListUploads, UploadEntry};
use meta::record::{Etag, UploadId, UploadRecord};
use meta::{Command, View};

use super::writer::{SHORT, Writer};
use crate::values::texts;

impl Writer {
    /// Picks any bucket, including the short-lived ones.
    fn any_bucket(&mut self, view: &dyn View) -> Bucket {
        let buckets = query::list_buckets(view, "", "", 100).unwrap().buckets;
        self.pick(buckets).expect("some are made first")
    }

    pub(super) fn create_upload(&mut self, view: &dyn View) -> Option<Command> {
        let (bucket, key) = (self.any_bucket(view), self.key());
        let mut upload = UploadRecord::default();
        if self.once_in(3) {
            upload.tags = texts([("tag", "1")]);
            upload.encryption = crate::values::object().encryption;
        }
        Some(Command::CreateUpload(Box::new(CreateUpload { bucket: bucket.id, key, upload })))
    }

    fn upload(&mut self, view: &dyn View, bucket: &Bucket) -> Option<(String, UploadId, UploadRecord)> {
        let request = ListUploads { limit: 100, ..ListUploads::default() };
        match self.pick(query::list_uploads(view, bucket.id, &request).unwrap().entries)? {
            UploadEntry::Upload { key, id, record } => Some((key, id, *record)),
            UploadEntry::CommonPrefix(_) => None,
        }
    }

    pub(super) fn put_part(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.any_bucket(view);
        let (key, upload, record) = self.upload(view, &bucket)?;
        let size = (5 << 20) + self.below(1 << 20);
        Some(Command::PutPart(Box::new(PutPart {
            bucket: bucket.id,
            key,
            upload,
            number: 1 + u16::try_from(self.below(3)).unwrap(),
            part: self.part(view, size, record.encryption.as_ref()),
            intent_epoch: Self::epoch(view),
        })))
    }

    pub(super) fn copy_part(&mut self, view: &dyn View) -> Option<Command> {
        let (from, bucket) = (self.bucket(view), self.bucket(view));
        let (source_key, source) = self.object(view, &from).filter(|(_, source)| source.segments().len() == 1)?;
        let (key, upload, _) = self.upload(view, &bucket)?;
        let (from, bucket, source) = (from.id, bucket.id, ObjectBase::of(&source));
        let command = CopyPart { from, source_key, source_version: None, source, bucket, key, upload, number: 4 };
        Some(Command::CopyPart(Box::new(command)))
    }

    pub(super) fn complete_upload(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (key, upload, _) = self.upload(view, &bucket)?;
        let parts = query::parts(view, bucket.id, upload).unwrap();
        let completed =
            parts.into_iter().map(|(number, part)| CompletedPart { number, etag: part.etag, checksum: None });
        let mut parts: Vec<_> = completed.collect();
        if 1 < parts.len() && self.once_in(3) {
            parts.remove(0);
        }
        let part_count = u16::try_from(parts.len()).unwrap();
        if part_count == 0 {
            return None;
        }
        Some(Command::CompleteUpload(Box::new(CompleteUpload {
            bucket: bucket.id,
            key,
            upload,
            parts,
            etag: Etag::Multipart { md5: [7; 16], part_count },
            checksum: None,
            precondition: Precondition::default(),
        })))
    }

    pub(super) fn abort_upload(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (key, upload, _) = self.upload(view, &bucket)?;
        Some(Command::AbortUpload(AbortUpload { bucket: bucket.id, key, upload }))
    }

    pub(super) fn drain_uploads(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.pick(query::draining_buckets(view, 10).unwrap())?;
        Some(Command::DrainUploads(DrainUploads { bucket, limit: 2 }))
    }

    /// Deletes a short-lived bucket, which contains only uploads. More uploads make a drain more likely.
    pub(super) fn delete_bucket(&mut self, view: &dyn View) -> Option<Command> {
        let mut buckets = query::list_buckets(view, "", "", 100).unwrap().buckets;
        buckets.retain(|bucket| bucket.record.name.starts_with(SHORT));
        let bucket = self.pick(buckets)?.id;
        Some(Command::DeleteBucket(DeleteBucket { bucket }))
    }
}
