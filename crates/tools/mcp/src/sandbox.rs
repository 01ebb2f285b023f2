//! [`Sandbox`]: the fork that stands in for one bucket and receives all writes (decision 0030).

use futures_util::future::LocalBoxFuture;
use s3_client::{ObjectName, Service, shell_word};
use s3_wire::extension::snapshots::{Diff, Selection};
use s3_wire::is_valid_bucket_name;
use s3_wire::xml::Element;

use crate::{Error, Result, table_keys};

/// The bucket tag that marks a fork as a sandbox. Its value is the origin.
const MARK: &str = "stonecrop:sandbox-of";

/// A bucket and its fork.
pub struct Sandbox {
    origin: String,
    fork: String,
    /// The commands with which a person reviews, merges or discards the fork.
    review: String,
}

impl Sandbox {
    /// Names a sandbox. `start` precedes bucket names in commands, as `s3://` does, and `flags` follows them.
    ///
    /// # Errors
    ///
    /// [`Error::Argument`] unless the names are those of two different buckets.
    pub fn new(origin: &str, fork: &str, start: &str, flags: &str) -> Result<Self> {
        for (flag, name) in [("--sandbox", origin), ("--fork", fork)] {
            if !is_valid_bucket_name(name) || name.contains("--at-") {
                return Err(Error::argument(flag, &format!("{name:?} is a snapshot or an invalid bucket name")));
            }
        }
        if origin == fork {
            return Err(Error::argument("--fork", "the fork must differ from the sandboxed bucket"));
        }
        let [source, target] = [fork, origin].map(|bucket| shell_word(&format!("{start}{bucket}")));
        let review = [
            format!("Writes to {origin} go to its fork {fork}."),
            format!("Review:  stonecrop merge --dry-run {source} {target}{flags}"),
            format!("Merge:   stonecrop merge {source} {target}{flags}"),
            format!("Discard: stonecrop rb --with-objects {source}{flags}"),
        ];
        Ok(Self { origin: origin.to_owned(), fork: fork.to_owned(), review: review.join("\n") })
    }

    /// Creates the fork, or verifies that the existing one is this sandbox. Returns whether it was created.
    ///
    /// # Errors
    ///
    /// [`Error::Unrelated`] if another bucket has the name, and [`Error::Request`].
    pub fn open<'a>(&'a self, service: &'a Service) -> LocalBoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            // Another S3 service would create an empty bucket instead of a fork.
            crate::tools::snapshots_of(service, &self.origin).await?;
            match self.verify(service).await {
                Err(Error::ForkDeleted { .. }) => {}
                verified => return verified.map(|()| false),
            }
            let is_created =
                match s3_client::fork::create(service, &self.origin, &self.fork, &[(MARK, &self.origin)]).await {
                    // Another process has created it since the check.
                    Err(error) if error.has_code(&["BucketAlreadyExists"]) => false,
                    created => created.map(|()| true)?,
                };
            self.verify(service).await.map(|()| is_created)
        })
    }

    /// Returns the text that tells a person how to review, merge or discard the fork.
    pub fn review(&self) -> &str {
        &self.review
    }

    /// Returns the bucket that serves the reads of `bucket`.
    pub(crate) fn resolve<'a>(&'a self, bucket: &'a str) -> &'a str {
        if bucket == self.origin { &self.fork } else { bucket }
    }

    /// Returns whether `bucket` is the origin or the fork.
    pub(crate) fn contains(&self, bucket: &str) -> bool {
        self.resolve(bucket) == self.fork
    }

    /// Returns whether `bucket` is served by the fork or is one of its snapshots.
    pub(crate) fn serves(&self, bucket: &str) -> bool {
        self.contains(bucket) || bucket.split_once("--at-").is_some_and(|(name, _)| name == self.fork)
    }

    /// Returns the object of the fork that a write to `key` in `bucket` changes.
    pub(crate) async fn target<'a>(&'a self, service: &Service, bucket: &str, key: &'a str) -> Result<ObjectName<'a>> {
        if !self.contains(bucket) {
            return Err(Error::argument("bucket", &format!("only {} is writable", self.origin)));
        }
        // Stonecrop takes keys literally, but a proxy that normalizes paths would address a bucket with these.
        let has_dots = key.split(['/', '\\']).any(|part| matches!(part, "." | ".."));
        if key.is_empty() || key.starts_with(['/', '\\']) || has_dots {
            return Err(Error::argument("key", "a written key cannot start with a slash or have a part `.` or `..`"));
        }
        if table_keys::contains(service, &self.fork, key).await? {
            return Err(Error::argument(
                "key",
                "it belongs to an Iceberg table, which only a catalog client may change",
            ));
        }
        Ok(ObjectName { bucket: &self.fork, key, version: None })
    }

    /// Checks that the fork exists and is the sandbox of the origin. The server also checks that the caller may still
    /// read the whole origin, and applies its quota to the fork.
    pub(crate) async fn verify(&self, service: &Service) -> Result<()> {
        let unrelated = || Error::Unrelated { fork: self.fork.clone(), origin: self.origin.clone() };
        let tags = match service.bucket_document(&self.fork, "tagging").await {
            Err(error) if error.is_not_found() => return Err(Error::ForkDeleted { fork: self.fork.clone() }),
            tags => tags?.and_then(|document| Element::parse(&document, "Tagging").ok()).ok_or_else(unrelated)?,
        };
        let has = |tag: &Element, name, text| tag.child_text(name).ok().flatten() == Some(text);
        let mut tags = tags.children("TagSet").flat_map(|set| set.children("Tag"));
        if !tags.any(|tag| has(tag, "Key", MARK) && has(tag, "Value", self.origin.as_str())) {
            return Err(unrelated());
        }
        // A tag can be copied, and the origin can be replaced. The server compares only buckets of one ancestry.
        let diff = Diff { from: self.origin.clone(), keys: Selection::Key(MARK.to_owned()), is_sandbox: true };
        let mut compared = service.call(&self.fork, &diff).await;
        // Release 0.7 does not know sandboxes.
        if compared.as_ref().is_err_and(|error| error.has_code(&["InvalidArgument"])) {
            compared = service.call(&self.fork, &Diff { is_sandbox: false, ..diff }).await;
        }
        match compared {
            Err(error) if error.has_code(&["InvalidRequest", "InvalidArgument"]) => Err(unrelated()),
            compared => Ok(compared.map(drop)?),
        }
    }
}
