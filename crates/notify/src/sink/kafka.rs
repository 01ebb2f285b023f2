//! Kafka: records whose key decides on the partition, confirmed by all replicas in sync (`acks=all`).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;

use super::{Attempt, Kind, Pending, Sink, lanes};
use crate::dial::Dialer;
use crate::message::Message;
use crate::target::Target;

/// How long the library tries again before it tells why it fails.
const RETRY_TIME_MAX: Duration = Duration::from_secs(3);
/// So many of the largest events fit the megabyte that brokers take by default.
const REQUEST_LENGTH_MAX: usize = 64;

pub(super) const KIND: Kind = Kind {
    name: "kafka",
    schemes: [("kafka", 9092), ("kafka+tls", 9093)],
    form: "kafka://USER:PASSWORD@HOST/TOPIC?broker=HOST:PORT",
    parameters: Some(&[("broker", &[]), ("sasl", &["plain", "scram-sha-256", "scram-sha-512"])]),
    is_complete: |target| !target.path.is_empty() && brokers(target).is_some(),
    connect: |dialer, target| Box::pin(connect(dialer, target)),
};

struct Kafka(Vec<PartitionClient>);

async fn connect(dialer: &Dialer, target: &Target) -> Attempt<Box<dyn Sink>> {
    let backoff = BackoffConfig { deadline: Some(RETRY_TIME_MAX), ..BackoffConfig::default() };
    let mut builder =
        ClientBuilder::new(bootstrap(dialer, target).await?).client_id("stonecrop").backoff_config(backoff);
    if target.has_tls() {
        builder = builder.tls_config(dialer.tls.clone());
    }
    if !target.user.is_empty() {
        let mechanism = match target.parameter("sasl").as_str() {
            "scram-sha-256" => SaslConfig::ScramSha256,
            "scram-sha-512" => SaslConfig::ScramSha512,
            _ => SaslConfig::Plain,
        };
        builder = builder.sasl_config(mechanism(Credentials::new(target.user.clone(), target.password.clone())));
    }
    let client = builder.build().await?;
    let partition = |number| client.partition_client(target.path.clone(), number, UnknownTopicHandling::Retry);
    // Asking for the topic creates it, where the broker does that.
    let first = partition(0).await?;
    let topic = client.list_topics().await?.into_iter().find(|topic| topic.name == target.path);
    let others =
        try_join_all(topic.ok_or("there is no such topic")?.partitions.into_iter().skip(1).map(partition)).await?;
    Ok(Box::new(Kafka(std::iter::once(first).chain(others).collect())))
}

fn brokers(target: &Target) -> Option<Vec<(String, u16)>> {
    let others = target.url.query_pairs().filter(|(name, _)| name == "broker").map(|(_, broker)| {
        let (host, port) = broker.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
    });
    others.chain([Some((target.host().to_owned(), target.port()))]).collect()
}

/// The brokers to ask first: by checked address, or with TLS by the name that their certificates must have.
async fn bootstrap(dialer: &Dialer, target: &Target) -> Attempt<Vec<String>> {
    let (mut found, mut failure) = (Vec::new(), None);
    for (host, port) in brokers(target).unwrap_or_default() {
        match dialer.resolve(&host, port).await {
            Ok(_) if target.has_tls() => found.push(format!("{host}:{port}")),
            Ok(addresses) => found.extend(addresses.iter().map(ToString::to_string)),
            Err(error) => failure = Some(error),
        }
    }
    failure.filter(|_| found.is_empty()).map_or(Ok(found), |error| Err(error.into()))
}

impl Sink for Kafka {
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()> {
        let lanes = self.0.iter().zip(lanes(messages, self.0.len()));
        let produced = try_join_all(lanes.map(|(partition, lane)| produce(partition, lane)));
        Box::pin(async { produced.await.map(drop) })
    }
}

async fn produce(partition: &PartitionClient, messages: Vec<&Message>) -> Attempt<()> {
    for request in messages.chunks(REQUEST_LENGTH_MAX) {
        let records = request.iter().copied().map(record).collect();
        partition.produce(records, Compression::NoCompression).await?;
    }
    Ok(())
}

fn record(Message { key, body, sent, .. }: &Message) -> Record {
    // Not the date of the event, by which the broker would expire an old backlog on arrival.
    let timestamp = DateTime::from_timestamp_millis(sent.0.cast_signed()).unwrap_or_default();
    Record { key: Some(key.clone().into()), value: Some(body.clone().into()), headers: BTreeMap::new(), timestamp }
}
