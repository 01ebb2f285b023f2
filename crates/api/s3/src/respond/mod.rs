//! Step 6: completes a response, and records its request in logs, metrics and traces.

mod access_log;
pub(crate) mod console_pointer;
pub(crate) mod cors;
pub(crate) mod observer;
pub(crate) mod trace;

pub(crate) use access_log::{AccessLog, Recorders};
