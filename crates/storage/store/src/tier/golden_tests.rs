//! Golden tests of the names of a tier's objects, and of its sealed credentials.

use std::sync::Arc;
use std::time::Duration;

use encryption::{EnvelopeConfig, Envelopes, MasterKey};
use env::{Env, SeededEntropy};
use golden::Samples;
use meta::record::{IntentEpoch, TierPool, WriteId};

use super::connection::Connection;
use super::objects::Objects;
use super::{MemoryTier, TierRequest};

fn request() -> TierRequest {
    let (url, region) = ("https://tier.invalid/cold/prefix".to_owned(), Some("region".to_owned()));
    TierRequest { url, region, access_key: "access".to_owned(), secret_key: "secret".to_owned() }
}

#[test]
fn golden_object_names_and_sizes() {
    let address = request().check().unwrap();
    let bucket = MemoryTier::default().bucket(&address);
    let connection = Connection::new(bucket, address, 0xabc, Env::real().clock, Duration::ZERO);
    let objects = Objects { layout: WriteId(1 << 100 | 0xdef), intent_epoch: IntentEpoch(300), size: 20 << 20 };
    let mut samples = Samples::new("tier-objects");
    for number in 0..objects.count() {
        samples.add(7, &connection.key(objects.name(number)), objects.stored_size(number).to_string());
    }
    samples.check();
}

#[test]
fn golden_credentials() {
    let env = Env { entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() };
    let master = MasterKey::parse(&format!("{}=", "A".repeat(43))).unwrap();
    let envelopes = Envelopes::new(&env, EnvelopeConfig { master, service: None, s3_key: None });
    let sealed = request().seal(envelopes.tier_key()).unwrap();
    let mut samples = Samples::new("tier-credentials");
    samples.add(7, "sealed", sealed.sealed_secret);
    let stored = TierPool { url: sealed.url, sealed_secret: samples.keep().remove("sealed").unwrap() };
    assert_eq!(TierRequest::unseal(&stored, envelopes.tier_key()), Some(request()));
}
