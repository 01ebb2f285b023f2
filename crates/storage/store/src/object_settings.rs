//! [`ObjectSettings`]: the properties of an object that can change without rewriting its data.

use std::collections::BTreeMap;

use encryption::{Method, Protection};
use meta::command::{ObjectDetail, SetObjectDetail};
use meta::{Command, Refusal};

use crate::bucket::Bucket;
use crate::error::{Error, ProposeError, Result};
use crate::object::{Governance, LegalHold, Retention};
use crate::store::Store;
use crate::version::VersionName;

/// Maximum number of attempts to rewrap the keys of an object that is replaced concurrently.
const ATTEMPTS_MAX: usize = 5;

/// Changes the tags, access control lists, locks and encryption keys of objects.
#[derive(Clone, Copy)]
pub struct ObjectSettings<'a> {
    pub(crate) store: &'a Store,
}

impl ObjectSettings<'_> {
    /// Replaces the tags of a version, by default the current one. An empty map removes them.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`.
    pub async fn set_tags(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        tags: BTreeMap<String, String>,
    ) -> Result<()> {
        self.set_detail(bucket, key, version, ObjectDetail::Tags(tags)).await
    }

    /// Replaces the access control list of a version, by default the current one.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`.
    pub async fn set_acl(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        acl: Option<String>,
    ) -> Result<()> {
        self.set_detail(bucket, key, version, ObjectDetail::Acl(acl)).await
    }

    /// Replaces the retention of a version, by default the current one. A `retention` of `None` removes it.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`, `NoObjectLock`, `Locked`.
    pub async fn set_retention(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        retention: Option<Retention>,
        governance: Governance,
    ) -> Result<()> {
        self.set_detail(bucket, key, version, ObjectDetail::Retention { retention, governance }).await
    }

    /// Sets or lifts the legal hold of a version, by default the current one.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`, `NoObjectLock`.
    pub async fn set_legal_hold(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        hold: LegalHold,
    ) -> Result<()> {
        self.set_detail(bucket, key, version, ObjectDetail::LegalHold(hold)).await
    }

    async fn set_detail(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        detail: ObjectDetail,
    ) -> Result<()> {
        self.store.shadows().settle(bucket, key).await?;
        let command = SetObjectDetail { bucket: bucket.id, key: key.to_owned(), version, detail };
        self.store.metadata().propose(Command::SetObjectDetail(command).caused_by(bucket.cause())).await?;
        Ok(())
    }

    /// Rewraps the data keys of a version, by default the current one, according to `protection`. Its data and its ETag
    /// do not change.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`], `Key`, and `InvalidRequest` unless the object uses SSE-S3 or SSE-KMS.
    pub async fn set_encryption(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        protection: &Protection,
    ) -> Result<()> {
        const REASON: &str = "The key can be changed only for objects that are encrypted with SSE-S3 or SSE-KMS";
        self.store.shadows().settle(bucket, key).await?;
        for _ in 0..ATTEMPTS_MAX {
            let object = self.store.head_object(bucket, key, version).await?;
            let encryption = object.encryption.filter(|it| matches!(it.method, Method::S3 | Method::Kms(_)));
            let encryption = encryption.ok_or(Error::InvalidRequest(REASON))?;
            let detail = self.store.keys().rewrap(&encryption, protection).await?;
            let command = SetObjectDetail { bucket: bucket.id, key: key.to_owned(), version, detail };
            match self.store.metadata().propose(Command::SetObjectDetail(command)).await {
                Ok(_) => return Ok(()),
                Err(ProposeError::Refused(Refusal::PreconditionFailed)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(Error::SlowDown)
    }
}
