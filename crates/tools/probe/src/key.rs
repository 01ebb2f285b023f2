//! [`Key`]: sends the requests for one key, and translates their responses for its register.
//!
//! Each PUT of a key has a different size. A listing or a HEAD response therefore identifies its write, even if the
//! write timed out and its ETag is not a digest.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use bytes::Bytes;
use env::{Entropy, Env, SeededEntropy};
use http::{HeaderValue, Method, header};
use s3_client::Error;

use crate::bucket::{Bucket, Run};
use crate::node::{Node, Reply, Request, field};
use crate::register::{Register, Tick, Value};
use crate::{Anomaly, Violation};

/// The number of writes after which a key is retired. This bounds the register, and the time for which a write with an
/// unknown outcome can hide a violation.
const WRITES_MAX: usize = 64;

const HISTORY_LENGTH_MAX: usize = 32;

/// A request that returns the state of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Read {
    Get,
    Head,
    List,
}

/// The object of one PUT.
struct Object {
    number: usize,
    size: usize,
    /// The ETag in the first response about the object.
    etag: Option<HeaderValue>,
}

/// A key that only this probe writes.
pub(crate) struct Key<'a> {
    pub(crate) name: String,
    /// The result of the latest read.
    pub(crate) last_read: Cell<Value>,
    /// Whether the key must be replaced before its next round.
    pub(crate) is_retired: Cell<bool>,
    /// The first violation, until it is reported. Later ones could be its consequences, and are ignored.
    pub(crate) violation: RefCell<Option<Violation>>,
    bucket: &'a Bucket,
    seed: u64,
    register: RefCell<Register>,
    objects: RefCell<Vec<Object>>,
    history: RefCell<VecDeque<String>>,
}

impl<'a> Key<'a> {
    pub(crate) fn new(env: &Env, bucket: &'a Bucket, run: &Run, purpose: &str) -> Self {
        let seed = (env.random_u128() >> 64) as u64;
        let name = format!("{}{purpose}-{seed:016x}", run.prefix);
        let (last_read, register) = (Cell::new(Value::Absent), RefCell::new(Register::new()));
        let (is_retired, violation, objects, history) = Default::default();
        Self { name, last_read, is_retired, violation, bucket, seed, register, objects, history }
    }

    /// Writes slightly more than `size` bytes, and returns whether that was acknowledged. A condition is a value that
    /// has been read.
    pub(crate) async fn put(&self, node: &Node<'_>, size: usize, condition: Option<Value>) -> bool {
        let number = self.register.borrow_mut().begin_put(condition);
        let size = size + number;
        self.objects.borrow_mut().push(Object { number, size, etag: None });
        let mut request = self.request("PutObject", Method::PUT).with_body(self.content(size));
        if let Some(expected) = condition {
            let objects = self.objects.borrow();
            let object = objects.iter().find(|object| Value::Object(object.number) == expected);
            request = request.expecting(object.and_then(|object| object.etag.clone()));
        }
        self.write(node, request, number, condition).await
    }

    /// Deletes the object, and returns whether that was acknowledged.
    pub(crate) async fn delete(&self, node: &Node<'_>) -> bool {
        let number = self.register.borrow_mut().begin_delete();
        self.write(node, self.request("DeleteObject", Method::DELETE), number, None).await
    }

    /// Reads the key, and returns whether there was a response to check.
    pub(crate) async fn read(&self, node: &Node<'_>, read: Read) -> bool {
        let request = match read {
            Read::Get => self.request("GetObject", Method::GET),
            Read::Head => self.request("HeadObject", Method::HEAD),
            Read::List => Request::list(&self.bucket.path, &self.name),
        };
        let (operation, began) = (request.operation, self.register.borrow_mut().tick());
        let result = node.send(request).await;
        let decoded = match &result {
            Ok(reply) => self.decode(read, reply),
            Err(error) if error.has_code(&["NoSuchKey", "NoSuchBucket"]) => Ok(Value::Absent),
            Err(error) if read == Read::Head && error.is_not_found() => Ok(Value::Absent),
            Err(_) => return false,
        };
        let (outcome, checked) = match decoded {
            Ok(value) => {
                self.last_read.set(value);
                node.metrics.borrow_mut().has_read[read as usize] |= value != Value::Absent;
                (describe(value), self.register.borrow_mut().read(began, value))
            }
            Err(defect) => (defect.to_owned(), Err(Anomaly::Corrupt)),
        };
        self.record(node, operation, began, &format!("returned {outcome}{}", request_id(&result)), checked);
        true
    }

    async fn write(&self, node: &Node<'_>, request: Request, number: usize, condition: Option<Value>) -> bool {
        if WRITES_MAX <= number {
            self.is_retired.set(true);
        }
        let (operation, began) = (request.operation, self.register.borrow_mut().tick());
        let result = node.send(request).await;
        let (outcome, checked) = match &result {
            Ok(reply) if !self.accept_etag(number, reply.headers.get(header::ETAG)) => {
                ("returned a wrong ETag", Err(Anomaly::Corrupt))
            }
            Ok(_) => ("was acknowledged", self.register.borrow_mut().apply(number)),
            Err(error) if condition.is_some() && error.has_code(&["PreconditionFailed", "NoSuchKey"]) => {
                ("was rejected", self.register.borrow_mut().reject(number))
            }
            Err(Error::Connect { .. }) => {
                self.register.borrow_mut().withdraw(number);
                ("was not sent", Ok(()))
            }
            Err(_) => ("has an unknown outcome", Ok(())),
        };
        let condition = condition.map(|value| format!(", expecting {},", describe(value))).unwrap_or_default();
        let outcome = format!("write {number}{condition} {outcome}{}", request_id(&result));
        self.record(node, operation, began, &outcome, checked);
        result.is_ok()
    }

    /// Identifies the write that a response shows, or describes why there is none.
    fn decode(&self, read: Read, reply: &Reply) -> Result<Value, &'static str> {
        let etag = reply.headers.get(header::ETAG).cloned();
        let length = reply.headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let (size, etag) = match (read, &reply.elements("Contents")[..]) {
            (Read::Get, _) if reply.body != self.content(reply.body.len()) => return Err("wrong content"),
            (Read::Get, _) => (Some(reply.body.len()), etag),
            (Read::Head, _) => (length, etag),
            (Read::List, []) => return Ok(Value::Absent),
            (Read::List, [entry]) if field(entry, "Key") == self.name => {
                (field(entry, "Size").parse().ok(), field(entry, "ETag").parse().ok())
            }
            (Read::List, _) => return Err("unexpected keys"),
        };
        let number =
            self.objects.borrow().iter().find(|object| Some(object.size) == size).ok_or("a wrong size")?.number;
        if self.accept_etag(number, etag.as_ref()) { Ok(Value::Object(number)) } else { Err("a wrong ETag") }
    }

    /// Remembers the first ETag of a write, and returns whether `etag` equals it. A deletion needs none.
    fn accept_etag(&self, number: usize, etag: Option<&HeaderValue>) -> bool {
        let mut objects = self.objects.borrow_mut();
        let Some(object) = objects.iter_mut().find(|object| object.number == number) else { return true };
        // A clone would keep the connection's whole read buffer in memory.
        let copy = etag.and_then(|etag| HeaderValue::from_bytes(etag.as_bytes()).ok());
        copy.is_some_and(|copy| Some(&*object.etag.get_or_insert(copy)) == etag)
    }

    fn record(
        &self,
        node: &Node<'_>,
        operation: &'static str,
        began: Tick,
        outcome: &str,
        checked: Result<(), Anomaly>,
    ) {
        let mut history = self.history.borrow_mut();
        if history.len() == HISTORY_LENGTH_MAX {
            history.pop_front();
        }
        let ended = self.register.borrow_mut().tick();
        history.push_back(format!("{began}-{ended} {} {operation}: {outcome}", node.url));
        if let Err(anomaly) = checked {
            self.is_retired.set(true);
            let (node, key, history) = (node.url.clone(), self.name.clone(), history.iter().cloned().collect());
            self.violation.borrow_mut().get_or_insert(Violation { anomaly, node, operation, key, history });
        }
    }

    fn request(&self, operation: &'static str, method: Method) -> Request {
        Request::new(operation, method, self.bucket.object_path(&self.name))
    }

    fn content(&self, size: usize) -> Bytes {
        let mut content = vec![0; size];
        SeededEntropy::new(self.seed.wrapping_add(size as u64)).fill(&mut content);
        content.into()
    }
}

fn describe(value: Value) -> String {
    match value {
        Value::Absent => "no object".to_owned(),
        Value::Object(number) => format!("write {number}"),
    }
}

fn request_id(result: &s3_client::Result<Reply>) -> String {
    let id = result.as_ref().ok().and_then(|reply| reply.headers.get("x-amz-request-id")?.to_str().ok());
    id.map(|id| format!(" (request {id:.64})")).unwrap_or_default()
}
