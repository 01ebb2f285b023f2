//! The stdio transport: one JSON-RPC message per line.

use std::io::{self, BufRead, Read, Write};
use std::time::Duration;

use env::Env;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, LocalBoxFuture, pending};
use futures_util::stream::FuturesUnordered;
use s3_client::Service;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::Sandbox;
use crate::session::Session;
use crate::tools::Workspace;

/// The maximum size of a line without its newline. The largest write fits even if every byte is escaped.
const LINE_SIZE_MAX: usize = 4 << 20;

/// The time that calls in progress have to finish after the input has ended.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// A line of input.
pub(crate) enum Line {
    Complete(Vec<u8>),
    /// The line exceeded the limit and was discarded.
    TooLong,
}

/// Serves requests from standard input until it ends. Without a sandbox, no tool writes.
///
/// The future is boxed, so that it is compiled with this crate's profile.
///
/// # Errors
///
/// Fails if standard input or output fails.
pub fn serve(env: Env, service: Service, sandbox: Option<Sandbox>) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut lines = start_reading(&env);
        let session = Session::new(Workspace { env: env.clone(), service, sandbox });
        let mut replies = FuturesUnordered::new();
        let mut deadline: BoxFuture<'static, ()> = Box::pin(pending());
        let mut is_open = true;
        while is_open || !replies.is_empty() {
            // Replies come first and their writes block, so a client that stops reading cannot make them accumulate.
            tokio::select! {
                biased;
                Some(reply) = replies.next() => if let Some(reply) = reply {
                    write_line(&reply)?;
                },
                line = lines.recv(), if is_open => match line {
                    Some(line) => replies.push(session.receive(line?)),
                    None => (is_open, deadline) = (false, env.clock.sleep(GRACE_PERIOD)),
                },
                () = &mut deadline => {
                    session.expire_calls();
                    deadline = Box::pin(pending());
                }
            }
        }
        Ok(())
    })
}

fn start_reading(env: &Env) -> mpsc::Receiver<io::Result<Line>> {
    let (sender, receiver) = mpsc::channel(1);
    env.spawn.blocking(Box::new(move || {
        let mut input = io::stdin().lock();
        while let Some(line) = read_line(&mut input).transpose() {
            if sender.blocking_send(line).is_err() {
                break;
            }
        }
    }));
    receiver
}

fn read_line(input: &mut dyn BufRead) -> io::Result<Option<Line>> {
    let mut line = Vec::new();
    if Read::take(&mut *input, LINE_SIZE_MAX as u64 + 1).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    if LINE_SIZE_MAX < line.len() && !line.ends_with(b"\n") {
        input.skip_until(b'\n')?;
        return Ok(Some(Line::TooLong));
    }
    Ok(Some(Line::Complete(line)))
}

fn write_line(message: &Value) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(format!("{message}\n").as_bytes())?;
    output.flush()
}
