//! [`Memory`]: a request's use of the node's memory budget for catalogs.

use std::sync::Arc;

use admission::{Share, Shares};
use bytes::Bytes;
use env::Env;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{Error, Result};

/// The maximum memory of one request, in bytes. By default, it is also that of all requests of an account on a node.
pub(crate) const BUDGET: usize = 256 << 20;

/// Work that needs more memory than this leaves the reactor.
const INLINE_SIZE_MAX: usize = 256 << 10;

/// The first estimate of the memory for decoding a compressed file.
const DECODING_SIZE_MIN: usize = 1 << 20;

/// The advice for a request that may fit into [`BUDGET`].
const RAISE_LIMIT: &str = "Raise the server's --memory and the limit of its container to 1GiB";

/// The memory from which the catalog requests of a node draw.
#[derive(Clone)]
pub(crate) struct Budget {
    shares: Shares,
    request_size_max: usize,
    /// Whether the server has a fixed memory limit, which background jobs must not exceed either.
    is_fixed: bool,
}

impl Budget {
    /// Creates a budget that only the catalog uses.
    pub(crate) fn new() -> Self {
        Self { shares: Shares::with_reserve(BUDGET), request_size_max: BUDGET, is_fixed: false }
    }

    /// Draws on the working memory of a server with a fixed limit. None of it may be in use yet.
    pub(crate) fn within(shares: Shares) -> Self {
        Self { request_size_max: shares.available("").min(BUDGET), shares, is_fixed: true }
    }
}

/// Reservations never wait, so requests that hold some memory cannot deadlock.
#[derive(Clone)]
pub(crate) struct Memory {
    env: Env,
    node: Budget,
    account: Arc<str>,
    /// The budget that would remain if the request were alone. Beyond it, a retry cannot help.
    request: Arc<Semaphore>,
    is_background: bool,
}

/// Memory that returns to the budget on drop.
pub(crate) struct Reservation {
    _of_request: OwnedSemaphorePermit,
    _of_node: Share,
}

/// A value and the reservation of its memory.
pub(crate) struct Reserved<T> {
    pub(crate) value: T,
    _reservation: Reservation,
}

impl Reservation {
    pub(crate) fn hold<T>(self, value: T) -> Reserved<T> {
        Reserved { value, _reservation: self }
    }
}

impl AsRef<[u8]> for Reserved<Vec<u8>> {
    fn as_ref(&self) -> &[u8] {
        &self.value
    }
}

impl Memory {
    pub(crate) fn new(env: Env, node: Budget, account: &str) -> Self {
        let request = Arc::new(Semaphore::new(node.request_size_max));
        Self { env, node, account: account.into(), request, is_background: false }
    }

    /// Returns memory for a background job. The job grows only while it fits into the budget together with
    /// all requests. Requests do not see its use, so it cannot make them fail. Under a fixed limit, it instead
    /// competes with them like another account.
    pub(crate) fn in_background(self) -> Self {
        Self { is_background: true, ..self }
    }

    /// Returns the maximum memory of this request, in bytes.
    pub(crate) fn size_max(&self) -> usize {
        self.node.request_size_max
    }

    /// Returns the error for input that is too large, with advice if a higher memory limit may help.
    pub(crate) fn refuse(&self, reason: String) -> Error {
        Error::Invalid(if self.size_max() < BUDGET { format!("{reason}. {RAISE_LIMIT}") } else { reason })
    }

    fn too_large(&self) -> Error {
        let reason = format!("The request needs more than {} MiB of memory", self.size_max() >> 20);
        if self.size_max() < BUDGET && !self.is_background {
            // A node with more memory may have applied this commit. A refusal would make the client delete its files.
            return Error::Unavailable(format!("{reason}. {RAISE_LIMIT}"));
        }
        self.refuse(reason)
    }

    fn yields(&self) -> bool {
        self.is_background && !self.node.is_fixed
    }

    pub(crate) fn reserve(&self, size: usize) -> Result<Reservation> {
        let busy = || Error::Unavailable("Other requests are using the catalog's memory. Please retry".to_owned());
        let permits = u32::try_from(size).map_err(|_| self.too_large())?;
        let own = self.request.clone().try_acquire_many_owned(permits).map_err(|_| self.too_large())?;
        let shared = if self.yields() {
            (self.node.shares.used() <= self.request.available_permits()).then(|| self.node.shares.empty(&self.account))
        } else {
            self.node.shares.try_take(&self.account, size)
        };
        Ok(Reservation { _of_request: own, _of_node: shared.ok_or_else(busy)? })
    }

    /// Counts `bytes` against the budget for as long as the result exists.
    pub(crate) fn keep(&self, mut bytes: Vec<u8>) -> Result<Bytes> {
        bytes.shrink_to_fit();
        Ok(Bytes::from_owner(self.reserve(bytes.len())?.hold(bytes)))
    }

    /// Runs CPU-bound `work` on `size` bytes of data, off the reactor unless they are few.
    pub(crate) async fn run<T: Send + 'static>(&self, size: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
        if size <= INLINE_SIZE_MAX { work() } else { self.env.blocking(work).await }
    }

    /// Runs `work`, which parses `json`.
    pub(crate) async fn parse<T: Send + 'static>(
        &self,
        json: Bytes,
        work: impl FnOnce(&[u8]) -> Result<T> + Send + 'static,
    ) -> Result<Reserved<T>> {
        let memory = self.clone();
        // Parsing takes about eight times as long as hashing.
        self.run(8 * json.len(), move || Ok(memory.reserve(iceberg::memory_to_parse(&json))?.hold(work(&json)?))).await
    }

    /// Decodes a compressed file, whose need for memory is unknown. Each try has more memory than the last.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        file: Bytes,
        decode: fn(&[u8], usize) -> iceberg::Result<T>,
    ) -> Result<Reserved<T>> {
        let (memory, size_max) = (self.clone(), self.request.available_permits());
        let mut size = DECODING_SIZE_MIN.max(self.grown(file.len())).min(size_max);
        let work = move || loop {
            let reservation = memory.reserve(size)?;
            match decode(&file, size) {
                Err(iceberg::Error::MemoryExceeded) if size < size_max => size = size_max.min(memory.grown(size)),
                Err(error @ iceberg::Error::MemoryExceeded) => return Err(memory.refuse(error.to_string())),
                decoded => return Ok(reservation.hold(decoded?)),
            }
        };
        self.env.blocking(work).await
    }

    /// Returns the estimate that follows `size`: four times as much, or less if that would exhaust the free memory.
    fn grown(&self, size: usize) -> usize {
        let free = if self.yields() {
            BUDGET.saturating_sub(self.node.shares.used())
        } else {
            self.node.shares.available(&self.account)
        };
        (free / 8 * 7).clamp(size + size / 8, 4 * size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_that_could_fit_is_told_to_retry() {
        let node = Budget::new();
        let [first, second] = [(); 2].map(|()| Memory::new(Env::real(), node.clone(), "a"));
        let kept = first.keep(vec![0; 10]).unwrap();
        assert!(matches!(first.reserve(BUDGET), Err(Error::Invalid(_))));
        assert!(matches!(second.reserve(BUDGET), Err(Error::Unavailable(_))));
        drop(kept);
        assert!(second.reserve(BUDGET).is_ok());
    }

    #[test]
    fn one_account_leaves_memory_to_another() {
        let node = Budget::new();
        let [first, second] = ["a", "b"].map(|account| Memory::new(Env::real(), node.clone(), account));
        let _all = first.reserve(BUDGET).unwrap();
        assert!(second.reserve(BUDGET / 4).is_ok());
    }

    #[test]
    fn a_fixed_limit_binds_requests_and_jobs() {
        let working = Shares::with_reserve(900);
        let node = Budget::within(working.clone());
        let [request, job] = ["a", ""].map(|account| Memory::new(Env::real(), node.clone(), account));
        assert!(request.reserve(900).is_ok());
        assert!(matches!(request.reserve(901), Err(Error::Unavailable(message)) if message.contains("--memory")));
        let _held = job.in_background().reserve(900).unwrap();
        assert_eq!(working.used(), 900);
        assert!(request.reserve(301).is_err());
        assert_eq!(Budget::within(Shares::with_reserve(2 * BUDGET)).request_size_max, BUDGET);
    }

    #[test]
    fn background_work_yields_to_requests() {
        let node = Budget::new();
        let (request, job) =
            (Memory::new(Env::real(), node.clone(), "a"), Memory::new(Env::real(), node, "").in_background());
        let _held = job.reserve(10).unwrap();
        let taken = request.reserve(BUDGET - 5).unwrap();
        assert!(matches!(job.reserve(1), Err(Error::Unavailable(_))));
        drop(taken);
        assert!(job.reserve(BUDGET - 10).is_ok());
    }
}
