//! [`RequestContext`]: what is found out about a request while it is answered, and told in logs, or once it is
//! answered.

use std::sync::Arc;

use bucket_config::Logging;
use parking_lot::Mutex;
use store::bucket::BucketId;

use crate::access::BucketAccess;
use crate::error::Error;
use crate::observer::LoggedObject;
use crate::operation::Operation;
use crate::settings::Settings;

/// A bucket whose requests are logged, as it was when one of them came.
#[derive(Clone, Debug)]
pub(crate) struct LoggedBucket {
    pub(crate) id: BucketId,
    pub(crate) name: String,
    /// Canonical id of its owner.
    pub(crate) owner: String,
    /// Where its lines go.
    pub(crate) logging: Arc<Logging>,
}

impl LoggedBucket {
    fn of(access: &BucketAccess) -> Option<Self> {
        let logging = access.settings.logging.clone()?;
        let bucket = &access.bucket;
        Some(Self { id: bucket.id, name: bucket.name.clone(), owner: bucket.owner.clone(), logging })
    }
}

/// The details of a request.
#[derive(Debug, Default)]
pub(super) struct RequestDetails {
    /// What it does, once that is about to be decided.
    pub(super) operation: Option<Operation>,
    /// What is configured for its bucket, if that was found.
    pub(super) settings: Option<Arc<Settings>>,
    /// That bucket, if its requests are logged.
    pub(super) bucket: Option<LoggedBucket>,
    /// What it copies, from a bucket whose requests are logged.
    pub(super) source: Option<(LoggedBucket, LoggedObject)>,
    /// What it deletes one by one.
    pub(super) deletions: Vec<LoggedObject>,
    /// Whether they are wanted even if its bucket is not logged.
    pub(super) is_observed: bool,
    /// Whether an ACL let it in.
    pub(super) is_granted_by_acl: bool,
    /// Why it failed, if that was found out once the head of the answer was out.
    pub(super) failure: Option<&'static str>,
}

/// Where those who answer a request note what its log lines tell.
#[derive(Debug, Default)]
pub(crate) struct RequestContext(Mutex<RequestDetails>);

impl RequestContext {
    /// Of a request that observers are told of.
    pub(super) fn observed() -> Self {
        Self(Mutex::new(RequestDetails { is_observed: true, ..RequestDetails::default() }))
    }

    /// What it has deleted one by one.
    pub(super) fn deletions(&self) -> Vec<LoggedObject> {
        self.0.lock().deletions.clone()
    }

    /// Notes what the request does.
    pub(crate) fn operation(&self, operation: Operation) {
        self.0.lock().operation = Some(operation);
    }

    /// Notes the bucket that it is about.
    pub(crate) fn bucket(&self, access: &BucketAccess) {
        let bucket = LoggedBucket::of(access);
        let mut details = self.0.lock();
        details.settings = Some(access.settings.clone());
        details.bucket = bucket;
    }

    /// What is configured for the bucket that it is about, if that was found.
    pub(crate) fn settings(&self) -> Option<Arc<Settings>> {
        self.0.lock().settings.clone()
    }

    /// Notes what it copies.
    pub(crate) fn source(&self, access: &BucketAccess, key: &str, version: Option<String>) {
        let Some(bucket) = LoggedBucket::of(access) else { return };
        self.0.lock().source = Some((bucket, LoggedObject { key: key.to_owned(), version, failure: None }));
    }

    /// Notes what became of one of several objects that it deletes.
    pub(crate) fn deletion(&self, key: &str, version: Option<&str>, failure: Option<&Error>) {
        let mut details = self.0.lock();
        if details.bucket.is_some() || details.is_observed {
            let failure = failure.map(|error| (error.code().status().as_u16(), error.code().as_str()));
            details.deletions.push(LoggedObject { key: key.to_owned(), version: version.map(str::to_owned), failure });
        }
    }

    /// Notes that an ACL let it in.
    pub(crate) fn acl(&self) {
        self.0.lock().is_granted_by_acl = true;
    }

    /// Notes why it failed, now that the head of the answer is out.
    pub(crate) fn failure(&self, error: &Error) {
        self.0.lock().failure = Some(error.code().as_str());
    }

    /// Why it failed, if that was noted.
    pub(super) fn late_failure(&self) -> Option<&'static str> {
        self.0.lock().failure
    }

    /// Whether it was refused before its bucket was looked up.
    pub(crate) fn lack_bucket(&self) -> bool {
        let details = self.0.lock();
        details.operation.is_none() && details.settings.is_none()
    }

    /// Everything that was noted.
    pub(super) fn take(&self) -> RequestDetails {
        std::mem::take(&mut self.0.lock())
    }
}
