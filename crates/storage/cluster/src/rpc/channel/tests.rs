//! Tests both ends of a channel over in-memory pipes, with paused time.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use futures_util::future::join_all;
use placement::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use super::client::{Channel, Pending};
use super::frame::{self, HEADER_SIZE, Kind};
use super::server::{CALLS_MAX, serve};
use crate::rpc::activity::Activity;
use crate::rpc::dispatcher::{CLASS_CALLS_MAX, Dispatcher, UNADMITTED_SIZE_MAX};
use crate::rpc::{Call, CallError, FeatureLevels, Handler, HandlerFuture, Method, Response};

const HOUR: Duration = Duration::from_secs(3600);
const CALLER: NodeId = NodeId(1);

/// Returns the request's body after the delay in its head. Each running call holds a clone of `running`.
struct Echo {
    env: Env,
    running: Arc<()>,
}

impl Handler for Echo {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let _running = self.running.clone();
            self.env.clock.sleep(call.parse()?).await;
            Some(Response { body: call.body, ..Response::default() })
        })
    }
}

struct Callee {
    env: Env,
    dispatcher: Arc<Dispatcher>,
    echo: Arc<Echo>,
}

impl Callee {
    fn new() -> Self {
        let env = Env::real();
        let dispatcher = Arc::new(Dispatcher::new(env.clock.clone(), Arc::new(FeatureLevels::new(7))));
        let echo = Arc::new(Echo { env: env.clone(), running: Arc::default() });
        dispatcher.handlers.write().insert(Method::ShardAppend, echo.clone());
        Self { env, dispatcher, echo }
    }

    /// Serves a pipe that buffers `capacity` bytes, and returns its other end.
    fn connect(&self, capacity: usize) -> DuplexStream {
        let ((near, far), env, dispatcher) = (duplex(capacity), self.env.clone(), self.dispatcher.clone());
        let serving = async move { drop(serve(&env, &dispatcher, &Activity::default(), CALLER, far).await) };
        self.env.spawn.task("channel", Box::pin(serving));
        near
    }

    /// Returns the number of running calls, once all tasks are idle.
    async fn running_count(&self) -> usize {
        self.env.clock.sleep(Duration::from_millis(10)).await;
        Arc::strong_count(&self.echo.running) - 1
    }
}

fn open(stream: DuplexStream) -> Arc<Channel> {
    Arc::new(Channel::open(&Env::real(), Arc::new(FeatureLevels::new(7)), NodeId(2), async { Ok(stream) }))
}

fn start(channel: &Arc<Channel>, delay: Duration, body: &[u8]) -> Pending {
    let call = Call { body: vec![Bytes::copy_from_slice(body)], ..Call::new(Method::ShardAppend, &delay, HOUR) };
    channel.start(call, body.len(), Duration::ZERO)
}

async fn echo(channel: &Arc<Channel>, body: &[u8]) -> Result<Vec<u8>, CallError> {
    start(channel, Duration::ZERO, body).response().await.map(|response| response.body.concat())
}

fn request(id: u64) -> Vec<u8> {
    let kind = Kind::Request { method: Method::ShardAppend, level: 1, highest: 7, deadline: HOUR };
    frame::pieces(id, kind, &postcard::to_vec(&HOUR).unwrap(), Vec::new()).concat()
}

#[tokio::test(start_paused = true)]
async fn random_calls_and_cancellations_get_their_own_responses_and_leave_nothing() {
    for (seed, capacity) in (0..24).zip([27, 1000, 70_000, 1 << 20].into_iter().cycle()) {
        let callee = Callee::new();
        let (channel, clock) = (&open(callee.connect(capacity)), &callee.env.clock);
        let seeded = Env { entropy: Arc::new(env::SeededEntropy::new(seed)), ..callee.env.clone() };
        join_all((0..100).map(async |byte| {
            let [wait, delay, timeout, size, ..] = seeded.random_u128().to_le_bytes();
            let [wait, delay, timeout] = [wait, delay, timeout].map(|it| Duration::from_millis((it % 8).into()));
            let body = vec![byte; usize::from(size % 16) * capacity.min(20_000)];
            let delay = if byte % 5 == 0 { HOUR } else { delay };
            clock.sleep(wait).await;
            if let Ok(response) = tokio::time::timeout(timeout, start(channel, delay, &body).response()).await {
                assert!(response.unwrap().body.concat() == body, "seed {seed}");
            }
        }))
        .await;
        assert_eq!(echo(channel, b"last").await.unwrap(), b"last");
        assert_eq!((channel.load(), callee.running_count().await), (0, 0), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_call_delays_no_other_and_ends_when_it_is_cancelled() {
    let callee = Callee::new();
    let channel = open(callee.connect(1000));
    let hung = start(&channel, HOUR, b"");
    assert_eq!(echo(&channel, b"quick").await.unwrap(), b"quick");
    assert_eq!(callee.running_count().await, 1);
    drop(hung);
    assert_eq!(callee.running_count().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_channel_fails_and_only_unsent_calls_are_reported_to_have_no_effect() {
    let (near, _unread) = duplex(1000);
    let channel = open(near);
    let calls = [(); 2].map(|()| start(&channel, HOUR, &vec![7; 1 << 20]).response());
    let outcomes = join_all(calls).await;
    assert!(matches!(outcomes[..], [Err(CallError::Broken { .. }), Err(CallError::Unreachable { .. })]));
    assert!(!channel.is_responsive(Duration::ZERO));
    assert!(matches!(echo(&channel, b"").await, Err(CallError::Unreachable { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_truncated_or_invalid_response_fails_the_call() {
    let kind = Kind::Response { status: http::StatusCode::OK, highest: 7 };
    let whole = frame::pieces(1, kind, b"head", vec!["body".into()]).concat();
    let truncated = (1..whole.len()).map(|size| whole[..size].to_vec());
    for bytes in truncated.chain([request(1), vec![0xff; HEADER_SIZE]]) {
        let (near, mut far) = duplex(1000);
        let pending = start(&open(near), HOUR, b"");
        far.read_u8().await.unwrap();
        far.write_all(&bytes).await.unwrap();
        assert!(matches!(pending.response().await, Err(CallError::Broken { .. })), "{bytes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_ends_the_silence_only_if_the_node_responds() {
    let (callee, (near, _unread)) = (Callee::new(), duplex(1000));
    let channels = [callee.connect(1000), callee.connect(1000), near].map(open);
    let [unsent, sent, unanswered] = channels.each_ref().map(|channel| start(channel, HOUR, b""));
    drop(unsent);
    assert_eq!(callee.running_count().await, 1);
    drop((sent, unanswered));
    assert_eq!(callee.running_count().await, 0);
    assert_eq!(channels.map(|channel| channel.is_responsive(HOUR)), [true, true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_frees_a_permit_for_an_earlier_request_of_its_channel() {
    let callee = Callee::new();
    let channels = [1000; 2].map(|capacity| open(callee.connect(capacity)));
    let mut hung: Vec<_> = (0..CLASS_CALLS_MAX).map(|number| start(&channels[number % 2], HOUR, b"")).collect();
    assert_eq!(callee.running_count().await, CLASS_CALLS_MAX);
    let waiting = start(&channels[1], Duration::ZERO, b"body");
    assert_eq!(callee.running_count().await, CLASS_CALLS_MAX);
    hung.pop();
    assert_eq!(waiting.response().await.unwrap().body, ["body"]);
}

#[tokio::test(start_paused = true)]
async fn bodies_wait_for_memory_but_reads_on_other_channels_do_not() {
    let callee = Callee::new();
    let [writes, reads] = [1000; 2].map(|capacity| open(callee.connect(capacity)));
    let all = callee.dispatcher.reserve(UNADMITTED_SIZE_MAX).await;
    let _write = start(&writes, HOUR, b"body");
    assert_eq!(callee.running_count().await, 0);
    echo(&reads, b"").await.unwrap();
    drop(all);
    assert_eq!(callee.running_count().await, 1);
}

#[tokio::test(start_paused = true)]
async fn refusals_keep_the_channel_usable_and_share_one_wait() {
    let callee = Callee::new();
    let [busy, channel] = [1000; 2].map(|capacity| open(callee.connect(capacity)));
    let hung: Vec<_> = (0..CLASS_CALLS_MAX).map(|_| start(&busy, HOUR, b"")).collect();
    assert_eq!(callee.running_count().await, CLASS_CALLS_MAX);
    let refusals = join_all((0..10).map(|_| echo(&channel, &[7; 40_000])));
    let refusals = tokio::time::timeout(Duration::from_secs(3), refusals).await.unwrap();
    assert!(refusals.iter().all(|refusal| matches!(refusal, Err(CallError::Overloaded { .. }))));
    drop(hung);
    assert_eq!(callee.running_count().await, 0);
    assert_eq!(echo(&channel, b"again").await.unwrap(), b"again");
    callee.dispatcher.banned.write().push(CALLER);
    assert!(matches!(echo(&channel, b"").await, Err(CallError::Forbidden { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_breaks_the_protocol_loses_its_channel_and_its_calls() -> io::Result<()> {
    let too_many = (2..=CALLS_MAX as u64 + 1).flat_map(request).collect();
    for bytes in [request(1), too_many, vec![0xff; HEADER_SIZE], request(2)[..HEADER_SIZE + 1].to_vec()] {
        let callee = Callee::new();
        let mut stream = callee.connect(1 << 20);
        stream.write_all(&[request(1), bytes].concat()).await?;
        assert_eq!((stream.read(&mut [0]).await?, callee.running_count().await), (0, 0));
    }
    Ok(())
}
