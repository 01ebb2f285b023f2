//! Receives the bytes of one stripe, and limits the memory of a slow client to the bytes that it has sent.
//!
//! A fast client fills the stripe buffer directly, which is reserved in advance. The bytes of a slower client are
//! buffered in a separate memory share, and are spilled to disk when that share is exhausted. Its stripe reserves the
//! memory for writing only when it is complete.

use std::time::Duration;

use env::Buffer;

use crate::body_store::BodyStore;
use crate::budget::Reservation;
use crate::error::Result;
use crate::shards::WriteTicket;
use crate::write::body::BodyReader;
use crate::write::spill::Spill;
use crate::write::stripe_data::StripeData;

/// Bytes that each upload can buffer without a memory reservation. Most bodies are smaller, and never wait for this
/// buffer.
const FREE_SIZE: usize = 16 * 1024;

/// A client that sends [`FREE_SIZE`] bytes within this time is treated as fast, and gets memory for a whole stripe.
const FIRST_TIME: Duration = Duration::from_millis(20);

/// To keep its stripe buffer, a client must send `1/STEPS` of the stripe in each interval of this length.
const STEP_TIME: Duration = Duration::from_millis(50);

/// The number of `STEP_TIME` intervals in which a client must fill a stripe to count as fast.
const STEPS: usize = 5;

/// Minimum number of buffered bytes that an upload spills to disk without first waiting for memory.
const SPILL_SIZE_MIN: usize = 64 * 1024;

/// How long an upload with less than `SPILL_SIZE_MIN` buffered waits for memory before it spills anyway.
const SPILL_TIMEOUT: Duration = Duration::from_secs(1);

/// An upload whose client has sent nothing for this long spills its buffer when another upload needs the memory.
const IDLE_TIME: Duration = Duration::from_millis(500);

/// The parameters for receiving one stripe.
#[derive(Clone, Copy)]
pub(crate) struct StripePlan {
    /// The number of body bytes to receive for the stripe, unless the body ends earlier.
    pub(crate) size: usize,
    /// The bytes of memory needed to write the stripe.
    pub(crate) footprint: usize,
    /// Whether receiving the stripe also waits until it is known whether the body continues after it.
    pub(crate) seeks_end: bool,
}

/// The bytes of one stripe, as received from the client.
pub(crate) struct ReceivedStripe {
    pub(crate) buffer: Buffer,
    pub(crate) size: usize,
    pub(crate) reservation: Reservation,
}

/// Receives the consecutive stripes of one body.
pub(crate) struct StripeReceiver<'a> {
    store: &'a BodyStore,
    /// The ticket of the body's write. Spilled bytes go to the same pool.
    ticket: WriteTicket,
    has_begun: bool,
}

impl<'a> StripeReceiver<'a> {
    /// Creates a receiver for a new body.
    pub(crate) fn new(store: &'a BodyStore, ticket: WriteTicket) -> Self {
        Self { store, ticket, has_begun: false }
    }

    /// Waits for the bytes of the next stripe, which is shorter if the body ends.
    ///
    /// # Errors
    ///
    /// `Body`, `EntityTooLarge`, `SlowDown`, and the errors of spilling.
    pub(crate) async fn next(&mut self, reader: &mut BodyReader, wanted: StripePlan) -> Result<ReceivedStripe> {
        let mut gathered = StripeBuffer::new(self.store, self.ticket.clone());
        let is_fast = gathered.begin(reader, wanted.size).await?;
        if !is_fast && gathered.size < wanted.size && !gathered.ended {
            gathered.finish(reader, wanted).await?;
        }
        let data_count = self.ticket.geometry.data_count();
        loop {
            let (budget, stalled) = (&self.store.budget, std::mem::take(&mut gathered.stalled));
            let reservation = budget.limit_stall(stalled, self.reserve(wanted.footprint)).await?;
            let mut buffer = StripeData::buffer(&self.store.env().buffers, wanted.size, data_count);
            let mut size = gathered.take(buffer.as_mut()).await?;
            if gathered.ended || self.fill(reader, wanted, buffer.as_mut(), &mut size).await? {
                return Ok(ReceivedStripe { buffer, size, reservation });
            }
            gathered.put_back(buffer, size, reservation).await?;
            gathered.finish(reader, wanted).await?;
        }
    }

    /// Waits until the memory for a stripe is reserved. The first stripe of a body has a shorter timeout than the
    /// others.
    async fn reserve(&mut self, footprint: usize) -> Result<Reservation> {
        let has_begun = std::mem::replace(&mut self.has_begun, true);
        let budget = &self.store.budget;
        if has_begun { budget.reserve_more(footprint).await } else { budget.reserve(footprint).await }
    }

    /// Receives body bytes into `buffer` from offset `size`. Returns `false` if the client is too slow to keep the
    /// buffer.
    async fn fill(
        &self,
        reader: &mut BodyReader,
        wanted: StripePlan,
        buffer: &mut [u8],
        size: &mut usize,
    ) -> Result<bool> {
        let clock = &self.store.env().clock;
        loop {
            let before = *size;
            let whole = async {
                reader.fill(&mut buffer[..wanted.size], size).await?;
                if wanted.seeks_end {
                    reader.is_at_end(None).await?;
                }
                Ok(())
            };
            tokio::select! {
                biased;
                filled = whole => return filled.map(|()| true),
                () = clock.sleep(STEP_TIME) => {}
            }
            if *size < before + wanted.size / STEPS {
                return Ok(false);
            }
        }
    }
}

/// Buffers the first bytes of every stripe, and the whole stripe of a slow client.
struct StripeBuffer<'a> {
    store: &'a BodyStore,
    ticket: WriteTicket,
    bytes: Vec<u8>,
    held: Vec<Reservation>,
    spill: Option<Spill<'a>>,
    size: usize,
    ended: bool,
    /// How long it took to buffer or spill the last body chunk. The client's connection was not read during that time.
    stalled: Duration,
}

impl<'a> StripeBuffer<'a> {
    fn new(store: &'a BodyStore, ticket: WriteTicket) -> Self {
        Self {
            store,
            ticket,
            bytes: Vec::new(),
            held: Vec::new(),
            spill: None,
            size: 0,
            ended: false,
            stalled: Duration::ZERO,
        }
    }

    /// Receives the first bytes of a stripe, which need no memory reservation. Returns whether the client sent them
    /// quickly.
    async fn begin(&mut self, reader: &mut BodyReader, size_max: usize) -> Result<bool> {
        let clock = &self.store.env().clock;
        let mut begun = None;
        while self.size < size_max.min(FREE_SIZE) && !self.ended {
            self.receive(reader, size_max.min(FREE_SIZE)).await?;
            begun.get_or_insert_with(|| clock.monotonic());
        }
        Ok(begun.is_none_or(|begun| clock.monotonic() < begun + FIRST_TIME))
    }

    /// Receives the rest of the stripe.
    async fn finish(&mut self, reader: &mut BodyReader, wanted: StripePlan) -> Result<()> {
        while self.size < wanted.size && !self.ended {
            self.receive(reader, wanted.size).await?;
        }
        if wanted.seeks_end {
            self.wait_for_client(reader.is_at_end(None)).await?;
        }
        Ok(())
    }

    /// Waits for `input`. A few idle clients could otherwise keep all buffer memory until they time out.
    async fn wait_for_client<T>(&mut self, input: impl Future<Output = Result<T>>) -> Result<T> {
        if self.held.is_empty() {
            return input.await;
        }
        let (store, mut input) = (self.store, std::pin::pin!(input));
        let is_in_the_way = async {
            store.env().clock.sleep(IDLE_TIME).await;
            store.budget.shortage().await;
        };
        tokio::select! {
            biased;
            received = &mut input => return received,
            () = is_in_the_way => {}
        }
        // The input may be queued for a bandwidth limit, where it would block others if it were not polled.
        let flush = store.budget.limit_stall(Duration::ZERO, Box::pin(self.flush()));
        Ok(futures_util::future::try_join(flush, input).await?.1)
    }

    async fn receive(&mut self, reader: &mut BodyReader, size_max: usize) -> Result<()> {
        match self.wait_for_client(reader.next(size_max - self.size)).await? {
            Some(chunk) => {
                let store = self.store;
                let started = store.env().clock.monotonic();
                store.budget.limit_stall(Duration::ZERO, self.push(&chunk, size_max)).await?;
                self.stalled = store.env().clock.monotonic().saturating_sub(started);
            }
            None => self.ended = true,
        }
        Ok(())
    }

    /// Buffers `chunk`. The buffer doubles as necessary, but not beyond the rest of `size_max` bytes.
    async fn push(&mut self, chunk: &[u8], size_max: usize) -> Result<()> {
        if SPILL_SIZE_MIN <= self.bytes.len() && self.store.budget.is_wanted() {
            self.flush().await?;
        }
        let needed = self.bytes.len() + chunk.len();
        if self.bytes.capacity() < needed {
            let useful = self.bytes.len() + size_max - self.size;
            self.grow(needed.max(useful.min(2 * self.bytes.capacity())), chunk.len()).await?;
        }
        self.bytes.extend_from_slice(chunk);
        self.size += chunk.len();
        Ok(())
    }

    /// Grows the receive buffer to `capacity`. If memory is short, spills the buffer to disk and makes room for one
    /// chunk instead.
    async fn grow(&mut self, capacity: usize, chunk_size: usize) -> Result<()> {
        let more = capacity - self.bytes.capacity();
        if capacity <= FREE_SIZE || self.hold(more).await? {
            self.bytes.reserve_exact(capacity - self.bytes.len());
            return Ok(());
        }
        self.flush().await?;
        if FREE_SIZE < chunk_size {
            self.held.push(self.store.budget.hold(chunk_size).await?);
        }
        self.bytes.reserve_exact(chunk_size);
        Ok(())
    }

    /// Reserves `size` bytes of buffer memory, and returns whether that succeeded. An upload with little data buffered
    /// waits, but with a timeout, because other uploads may be waiting for its memory.
    async fn hold(&mut self, size: usize) -> Result<bool> {
        let budget = &self.store.budget;
        let mut held = budget.try_hold(size);
        if held.is_none() && self.bytes.len() < SPILL_SIZE_MIN {
            held = tokio::select! {
                biased;
                held = budget.hold(size) => Some(held?),
                () = self.store.env().clock.sleep(SPILL_TIMEOUT) => None,
            };
        }
        let is_held = held.is_some();
        self.held.extend(held);
        Ok(is_held)
    }

    /// Spills the buffered bytes to disk.
    async fn flush(&mut self) -> Result<()> {
        let bytes = std::mem::take(&mut self.bytes);
        if !bytes.is_empty() {
            let _turn = self.store.budget.turn_to_spill().await?;
            let memory = self.store.budget.reserve_more(2 * bytes.len()).await?;
            self.spill()?.add(bytes, memory).await?;
        }
        self.held.clear();
        Ok(())
    }

    fn spill(&mut self) -> Result<&mut Spill<'a>> {
        match &mut self.spill {
            Some(spill) => Ok(spill),
            none => Ok(none.insert(Spill::new(self.store, &self.ticket)?)),
        }
    }

    /// Takes back the first `size` bytes of the stripe buffer `buffer` after a client has turned out to be slow. If
    /// they cannot be buffered, they are spilled to disk using `memory`, because the holder of a memory reservation
    /// must not wait for more.
    async fn put_back(&mut self, buffer: Buffer, size: usize, memory: Reservation) -> Result<()> {
        let bytes = buffer.as_ref()[..size].to_vec();
        drop(buffer);
        self.size = size;
        match self.store.budget.try_hold(size) {
            Some(held) => {
                self.held.push(held);
                self.bytes = bytes;
                Ok(())
            }
            None => self.spill()?.add(bytes, memory).await,
        }
    }

    /// Moves all received bytes into the start of `target`, and returns their number.
    async fn take(&mut self, target: &mut [u8]) -> Result<usize> {
        let spilled = match self.spill.take() {
            Some(spill) => spill.read(target).await?,
            None => 0,
        };
        let bytes = std::mem::take(&mut self.bytes);
        target[spilled..spilled + bytes.len()].copy_from_slice(&bytes);
        self.held.clear();
        Ok(std::mem::take(&mut self.size))
    }
}
