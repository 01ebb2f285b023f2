//! [`Sites`]: adds, lists and removes sites, and keeps the connections to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use https::Reach;
use identity::Directory;
use parking_lot::Mutex;
use replication_client::Peer;
use replication_wire::Record;
use s3_client::{Endpoint, Service};
use s3_wire::sites::{NewSite, SiteEntry, SiteOptions};
use serde::{Deserialize, Serialize};
use store::Store;

use crate::error::{Error, Result};
use crate::limit::{self, Limiter};
use crate::link::Link;
use crate::pair::Pair;
use crate::stored::Stored;

/// The timeout for an operation on a site while a caller waits for the response.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for the check of one site, which a page of the console waits for.
const QUICK_TIMEOUT: Duration = Duration::from_secs(3);
const DAY_SECONDS: u64 = 24 * 3600;
const NO_REVOCATIONS: &str = "without --identities, the site keeps the identities that it has received, and access \
     keys that are deleted on this cluster stay valid at the site";

/// Validates a version received from a site. The error is the reason why it cannot be stored locally.
pub type RecordCheck = fn(&Record) -> std::result::Result<(), String>;

/// The replication service: a cluster's remote sites, and the links and pairs that use them.
pub struct Sites {
    pub(crate) env: Env,
    pub(crate) store: Store,
    /// The check that rejects received versions which a local PutObject could not have stored.
    pub(crate) check_record: RecordCheck,
    /// Maximum number of failed versions with which a pass of two-way replication can still complete.
    pub(crate) pair_failures_max: usize,
    pub(crate) directory: Arc<Directory>,
    authorities: Arc<[u8]>,
    proxies: https::Proxies,
    connections: Mutex<BTreeMap<String, Arc<Connection>>>,
    /// For each site, the failure from this node's last attempt to send or compare the identities.
    pub(crate) identity_failures: Mutex<BTreeMap<String, String>>,
}

/// The stored configuration of a site.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Site {
    pub(crate) name: String,
    pub(crate) options: SiteOptions,
    pub(crate) access_key: String,
    pub(crate) sealed_secret: String,
    /// The source id under which the site stores the identities received from this cluster.
    pub(crate) source: u128,
}

/// A client for a site, with its bandwidth limiter.
pub(crate) struct Connection {
    pub(crate) site: Site,
    pub(crate) service: Service,
    pub(crate) limiter: Arc<Limiter>,
    /// Whether the site has accepted the identities that were last sent over this connection.
    pub(crate) has_sent_identities: AtomicBool,
}

impl Site {
    pub(crate) const PREFIX: &str = "sites/site/";
}

impl Connection {
    pub(crate) fn peer(&self, bucket: &str) -> Peer {
        Peer { service: self.service.clone(), bucket: bucket.to_owned() }
    }
}

impl Sites {
    /// The default for how many versions may fail in a pass of two-way replication ([`Sites::with_pair_failures_max`]).
    pub const PAIR_FAILURES_MAX: usize = 1000;

    /// Creates the replication service for `store`. `directory` seals the sites' secret keys. `authorities` holds CA
    /// certificates (PEM) that are trusted in addition to the system's.
    pub fn new(
        env: Env,
        store: Store,
        directory: Arc<Directory>,
        authorities: &[u8],
        check_record: RecordCheck,
    ) -> Self {
        let (authorities, connections) = (authorities.into(), Mutex::default());
        Self {
            env,
            store,
            check_record,
            pair_failures_max: Self::PAIR_FAILURES_MAX,
            directory,
            authorities,
            proxies: https::Proxies::default(),
            connections,
            identity_failures: Mutex::default(),
        }
    }

    /// Changes how many versions may fail in a pass of two-way replication before it is abandoned for a return pass, in
    /// the opposite direction.
    #[must_use]
    pub fn with_pair_failures_max(self, pair_failures_max: usize) -> Self {
        Self { pair_failures_max, ..self }
    }

    /// Adds a site after checking that it responds. Replaces an existing site of the same name.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`], [`Error::Peer`]; [`Error::InUse`] if it would become another kind of site.
    pub async fn add(&self, new: NewSite) -> Result<SiteEntry> {
        self.store.records().require_level()?;
        check(&new)?;
        let NewSite { name, access_key, secret_key, options } = new;
        let document = format!("{}{name}", Site::PREFIX);
        let known = Stored::<Site>::find(&self.store, &document).await?;
        let source = known.as_ref().map_or_else(|| self.env.random_u128(), |known| known.value.source);
        let sealed_secret = self.directory.seal_foreign(&secret_key, &options.url).await?;
        let mut site = Site { name, options, access_key, sealed_secret, source };
        let connection = self.open(&site).await?;
        site.options.plain |=
            !self.in_time(async { Ok(replication_client::is_stonecrop(&connection.service).await?) }).await?;
        if site.options.plain && site.options.identities {
            return Err(Error::Invalid(
                "identities can be replicated only to a Stonecrop site that supports replication, not to a plain \
                 target",
            ));
        }
        let mut stored = known.unwrap_or_else(|| Stored::new(document, site.clone()));
        if stored.value.options.plain != site.options.plain {
            self.refuse_in_use(&site.name).await?;
        }
        let warning = (stored.value.options.identities && !site.options.identities).then(|| NO_REVOCATIONS.to_owned());
        stored.value = site.clone();
        stored.save(&self.store).await?;
        Ok(SiteEntry { warning, ..self.entry(site, TIMEOUT).await })
    }

    /// Returns all sites, each with the result of a live check.
    ///
    /// # Errors
    ///
    /// [`Error::Store`].
    pub async fn list(&self) -> Result<Vec<SiteEntry>> {
        Ok(join_all(self.all().await?.into_values().map(|site| self.entry(site, TIMEOUT))).await)
    }

    /// Returns one site, if it exists, with the result of a live check that has a short timeout.
    ///
    /// # Errors
    ///
    /// [`Error::Store`].
    pub async fn find(&self, name: &str) -> Result<Option<SiteEntry>> {
        let Some(site) = self.all().await?.remove(name) else { return Ok(None) };
        Ok(Some(self.entry(site, QUICK_TIMEOUT).await))
    }

    /// Removes a site from the configuration. The data at the site is not deleted.
    ///
    /// # Errors
    ///
    /// [`Error::NoSite`], [`Error::InUse`].
    pub async fn remove(&self, name: &str) -> Result<()> {
        self.refuse_in_use(name).await?;
        self.site(name).await?.remove(&self.store).await?;
        self.connections.lock().remove(name);
        self.identity_failures.lock().remove(name);
        Ok(())
    }

    pub(crate) async fn all(&self) -> Result<BTreeMap<String, Site>> {
        let all = Stored::<Site>::list(&self.store, Site::PREFIX).await?;
        Ok(all.into_iter().map(|site| (site.value.name.clone(), site.value)).collect())
    }

    pub(crate) async fn connect(&self, name: &str) -> Result<Arc<Connection>> {
        // A copy has the source ids of the original, so the site would accept its deletions.
        if self.store.tiers().is_copy().await? {
            return Err(Error::Invalid(store::tier::COPIED));
        }
        let site = self.site(name).await?.value;
        if let Some(kept) = self.connections.lock().get(name).filter(|kept| kept.site == site) {
            return Ok(kept.clone());
        }
        let opened = Arc::new(self.open(&site).await?);
        // Reuse a connection that was opened meanwhile: rounds that start concurrently must share one bandwidth
        // limiter.
        let mut connections = self.connections.lock();
        connections.retain(|_, kept| kept.site.name != name || kept.site == site);
        Ok(connections.entry(site.name).or_insert(opened).clone())
    }

    pub(crate) async fn in_time<T>(&self, response: impl Future<Output = Result<T>>) -> Result<T> {
        self.within(TIMEOUT, response).await
    }

    async fn within<T>(&self, timeout: Duration, response: impl Future<Output = Result<T>>) -> Result<T> {
        env::timeout(&*self.env.clock, timeout, response).await.unwrap_or_else(|| Err(s3_client::Error::Silent.into()))
    }

    pub(crate) async fn site(&self, name: &str) -> Result<Stored<Site>> {
        let found = Stored::find(&self.store, &format!("{}{name}", Site::PREFIX)).await?;
        found.ok_or_else(|| Error::NoSite { name: name.to_owned() })
    }

    async fn entry(&self, Site { name, options, .. }: Site, timeout: Duration) -> SiteEntry {
        let request = async {
            replication_client::is_stonecrop(&self.connect(&name).await?.service).await?;
            if options.identities { self.send_identities(&name).await } else { Ok(()) }
        };
        let error = self.within(timeout, request).await.err().map(|error| error.to_string());
        SiteEntry { name, options, error, warning: None }
    }

    async fn refuse_in_use(&self, name: &str) -> Result<()> {
        let mut links = Stored::<Link>::list(&self.store, Link::PREFIX).await?.into_iter().map(|link| link.value);
        let mut pairs = Stored::<Pair>::list(&self.store, Pair::PREFIX).await?.into_iter().map(|pair| pair.value);
        let linked = links.find(|link| link.site == name && link.configuration.is_some()).map(|link| link.bucket);
        let using = linked.or(pairs.find(|pair| pair.site == name).map(|pair| pair.bucket));
        using.map_or(Ok(()), |bucket| Err(Error::InUse { bucket }))
    }

    /// Makes connections to sites use `proxies`.
    #[must_use]
    pub fn through(self, proxies: https::Proxies) -> Self {
        Self { proxies, ..self }
    }

    async fn open(&self, site: &Site) -> Result<Connection> {
        let Site { options: SiteOptions { url, region, limits, .. }, access_key, .. } = site.clone();
        let secret = self.directory.open_foreign(&site.sealed_secret, &url).await?;
        let authorities = self.authorities.clone();
        let endpoint = self.env.blocking(move || {
            let endpoint = Endpoint::new(&url, &region, &access_key, &secret)?;
            if authorities.is_empty() { Ok(endpoint) } else { endpoint.trust(&authorities) }
        });
        let service = Service::new(
            &self.env,
            endpoint.await?.through(&self.proxies).within(Reach::Private).following_its_clock(),
        );
        let limiter = Arc::new(Limiter::new(&self.env.clock, &limits));
        Ok(Connection { site: site.clone(), service, limiter, has_sent_identities: AtomicBool::new(false) })
    }
}

fn check(NewSite { name, access_key, options, .. }: &NewSite) -> Result<()> {
    let is_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_word = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
    let in_clear = options.url.strip_prefix("http://");
    let host = in_clear.or(options.url.strip_prefix("https://")).map(|host| host.trim_end_matches('/'));
    let rules = [
        (
            (1..=40).contains(&name.len()) && name.bytes().all(is_name),
            "a site name must have 1 to 40 characters from a-z, 0-9 and -",
        ),
        // The error message omits the site's address, which may contain a secret.
        (host.is_some_and(|host| !host.contains(['@', '/', '?', '#'])), "a site address must be http(s)://HOST:PORT"),
        (is_word(access_key) && is_word(&options.region), "the access key and the region must be ASCII without spaces"),
        ((1..=DAY_SECONDS).contains(&options.every_seconds), "the interval between rounds must be between 1s and 1d"),
        (
            (3600..=3650 * DAY_SECONDS).contains(&options.hold_seconds),
            "the lifetime of pinned snapshots must be between 1h and 3650d",
        ),
        (
            options.limits.iter().all(limit::is_valid),
            "a rate limit must be at least 64KiB/s, and its start and end times must differ",
        ),
        (
            !options.identities || in_clear.is_none() || host.is_some_and(https::is_loopback),
            "identities include secret keys, so they can be replicated only to an https address",
        ),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, rule)| Err(Error::Invalid(rule)))
}
