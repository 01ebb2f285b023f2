//! [`MigrationSources`]: starts shadows, and caches the connections to their migration sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use bucket_config::{BucketEncryption, Document, initial_configurations};
use encryption::Protection;
use env::Env;
use futures_util::future::BoxFuture;
use https::{Proxies, Reach};
use iam::Account;
use identity::Directory;
use parking_lot::Mutex;
use s3_client::{ETags, Endpoint, Service};
use store::Store;
use store::bucket::{Bucket, BucketId, BucketLock, ConfigurationKind, NewBucket, SNAPSHOT_SEPARATOR, Versioning};
use store::shadow::{Connector, Source, SourceBucket};

use crate::error::{Error, Result, failure};
use crate::remote::{RemoteBucket, in_time};

/// The maximum number of shadow buckets whose clients for the migration source are cached.
const KEPT_MAX: usize = 64;

/// Connects shadow buckets to their migration sources ("old stores").
pub struct MigrationSources {
    env: Env,
    directory: Arc<Directory>,
    authorities: Arc<[u8]>,
    proxies: Proxies,
    etags: ETags,
    kept: Mutex<BTreeMap<BucketId, (Source, Service)>>,
}

impl MigrationSources {
    /// Registers an S3 connector for the shadows of `store`. `directory` seals their secret keys. `authorities`
    /// contains CA certificates (PEM) that are trusted in addition to those of the system.
    pub fn install(
        env: &Env,
        store: &Store,
        directory: Arc<Directory>,
        authorities: &[u8],
        proxies: Proxies,
        etags: ETags,
    ) -> Arc<Self> {
        let (env, authorities) = (env.clone(), authorities.into());
        let own = Arc::new(Self { env, directory, authorities, proxies, etags, kept: Mutex::default() });
        store.shadows().connect_by(own.clone());
        own
    }

    /// Makes the bucket `name` shadow `source`, after checking that the source responds. The secret key in `source` is
    /// passed in plain text. The bucket is created if necessary, and gets versioning and object lock if the source
    /// bucket has them. An existing shadow gets the new endpoint and credentials.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Store`] with `MigrationSource` if the source fails, or with `BucketNotEmpty` if a new shadow's
    /// bucket has objects. The other variants describe the remaining cases.
    pub async fn begin(&self, store: &Store, name: &str, mut source: Source) -> Result<()> {
        store.require_replicas()?;
        let found = find_fit(store, name, &source).await?;
        if let Some((_, secret)) = &mut source.credentials {
            *secret = self.directory.seal_foreign(secret, &source.endpoint).await?;
        }
        let service = self.open(&source, found.as_ref().map_or_else(|| "new".to_owned(), Bucket::fingerprint)).await?;
        let (is_versioned, has_lock) = in_time(&self.env, service.versioning_and_lock(&source.bucket)).await?;
        source.is_versioned = is_versioned;
        RemoteBucket { has_lock, ..self.remote(service, &source, None) }.check().await?;
        let bucket = match found {
            Some(bucket) => bucket,
            None => {
                let bucket = NewBucket::new(name, Account::root().canonical_id());
                store.buckets().create(NewBucket { configurations: initial_configurations(), ..bucket }).await?
            }
        };
        if is_versioned && bucket.versioning.is_none() {
            store.buckets().set_versioning(&bucket, Versioning::Enabled).await?;
        }
        if has_lock && bucket.lock.is_none() {
            store.buckets().set_lock(&bucket, BucketLock::default()).await?;
        }
        Ok(store.shadows().set(&bucket, &source).await?)
    }

    fn remote(&self, service: Service, source: &Source, protection: Option<Protection>) -> RemoteBucket {
        let (env, name, is_versioned) = (self.env.clone(), source.bucket.clone(), source.is_versioned);
        RemoteBucket { env, service, name, is_versioned, has_lock: false, protection }
    }

    async fn service(&self, bucket: &Bucket, source: &Source) -> store::Result<Service> {
        if let Some((_, service)) = self.kept.lock().get(&bucket.id).filter(|(kept, _)| kept == source) {
            return Ok(service.clone());
        }
        let service = self.open(source, bucket.fingerprint()).await?;
        let mut kept = self.kept.lock();
        if KEPT_MAX <= kept.len() {
            kept.pop_first();
        }
        kept.insert(bucket.id, (source.clone(), service.clone()));
        Ok(service)
    }

    /// Creates a client for the migration source. Its requests carry `fingerprint`, which identifies the shadow bucket.
    async fn open(&self, source: &Source, fingerprint: String) -> store::Result<Service> {
        let Source { endpoint: url, region, credentials, .. } = source.clone();
        let mut keys = None;
        if let Some((access_key, sealed)) = credentials {
            let secret = self.directory.open_foreign(&sealed, &url).await;
            keys = Some((access_key, secret.map_err(|error| store::Error::Unavailable { reason: error.to_string() })?));
        }
        let (authorities, etags) = (self.authorities.clone(), self.etags);
        let endpoint = self.env.blocking(move || {
            let mut endpoint = match keys {
                Some((access_key, secret)) => Endpoint::new(&url, &region, &access_key, &secret)?,
                None => Endpoint::anonymous(&url, &region)?,
            };
            endpoint.etags = etags;
            let endpoint = if authorities.is_empty() { endpoint } else { endpoint.trust(&authorities)? };
            guarded(endpoint, &fingerprint)
        });
        Ok(Service::new(&self.env, endpoint.await.map_err(failure)?.through(&self.proxies)))
    }
}

impl Connector for MigrationSources {
    fn connect<'a>(
        &'a self,
        store: &'a Store,
        bucket: &'a Bucket,
        source: &'a Source,
    ) -> BoxFuture<'a, store::Result<Arc<dyn SourceBucket>>> {
        Box::pin(async move {
            let (service, protection) = (self.service(bucket, source).await?, protection(store, bucket).await?);
            let remote = RemoteBucket { has_lock: bucket.lock.is_some(), ..self.remote(service, source, protection) };
            Ok(Arc::new(remote) as Arc<dyn SourceBucket>)
        })
    }
}

/// Restricts the migration source's endpoint: blocks the addresses of cloud metadata services, and adds the header by
/// which a shadow loop is detected.
fn guarded(endpoint: Endpoint, fingerprint: &str) -> s3_client::Result<Endpoint> {
    endpoint.within(Reach::Private).with_header(s3_wire::replica::SHADOW, fingerprint)
}

/// Returns the bucket `name` if it exists. Fails if it cannot shadow `source`.
async fn find_fit(store: &Store, name: &str, source: &Source) -> Result<Option<Bucket>> {
    if !s3_wire::is_valid_bucket_name(name) || name.contains(SNAPSHOT_SEPARATOR) {
        return Err(Error::BucketName { name: name.to_owned() });
    }
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if source.bucket.len() < 3 || !source.bucket.bytes().all(is_plain) {
        return Err(Error::BucketName { name: source.bucket.clone() });
    }
    let bucket = match store.buckets().find(name).await {
        Err(store::Error::NoSuchBucket) => return Ok(None),
        found => found?,
    };
    match store.shadows().source(&bucket).await? {
        Some(present) if present.bucket != source.bucket => Err(Error::OtherSource { bucket: present.bucket }),
        // Refuse a bucket with objects now. The metadata layer would refuse it too, but only after versioning has been
        // enabled on the bucket.
        None if 0 < store.buckets().usage(&bucket).await?.objects => Err(store::Error::BucketNotEmpty.into()),
        _ => Ok(Some(bucket)),
    }
}

/// Returns the default encryption of a bucket.
async fn protection(store: &Store, bucket: &Bucket) -> store::Result<Option<Protection>> {
    const KIND: ConfigurationKind = ConfigurationKind::new(BucketEncryption::KIND).expect("the kind is not zero");
    let Some(document) = store.buckets().configuration(bucket, KIND).await? else { return Ok(None) };
    let unreadable = |_| store::Error::Unavailable { reason: "cannot read the bucket's default encryption".to_owned() };
    Ok(BucketEncryption::parse(&document, &bucket.name).map_err(unreadable)?.protection())
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;

    use env::{Listener, Net, NetFuture, Stream};

    use super::*;

    /// A mock network that resolves every name to the same addresses. It records connection attempts and opens no
    /// sockets.
    struct Names {
        addresses: Vec<SocketAddr>,
        dialled: Mutex<Vec<String>>,
    }

    impl Net for Names {
        fn resolve(&self, _: String, _: u16) -> NetFuture<'static, Vec<SocketAddr>> {
            Box::pin(std::future::ready(Ok(self.addresses.clone())))
        }

        fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
            self.dialled.lock().push(address);
            Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
        }

        fn listen(&self, _: String) -> NetFuture<'static, Box<dyn Listener>> {
            unreachable!("clients do not listen")
        }
    }

    #[tokio::test]
    async fn a_name_leads_to_no_metadata_service() {
        let all = ["169.254.169.254:80", "[fd00:ec2::254]:80", "10.0.0.7:80"];
        for (count, said) in [(2, "metadata addresses are refused"), (3, "connection refused")] {
            let addresses = all[..count].iter().map(|address| address.parse().unwrap()).collect();
            let net = Arc::new(Names { addresses, dialled: Mutex::default() });
            let endpoint = guarded(Endpoint::anonymous("http://old.invalid", "region").unwrap(), "own").unwrap();
            let asked = Service::new(&Env { net: net.clone(), ..Env::real() }, endpoint).buckets().await;
            assert!(failure(asked.unwrap_err()).to_string().contains(said));
            assert_eq!(*net.dialled.lock(), all[2..count]);
        }
    }
}
