//! The probe's main loop: startup, rounds, replacement of keys, and cleanup.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use env::Env;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all, select_all};
use s3_client::Endpoint;

use crate::bucket::{Bucket, Run};
use crate::key::Key;
use crate::node::Node;
use crate::register::Value;
use crate::round::{Round, Workload, read_last};
use crate::{Anomaly, Error, Event, Result, Summary, exporter, metrics};

/// How often a pause checks whether the probe should stop.
const STOP_POLL_PERIOD: Duration = Duration::from_millis(100);

/// The settings of a probe.
pub struct Config<'a> {
    /// The distinct S3 addresses of one cluster. There must be at least one.
    pub endpoints: Vec<Endpoint>,
    /// The name of the probe's bucket.
    pub bucket: &'a str,
    /// The pause between rounds.
    pub interval: Duration,
    /// The timeout of each request.
    pub timeout: Duration,
    /// The time from the first round after which no round begins, or `None` for no limit.
    pub duration: Option<Duration>,
    /// The address at which metrics are served, if any.
    pub metrics_address: Option<SocketAddr>,
    /// Returns whether the probe should stop after the current round.
    pub is_stopped: &'a dyn Fn() -> bool,
    /// Receives events as they occur.
    pub observer: &'a dyn Fn(Event<'_>),
}

/// Probes a cluster until the duration has passed or the probe is stopped. The future is boxed so that its code is
/// compiled in this crate.
///
/// # Errors
///
/// Fails if no node can prepare the bucket, or if the bucket must not be used. Later failed requests are only counted.
pub fn run<'a>(env: &'a Env, config: &'a Config<'a>) -> LocalBoxFuture<'a, Result<Summary>> {
    Box::pin(async move {
        let listener = match config.metrics_address {
            Some(address) => {
                Some(env.net.listen(address.to_string()).await.map_err(|source| Error::Listen { address, source })?)
            }
            None => None,
        };
        let node = |endpoint| Node::new(env, endpoint, config.timeout, config.observer);
        let nodes = &Vec::from_iter(config.endpoints.iter().map(node));
        let (bucket, run) = start(env, nodes, config.bucket).await?;
        (config.observer)(Event::Started(listener.as_ref().and_then(|listener| listener.local_address().ok())));

        let (bucket, rounds) = (&bucket, &Default::default());
        let keys = new_keys(env, bucket, &run);
        let probe = Probe { env, config, nodes, bucket, run, keys, rounds, is_covered: [false; 4], needs_sweep: true };
        let page = || metrics::render(nodes, rounds);
        let mut tasks = vec![probe.run().boxed_local()];
        tasks.extend(nodes.iter().map(|node| watch(env, bucket, node, config.interval).map(Err).boxed_local()));
        tokio::select! {
            (result, ..) = select_all(tasks) => result,
            never = exporter::serve(env, listener, &page) => match never {},
        }
    })
}

/// Prepares the bucket through the first node that can.
async fn start(env: &Env, nodes: &[Node<'_>], name: &str) -> Result<(Bucket, Run)> {
    let mut first_error = None;
    for node in nodes {
        let attempt = async {
            let bucket = Bucket::open(env, node, name).await?;
            let run = bucket.begin_run(env, node).await?;
            node.is_up.set(true);
            Ok((bucket, run))
        };
        match attempt.await {
            Err(error @ Error::Request { .. }) => first_error = first_error.or(Some(error)),
            result => return result,
        }
    }
    Err(first_error.expect("there is at least one endpoint"))
}

/// Polls a node while it is down, so that rounds need not wait for it. Returns only an error that ends the probe.
async fn watch(env: &Env, bucket: &Bucket, node: &Node<'_>, interval: Duration) -> Error {
    loop {
        if !node.is_up.get()
            && let Err(error) = tolerate(bucket.verify(node).await)
        {
            return error;
        }
        env.clock.sleep(interval).await;
    }
}

/// Ignores a failed request, which its node has already counted.
fn tolerate(result: Result<()>) -> Result<()> {
    if let Err(Error::Request { .. }) = result { Ok(()) } else { result }
}

fn new_keys<'a>(env: &Env, bucket: &'a Bucket, run: &Run) -> [Key<'a>; 4] {
    Workload::ALL.map(|workload| Key::new(env, bucket, run, workload.name()))
}

/// A running probe. Its arrays have one entry per workload.
struct Probe<'a> {
    env: &'a Env,
    config: &'a Config<'a>,
    nodes: &'a [Node<'a>],
    bucket: &'a Bucket,
    run: Run,
    keys: [Key<'a>; 4],
    rounds: &'a [Cell<u64>; 4],
    /// Whether a round has overwritten or deleted an object, and checked the result.
    is_covered: [bool; 4],
    needs_sweep: bool,
}

impl<'a> Probe<'a> {
    async fn run(mut self) -> Result<Summary> {
        let (clock, config) = (&self.env.clock, self.config);
        let end = config.duration.map_or(Duration::MAX, |duration| clock.monotonic().saturating_add(duration));
        let goes_on = || !(config.is_stopped)() && clock.monotonic() < end;
        for workload in Workload::ALL.into_iter().cycle().take_while(|_| goes_on()) {
            tolerate(self.step(workload).boxed_local().await)?;
            let next = clock.monotonic() + config.interval;
            while goes_on() && clock.monotonic() < next {
                clock.sleep(next.saturating_sub(clock.monotonic()).min(STOP_POLL_PERIOD)).await;
            }
        }
        let unreadable = self.find_unreadable().boxed_local().await;
        for node in self.nodes.iter().filter(|node| node.is_up.get()) {
            match self.finish(node).boxed_local().await {
                Ok(()) => break,
                failed => tolerate(failed)?,
            }
        }
        Ok(self.summary(unreadable))
    }

    async fn step(&mut self, workload: Workload) -> Result<()> {
        let mut up = Vec::from_iter(self.nodes.iter().filter(|node| node.is_up.get()));
        let Some(writer) = self.draw(&mut up) else { return Ok(()) };
        let (rival, index) = (self.draw(&mut up).unwrap_or(writer), workload as usize);
        self.bucket.verify(writer).await?;
        if self.keys[index].is_retired.get() {
            self.confirm(writer).await?;
            self.bucket.check_unversioned(writer).await?;
            // The workload pauses until this succeeds. Otherwise the bucket would grow while deletions fail.
            self.bucket.delete(writer, &self.keys[index].name).await?;
            self.keys[index] = Key::new(self.env, self.bucket, &self.run, workload.name());
            self.needs_sweep = true;
        }
        if self.needs_sweep {
            let kept = self.keys.each_ref().map(|key| key.name.as_str());
            self.needs_sweep = self.bucket.sweep(writer, &self.run, &kept).await.is_err();
        }
        let (key, is_race_coded) = (&self.keys[index], self.env.random_u128().is_multiple_of(2));
        if let Some(before) = (Round { workload, key, nodes: self.nodes, writer, rival, is_race_coded }).run().await {
            self.rounds[index].update(|count| count + 1);
            self.is_covered[index] |= before != Value::Absent;
        }
        let anomaly = key.violation.borrow().as_ref().map(|violation| violation.anomaly);
        match anomaly {
            // No deletion by another probe explains these.
            Some(Anomaly::Stale | Anomaly::Corrupt) => self.report(key),
            Some(_) => self.confirm(writer).await?,
            None => {}
        }
        Ok(())
    }

    /// Reports pending violations, unless the run has expired. In that case another probe may have deleted the keys,
    /// and a new run begins.
    async fn confirm(&mut self, node: &Node<'_>) -> Result<()> {
        if self.bucket.has_expired(node, &self.run).await? {
            self.run = self.bucket.begin_run(self.env, node).await?;
            self.keys = new_keys(self.env, self.bucket, &self.run);
            self.needs_sweep = true;
        }
        self.keys.iter().for_each(|key| self.report(key));
        Ok(())
    }

    /// Describes the keys that no node returns. The loss of an object's shards causes errors, not wrong responses.
    async fn find_unreadable(&self) -> Vec<String> {
        // A retired key may have been deleted without its register.
        let keys = Vec::from_iter(self.keys.iter().filter(|key| !key.is_retired.get()));
        let results = join_all(keys.iter().map(|key| read_last(key, self.nodes).boxed_local())).await;
        let unreadable = keys.iter().zip(results).filter(|(_, is_read)| !is_read);
        unreadable.map(|(key, _)| format!("the final state of {}, which no node could read", key.name)).collect()
    }

    async fn finish(&mut self, node: &Node<'_>) -> Result<()> {
        self.bucket.verify(node).await?;
        self.confirm(node).await?;
        self.bucket.sweep(node, &self.run, &[]).await
    }

    fn report(&self, key: &Key<'_>) {
        if let Some(violation) = key.violation.take() {
            let node = self.nodes.iter().find(|node| node.url == violation.node);
            node.expect("a violation names one of the nodes").report(&violation);
        }
    }

    /// Removes a random node from `nodes`.
    fn draw(&self, nodes: &mut Vec<&'a Node<'a>>) -> Option<&'a Node<'a>> {
        let index = self.env.random_u128().checked_rem(nodes.len() as u128)?;
        Some(nodes.swap_remove(usize::try_from(index).ok()?))
    }

    fn summary(&self, mut unchecked: Vec<String>) -> Summary {
        for (workload, key) in Workload::ALL.into_iter().zip(&self.keys) {
            if !self.is_covered[workload as usize] {
                unchecked.push(format!("the {} workload", workload.name()));
            }
            if let Some(violation) = key.violation.take() {
                unchecked.push(format!("a possible violation ({}) for {}", violation.anomaly.name(), violation.key));
            }
        }
        for node in self.nodes {
            let mut metrics = node.metrics.borrow_mut();
            if metrics.has_read.contains(&false) {
                unchecked.push(format!("reads through {}", node.url));
            }
            if metrics.operation("PutObject").has_only_failed() {
                unchecked.push(format!("writes through {}", node.url));
            }
        }
        let nodes = Vec::from_iter(self.nodes.iter().map(|node| node.metrics.borrow().summary(&node.url)));
        let violations = nodes.iter().map(|node| node.violations).sum();
        Summary { rounds: self.rounds.iter().map(Cell::get).sum(), violations, unchecked, nodes }
    }
}
