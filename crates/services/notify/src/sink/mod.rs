//! [`Sink`]: a connection to a target. One file a kind; decision 0027 says why each uses the library that it does.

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

/// Whatever a library says. All failures are treated alike: the sink is dropped, and the events are sent again.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;
pub(crate) type Attempt<T> = Result<T, Failure>;
type Pending<'a, T> = BoxFuture<'a, Attempt<T>>;

/// A connection to a target.
pub(crate) trait Sink: Send {
    /// Returns once the target has confirmed all messages. Those of one key arrive in order.
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()>;

    /// Returns how long the target has asked us to wait after the last messages.
    fn pause(&self) -> Duration {
        Duration::ZERO
    }
}

/// A parameter of a URL, and its values; any if there are none.
pub(crate) type Parameter = (&'static str, &'static [&'static str]);

/// What databases keep, in MinIO's words: a row for each object, or one for each event.
pub(crate) const FORMAT: Parameter = ("format", &["namespace", "access"]);

/// A kind of target.
pub(crate) struct Kind {
    /// As in MinIO's ARNs.
    pub(crate) name: &'static str,
    /// Scheme and default port without TLS, and with it.
    pub(crate) schemes: [(&'static str, u16); 2],
    /// Its URLs, for people.
    pub(crate) form: &'static str,
    /// `None` if the query is the target's own.
    pub(crate) parameters: Option<&'static [Parameter]>,
    /// Whether a URL has all that is needed.
    pub(crate) is_complete: fn(&Target) -> bool,
    pub(crate) connect: for<'a> fn(&'a Dialer, &'a Target) -> Pending<'a, Box<dyn Sink>>,
}

impl Kind {
    pub(crate) fn is_database(&self) -> bool {
        self.parameters.is_some_and(|parameters| parameters.contains(&FORMAT))
    }
}

/// Those of this build.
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
    tokio::select! {
        biased;
        done = work => done,
        () = dialer.env.clock.sleep(time) => Err(format!("no answer within {} s", time.as_secs()).into()),
    }
}

/// Divides messages by key into `count` sequences, which may be sent side by side.
fn lanes(messages: &[Message], count: usize) -> Vec<Vec<&Message>> {
    let mut lanes = vec![Vec::new(); count];
    for message in messages {
        let [high, low, ..] = message.key_hash();
        lanes[usize::from(u16::from_be_bytes([high, low])) % count].push(message);
    }
    lanes
}
