//! Measures object throughput in a temporary bucket. The concurrency doubles until throughput stops improving.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use admin_wire::cluster::Overview;
use admin_wire::request;
use admin_wire::speed::OwnNode;
use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use http::{HeaderMap, Uri};
use load::{Load, Operation, Payload};
use s3_client::{Deletion, Endpoint, Scope, Service};

use super::report::{Speed, Step};
use crate::admin::session::Session;
use crate::arguments::{AdminArguments, SpeedtestArguments};
use crate::exit;
use crate::terminal::StatusLine;

/// The factor by which the throughput at one concurrency step must exceed that of all earlier steps to count as a gain.
const GAIN_MIN: f64 = 1.05;

/// Number of concurrency steps without a throughput gain that end the speed test. A single one may be noise.
const FLAT_STEPS: usize = 2;

/// Minimum free space in bytes before each step of the speed test. A step also needs four times the bytes that the
/// previous step wrote.
const FREE_SIZE_MIN: u64 = 1 << 30;

/// Timeout for one write or read phase of the speed test, in case the server stops responding.
const LOAD_TIME_MAX: Duration = Duration::from_secs(600);

/// Appends results to `steps` until more connections no longer raise the throughput.
pub(super) async fn measure(
    session: &Session,
    arguments: &AdminArguments,
    wanted: &SpeedtestArguments,
    status: &StatusLine,
    steps: &mut Vec<Step>,
) -> anyhow::Result<()> {
    let urls = if wanted.s3.is_empty() { vec![s3_url(session).await?] } else { wanted.s3.clone() };
    let endpoints = urls.iter().map(|url| Ok(session.beside(url, arguments)?.endpoint));
    let endpoints = endpoints.collect::<anyhow::Result<Vec<_>>>()?;
    let service = Service::new(&session.env, endpoints[0].clone());
    let bucket = &format!("stonecrop-speedtest-{:08x}", session.env.random_u128() >> 96);
    let is_interrupted = exit::end_on_second_interrupt()?;
    let elsewhere = || format!("cannot use {}: specify this cluster's S3 address with --s3", urls[0]);
    service.create_bucket(bucket, HeaderMap::new()).await.with_context(elsewhere)?;
    let test = Test { session, wanted, endpoints, service, bucket };
    let measured = async {
        // Check that the admin API sees the test bucket. With port mappings, the S3 address may belong to another store
        // with the same credentials.
        session.request(request::bucket_quota(bucket)).await.with_context(elsewhere)?;
        test.raise(status, &is_interrupted, steps).await
    };
    let measured = measured.await;
    let removed = test.remove().await;
    let left = || format!("the test bucket was not deleted: remove it with `stonecrop rb --force s3://{bucket}`");
    if removed.is_ok() { measured } else { measured.and(removed).with_context(left) }
}

/// Returns the node's S3 URL. It uses the host of the admin address, unless plain S3 listens on a specific other
/// address.
pub(in crate::admin) async fn s3_url(session: &Session) -> anyhow::Result<String> {
    let own: OwnNode = session.fetch(request::own_node()).await?;
    let (address, admin): (SocketAddr, Uri) = (own.s3_address.parse()?, session.url.parse()?);
    let (host, port) = (admin.host().unwrap_or_default(), address.port());
    Ok(if session.endpoint.is_encrypted() {
        format!("https://{host}:{port}")
    } else if address.ip().is_unspecified() || address.ip().is_loopback() {
        format!("http://{host}:{port}")
    } else {
        format!("http://{address}")
    })
}

struct Test<'a> {
    session: &'a Session,
    wanted: &'a SpeedtestArguments,
    endpoints: Vec<Endpoint>,
    service: Service,
    bucket: &'a str,
}

impl Test<'_> {
    async fn raise(
        &self,
        status: &StatusLine,
        is_interrupted: &AtomicBool,
        steps: &mut Vec<Step>,
    ) -> anyhow::Result<()> {
        let (mut connections, connections_max) = (1, usize::from(self.wanted.connections));
        loop {
            let seen: Overview = self.session.fetch(request::overview()).await?;
            let written = steps.last().map_or(0, |step| step.put.bytes_per_second * self.wanted.seconds);
            let fits = seen.capacity.is_none_or(|capacity| FREE_SIZE_MIN.max(4 * written) <= capacity.available);
            ensure!(fits, "not enough free space to continue");
            status.set(format!("measuring objects, {} at a time", connections * self.endpoints.len()));
            steps.push(self.step(connections).await?);
            ensure!(!is_interrupted.load(Ordering::Relaxed), "interrupted");
            if connections == connections_max || is_flat(steps) {
                return Ok(());
            }
            self.empty().await?;
            connections = connections_max.min(2 * connections);
        }
    }

    async fn step(&self, concurrency: usize) -> anyhow::Result<Step> {
        let duration = Duration::from_secs(self.wanted.seconds);
        let put = |index: usize| Load {
            operation: Operation::Put,
            bucket: self.bucket.to_owned(),
            prefix: index.to_string(),
            object_size: self.wanted.size,
            count: 0,
            objects: 0,
            payload: Payload::Md5,
            duration: Some(duration),
            concurrency,
        };
        let written = self.load(put).await;
        if written.is_err() {
            // After a failed write, wait until the step ends: other connections keep writing, and the test bucket
            // cannot be emptied before that.
            self.session.env.clock.sleep(duration).await;
        }
        let written = written?;
        // Read each object once, so that none is served from the read cache.
        let get = |index: usize| Load {
            operation: Operation::Get,
            count: written[index].operations,
            objects: written[index].operations,
            duration: None,
            ..put(index)
        };
        let read = self.load(get).await?;
        Ok(Step { connections: concurrency * self.endpoints.len(), put: Speed::of(&written), get: Speed::of(&read) })
    }

    /// Runs a write or read workload on all S3 endpoints concurrently.
    async fn load(&self, load: impl Fn(usize) -> Load) -> anyhow::Result<Vec<load::Report>> {
        let env = &self.session.env;
        let loads = self
            .endpoints
            .iter()
            .enumerate()
            .map(async |(index, endpoint)| load::run(env, endpoint, &load(index)).await);
        tokio::select! {
            reports = try_join_all(loads) => Ok(reports?),
            () = env.clock.sleep(LOAD_TIME_MAX) => bail!("a step timed out after {} seconds", LOAD_TIME_MAX.as_secs()),
        }
    }

    async fn remove(&self) -> anyhow::Result<()> {
        self.empty().await?;
        Ok(self.service.delete_bucket(self.bucket).await?)
    }

    async fn empty(&self) -> anyhow::Result<()> {
        loop {
            let page = self.service.list(self.bucket, Scope::default(), None).await?;
            let names: Vec<_> = page.objects.into_iter().map(|object| Deletion::of(object.key)).collect();
            if names.is_empty() {
                return Ok(());
            }
            ensure!(self.service.delete_all(self.bucket, &names).await?.is_empty(), "cannot delete the test objects");
        }
    }
}

/// Returns whether the last increases of concurrency improved neither write nor read throughput.
fn is_flat(steps: &[Step]) -> bool {
    let (earlier, last) = steps.split_at(steps.len().saturating_sub(FLAT_STEPS));
    let rates: [fn(&Step) -> f64; 2] = [|step| step.put.objects_per_second, |step| step.get.objects_per_second];
    rates.into_iter().all(|rate| {
        let best = |steps: &[Step]| steps.iter().map(rate).fold(0.0, f64::max);
        best(last) < GAIN_MIN * best(earlier)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_rises_until_two_steps_gain_nothing() {
        let speed = |rate: u32| Speed { objects_per_second: rate.into(), bytes_per_second: 0, p99_milliseconds: 0.0 };
        let step = |&(put, get): &(u32, u32)| Step { connections: 1, put: speed(put), get: speed(get) };
        let ends = |rates: &[(u32, u32)]| is_flat(&rates.iter().map(step).collect::<Vec<_>>());
        assert!(!ends(&[(100, 100), (100, 100)]));
        assert!(!ends(&[(100, 100), (200, 100), (200, 100)]));
        assert!(!ends(&[(100, 100), (90, 90), (90, 120)]));
        assert!(ends(&[(100, 100), (200, 100), (204, 90), (150, 103)]));
    }
}
