//! [`Bucket`]: ownership of the probe's bucket, and garbage collection in it.
//!
//! Each run increments a counter object, and starts its keys with the result. A run has *expired* once the counter is
//! [`RUNS_KEPT`] ahead of it, and any probe may then delete its keys. The counter is a fencing token: a run that reads
//! it and has not expired knows that no other probe has deleted its keys so far.

use env::Env;
use http::{HeaderValue, Method, header};
use s3_client::Endpoint;
use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::ScheduleSnapshots;
use s3_wire::xml::Writer;

use crate::node::{Node, Request, field};
use crate::{Anomaly, Error, Result, Violation};

/// The tag with which the bucket is created. Its random value distinguishes buckets of the same name.
const TAG: &str = "stonecrop-probe";

const COUNTER_KEY: &str = "runs";
const KEY_PREFIX: &str = "run-";
const RUNS_KEPT: u64 = 8;

/// The identity of one run.
pub(crate) struct Run {
    number: u64,
    /// The start of the run's keys. A random part keeps it unique even if the counter is lost.
    pub(crate) prefix: String,
}

/// A bucket that a probe has created.
pub(crate) struct Bucket {
    name: String,
    pub(crate) path: String,
    id: String,
}

impl Bucket {
    /// Creates the bucket unless it exists, checks that it is a probe's, and exempts it from snapshot schedules.
    pub(crate) async fn open(env: &Env, node: &Node<'_>, name: &str) -> Result<Self> {
        let id = format!("{:032x}", env.random_u128());
        let mut bucket = Self { name: name.to_owned(), path: Endpoint::bucket_path(name), id };
        match node.send(Request::new("HeadBucket", Method::HEAD, bucket.path.clone())).await {
            Err(error) if error.is_not_found() => bucket.create(node).await?,
            // The next request explains a refusal better, because its response has a body.
            Ok(_) | Err(s3_client::Error::Refused { .. }) => {}
            Err(error) => return Err(failed("find the bucket", node, &error)),
        }
        bucket.id = bucket.read_id(node).await?;
        bucket.check_unversioned(node).await?;
        let path = ScheduleSnapshots { rules: "off".to_owned() }.path(name);
        let result = node.send(Request::new("PutSnapshotSchedule", Method::POST, path)).await;
        result.map_err(|error| failed("turn off the bucket's snapshot schedule", node, &error))?;
        Ok(bucket)
    }

    /// Checks that the name still denotes this bucket at `node`, and marks the node as up or down.
    pub(crate) async fn verify(&self, node: &Node<'_>) -> Result<()> {
        let is_same = self.read_id(node).await.map(|id| id == self.id);
        node.is_up.set(matches!(is_same, Ok(true)));
        if is_same? { Ok(()) } else { Err(self.foreign(node)) }
    }

    pub(crate) async fn check_unversioned(&self, node: &Node<'_>) -> Result<()> {
        let path = format!("{}?versioning", self.path);
        let result = node.send(Request::document("GetBucketVersioning", path, "VersioningConfiguration")).await;
        let reply = result.map_err(|error| failed("read the bucket's versioning state", node, &error))?;
        let is_enabled = reply.elements("Status").iter().any(|status| status.text() == "Enabled");
        if is_enabled { Err(Error::Versioned { bucket: self.name.clone() }) } else { Ok(()) }
    }

    /// Increments the counter with a compare-and-swap, so that a late write cannot lower it.
    pub(crate) async fn begin_run(&self, env: &Env, node: &Node<'_>) -> Result<Run> {
        let mut conflicts = 0;
        loop {
            let (latest, etag) = self.read_counter(node).await?;
            let number = latest.saturating_add(1);
            let request = Request::new("PutObject", Method::PUT, self.object_path(COUNTER_KEY));
            match node.send(request.with_body(format!("{number} {number}").into()).expecting(etag)).await {
                Ok(_) => {
                    return Ok(Run {
                        number,
                        prefix: format!("{KEY_PREFIX}{number}-{:016x}-", env.random_u128() >> 64),
                    });
                }
                Err(error) if error.has_code(&["PreconditionFailed"]) && conflicts < RUNS_KEPT => conflicts += 1,
                Err(error) => return Err(failed("update the run counter", node, &error)),
            }
        }
    }

    pub(crate) async fn has_expired(&self, node: &Node<'_>, run: &Run) -> Result<bool> {
        Ok(is_expired(run.number, self.read_counter(node).await?.0))
    }

    /// Deletes the keys of runs that `run` has made expire, and the keys of `run` that are not `kept`.
    pub(crate) async fn sweep(&self, node: &Node<'_>, run: &Run, kept: &[&str]) -> Result<()> {
        let result = node.send(Request::list(&self.path, KEY_PREFIX)).await;
        let listing = result.map_err(|error| failed("list old objects", node, &error))?;
        for entry in listing.elements("Contents") {
            let key = field(entry, "Key");
            let Some(number) = run_of(key) else { continue };
            let is_retired = key.starts_with(&run.prefix) && !kept.contains(&key);
            if is_retired || is_expired(number, run.number) {
                self.delete(node, key).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, node: &Node<'_>, key: &str) -> Result<()> {
        let result = node.send(Request::new("DeleteObject", Method::DELETE, self.object_path(key))).await;
        result.map(drop).map_err(|error| failed("delete an old object", node, &error))
    }

    pub(crate) fn object_path(&self, key: &str) -> String {
        Endpoint::object_path(&self.name, key)
    }

    /// Creates the bucket and its tag atomically. The request never adds the tag to an existing bucket.
    async fn create(&self, node: &Node<'_>) -> Result<()> {
        let mut document = Writer::new("CreateBucketConfiguration");
        document.open("Tags");
        document.open("Tag");
        document.text("Key", TAG);
        document.text("Value", &self.id);
        document.close();
        document.close();
        let request = Request::new("CreateBucket", Method::PUT, self.path.clone()).with_body(document.finish().into());
        match node.send(request).await {
            Err(error) if !error.has_code(&["BucketAlreadyOwnedByYou"]) => {
                Err(failed("create the bucket", node, &error))
            }
            _ => Ok(()),
        }
    }

    async fn read_id(&self, node: &Node<'_>) -> Result<String> {
        let operation = "GetBucketTagging";
        match node.send(Request::document(operation, format!("{}?tagging", self.path), "Tagging")).await {
            Ok(reply) => {
                node.has_bucket.set(true);
                let tags = reply.elements("TagSet").pop();
                let tag = tags.and_then(|tags| tags.children("Tag").find(|tag| field(tag, "Key") == TAG));
                let id = tag.map(|tag| field(tag, "Value")).filter(|id| is_hex(id, 32));
                id.map(str::to_owned).ok_or_else(|| self.foreign(node))
            }
            Err(error) if error.has_code(&["NoSuchTagSet"]) => Err(self.foreign(node)),
            Err(error) => {
                if error.has_code(&["NoSuchBucket"]) && node.has_bucket.replace(false) {
                    let (anomaly, history) = (Anomaly::Missing, vec![error.summary()]);
                    node.report(&Violation { anomaly, node: node.url.clone(), operation, key: String::new(), history });
                }
                Err(failed("read the bucket's tags", node, &error))
            }
        }
    }

    /// Returns the counter and its ETag. The object holds the number twice, so that corruption cannot expire a run.
    async fn read_counter(&self, node: &Node<'_>) -> Result<(u64, Option<HeaderValue>)> {
        let operation = "GetObject";
        let counter = match node.send(Request::new(operation, Method::GET, self.object_path(COUNTER_KEY))).await {
            Ok(reply) => {
                let copies = str::from_utf8(&reply.body).ok().and_then(|text| text.split_once(' '));
                let number = copies.filter(|(one, other)| one == other).and_then(|(one, _)| one.parse().ok());
                let invalid = s3_client::Error::InvalidResponse {
                    operation,
                    what: "two equal numbers; stop all probes and delete the object `runs`",
                };
                number.map(|number| (number, reply.headers.get(header::ETAG).cloned())).ok_or(invalid)
            }
            Err(error) if error.has_code(&["NoSuchKey"]) => Ok((0, None)),
            Err(error) => Err(error),
        };
        counter.map_err(|error| failed("read the run counter", node, &error))
    }

    fn foreign(&self, node: &Node<'_>) -> Error {
        Error::ForeignBucket { bucket: self.name.clone(), node: node.url.clone() }
    }
}

/// Returns the number of the run that has written `key`, or `None` if no probe generates such a name.
fn run_of(key: &str) -> Option<u64> {
    let mut parts = key.strip_prefix(KEY_PREFIX)?.split('-');
    let number = parts.next()?.parse().ok()?;
    (is_hex(parts.next()?, 16) && is_hex(parts.next_back()?, 16)).then_some(number)
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_expired(number: u64, counter: u64) -> bool {
    RUNS_KEPT <= counter.saturating_sub(number)
}

fn failed(action: &'static str, node: &Node<'_>, error: &s3_client::Error) -> Error {
    Error::Request { action, node: node.url.clone(), reason: error.summary() }
}
