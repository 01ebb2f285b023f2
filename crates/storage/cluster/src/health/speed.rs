//! Speed tests for one disk, or for the network link between two nodes. A node runs them at an operator's request.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, OpenMode, Watch};
use futures_util::future::try_join_all;
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::rpc::{Call, CallError, Handler, HandlerFuture, Method, Peers, Response};
use crate::topology::Publisher;

/// The duration of each speed measurement, and the timeout for a whole speed test on a remote node.
const TIME: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(20);

/// The size of one transfer in a speed test, and the maximum number of transfers in a test of a disk.
const PIECE_SIZE: usize = 4 << 20;
const PIECES_MAX: u64 = 32;

/// The minimum free space that a disk needs for a speed test.
const FREE_SIZE_MIN: u64 = 1 << 30;

/// The number of concurrent calls in a speed test of a network link, and of empty calls whose fastest gives the
/// round-trip time.
const STREAMS: usize = 4;
const ROUND_TRIPS: usize = 5;

/// The name of the speed test's file in the storage directory. The file is unlinked as soon as it is open.
const FILE_NAME: &str = "speedtest";

/// The throughput of a disk in bytes per second, bypassing the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpeed {
    /// Write throughput, with a sync after each transfer.
    pub write: u64,
    /// Read throughput for the data just written.
    pub read: u64,
}

/// The speed of a network link in one direction, including TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkSpeed {
    /// Throughput in bytes per second.
    pub rate: u64,
    /// The round-trip time of an empty call.
    pub round_trip: Duration,
}

/// The result of a speed test, or the reason why it failed.
type Measured<T> = std::result::Result<T, String>;

/// The request head of the RPC [`Method::Measure`], which selects a speed test.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MeasureRequest {
    /// Asks the node to discard the request's body. A speed test of a network link sends these requests.
    Discard,
    Disk(DiskId),
    LinkTo(NodeId),
}

/// Runs speed tests, one at a time.
pub(crate) struct SpeedMeter {
    env: Env,
    publisher: Arc<Publisher>,
    peers: Arc<Peers>,
    turn: Arc<Semaphore>,
}

const BUSY: &str = "another speed test is running on the node";

impl SpeedMeter {
    pub(crate) fn new(env: Env, publisher: Arc<Publisher>, peers: Arc<Peers>) -> Self {
        Self { env, publisher, peers, turn: Arc::new(Semaphore::new(1)) }
    }

    async fn disk(&self, disk: DiskId) -> Measured<DiskSpeed> {
        let turn = self.turn.clone().try_acquire_owned().map_err(|_| BUSY)?;
        let topology = self.publisher.current();
        let cluster_disk = topology.disks().get(&disk).filter(|cluster_disk| cluster_disk.local().is_some());
        let cluster_disk = cluster_disk
            .filter(|cluster_disk| cluster_disk.state().is_in_service())
            .ok_or("the disk is not in service")?;
        let path = cluster_disk.path.clone();
        let (files, watch) = self.env.files.dedicate(&path).unwrap_or((self.env.files.clone(), Watch::default()));
        let env = Env { files, ..self.env.clone() };
        let modes = match cluster_disk.local().is_some_and(|disk| disk.has_direct_io()) {
            true => [OpenMode::CreateNewDirect, OpenMode::ReadDirect],
            false => [OpenMode::CreateNew, OpenMode::Read],
        };
        // The permit to run a speed test is held until the test ends, even if the caller gives up. A hung disk thus
        // occupies only one thread.
        let measuring = self.env.blocking(move || (measure_disk(&env, &path, modes), turn));
        let (measured, _turn) = watch.unless_missed(measuring).await.ok_or_else(|| watch.error().to_string())?;
        measured.map_err(|error| error.to_string())
    }

    async fn link(&self, target: NodeId) -> Measured<LinkSpeed> {
        let _turn = self.turn.try_acquire().map_err(|_| BUSY)?;
        self.measure_link(target).await.map_err(|error| error.to_string())
    }

    async fn measure_link(&self, target: NodeId) -> std::result::Result<LinkSpeed, CallError> {
        let clock = &self.env.clock;
        let send = |body| {
            self.peers.call(target, Call { body, ..Call::new(Method::Measure, &MeasureRequest::Discard, DEADLINE / 2) })
        };
        let mut round_trip = Duration::MAX;
        for _ in 0..ROUND_TRIPS {
            let started = clock.monotonic();
            send(Vec::new()).await?;
            round_trip = round_trip.min(clock.monotonic() - started);
        }
        let (piece, started) = (Bytes::from(vec![0; PIECE_SIZE / STREAMS]), clock.monotonic());
        let stream = |_| async {
            let mut size = 0;
            while size == 0 || clock.monotonic() < started + TIME {
                send(vec![piece.clone()]).await?;
                size += piece.len() as u64;
            }
            Ok::<_, CallError>(size)
        };
        let size = try_join_all((0..STREAMS).map(stream)).await?.into_iter().sum();
        Ok(LinkSpeed { rate: rate(size, clock.monotonic() - started), round_trip })
    }

    async fn query<T: for<'de> Deserialize<'de>>(&self, node: NodeId, request: MeasureRequest) -> Measured<T> {
        let response = self.peers.call(node, Call::new(Method::Measure, &request, DEADLINE)).await;
        response.and_then(|response| response.parse(node)).map_err(|error| error.to_string())?
    }
}

impl Handler for SpeedMeter {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            Some(match call.parse()? {
                MeasureRequest::Discard => Response::new(&()),
                MeasureRequest::Disk(disk) => Response::new(&self.disk(disk).await),
                MeasureRequest::LinkTo(target) => Response::new(&self.link(target).await),
            })
        })
    }
}

impl Cluster {
    /// Measures the throughput of the disk whose ID starts with `digits`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`], [`Error::NotMeasured`].
    pub async fn measure_disk(&self, digits: &str) -> Result<DiskSpeed> {
        let (node, disk) = crate::admin::disks::find_disk(self, digits).await?;
        let meter = &self.speed_meter;
        let measured = if node == self.node() {
            meter.disk(disk).await
        } else {
            meter.query(node, MeasureRequest::Disk(disk)).await
        };
        measured.map_err(|reason| Error::NotMeasured { reason })
    }

    /// Measures the network link from node `source` to node `target`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchNode`], [`Error::NotMeasured`].
    pub async fn measure_link(&self, source: u64, target: u64) -> Result<LinkSpeed> {
        let (meter, source, target) = (&self.speed_meter, NodeId(source), NodeId(target));
        let is_unknown = |node: &NodeId| *node != self.node() && !meter.peers.nodes().contains(node);
        if let Some(NodeId(node)) = [source, target].into_iter().find(is_unknown) {
            return Err(Error::NoSuchNode { node });
        }
        let measured = if source == self.node() {
            meter.link(target).await
        } else {
            meter.query(source, MeasureRequest::LinkTo(target)).await
        };
        measured.map_err(|reason| Error::NotMeasured { reason })
    }
}

fn measure_disk(env: &Env, directory: &Path, [writing, reading]: [OpenMode; 2]) -> io::Result<DiskSpeed> {
    if env.files.space(directory)?.available < FREE_SIZE_MIN {
        return Err(io::Error::other("the disk has less than 1 GiB free"));
    }
    let path = directory.join(FILE_NAME);
    if env.files.exists(&path)? {
        env.files.remove(&path)?;
    }
    let (writer, reader) = (env.files.open(&path, writing)?, env.files.open(&path, reading));
    // Unlink the test file at once, so that its space is freed even if the process crashes.
    env.files.remove(&path)?;
    let reader = reader?;
    // Random data defeats file system compression.
    let mut piece = vec![0; PIECE_SIZE];
    env.entropy.fill(&mut piece);
    let write_piece = |offset| writer.write_all_at(&[&piece], offset).and_then(|()| writer.sync_data());
    let (pieces, write) = repeat(env, PIECES_MAX, write_piece)?;
    writer.drop_cache();
    let (_, read) = repeat(env, pieces, |offset| reader.read_at(offset, PIECE_SIZE).map(drop))?;
    Ok(DiskSpeed { write, read })
}

/// Calls `transfer` at increasing offsets until the measurement's duration or `pieces_max` is reached. Returns the
/// number of transfers and the throughput in bytes per second.
fn repeat(env: &Env, pieces_max: u64, transfer: impl Fn(u64) -> io::Result<()>) -> io::Result<(u64, u64)> {
    let (begun, mut pieces) = (env.clock.monotonic(), 0);
    while pieces == 0 || (pieces < pieces_max && env.clock.monotonic() < begun + TIME) {
        transfer(pieces * PIECE_SIZE as u64)?;
        pieces += 1;
    }
    Ok((pieces, rate(pieces * PIECE_SIZE as u64, env.clock.monotonic() - begun)))
}

fn rate(size: u64, time: Duration) -> u64 {
    (u128::from(size) * 1_000_000 / time.as_micros().max(1)).try_into().unwrap_or(u64::MAX)
}
