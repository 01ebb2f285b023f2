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

/// How often a change of keys is begun again because the object was replaced meanwhile.
const ATTEMPTS_MAX: usize = 5;

/// Changes the tags, access control lists, locks and keys of objects.
#[derive(Clone, Copy)]
pub struct ObjectSettings<'a> {
    pub(crate) store: &'a Store,
}

impl ObjectSettings<'_> {
    /// Replaces the tags of a version, the current one if none is named; none removes them.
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

    /// Replaces the access control list of a version, the current one if none is named.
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

    /// Replaces the retention of a version, the current one if none is named; `None` removes it.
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

    /// Sets or lifts the legal hold of a version, the current one if none is named.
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

    /// Wraps the keys of an object, a version if one is named, as `protection` says. Its bytes and its tag stay.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`], `Key`, and `InvalidRequest` for an object that is not encrypted under one key
    /// of this server or of its key service.
    pub async fn set_encryption(
        self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
        protection: &Protection,
    ) -> Result<()> {
        const REASON: &str = "Only objects that are encrypted with SSE-S3 or SSE-KMS can be given another key";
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
