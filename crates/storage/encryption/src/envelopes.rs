//! [`Envelopes`]: envelope encryption. Generates and wraps the data keys of new objects, and unwraps those of existing
//! objects.

use std::sync::Arc;

use env::{Clock, Entropy, Env};
use parking_lot::Mutex;

use crate::cache::{KeyCache, entry_name};
use crate::customer::CustomerKey;
use crate::data_key::{DataKey, DataKeys};
use crate::envelope::{Envelope, KeyUse, Method, WrappedKey, Wrapping};
use crate::error::{Error, Result};
use crate::key_name::{KeyName, MANAGED_KEY};
use crate::key_sample::{KeyActivity, KeySample};
use crate::local::MasterKey;
use crate::service::KeyService;
use crate::subkeys::Subkeys;
use crate::tier_key::TierKey;
use crate::wrap::{unwrap, wrap};

/// The kind of server-side encryption that a client requests for an object.
#[derive(Clone, Debug)]
pub enum Protection {
    /// SSE-S3.
    S3,
    /// SSE-KMS.
    Kms(KeyUse),
    /// DSSE-KMS.
    Dual(KeyUse),
    /// SSE-C.
    Customer(CustomerKey),
}

/// The keys and the key service that wrap data keys.
pub struct EnvelopeConfig {
    /// The server's master key.
    pub master: MasterKey,
    /// The key service that holds named keys. With `None`, only [`MANAGED_KEY`] is available.
    pub service: Option<Arc<dyn KeyService>>,
    /// The named key for SSE-S3 and for [`MANAGED_KEY`]. With `None`, keys derived from the master key are used.
    pub s3_key: Option<KeyName>,
}

/// Wraps and unwraps data keys.
pub struct Envelopes {
    master: [Subkeys; 2],
    tier_key: TierKey,
    service: Option<Arc<dyn KeyService>>,
    s3_key: Option<KeyName>,
    /// A cache of the keys that the remote key service has unwrapped.
    unwrapped: KeyCache<DataKey>,
    /// The current bucket keys, which wrap the data keys of new objects.
    bucket_keys: KeyCache<BucketKey>,
    activity: Mutex<KeyActivity>,
    entropy: Arc<dyn Entropy>,
    clock: Arc<dyn Clock>,
}

/// An S3 Bucket Key: an intermediate key that is wrapped under a named key and wraps the data keys of a bucket.
#[derive(Clone)]
struct BucketKey {
    key: DataKey,
    wrapped: Vec<u8>,
}

/// The purpose string for deriving the SSE-S3 key from the master key.
const S3_PURPOSE: &str = "s3";

impl Envelopes {
    /// Creates the envelope encryption service with the keys and the key service in `config`.
    pub fn new(env: &Env, config: EnvelopeConfig) -> Self {
        let EnvelopeConfig { master, service, s3_key } = config;
        Self {
            master: [S3_PURPOSE, MANAGED_KEY].map(|purpose| Subkeys::new(purpose, &master, env.entropy.clone())),
            tier_key: TierKey::new(&master, env.entropy.clone()),
            service,
            s3_key,
            unwrapped: KeyCache::default(),
            bucket_keys: KeyCache::default(),
            activity: Mutex::default(),
            entropy: env.entropy.clone(),
            clock: env.clock.clone(),
        }
    }

    /// Replaces the master keys. The first one wraps new keys, and unwrapping tries all in order.
    ///
    /// # Panics
    ///
    /// Panics if `keys` is empty.
    pub fn set_master_keys(&self, keys: &[MasterKey]) {
        self.master.iter().chain([&self.tier_key.wrapping]).for_each(|subkeys| subkeys.set(keys));
    }

    /// Returns the key that protects the data at tiers.
    pub fn tier_key(&self) -> &TierKey {
        &self.tier_key
    }

    /// Returns whether wrapping a key may call a key service outside this process.
    pub fn has_remote_service(&self) -> bool {
        self.service.as_ref().is_some_and(|service| service.is_remote())
    }

    /// Returns the results of the requests to the remote key service since the last call.
    pub fn take_activity(&self) -> KeyActivity {
        std::mem::take(&mut *self.activity.lock())
    }

    /// Returns whether the named key `name` still unwraps `sample`. It uses no cache.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable`.
    pub async fn unwraps_sample(&self, name: &str, sample: &KeySample) -> Result<bool> {
        let Ok((service, name)) = self.service_of(&Wrapping::Named(name.to_owned())) else { return Ok(false) };
        match service.unwrap(&name, &sample.wrapped, &sample.context).await {
            Err(error @ Error::ServiceUnavailable { .. }) => Err(error),
            unwrapped => Ok(unwrapped.is_ok()),
        }
    }

    /// Generates the data keys for a new object in `bucket`, and returns them with their envelope.
    ///
    /// # Errors
    ///
    /// `NoSuchKey`, `KeyRefused`, `ServiceUnavailable`.
    pub async fn create_keys(&self, protection: &Protection, bucket: u64) -> Result<(DataKeys, Envelope)> {
        let layers = if matches!(protection, Protection::Dual(_)) { 2 } else { 1 };
        let keys: DataKeys = (0..layers).map(|_| DataKey::generate(self.entropy.as_ref())).collect();
        let envelope = self.wrap(&keys, protection, bucket).await?;
        Ok((keys, envelope))
    }

    /// Wraps the data keys of an object as `protection` specifies. The object's data is not re-encrypted.
    ///
    /// # Errors
    ///
    /// `NoSuchKey`, `KeyRefused`, `ServiceUnavailable`.
    ///
    /// # Panics
    ///
    /// Panics unless there are as many keys as `protection` has layers.
    pub async fn wrap(&self, keys: &[DataKey], protection: &Protection, bucket: u64) -> Result<Envelope> {
        let method = match protection {
            Protection::S3 => Method::S3,
            Protection::Kms(key_use) => Method::Kms(key_use.clone()),
            Protection::Dual(key_use) => Method::Dual(key_use.clone()),
            Protection::Customer(_) => Method::Customer,
        };
        let layers = if matches!(method, Method::Dual(_)) { 2 } else { 1 };
        assert_eq!(keys.len(), layers, "the caller has a key for each layer");
        let mut wrapped = Vec::with_capacity(layers);
        for (key, layer) in keys.iter().zip(0..) {
            let context = context(&method, layer, bucket);
            let key = match (protection, layer) {
                (Protection::Customer(customer), _) => WrappedKey {
                    under: Wrapping::Customer,
                    bytes: wrap(&customer.key, key, &context, self.entropy.as_ref()),
                },
                (Protection::Kms(key_use) | Protection::Dual(key_use), 0) => {
                    self.wrap_under_named(key_use, key, &context).await?
                }
                _ => self.wrap_under(self.default_wrapping(S3_PURPOSE), key, &context).await?,
            };
            wrapped.push(key);
        }
        Ok(Envelope { method, keys: wrapped })
    }

    /// Unwraps the data keys of an object in `bucket`. `customer` is the request's SSE-C key, if any.
    ///
    /// # Errors
    ///
    /// `CustomerKeyMissing`, `CustomerKeyWrong`, `CustomerKeyUnexpected`, `Damaged`. The key service may also return
    /// `NoSuchKey`, `KeyRefused` or `ServiceUnavailable`.
    pub async fn unwrap_keys(
        &self,
        envelope: &Envelope,
        bucket: u64,
        customer: Option<&CustomerKey>,
    ) -> Result<DataKeys> {
        let mut keys = DataKeys::new();
        for (key, layer) in envelope.keys.iter().zip(0..) {
            let bucket =
                if let Wrapping::CustomerCopy { bucket: original, .. } = key.under { original } else { bucket };
            let context = context(&envelope.method, layer, bucket);
            let unwrapped = match (&key.under, customer) {
                (Wrapping::Customer | Wrapping::CustomerCopy { .. }, None) => return Err(Error::CustomerKeyMissing),
                (Wrapping::Customer | Wrapping::CustomerCopy { .. }, Some(customer)) => {
                    unwrap(&customer.key, &key.bytes, &context).map_err(|_| Error::CustomerKeyWrong)?
                }
                (_, Some(_)) => return Err(Error::CustomerKeyUnexpected),
                (Wrapping::Bucket { name, key: bucket_key }, None) => {
                    let named = Wrapping::Named(name.clone());
                    let bucket_key = self.unwrap_under(&named, bucket_key, &context).await?;
                    unwrap(&bucket_key, &key.bytes, &context)?
                }
                (under, None) => self.unwrap_under(under, &key.bytes, &context).await?,
            };
            keys.push(unwrapped);
        }
        Ok(keys)
    }

    /// Returns whether `envelope` needs a named key that a new object with `protection` would not need.
    pub fn needs_former_key(&self, envelope: &Envelope, protection: Option<&Protection>) -> bool {
        let named = match protection {
            Some(Protection::Kms(key_use) | Protection::Dual(key_use)) => KeyName::parse(&key_use.key_id).ok(),
            _ => None,
        };
        let named = named.filter(|name| name.as_str() != MANAGED_KEY);
        let uses_default = protection.is_some_and(|it| named.is_none() || matches!(it, Protection::Dual(_)));
        let present = [named.as_ref(), self.s3_key.as_ref().filter(|_| uses_default)];
        envelope.keys.iter().any(|key| match &key.under {
            Wrapping::Named(name) | Wrapping::Bucket { name, .. } => {
                present.iter().flatten().all(|it| it.as_str() != name.as_str())
            }
            Wrapping::Master(_) | Wrapping::Customer | Wrapping::CustomerCopy { .. } => false,
        })
    }

    /// Returns the wrapping key for a request that specifies no key.
    fn default_wrapping(&self, purpose: &str) -> Wrapping {
        match &self.s3_key {
            Some(name) => Wrapping::Named(name.to_string()),
            None => Wrapping::Master(purpose.to_owned()),
        }
    }

    async fn wrap_under_named(&self, key_use: &KeyUse, key: &DataKey, context: &[u8]) -> Result<WrappedKey> {
        let name = KeyName::parse(&key_use.key_id)?;
        if name.as_str() == MANAGED_KEY {
            return self.wrap_under(self.default_wrapping(MANAGED_KEY), key, context).await;
        }
        let named = Wrapping::Named(name.to_string());
        // Bucket keys are used only with a remote service. Wrapping with a local key is faster than a cache lookup.
        if !(key_use.bucket_key && self.has_remote_service()) {
            return self.wrap_under(named, key, context).await;
        }
        let entry = entry_name(&name, &[], context);
        let now = self.clock.monotonic();
        let bucket_key = match self.bucket_keys.find(&entry, now) {
            Some(bucket_key) => bucket_key,
            None => {
                let bucket_key = DataKey::generate(self.entropy.as_ref());
                let wrapped = self.wrap_under(named, &bucket_key, context).await?.bytes;
                let bucket_key = BucketKey { key: bucket_key, wrapped };
                self.bucket_keys.keep(entry, bucket_key.clone(), now);
                bucket_key
            }
        };
        let bytes = wrap(&bucket_key.key, key, context, self.entropy.as_ref());
        Ok(WrappedKey { under: Wrapping::Bucket { name: name.to_string(), key: bucket_key.wrapped }, bytes })
    }

    async fn wrap_under(&self, under: Wrapping, key: &DataKey, context: &[u8]) -> Result<WrappedKey> {
        let (service, name) = self.service_of(&under)?;
        let bytes = service.wrap(&name, key, context).await?;
        if service.is_remote() {
            self.activity.lock().note(name.as_str(), &bytes, context);
        }
        Ok(WrappedKey { under, bytes })
    }

    pub(crate) async fn unwrap_under(&self, under: &Wrapping, wrapped: &[u8], context: &[u8]) -> Result<DataKey> {
        let (service, name) = self.service_of(under)?;
        if !service.is_remote() {
            return service.unwrap(&name, wrapped, context).await;
        }
        let (entry, now) = (entry_name(&name, wrapped, context), self.clock.monotonic());
        if let Some(key) = self.unwrapped.find(&entry, now) {
            return Ok(key);
        }
        let key = service.unwrap(&name, wrapped, context).await.inspect_err(|error| {
            if !matches!(error, Error::ServiceUnavailable { .. }) {
                self.activity.lock().failed.insert(name.to_string());
            }
        })?;
        self.activity.lock().note(name.as_str(), wrapped, context);
        self.unwrapped.keep(entry, key.clone(), now);
        Ok(key)
    }

    pub(crate) fn service_of(&self, under: &Wrapping) -> Result<(&dyn KeyService, KeyName)> {
        match under {
            Wrapping::Master(purpose) => {
                let subkeys = self.master.iter().find(|subkeys| subkeys.purpose == purpose);
                let subkeys = subkeys.ok_or_else(|| Error::NoSuchKey { name: purpose.clone() })?;
                Ok((subkeys, KeyName::parse(purpose)?))
            }
            Wrapping::Named(name) => {
                let service = self.service.as_deref().ok_or_else(|| Error::NoSuchKey { name: name.clone() })?;
                Ok((service, KeyName::parse(name)?))
            }
            Wrapping::Bucket { .. } | Wrapping::Customer | Wrapping::CustomerCopy { .. } => {
                Err(Error::Damaged { what: "an envelope" })
            }
        }
    }
}

/// Builds the associated data that binds a wrapped key to its bucket, method, layer and client context. The object's
/// name is excluded, because an object can be renamed without its SSE-C key.
pub(crate) fn context(method: &Method, layer: u8, bucket: u64) -> Vec<u8> {
    let (number, client) = match method {
        Method::S3 => (0, None),
        Method::Kms(key_use) => (1, key_use.context.as_deref()),
        Method::Dual(key_use) => (2, key_use.context.as_deref()),
        Method::Customer => (3, None),
    };
    let mut context = b"stonecrop envelope v1".to_vec();
    context.extend_from_slice(&bucket.to_be_bytes());
    context.extend_from_slice(&[number, layer]);
    context.extend_from_slice(client.unwrap_or_default().as_bytes());
    context
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::local::LocalKeys;
    use crate::service::KeyFuture;

    /// A key service that reports itself as remote and counts its requests.
    struct Remote {
        keys: LocalKeys,
        calls: AtomicUsize,
    }

    impl KeyService for Remote {
        fn wrap<'a>(&'a self, name: &'a KeyName, key: &'a DataKey, context: &'a [u8]) -> KeyFuture<'a, Vec<u8>> {
            self.calls.fetch_add(1, Ordering::Relaxed);
            self.keys.wrap(name, key, context)
        }

        fn unwrap<'a>(&'a self, name: &'a KeyName, wrapped: &'a [u8], context: &'a [u8]) -> KeyFuture<'a, DataKey> {
            self.calls.fetch_add(1, Ordering::Relaxed);
            self.keys.unwrap(name, wrapped, context)
        }

        fn is_remote(&self) -> bool {
            true
        }
    }

    fn remote() -> Arc<Remote> {
        let env = Env::real();
        let key = |name| (KeyName::parse(name).unwrap(), DataKey::generate(env.entropy.as_ref()));
        let keys = LocalKeys::new(BTreeMap::from([key("one"), key("two")]), env.entropy.clone());
        Arc::new(Remote { keys, calls: AtomicUsize::new(0) })
    }

    fn envelopes(service: Option<Arc<dyn KeyService>>) -> Envelopes {
        let env = Env::real();
        let master = MasterKey::generate(env.entropy.as_ref());
        Envelopes::new(&env, EnvelopeConfig { master, service, s3_key: None })
    }

    fn key_use(key_id: &str) -> KeyUse {
        KeyUse { key_id: key_id.to_owned(), context: None, bucket_key: false }
    }

    fn customer(byte: char) -> CustomerKey {
        CustomerKey::parse(&format!("{}=", byte.to_string().repeat(43))).unwrap()
    }

    fn same(left: &[DataKey], right: &[DataKey]) -> bool {
        left.iter().map(DataKey::expose).eq(right.iter().map(DataKey::expose))
    }

    #[tokio::test]
    async fn a_key_is_former_if_a_new_object_would_not_use_it() {
        let envelopes = Envelopes { s3_key: KeyName::parse("one").ok(), ..envelopes(Some(remote())) };
        let choices = [
            (Protection::S3, &["one"][..]),
            (Protection::Kms(key_use(MANAGED_KEY)), &["one"][..]),
            (Protection::Kms(key_use("alias/one")), &["one"][..]),
            (Protection::Kms(KeyUse { bucket_key: true, ..key_use("two") }), &["two"][..]),
            (Protection::Dual(key_use("two")), &["one", "two"][..]),
        ];
        for (stored, needed) in &choices {
            let (_, envelope) = envelopes.create_keys(stored, 7).await.unwrap();
            assert!(envelopes.needs_former_key(&envelope, None));
            for (wanted, used) in &choices {
                let expected = needed.iter().any(|name| !used.contains(name));
                assert_eq!(envelopes.needs_former_key(&envelope, Some(wanted)), expected, "{stored:?} {wanted:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_check_of_suspects_sends_no_request_for_other_keys() {
        let service = remote();
        let (envelopes, check) =
            (envelopes(Some(service.clone())), crate::KeyCheck::of_suspects(["two".to_owned()].into()));
        for (name, calls) in [("one", 1), ("two", 3)] {
            let (_, envelope) = envelopes.create_keys(&Protection::Kms(key_use(name)), 5).await.unwrap();
            assert_eq!(check.check(&envelopes, &envelope, 5).await.unwrap(), [(name.to_owned(), true)]);
            assert_eq!(service.calls.load(Ordering::Relaxed), calls);
        }
    }

    #[tokio::test]
    async fn keys_are_unwrapped_in_their_bucket_only() {
        let envelopes = envelopes(Some(remote()));
        let context = KeyUse { context: Some(r#"{"a":"b"}"#.to_owned()), ..key_use("one") };
        for protection in [
            Protection::S3,
            Protection::Kms(key_use(MANAGED_KEY)),
            Protection::Kms(key_use("alias/one")),
            Protection::Kms(context),
            Protection::Dual(key_use("two")),
            Protection::Customer(customer('A')),
        ] {
            let own = match &protection {
                Protection::Customer(key) => Some(key),
                _ => None,
            };
            let (keys, envelope) = envelopes.create_keys(&protection, 7).await.unwrap();
            let envelope = Envelope::decode(&envelope.encode()).unwrap();
            assert_eq!(keys.len(), usize::from(envelope.format().layers()));
            assert!(same(&keys, &envelopes.unwrap_keys(&envelope, 7, own).await.unwrap()), "{protection:?}");
            assert!(envelopes.unwrap_keys(&envelope, 8, own).await.is_err(), "{protection:?}");
            let (others, _) = envelopes.create_keys(&protection, 7).await.unwrap();
            assert!(!same(&keys, &others), "each object has keys of its own");
        }
    }

    #[tokio::test]
    async fn the_encryption_context_is_part_of_the_envelope() {
        let envelopes = envelopes(Some(remote()));
        let (_, mut envelope) = envelopes.create_keys(&Protection::Kms(key_use("one")), 7).await.unwrap();
        let Method::Kms(key_use) = &mut envelope.method else { unreachable!("wrapped as KMS") };
        key_use.context = Some("{}".to_owned());
        assert!(envelopes.unwrap_keys(&envelope, 7, None).await.is_err());
    }

    #[tokio::test]
    async fn customers_keys_are_asked_for_and_compared() {
        let envelopes = envelopes(None);
        let (_, own) = envelopes.create_keys(&Protection::Customer(customer('A')), 1).await.unwrap();
        let (_, plain) = envelopes.create_keys(&Protection::S3, 1).await.unwrap();
        let (wrong, right) = (customer('E'), customer('A'));
        let error = |unwrapped: Result<DataKeys>| unwrapped.map(|_| ()).unwrap_err();
        assert_eq!(error(envelopes.unwrap_keys(&own, 1, None).await), Error::CustomerKeyMissing);
        assert_eq!(error(envelopes.unwrap_keys(&own, 1, Some(&wrong)).await), Error::CustomerKeyWrong);
        assert_eq!(error(envelopes.unwrap_keys(&plain, 1, Some(&right)).await), Error::CustomerKeyUnexpected);
    }

    #[tokio::test]
    async fn unknown_keys_are_named() {
        for service in [None, Some(remote() as Arc<dyn KeyService>)] {
            let created = envelopes(service).create_keys(&Protection::Kms(key_use("three")), 1).await;
            assert_eq!(created.map(|_| ()).unwrap_err(), Error::NoSuchKey { name: "three".to_owned() });
        }
    }

    #[tokio::test]
    async fn bucket_keys_spare_the_service_most_questions() {
        let service = remote();
        let envelopes = envelopes(Some(service.clone()));
        let asked = || service.calls.load(Ordering::Relaxed);
        let mut created = Vec::new();
        for _ in 0..20 {
            let protection = Protection::Kms(KeyUse { bucket_key: true, ..key_use("one") });
            created.push(envelopes.create_keys(&protection, 5).await.unwrap());
        }
        assert_eq!(asked(), 1);
        for (keys, envelope) in &created {
            assert!(same(keys, &envelopes.unwrap_keys(envelope, 5, None).await.unwrap()));
        }
        assert_eq!(asked(), 2);
        let (_, other) = envelopes.create_keys(&Protection::Kms(key_use("one")), 5).await.unwrap();
        assert_eq!(asked(), 3);
        for _ in 0..3 {
            envelopes.unwrap_keys(&other, 5, None).await.unwrap();
        }
        assert_eq!(asked(), 4, "what was unwrapped is remembered");
    }

    #[tokio::test]
    async fn rewrapped_keys_are_the_same_keys() {
        let envelopes = envelopes(Some(remote()));
        let (keys, _) = envelopes.create_keys(&Protection::S3, 5).await.unwrap();
        let envelope = envelopes.wrap(&keys, &Protection::Kms(key_use("two")), 5).await.unwrap();
        assert!(same(&keys, &envelopes.unwrap_keys(&envelope, 5, None).await.unwrap()));
    }
}
