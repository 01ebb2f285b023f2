//! [`Queries`]: runs S3 Select queries on blocking threads, with limited concurrency.

mod object;

use std::cell::RefCell;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use admission::{Share, Shares, Transfer};
use bytes::Bytes;
use env::{Clock, Env};
use parking_lot::Mutex;
use s3_select::{Host, Memory, Query};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

pub(crate) use self::object::QueriedObject;
use crate::config::Limits;
use crate::error::{Error, ErrorCode, Result};

/// The share of the memory budget per concurrent query. [`RUNNING_MAX`] caps the resulting number of queries.
const QUERY_SIZE: usize = 16 << 20;

/// The maximum number of concurrent queries of one account. Each occupies a thread of the blocking pool, most of which
/// must stay free for other work.
const RUNNING_MAX: usize = 32;

/// The number of S3 Select queries that may wait per running query.
const WAITING_FACTOR: usize = 16;

/// The response messages of a query. Dropping the receiver cancels the query.
pub(crate) type Messages = mpsc::Receiver<Result<Vec<u8>>>;

/// The memory budget and the concurrency limits that all S3 Select queries of a node share.
pub(crate) struct Queries {
    memory: Shares,
    memory_size: usize,
    running: Shares,
    /// Queries under a bandwidth limit can last long, so they get only half of the permits.
    limited: Shares,
    waiting: Shares,
    limited_waiting: Shares,
    timeout: Duration,
}

/// A permit to run an S3 Select query.
pub(crate) struct Turn {
    memory: Memory,
    timeout: Duration,
    _permit: Share,
    _limited: Option<Share>,
}

/// Lets the blocking thread of a query wait for the asynchronous store and client.
struct Bridge {
    runtime: Handle,
    clock: Arc<dyn Clock>,
    began: u64,
    object: RefCell<QueriedObject>,
    scan: Option<Transfer>,
    messages: mpsc::Sender<Result<Vec<u8>>>,
    turn: Turn,
}

impl Queries {
    pub(crate) fn new(limits: &Limits, working_memory: Option<Shares>) -> Self {
        let count = (limits.query_bytes_max / QUERY_SIZE).clamp(1, RUNNING_MAX);
        Self {
            memory: working_memory.unwrap_or_else(|| Shares::with_reserve(limits.query_bytes_max)),
            memory_size: limits.query_bytes_max,
            // A second query would run out of the memory for one, so accounts then take turns.
            running: if count == 1 { Shares::new(1) } else { Shares::with_reserve(count) },
            limited: Shares::with_reserve(count.div_ceil(2)),
            waiting: Shares::with_reserve(count * WAITING_FACTOR),
            limited_waiting: Shares::with_reserve(count.div_ceil(2) * WAITING_FACTOR),
            timeout: limits.http.body_timeout,
        }
    }

    /// Waits for a permit to run a query.
    ///
    /// # Errors
    ///
    /// `SlowDown` if too many queries are waiting, or on timeout.
    pub(crate) async fn turn(&self, clock: &dyn Clock, account: &str) -> Result<Turn> {
        let _waiting = self.waiting.try_take(account, 1).ok_or(ErrorCode::SlowDown)?;
        let _permit =
            env::timeout(clock, self.timeout, self.running.take(account, 1)).await.ok_or(ErrorCode::SlowDown)?;
        let share = Mutex::new(self.memory.empty(account));
        let memory = Memory::shared(self.memory_size, move |size| share.lock().try_resize(size));
        Ok(Turn { memory, timeout: self.timeout, _permit, _limited: None })
    }

    /// Like [`Queries::turn`], for a query under a bandwidth limit.
    pub(crate) async fn limited_turn(&self, clock: &dyn Clock, account: &str) -> Result<Turn> {
        let _waiting = self.limited_waiting.try_take(account, 1).ok_or(ErrorCode::SlowDown)?;
        let turn = async {
            let _limited = Some(self.limited.take(account, 1).await);
            self.turn(clock, account).await.map(|turn| Turn { _limited, ..turn })
        };
        env::timeout(clock, self.timeout, turn).await.unwrap_or_else(|| Err(ErrorCode::SlowDown.into()))
    }
}

impl Turn {
    /// Starts `query`, whose last message is `End` or an error. `scan` paces its reads.
    pub(crate) fn start(self, env: &Env, query: Query, object: QueriedObject, scan: Option<Transfer>) -> Messages {
        let (messages, response) = mpsc::channel(2);
        // Reserve a slot in the message channel for an error, so that a slow client still learns that its response is
        // incomplete.
        let last = messages.clone().try_reserve_owned().expect("the channel is new");
        let (runtime, clock) = (Handle::current(), env.clock.clone());
        let bridge = Bridge { runtime, began: clock.now().0, clock, object: object.into(), scan, messages, turn: self };
        env.spawn.blocking(Box::new(move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| query.run(&bridge, &bridge.turn.memory)));
            if let Err(error) = outcome.unwrap_or_else(|_| Err(ErrorCode::InternalError.into())) {
                last.send(Err(error.into()));
            }
        }));
        response
    }
}

impl Bridge {
    fn wait<T>(&self, work: impl Future<Output = Result<T>>) -> s3_wire::Result<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.messages.closed() => Err(ErrorCode::RequestTimeout.into()),
                outcome = work => outcome.map_err(Error::into_document),
            }
        })
    }
}

impl Host for Bridge {
    fn size(&self) -> u64 {
        self.object.borrow().size()
    }

    fn began(&self) -> u64 {
        self.began
    }

    fn read(&self, range: Range<u64>) -> s3_wire::Result<Bytes> {
        let bytes = self.wait(Box::pin(self.object.borrow_mut().read(range)))?;
        if let Some(scan) = &self.scan {
            scan.count(bytes.len() as u64);
            self.wait(async { Ok(scan.pay(bytes.len() as u64).await) })?;
        }
        Ok(bytes)
    }

    fn send(&self, message: Vec<u8>) -> s3_wire::Result<()> {
        self.wait(async {
            tokio::select! {
                biased;
                Ok(()) = self.messages.send(Ok(message)) => Ok(()),
                () = self.clock.sleep(self.turn.timeout) => Err(ErrorCode::RequestTimeout.into()),
            }
        })
    }

    fn is_abandoned(&self) -> bool {
        self.messages.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn one_account_leaves_a_turn_to_another() {
        let clock = ManualClock::new(UnixMillis(0));
        for count in [1, 2, 8] {
            let queries = Queries::new(&Limits { query_bytes_max: count * QUERY_SIZE, ..Limits::default() }, None);
            let turn = |account| queries.turn(&clock, account).now_or_never()?.ok();
            let running = Vec::from_iter(std::iter::from_fn(|| turn("a")));
            assert_eq!(running.len(), count);
            assert_eq!(turn("b").is_some(), 1 < count);
        }
    }
}
