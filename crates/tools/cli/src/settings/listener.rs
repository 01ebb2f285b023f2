//! [`Listener`]: receives the events of a bucket with ListenBucketNotification.

use std::collections::VecDeque;
use std::time::Duration;

use s3_client::Download;
use serde::Serialize;
use serde_json::Value;

use super::refused;
use crate::services::place::Remote;
use crate::{Result, Shell};

const LINE_SIZE_MAX: usize = 4 << 20;
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The events that a listener receives.
#[derive(Clone)]
pub(crate) struct EventFilter {
    /// Event names of the S3 API.
    pub(crate) events: Vec<String>,
    pub(crate) suffix: String,
}

/// An event of an object. A field that the server omits is empty.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Event {
    #[serde(rename = "event")]
    pub(crate) name: String,
    pub(crate) time: String,
    pub(crate) bucket: String,
    pub(crate) key: String,
    pub(crate) version_id: String,
    pub(crate) size: u64,
    pub(crate) host: String,
    pub(crate) user_agent: String,
}

/// An endless stream of events. It reconnects after an interruption, and misses the events in between.
pub(crate) struct Listener {
    shell: Shell,
    target: Remote,
    filter: EventFilter,
    response: Download,
    /// The start of a line whose end has not arrived.
    line: Vec<u8>,
    events: VecDeque<Event>,
}

impl Listener {
    /// Starts to listen for the keys that begin with the key of `target`.
    pub(crate) async fn open(shell: &Shell, target: &Remote, filter: &EventFilter) -> Result<Self> {
        let response = connect(target, filter).await.map_err(target.error())?;
        let (shell, target, filter) = (shell.clone(), target.clone(), filter.clone());
        Ok(Self { shell, target, filter, response, line: Vec::new(), events: VecDeque::new() })
    }

    /// Waits for the next event. Fails if the service refuses a new connection, as it does for a deleted bucket.
    pub(crate) async fn next(&mut self) -> Result<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(event);
            }
            match self.response.next().await {
                Ok(Some(bytes)) => self.receive(&bytes)?,
                Ok(None) | Err(_) => self.reconnect().await?,
            }
        }
    }

    fn receive(&mut self, bytes: &[u8]) -> Result<()> {
        // A service without this operation responds with a listing in XML.
        let invalid =
            || refused(&self.target, "the response is not an event stream: only Stonecrop and MinIO have one");
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            // A server sends spaces to keep the connection alive.
            self.line.extend(if self.line.is_empty() { piece.trim_ascii_start() } else { piece });
            if LINE_SIZE_MAX < self.line.len() || self.line.first().is_some_and(|first| *first != b'{') {
                return Err(invalid());
            }
            if self.line.ends_with(b"\n") {
                let document: Value = serde_json::from_slice(&self.line).map_err(|_| invalid())?;
                self.events.extend(document["Records"].as_array().into_iter().flatten().map(decode));
                self.line.clear();
            }
        }
        Ok(())
    }

    async fn reconnect(&mut self) -> Result<()> {
        self.shell.output.notice("the event stream was interrupted: events are missed until it is reconnected");
        self.line.clear();
        self.response = loop {
            self.shell.env.clock.sleep(RECONNECT_INTERVAL).await;
            match connect(&self.target, &self.filter).await {
                Err(error) if is_transient(&error) => {}
                response => break response.map_err(self.target.error())?,
            }
        };
        self.shell.output.notice("the event stream is reconnected");
        Ok(())
    }
}

async fn connect(target: &Remote, filter: &EventFilter) -> s3_client::Result<Download> {
    target.service.listen(&target.bucket, &filter.events, &target.key, &filter.suffix).await
}

fn is_transient(error: &s3_client::Error) -> bool {
    match error {
        s3_client::Error::Refused { status, .. } => matches!(status.as_u16(), 429 | 500 | 502..=504),
        s3_client::Error::Connect { .. } => !error.is_untrusted(),
        _ => matches!(error, s3_client::Error::Http(_) | s3_client::Error::Silent),
    }
}

fn decode(record: &Value) -> Event {
    let text = |pointer| record.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
    Event {
        name: text("/eventName"),
        time: text("/eventTime"),
        bucket: text("/s3/bucket/name"),
        key: text("/s3/object/key"),
        version_id: text("/s3/object/versionId"),
        size: record["s3"]["object"]["size"].as_u64().unwrap_or_default(),
        host: text("/source/host"),
        user_agent: text("/source/userAgent"),
    }
}
