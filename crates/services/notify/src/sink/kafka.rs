//! The Kafka sink. The key of a record determines its partition. All in-sync replicas must acknowledge (`acks=all`).
//!
//! This uses the protocol layer of rskafka, not its client. A broker stores the records of a client that exceeds its
//! quota, and adds a throttle time to the successful response (KIP-219). The client of rskafka 0.6 then sends them
//! again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use env::Stream;
use futures_util::future::try_join_all;
use rskafka::client::{Credentials, SaslConfig};
use rskafka::messenger::Messenger;
use rskafka::protocol::error::Error::{MessageTooLarge, RecordListTooLarge};
use rskafka::protocol::messages::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, ProduceRequest, ProduceRequestPartitionData,
    ProduceRequestTopicData,
};
use rskafka::protocol::primitives::{Boolean, Int16, Int32, NullableString, Records, String_};
use rskafka::protocol::record::{
    ControlBatchOrRecords, Record, RecordBatch, RecordBatchCompression, RecordBatchTimestampType,
};
use tokio::io::BufStream;

use super::{Attempt, Kind, Pending, Rejection, Sink, lanes};
use crate::dial::Dialer;
use crate::message::Message;
use crate::target::Target;

/// The maximum number of events in a Kafka request. Even the largest events then fit the brokers' default limit of one
/// megabyte.
const REQUEST_LENGTH_MAX: usize = 64;
/// The maximum size of a response, in bytes. The largest response is the metadata of one topic.
const RESPONSE_SIZE_MAX: usize = 16 << 20;
/// The connection timeout for each bootstrap broker.
const BOOTSTRAP_TIME_MAX: Duration = Duration::from_secs(5);
/// The maximum number of requests for a Kafka topic's metadata. They are retried, because a new topic briefly has no
/// leaders.
const METADATA_ATTEMPTS_MAX: u32 = 12;
const METADATA_INTERVAL: Duration = Duration::from_millis(250);
/// How long a Kafka partition leader waits for its replicas, in milliseconds. It is below the timeout of a delivery.
const REPLICATION_MILLIS_MAX: i32 = 25_000;

pub(super) const KIND: Kind = Kind {
    name: "kafka",
    schemes: [("kafka", 9092), ("kafka+tls", 9093)],
    form: "kafka://USER:PASSWORD@HOST/TOPIC?broker=HOST:PORT",
    parameters: Some(&[("broker", &[]), ("sasl", &["plain", "scram-sha-256", "scram-sha-512"])]),
    is_complete: |target| !target.path.is_empty() && brokers(target).is_some(),
    connect: |dialer, target| Box::pin(connect(dialer, target)),
};

type Broker = Messenger<BufStream<Box<dyn Stream>>>;

/// The connections to the partition leaders of a topic. After any failure the sink is dropped, so the next attempt
/// looks up the leaders again.
struct Kafka {
    topic: String,
    /// The leading broker of each Kafka partition.
    leaders: Vec<Arc<Broker>>,
    /// The longest throttle time that the brokers requested in their last responses.
    throttle_time: Duration,
}

async fn connect(dialer: &Dialer, target: &Target) -> Attempt<Box<dyn Sink>> {
    let metadata = describe_topic(dialer, target, &bootstrap(dialer, target).await?).await?;
    let mut partitions = Vec::from_iter(metadata.topics.iter().flat_map(|topic| &topic.partitions));
    partitions.sort_by_key(|partition| partition.partition_index.0);
    let (mut connected, mut leaders) = (BTreeMap::new(), Vec::new());
    for partition in partitions {
        if let Entry::Vacant(entry) = connected.entry(partition.leader_id.0) {
            let leader = metadata.brokers.iter().find(|broker| broker.node_id.0 == partition.leader_id.0);
            let leader = leader.ok_or("a partition has no leader")?;
            entry.insert(Arc::new(open(dialer, target, &leader.host.0, leader.port.0.try_into()?).await?));
        }
        leaders.push(connected[&partition.leader_id.0].clone());
    }
    Ok(Box::new(Kafka { topic: target.path.clone(), leaders, throttle_time: Duration::ZERO }))
}

fn brokers(target: &Target) -> Option<Vec<(String, u16)>> {
    let others = target.url.query_pairs().filter(|(name, _)| name == "broker").map(|(_, broker)| {
        let (host, port) = broker.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
    });
    others.chain([Some((target.host().to_owned(), target.port()))]).collect()
}

/// Connects to the first configured broker that responds.
async fn bootstrap(dialer: &Dialer, target: &Target) -> Attempt<Broker> {
    let mut opened = Err("no broker is configured".into());
    for (host, port) in brokers(target).unwrap_or_default() {
        opened = env::timeout(&*dialer.env.clock, BOOTSTRAP_TIME_MAX, open(dialer, target, &host, port))
            .await
            .unwrap_or_else(|| Err(format!("{host}:{port} does not respond").into()));
        if opened.is_ok() {
            break;
        }
    }
    opened
}

async fn open(dialer: &Dialer, target: &Target, host: &str, port: u16) -> Attempt<Broker> {
    let stream = dialer.connect_to(target, host, port).await?;
    let mut broker = Messenger::new(BufStream::new(stream), RESPONSE_SIZE_MAX, "stonecrop".into());
    broker.sync_versions().await?;
    if !target.user.is_empty() {
        let mechanism = match target.parameter("sasl").as_str() {
            "scram-sha-256" => SaslConfig::ScramSha256,
            "scram-sha-512" => SaslConfig::ScramSha512,
            _ => SaslConfig::Plain,
        };
        broker.do_sasl(mechanism(Credentials::new(target.user.clone(), target.password.clone()))).await?;
    }
    Ok(broker)
}

/// Returns the partitions of the target's topic, at least one. The request creates the topic if the broker allows that.
async fn describe_topic(dialer: &Dialer, target: &Target, broker: &Broker) -> Attempt<MetadataResponse> {
    let mut reason = String::new();
    for _ in 0..METADATA_ATTEMPTS_MAX {
        let topics = Some(vec![MetadataRequestTopic { name: String_(target.path.clone()) }]);
        let metadata =
            broker.request(MetadataRequest { topics, allow_auto_topic_creation: Some(Boolean(true)) }).await?;
        let [topic] = &metadata.topics[..] else { return Err("the broker did not describe the topic".into()) };
        reason = match topic.error {
            Some(error) => format!("{error:?}"),
            None if topic.partitions.is_empty() || topic.partitions.iter().any(|it| it.leader_id.0 < 0) => {
                "a partition has no leader".to_owned()
            }
            None => return Ok(metadata),
        };
        dialer.env.clock.sleep(METADATA_INTERVAL).await;
    }
    Err(format!("the topic is unavailable: {reason}").into())
}

impl Sink for Kafka {
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()> {
        Box::pin(async move {
            let lanes = lanes(messages, self.leaders.len()).into_iter().enumerate();
            let produced = Vec::from_iter(lanes.map(|(partition, lane)| self.produce(partition, lane)));
            self.throttle_time = try_join_all(produced).await?.into_iter().max().unwrap_or_default();
            Ok(())
        })
    }

    fn throttle_time(&self) -> Duration {
        self.throttle_time
    }
}

impl Kafka {
    /// Sends `messages` to a Kafka partition, and returns the throttle time of the last response. The broker itself
    /// delays the earlier requests.
    async fn produce(&self, partition: usize, messages: Vec<&Message>) -> Attempt<Duration> {
        let mut throttle_millis = 0;
        for messages in messages.chunks(REQUEST_LENGTH_MAX) {
            let records = Records(vec![batch(messages)]);
            let partition_data = vec![ProduceRequestPartitionData { index: Int32(partition.try_into()?), records }];
            let request = ProduceRequest {
                transactional_id: NullableString(None),
                acks: Int16(-1),
                timeout_ms: Int32(REPLICATION_MILLIS_MAX),
                topic_data: vec![ProduceRequestTopicData { name: String_(self.topic.clone()), partition_data }],
            };
            let response = self.leaders[partition].request(request).await?;
            let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
            if let Some(error) = result.ok_or("the broker did not confirm the records")?.error {
                let reason = format!("the broker refused the records: {error:?}");
                let is_too_large = matches!(error, MessageTooLarge | RecordListTooLarge);
                return Err(if is_too_large { Rejection(reason).into() } else { reason.into() });
            }
            throttle_millis = response.throttle_time_ms.map_or(0, |time| time.0);
        }
        Ok(Duration::from_millis(throttle_millis.try_into().unwrap_or_default()))
    }
}

/// Builds a Kafka record batch without a producer ID.
fn batch(messages: &[&Message]) -> RecordBatch {
    // The timestamp is the send time. With the event time, the broker could expire an old backlog on arrival.
    let sent = messages.first().map_or(0, |message| message.sent.0.cast_signed());
    let records = Vec::from_iter(messages.iter().zip(0..).map(|(message, offset_delta)| Record {
        timestamp_delta: 0,
        offset_delta,
        key: Some(message.key.clone().into()),
        value: Some(message.body.clone().into()),
        headers: Vec::new(),
    }));
    RecordBatch {
        last_offset_delta: records.last().map_or(0, |record| record.offset_delta),
        records: ControlBatchOrRecords::Records(records),
        first_timestamp: sent,
        max_timestamp: sent,
        timestamp_type: RecordBatchTimestampType::CreateTime,
        compression: RecordBatchCompression::NoCompression,
        base_offset: 0,
        partition_leader_epoch: 0,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        is_transactional: false,
    }
}
