//! Configuration of the S3 frontend.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use iam::Network;
use tokio::sync::watch;

/// Settings of the S3 frontend.
#[derive(Clone, Debug)]
pub struct Config {
    /// The region of buckets that were created without a location constraint.
    pub region: String,
    /// Whether clients may also sign for regions other than the configured one, and create buckets in them.
    pub any_region: bool,
    /// The base domains for virtual-hosted-style requests (`bucket.domain`), in lower case and without a port.
    pub domains: Vec<String>,
    /// The URL at which clients reach this service. Without it, the catalog names the host of each request.
    pub public_url: Option<String>,
    /// The base domains for bucket websites, in lower case and without a port.
    pub website_domains: Vec<String>,
    /// The proxies that are trusted to report the client's address, scheme and host.
    pub trusted_proxies: Vec<Network>,
    /// The origins that may send cross-origin requests to buckets without CORS rules. Each has at most one `*`.
    pub cors_origins: Vec<String>,
    /// The requests for which Signature Version 2 is accepted.
    pub version_2_signatures: Version2,
    /// Whether identity providers may use private addresses and plain HTTP.
    pub private_issuers: bool,
    /// The hosts under which logins are accepted without TLS.
    pub plain_hosts: https::PlainHosts,
    /// Whether an overloaded node queues the requests of its busiest keys.
    pub fair_queuing: bool,
    /// CA certificates (PEM) that are trusted for identity providers, in addition to the system's.
    pub authorities: Vec<u8>,
    /// The length of a day for lifecycle rules. It is 24 hours except in tests.
    pub lifecycle_day: Duration,
    /// The age at which buffered access log lines are delivered.
    pub bucket_log_delivery: Duration,
    /// The targets that notification rules may refer to, each as `NAME:kind`.
    pub notification_targets: Vec<String>,
    /// Pairs of a target and the ID of a further account that may use it, or `*` for all accounts.
    pub notification_grants: Vec<(String, String)>,
    /// Timeouts and size limits.
    pub limits: Limits,
    /// The console to which browsers at the service root are pointed.
    pub console: Option<ConsolePointer>,
    /// Whether the only client is the server itself. Its requests are not logged, and its reads cause no events. The
    /// dates that it writes are not compared with the clock, which may be wrong.
    pub is_internal: bool,
    /// The reason why writes are paused, while they are. Every client can see it. IAM and STS are not paused.
    pub write_pause: watch::Receiver<Option<String>>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            console: None,
            is_internal: false,
            write_pause: watch::channel(None).1,
            public_url: None,
            region: "us-east-1".to_owned(),
            any_region: false,
            domains: Vec::new(),
            website_domains: Vec::new(),
            trusted_proxies: Vec::new(),
            cors_origins: Vec::new(),
            version_2_signatures: Version2::Refused,
            private_issuers: false,
            plain_hosts: https::PlainHosts::default(),
            fair_queuing: true,
            authorities: Vec::new(),
            lifecycle_day: Duration::from_secs(24 * 3600),
            bucket_log_delivery: Duration::from_secs(300),
            notification_targets: Vec::new(),
            notification_grants: Vec::new(),
            limits: Limits::default(),
        }
    }
}

impl Config {
    /// Returns the time that the retention of a new version must outlast, if the clock shows `now`. A replica keeps an
    /// expired retention, because the clock may be ahead.
    pub(crate) fn retention_floor(&self, headers: &http::HeaderMap, now: env::UnixMillis) -> env::UnixMillis {
        if self.is_internal || headers.contains_key(s3_wire::replica::REPLICATION_REQUEST) {
            env::UnixMillis(0)
        } else {
            now
        }
    }

    /// Returns the region that clients must sign for and create buckets in. `None` allows any region.
    pub(crate) fn own_region(&self) -> Option<&str> {
        (!self.any_region).then_some(self.region.as_str())
    }
}

/// Where a node serves its console.
#[derive(Clone, Copy, Debug)]
pub struct ConsolePointer {
    /// The listen address of the console.
    pub address: SocketAddr,
    /// The IP address on which the node listens for S3 requests.
    pub s3_ip: IpAddr,
    /// Whether the console uses TLS.
    pub has_tls: bool,
}

/// The requests for which Signature Version 2 is accepted. It covers less of a request than Version 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version2 {
    /// No requests.
    Refused,
    /// Signature Version 2 is accepted only for GET and HEAD of one object, which it covers completely. Older clients
    /// presign URLs this way.
    Reads,
    /// All requests.
    Accepted,
}

/// Timeouts and resource limits for clients.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The timeouts and limits of connections.
    pub http: http_server::Limits,
    /// The memory budget for the buffered XML bodies of all requests, in bytes.
    pub xml_bytes_max: usize,
    /// The maximum size of a snowball archive, before and after decompression, in bytes. All archives together take at
    /// most three and a half times as much memory, beside the names and metadata of their entries.
    pub archive_bytes_max: usize,
    /// The memory budget for the S3 Select queries of one account, in bytes. All accounts together get a third more.
    pub query_bytes_max: usize,
    /// The working memory of one account under a fixed memory limit, in bytes. All accounts together get a third more.
    ///
    /// It replaces the budgets of S3 Select and the catalog, so `query_bytes_max` then limits a single query. It also
    /// holds decompressed archives, and the buffered bodies that exceed their budgets.
    pub working_bytes_max: Option<usize>,
    /// The memory budget for the catalog's cache of OpenID Connect sessions, in bytes.
    pub web_session_bytes_max: usize,
    /// The memory budget for the cache of bucket settings, in bytes.
    pub settings_bytes_max: usize,
    /// The memory budget for undelivered access log lines, in bytes. Beyond it, the oldest lines are dropped.
    pub bucket_log_bytes_max: usize,
}

impl Limits {
    /// Returns the sum of the budgets for buffered bodies, in bytes.
    pub fn buffered_bytes_max(&self) -> usize {
        self.xml_bytes_max + self.unverified_bytes_max() + self.received_archive_bytes_max()
    }

    /// Returns the budget for catalog bodies that are read before their signature is verified.
    pub(crate) fn unverified_bytes_max(&self) -> usize {
        self.xml_bytes_max / 4
    }

    /// Returns the budget for archives before their decompression.
    pub(crate) fn received_archive_bytes_max(&self) -> usize {
        self.archive_bytes_max / 2
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            http: http_server::Limits::default(),
            xml_bytes_max: 64 * 1024 * 1024,
            archive_bytes_max: 64 * 1024 * 1024,
            query_bytes_max: 128 * 1024 * 1024,
            working_bytes_max: None,
            web_session_bytes_max: 4 * 1024 * 1024,
            settings_bytes_max: 32 * 1024 * 1024,
            bucket_log_bytes_max: 32 * 1024 * 1024,
        }
    }
}
