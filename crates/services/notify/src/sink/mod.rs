//! [`Sink`]: a connection to a notification target. Each kind of target has one file. Decision 0027 explains the choice
//! of libraries.

#[cfg(feature = "amqp")]
mod amqp;
mod elasticsearch;
mod http_session;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "mqtt")]
mod mqtt;
#[cfg(feature = "nats")]
mod nats;
#[cfg(feature = "postgresql")]
mod postgresql;
#[cfg(feature = "redis")]
mod redis;
mod webhook;

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::dial::Dialer;
use crate::message::Message;
use crate::target::Target;

/// Any error of a client library. After any failure, the sink is dropped, and the events are sent again.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;
pub(crate) type Attempt<T> = Result<T, Failure>;
type Pending<'a, T> = BoxFuture<'a, Attempt<T>>;

/// The failure of a target that works, but refuses the content of an event. Other events need not wait.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Rejection(String);

/// A connection to a notification target.
pub(crate) trait Sink: Send {
    /// Sends `messages`, and returns once the target has confirmed all of them. Those of one key arrive in order.
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()>;

    /// Returns the throttle time that the target requested after the last batch.
    fn throttle_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// The name of a URL parameter and its permitted values. An empty list permits any value.
pub(crate) type Parameter = (&'static str, &'static [&'static str]);

/// MinIO's `format` parameter for databases: `namespace` keeps one row for each object, and `access` one for each
/// event.
pub(crate) const FORMAT: Parameter = ("format", &["namespace", "access"]);

/// A kind of notification target, such as a webhook or Kafka.
pub(crate) struct Kind {
    /// The name of the kind of target, as in MinIO's ARNs.
    pub(crate) name: &'static str,
    /// The scheme and the default port, first without TLS and then with TLS.
    pub(crate) schemes: [(&'static str, u16); 2],
    /// The URL syntax, for error messages.
    pub(crate) form: &'static str,
    /// The known URL parameters, or `None` if the query string is passed on to the target.
    pub(crate) parameters: Option<&'static [Parameter]>,
    /// Returns whether a URL has all required parts.
    pub(crate) is_complete: fn(&Target) -> bool,
    pub(crate) connect: for<'a> fn(&'a Dialer, &'a Target) -> Pending<'a, Box<dyn Sink>>,
}

impl Kind {
    pub(crate) fn is_database(&self) -> bool {
        self.parameters.is_some_and(|parameters| parameters.contains(&FORMAT))
    }
}

/// The kinds of notification targets that this build supports.
pub(crate) static KINDS: &[Kind] = &[
    webhook::KIND,
    #[cfg(feature = "amqp")]
    amqp::KIND,
    elasticsearch::KIND,
    #[cfg(feature = "kafka")]
    kafka::KIND,
    #[cfg(feature = "mqtt")]
    mqtt::KIND,
    #[cfg(feature = "nats")]
    nats::KIND,
    #[cfg(feature = "postgresql")]
    postgresql::KIND,
    #[cfg(feature = "redis")]
    redis::KIND,
];

pub(crate) async fn within(dialer: &Dialer, time: Duration, work: impl Future<Output = Attempt<()>>) -> Attempt<()> {
    env::timeout(&*dialer.env.clock, time, work)
        .await
        .unwrap_or_else(|| Err(format!("no response within {} s", time.as_secs()).into()))
}

/// Partitions messages by key into `count` sequences, which may be sent concurrently.
fn lanes(messages: &[Message], count: usize) -> Vec<Vec<&Message>> {
    let mut lanes = vec![Vec::new(); count];
    for message in messages {
        let [high, low, ..] = message.key_hash();
        lanes[usize::from(u16::from_be_bytes([high, low])) % count].push(message);
    }
    lanes
}
