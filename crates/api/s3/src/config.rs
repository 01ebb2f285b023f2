//! What the front door can be told.

use std::time::Duration;

use iam::Network;

/// Settings of the S3 front door.
#[derive(Clone, Debug)]
pub struct Config {
    /// The region that buckets are in unless they were created for another one.
    pub region: String,
    /// Whether clients may sign for other regions too, and create buckets for them.
    pub any_region: bool,
    /// Domains below which a host names a bucket (`bucket.domain`), in lower case and without port.
    pub domains: Vec<String>,
    /// Domains below which a host names a bucket whose website is asked for, in lower case and without port.
    pub website_domains: Vec<String>,
    /// Proxies whose word counts about who asks, and whether by TLS.
    pub trusted_proxies: Vec<Network>,
    /// Which requests may be signed by version 2.
    pub version_2_signatures: Version2,
    /// Whether identity providers may be at addresses that are not of the public internet, and without TLS.
    pub private_issuers: bool,
    /// Authorities (PEM) that vouch for identity providers besides those that the machine trusts.
    pub authorities: Vec<u8>,
    /// How long the rules of lifecycles take a day for: 24 hours, but for tests.
    pub lifecycle_day: Duration,
    /// How old the lines of a bucket's log become before they are delivered.
    pub bucket_log_delivery: Duration,
    /// The targets that notification rules may name, each `NAME:kind`.
    pub notification_targets: Vec<String>,
    /// Most versions that may fail in a pass of a pair which ends. Only simulations lower it.
    pub pair_failures_max: usize,
    /// Limits of time and size.
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            region: "us-east-1".to_owned(),
            any_region: false,
            domains: Vec::new(),
            website_domains: Vec::new(),
            trusted_proxies: Vec::new(),
            version_2_signatures: Version2::Refused,
            private_issuers: false,
            authorities: Vec::new(),
            lifecycle_day: Duration::from_secs(24 * 3600),
            bucket_log_delivery: Duration::from_secs(300),
            notification_targets: Vec::new(),
            pair_failures_max: replication::Sites::PAIR_FAILURES_MAX,
            limits: Limits::default(),
        }
    }
}

impl Config {
    /// The region that clients must sign for and create buckets in; `None` is any.
    pub(crate) fn own_region(&self) -> Option<&str> {
        (!self.any_region).then_some(self.region.as_str())
    }
}

/// Which requests may be signed by version 2, whose signatures cover less than those of version 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version2 {
    /// None.
    Refused,
    /// GET and HEAD of one object, of which they cover everything: older clients sign links so.
    Reads,
    /// All.
    Accepted,
}

/// How much time and space clients get.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Most connections at once; more wait in the kernel's queue.
    pub connections_max: usize,
    /// For the head of a request, and between two requests on one connection.
    pub header_patience: Duration,
    /// For the next few kilobytes of a body, and for taking the next bytes of a response when too many others pause.
    pub body_patience: Duration,
    /// Clients that may take nothing of a response for as long as they like.
    pub pauses_max: usize,
    /// For requests in progress when the server shuts down.
    pub shutdown_patience: Duration,
    /// Bytes of XML bodies held in memory at once, over all requests.
    pub xml_bytes_max: usize,
    /// Bytes that the queries of S3 Select hold at once.
    pub query_bytes_max: usize,
    /// Bytes of lines for the logs of buckets held in memory at once; the oldest are dropped beyond.
    pub bucket_log_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 4096,
            header_patience: Duration::from_secs(60),
            body_patience: Duration::from_secs(30),
            pauses_max: 2048,
            shutdown_patience: Duration::from_secs(30),
            xml_bytes_max: 64 * 1024 * 1024,
            query_bytes_max: 128 * 1024 * 1024,
            bucket_log_bytes_max: 32 * 1024 * 1024,
        }
    }
}
