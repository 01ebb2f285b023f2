//! Golden tests of the encrypted formats. Encrypted data must stay readable for as long as its keys exist.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::{Env, SeededEntropy};
use golden::{Samples, variants};

use crate::chunk::{CHUNK_SIZE, TAG_SIZE};
use crate::cipher::{Ending, SegmentCipher, SegmentName};
use crate::customer::CustomerKey;
use crate::data_key::{DataKey, DataKeys};
use crate::envelope::{Envelope, KeyUse, Method, WrappedKey, Wrapping};
use crate::envelopes::{EnvelopeConfig, Envelopes, Protection};
use crate::key_name::{KeyName, MANAGED_KEY};
use crate::local::{LocalKeys, MasterKey};
use crate::tier_key::TierKey;
use crate::wrap::derive;

fn key(byte: u8) -> DataKey {
    DataKey::from_bytes(&[byte; DataKey::SIZE]).unwrap()
}

fn master() -> MasterKey {
    MasterKey::parse("pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs=").unwrap()
}

#[test]
fn golden_envelopes() {
    let key_use = KeyUse { key_id: "key".to_owned(), context: Some("{}".to_owned()), bucket_key: true };
    let plain = KeyUse { context: None, bucket_key: false, ..key_use.clone() };
    let methods = variants!(Method {
        S3: [Method::S3],
        Kms: [Method::Kms(key_use.clone()), Method::Kms(plain)],
        Dual: [Method::Dual(key_use)],
        Customer: [Method::Customer],
    });
    let wrappings = variants!(Wrapping {
        Master: [Wrapping::Master("s3".to_owned())],
        Named: [Wrapping::Named("key".to_owned())],
        Bucket: [Wrapping::Bucket { name: "key".to_owned(), key: vec![1, 2] }],
        Customer: [Wrapping::Customer],
        CustomerCopy: [Wrapping::CustomerCopy { bucket: 300, write_ids: vec![1 << 70, 5] }],
    });
    let wrapped = |under| WrappedKey { under, bytes: vec![3, 4] };
    let methods = methods.into_iter().map(|(name, method)| (name, method, Wrapping::Customer));
    let wrappings = wrappings.into_iter().map(|(name, under)| (name, Method::S3, under));
    let mut samples = Samples::new("envelopes");
    for (name, method, under) in methods.chain(wrappings) {
        let level = if matches!(under, Wrapping::CustomerCopy { .. }) { 9 } else { 1 };
        let envelope = Envelope { method, keys: vec![wrapped(under), wrapped(Wrapping::Customer)] };
        let bytes = envelope.encode();
        assert_eq!(Envelope::decode(&bytes), Ok(envelope));
        samples.add(level, &name, bytes);
    }
    samples.check();
}

#[test]
fn golden_ciphers() {
    let mut samples = Samples::new("encrypted");
    let whole: &[u8] = &[7; CHUNK_SIZE + 5];
    let part = SegmentName::Part { number: 300, write_id: 1 << 100 };
    for (name, segment, keys) in [("whole", SegmentName::Whole, 1), ("part", part, 1), ("dual", part, 2)] {
        let keys: Vec<DataKey> = (1..=keys).map(key).collect();
        let cipher = SegmentCipher::new(&keys, segment).unwrap();
        let mut encrypted = vec![0; CHUNK_SIZE + 100];
        let size = cipher.encrypt(0, whole, Ending::Final, &mut encrypted);
        // The authentication tag depends on the whole chunk, so the golden sample can omit the chunk's contents.
        let tail = cipher.format().encrypted_chunk_size() - 16;
        samples.add(1, name, &encrypted[tail..size]);
    }
    samples.add(1, "derived", *derive(&key(1), b"s3").expose());
    samples.add(1, "concealed", key(1).conceal([2; 16]));
    samples.check();
}

/// The stored envelopes of every kind of protection can still be unwrapped with their original keys.
#[tokio::test]
async fn golden_wrapped_keys() {
    let env = Env { entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() };
    let names = BTreeMap::from([(KeyName::parse("named").unwrap(), key(1))]);
    let service = Some(Arc::new(LocalKeys::new(names, env.entropy.clone())) as Arc<_>);
    let envelopes = Envelopes::new(&env, EnvelopeConfig { master: master(), service, s3_key: None });
    let key_use =
        |name: &str, bucket_key| KeyUse { key_id: name.to_owned(), context: Some("{}".to_owned()), bucket_key };
    let customer = || CustomerKey::parse(&format!("{}=", "A".repeat(43))).unwrap();
    let protections = [
        ("s3", Protection::S3),
        ("managed", Protection::Kms(key_use(MANAGED_KEY, false))),
        ("named", Protection::Kms(key_use("named", false))),
        ("bucket-key", Protection::Kms(key_use("named", true))),
        ("dual", Protection::Dual(key_use("named", false))),
        ("customer", Protection::Customer(customer())),
    ];
    let mut samples = Samples::new("wrapped-keys");
    let keys: DataKeys = vec![key(5), key(6)];
    for (name, protection) in protections {
        let count = if name == "dual" { 2 } else { 1 };
        samples.add(1, name, envelopes.wrap(&keys[..count], &protection, 300).await.unwrap().encode());
    }
    for (name, envelope) in samples.keep() {
        let known = (name == "customer").then(customer);
        let unwrapped =
            envelopes.unwrap_keys(&Envelope::decode(&envelope).unwrap(), 300, known.as_ref()).await.unwrap();
        assert!(
            unwrapped.iter().map(DataKey::expose).eq(keys[..unwrapped.len()].iter().map(DataKey::expose)),
            "{name}"
        );
    }
}

/// The stored keys and credentials of a tier can still be opened with their master key.
#[test]
fn golden_tier_keys() {
    const URL: &str = "https://tier.invalid/cold";
    const LAYOUT: u128 = 1 << 100 | 300;
    let key = TierKey::new(&master(), Arc::new(SeededEntropy::new(1)));
    let wrapped = key.create_layout_key(LAYOUT);
    let mut encrypted = [0; 4 + TAG_SIZE];
    key.layout_cipher(&wrapped, LAYOUT).unwrap().encrypt(0, b"data", Ending::Final, &mut encrypted);
    let mut samples = Samples::new("tier-keys");
    samples.add(7, "layout-key", wrapped);
    samples.add(7, "object", encrypted);
    samples.add(7, "sealed", key.seal(b"secret", URL));
    let kept = samples.keep();
    let (cipher, mut plain) = (key.layout_cipher(&kept["layout-key"], LAYOUT).unwrap(), [0; 4 + TAG_SIZE]);
    let size = cipher.decrypt(0, &[&kept["object"]], Ending::Final, &mut plain).unwrap();
    assert_eq!(&plain[..size], b"data");
    assert_eq!(*key.unseal(&kept["sealed"], URL).unwrap(), b"secret");
}
