//! [`Session`]: version negotiation, the protocol's methods, and the scheduling and cancellation of calls.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{AbortHandle, LocalBoxFuture, abortable, join_all, ready};
use serde_json::{Map, Value, json};
use tokio::sync::{Notify, Semaphore};

use crate::Error;
use crate::catalogue::{Effect, TOOLS, Tool};
use crate::message::{
    ECHO_SIZE_MAX, INVALID_PARAMS, INVALID_REQUEST, METHOD_NOT_FOUND, Message, PARSE_ERROR, ProtocolError,
    UNSUPPORTED_VERSION,
};
use crate::page::RESULT_SIZE_MAX;
use crate::schema::Arguments;
use crate::tools::Workspace;
use crate::transport::Line;

/// The revision without a handshake, in which every request states its version.
const STATELESS: &str = "2026-07-28";
/// The first revision with `structuredContent`.
const STRUCTURED: &str = "2025-06-18";
/// The only revision with JSON-RPC batches.
const BATCHING: &str = "2025-03-26";
/// The supported revisions, newest first.
const REVISIONS: [&str; 5] = [STATELESS, "2025-11-25", STRUCTURED, BATCHING, "2024-11-05"];

const RUNNING_CALLS_MAX: usize = 8;
/// The maximum number of calls that run or wait.
const CALLS_MAX: usize = 64;
const BATCH_LENGTH_MAX: usize = 16;
/// The timeout of a call, including its wait.
const CALL_TIMEOUT: Duration = Duration::from_secs(50);

/// The pending response to a message. Notifications and cancelled requests have none.
type Reply<'a> = LocalBoxFuture<'a, Option<Value>>;

/// The state of the connection to one client.
pub(crate) struct Session {
    workspace: Workspace,
    /// The revision that `initialize` has selected.
    negotiated: Cell<Option<&'static str>>,
    /// The calls in progress, by their request id in JSON.
    calls: RefCell<BTreeMap<String, AbortHandle>>,
    running: Semaphore,
    expiry: Notify,
}

impl Session {
    pub(crate) fn new(workspace: Workspace) -> Self {
        Self {
            workspace,
            negotiated: Cell::new(None),
            calls: RefCell::default(),
            running: Semaphore::new(RUNNING_CALLS_MAX),
            expiry: Notify::new(),
        }
    }

    /// Makes the calls in progress time out now.
    pub(crate) fn expire_calls(&self) {
        self.expiry.notify_waiters();
    }

    /// Handles one line. Negotiation and cancellation take effect before this function returns.
    pub(crate) fn receive(&self, line: Line) -> Reply<'_> {
        let refuse = |code, reason| now(Some(ProtocolError::new(code, reason).response(&Value::Null)));
        let Line::Complete(line) = line else { return refuse(INVALID_REQUEST, "the message exceeds 4 MiB") };
        if line.trim_ascii().is_empty() {
            return now(None);
        }
        match serde_json::from_slice(&line) {
            Err(_) => refuse(PARSE_ERROR, "the line is not valid JSON in UTF-8"),
            Ok(Value::Array(batch)) if self.negotiated.get() == Some(BATCHING) => {
                if !(1..=BATCH_LENGTH_MAX).contains(&batch.len()) {
                    return refuse(INVALID_REQUEST, "a batch must have 1 to 16 messages");
                }
                let replies = join_all(batch.into_iter().map(|message| self.dispatch(message)));
                Box::pin(async move {
                    let responses = Vec::from_iter(replies.await.into_iter().flatten());
                    (!responses.is_empty()).then_some(Value::Array(responses))
                })
            }
            Ok(message) => self.dispatch(message),
        }
    }

    fn dispatch(&self, message: Value) -> Reply<'_> {
        match Message::decode(message) {
            Message::Request { id, method, params } => {
                self.request(&id, &method, params).unwrap_or_else(|error| now(Some(error.response(&id))))
            }
            Message::Notification { method, params } if method == "notifications/cancelled" => {
                if let Some(call) = self.calls.borrow().get(&params["requestId"].to_string()) {
                    call.abort();
                }
                now(None)
            }
            Message::Notification { .. } | Message::Ignored => now(None),
            Message::Invalid { id, error } => now(Some(error.response(&id))),
        }
    }

    fn request(&self, id: &Value, method: &str, params: Value) -> Result<Reply<'_>, ProtocolError> {
        if self.calls.borrow().contains_key(&id.to_string()) {
            return Err(ProtocolError::new(INVALID_REQUEST, "a request with this id is in progress"));
        }
        let revision = match method {
            "initialize" => self.negotiate(&params)?,
            // A ping may precede the handshake.
            "ping" => self.revision(&params["_meta"])?.unwrap_or(REVISIONS[1]),
            _ => self
                .revision(&params["_meta"])?
                .ok_or(invalid("send initialize first, or state the version in _meta"))?,
        };
        let mut result = match method {
            "initialize" => self.introduce(json!({ "protocolVersion": revision, "serverInfo": identity() })),
            "server/discover" if revision == STATELESS => self.introduce(json!({ "supportedVersions": REVISIONS })),
            "ping" => json!({}),
            "tools/list" if !params["cursor"].is_null() => return Err(invalid("the list of tools has only one page")),
            "tools/list" => json!({ "tools": Value::from_iter(self.tools().map(Tool::describe)) }),
            "tools/call" => return self.start_call(id.clone(), revision, params),
            _ => return Err(ProtocolError::new(METHOD_NOT_FOUND, "unknown method")),
        };
        if revision == STATELESS && method != "ping" {
            // The next process may have other flags, and therefore other tools.
            (result["ttlMs"], result["cacheScope"]) = (0.into(), "private".into());
        }
        Ok(now(Some(response(id, revision, result))))
    }

    /// Selects the requested revision, or offers the newest one that has a handshake.
    fn negotiate(&self, params: &Value) -> Result<&'static str, ProtocolError> {
        let requested = params["protocolVersion"].as_str().ok_or(invalid("protocolVersion must be a string"))?;
        let revision = REVISIONS[1..].iter().copied().find(|known| *known == requested).unwrap_or(REVISIONS[1]);
        self.negotiated.set(Some(revision));
        Ok(revision)
    }

    /// Returns the revision that a request states, or otherwise that of the handshake.
    fn revision(&self, meta: &Value) -> Result<Option<&'static str>, ProtocolError> {
        let Some(requested) = meta.get("io.modelcontextprotocol/protocolVersion") else {
            return Ok(self.negotiated.get());
        };
        let requested = requested.as_str().filter(|text| text.len() <= ECHO_SIZE_MAX);
        let requested = requested.ok_or(invalid("the protocol version must be a short string"))?;
        let Some(revision) = REVISIONS.into_iter().find(|known| *known == requested) else {
            let data = Some(json!({ "supported": REVISIONS, "requested": requested }));
            return Err(ProtocolError { code: UNSUPPORTED_VERSION, message: "unsupported protocol version", data });
        };
        if revision == STATELESS && !meta["io.modelcontextprotocol/clientCapabilities"].is_object() {
            return Err(invalid("_meta lacks io.modelcontextprotocol/clientCapabilities"));
        }
        Ok(Some(revision))
    }

    fn introduce(&self, mut result: Value) -> Value {
        result["capabilities"] = json!({ "tools": {} });
        result["instructions"] = self.workspace.instructions().into();
        result
    }

    fn tools(&self) -> impl Iterator<Item = &'static Tool> {
        TOOLS.iter().filter(|tool| tool.effect == Effect::Reads || self.workspace.sandbox.is_some())
    }

    fn start_call(&self, id: Value, revision: &'static str, mut params: Value) -> Result<Reply<'_>, ProtocolError> {
        let tool = self.tools().find(|tool| params["name"] == tool.name);
        let tool = tool.ok_or(invalid("unknown tool; the tools that write exist only with --sandbox"))?;
        let given = match params["arguments"].take() {
            Value::Object(given) => given,
            Value::Null => Map::new(),
            _ => return Err(invalid("arguments must be an object")),
        };
        let is_full = CALLS_MAX <= self.calls.borrow().len();
        let arguments = match if is_full { Err(Error::Busy) } else { Arguments::check(tool.parameters, given) } {
            Ok(arguments) => arguments,
            Err(error) => return Ok(now(Some(response(&id, revision, self.tool_error(&error))))),
        };
        let (call, handle) = abortable(async move {
            let _permit = self.running.acquire().await;
            self.workspace.run(tool, &arguments).await
        });
        self.calls.borrow_mut().insert(id.to_string(), handle);
        let expiry = self.expiry.notified();
        Ok(Box::pin(async move {
            let outcome = tokio::select! {
                biased;
                outcome = call => outcome.ok(),
                () = self.workspace.env.clock.sleep(CALL_TIMEOUT) => Some(Err(Error::Timeout)),
                () = expiry => Some(Err(Error::Timeout)),
            };
            self.calls.borrow_mut().remove(&id.to_string());
            let result = outcome?.and_then(|value| tool_result(revision, value));
            Some(response(&id, revision, result.unwrap_or_else(|error| self.tool_error(&error))))
        }))
    }

    fn tool_error(&self, error: &Error) -> Value {
        json!({ "content": [{ "type": "text", "text": self.workspace.quote(&error.to_string()) }], "isError": true })
    }
}

fn tool_result(revision: &str, value: Value) -> crate::Result<Value> {
    let text = value.to_string();
    if RESULT_SIZE_MAX < text.len() {
        return Err(Error::TooLarge { advice: "request less data".to_owned() });
    }
    let mut result = json!({ "content": [{ "type": "text", "text": text }], "isError": false });
    if STRUCTURED <= revision {
        result["structuredContent"] = value;
    }
    Ok(result)
}

fn response(id: &Value, revision: &str, mut result: Value) -> Value {
    if revision == STATELESS {
        result["resultType"] = "complete".into();
        result["_meta"] = json!({ "io.modelcontextprotocol/serverInfo": identity() });
    }
    json!({ "jsonrpc": "2.0", "id": id, "result": result })
}

fn identity() -> Value {
    json!({ "name": "stonecrop", "version": env!("CARGO_PKG_VERSION") })
}

fn invalid(reason: &'static str) -> ProtocolError {
    ProtocolError::new(INVALID_PARAMS, reason)
}

fn now<'a>(response: Option<Value>) -> Reply<'a> {
    Box::pin(ready(response))
}
