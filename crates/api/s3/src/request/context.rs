//! [`RequestContext`]: details that handlers record while processing a request, for logging and for finishing the
//! response.

use std::sync::{Arc, OnceLock};

use admission::Ticket;
use delivery::LoggedBucket;
use iam::{Permit, Trail};
use parking_lot::Mutex;

use crate::error::Error;
use crate::protocol::Operation;
use crate::request::{BucketAccess, Settings};

/// An object that a request involved in addition to the one in its URL.
#[derive(Clone, Debug)]
pub struct LoggedObject {
    /// The object's key.
    pub key: String,
    /// The requested version ID.
    pub version: Option<String>,
    /// The HTTP status and error code, if the operation on this object failed.
    pub failure: Option<(u16, &'static str)>,
}

/// The details that handlers record about a request, for logging and for finishing the response.
#[derive(Debug, Default)]
pub(crate) struct RequestDetails {
    /// The S3 operation of the request. It is set just before authorization.
    pub(crate) operation: Option<Operation>,
    /// The settings of the addressed bucket, if it was found.
    pub(crate) settings: Option<Arc<Settings>>,
    /// The addressed bucket, if it has access logging enabled.
    pub(crate) bucket: Option<LoggedBucket>,
    /// The source of a copy, if its bucket has access logging enabled.
    pub(crate) source: Option<(LoggedBucket, LoggedObject)>,
    /// The entries of a DeleteObjects request.
    pub(crate) deletions: Vec<LoggedObject>,
    /// Whether request observers exist, so that the keys of a DeleteObjects are recorded even without access logging.
    pub(crate) is_observed: bool,
    /// Whether an ACL was required to authorize the request.
    pub(crate) is_granted_by_acl: bool,
    /// The error code, if the request failed after the response headers were sent.
    pub(crate) failure: Option<&'static str>,
}

/// The shared record in which request handlers store details for the logs.
#[derive(Default)]
pub(crate) struct RequestContext {
    details: Mutex<RequestDetails>,
    ticket: OnceLock<Arc<Ticket>>,
    trail: Trail,
}

impl RequestContext {
    /// Creates the context of a request that is reported to observers.
    pub(crate) fn observed() -> Self {
        let details = Mutex::new(RequestDetails { is_observed: true, ..RequestDetails::default() });
        Self { details, ticket: OnceLock::new(), trail: Trail::recording() }
    }

    /// Records an authorized action and its resource for the audit event. It does nothing without observers.
    pub(crate) fn permit(&self, permit: &Permit) {
        self.trail.permit(permit);
    }

    /// Returns the record for the audit event.
    pub(crate) fn trail(&self) -> Trail {
        self.trail.clone()
    }

    /// Keeps the request's admission until its response ends.
    pub(crate) fn set_ticket(&self, ticket: Arc<Ticket>) {
        self.ticket.get_or_init(|| ticket);
    }

    /// Returns the request's admission, once it has one.
    pub(crate) fn ticket(&self) -> Option<&Arc<Ticket>> {
        self.ticket.get()
    }

    /// Returns the recorded entries of a DeleteObjects request.
    pub(crate) fn deletions(&self) -> Vec<LoggedObject> {
        self.details.lock().deletions.clone()
    }

    /// Records the operation.
    pub(crate) fn operation(&self, operation: Operation) {
        self.details.lock().operation = Some(operation);
    }

    /// Records the addressed bucket.
    pub(crate) fn bucket(&self, access: &BucketAccess) {
        let bucket = LoggedBucket::of(access);
        let mut details = self.details.lock();
        details.settings = Some(access.settings.clone());
        details.bucket = bucket;
    }

    /// Returns the settings of the addressed bucket, if it was found.
    pub(crate) fn settings(&self) -> Option<Arc<Settings>> {
        self.details.lock().settings.clone()
    }

    /// Forgets settings that could not be confirmed, so that their CORS rules do not apply to the response.
    pub(crate) fn forget_settings(&self) {
        self.details.lock().settings = None;
    }

    /// Records the source of a copy.
    pub(crate) fn source(&self, access: &BucketAccess, key: &str, version: Option<String>) {
        let Some(bucket) = LoggedBucket::of(access) else { return };
        self.details.lock().source = Some((bucket, LoggedObject { key: key.to_owned(), version, failure: None }));
    }

    /// Records the result for one object of a DeleteObjects request.
    pub(crate) fn deletion(&self, key: &str, version: Option<&str>, failure: Option<&Error>) {
        let mut details = self.details.lock();
        if details.bucket.is_some() || details.is_observed {
            let failure = failure.map(|error| (error.code().status().as_u16(), error.code().as_str()));
            details.deletions.push(LoggedObject { key: key.to_owned(), version: version.map(str::to_owned), failure });
        }
    }

    /// Records that an ACL was required to authorize the request.
    pub(crate) fn acl(&self) {
        self.details.lock().is_granted_by_acl = true;
    }

    /// Records an error that occurred after the response headers were sent.
    pub(crate) fn failure(&self, error: &Error) {
        self.details.lock().failure = Some(error.code().as_str());
    }

    /// Returns the code of an error that occurred after the response headers were sent.
    pub(crate) fn late_failure(&self) -> Option<&'static str> {
        self.details.lock().failure
    }

    /// Returns whether the request was rejected before its bucket was looked up.
    pub(crate) fn lack_bucket(&self) -> bool {
        let details = self.details.lock();
        details.operation.is_none() && details.settings.is_none()
    }

    /// Forgets all details and authorized effects. The request keeps its admission.
    pub(crate) fn clear(&self) {
        self.trail.take();
        let mut details = self.details.lock();
        *details = RequestDetails { is_observed: details.is_observed, ..RequestDetails::default() };
    }

    /// Takes all details that handlers have recorded about the request.
    pub(crate) fn take(&self) -> RequestDetails {
        std::mem::take(&mut self.details.lock())
    }
}
