//! Objects with each kind of encryption, for the tests of their copies.

use std::sync::Arc;

use encryption::{DataKey, EnvelopeConfig, Envelopes, KeyName, LocalKeys, MANAGED_KEY, MasterKey};
use replication_wire::protocol::Export;
use replication_wire::{Encryption, Page, Span, message};

use crate::door::Door;

const METHOD: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
/// The method and key of each object, and the key of its copy in a cluster that has only the key `shared`.
const OBJECTS: [(&str, Option<&str>, Option<&str>); 5] = [
    ("AES256", None, None),
    ("aws:kms", None, Some(MANAGED_KEY)),
    ("aws:kms", Some("shared"), Some("shared")),
    ("aws:kms", Some("local"), Some(MANAGED_KEY)),
    ("aws:kms:dsse", Some("shared"), Some("shared")),
];

/// Gives a cluster a master key and the named keys.
pub fn unlock(door: &Door, names: &[&str]) {
    let entropy = &door.env.entropy;
    let keys = names.iter().map(|name| (KeyName::parse(name).unwrap(), DataKey::generate(entropy.as_ref())));
    let service = Arc::new(LocalKeys::new(keys.collect(), entropy.clone()));
    let config = EnvelopeConfig { master: MasterKey::generate(entropy.as_ref()), service: Some(service), s3_key: None };
    door.store.keys().unlock(Arc::new(Envelopes::new(&door.env, config)));
}

pub async fn write_originals(door: &Door) {
    unlock(door, &["shared", "local"]);
    for (number, (method, key, _)) in OBJECTS.into_iter().enumerate() {
        let put = door.put(&format!("/bucket/{number}")).header(METHOD, method).body("text");
        let put = if let Some(key) = key { put.header(KEY_ID, key) } else { put };
        assert_eq!(put.send().await.status, 200);
    }
}

pub async fn check_copies(door: &Door) {
    for (number, (method, _, key)) in OBJECTS.into_iter().enumerate() {
        let copy = door.get(&format!("/bucket/{number}")).send().await;
        assert_eq!((copy.text(), copy.header(METHOD), copy.header(KEY_ID)), ("text", Some(method), key));
    }
}

#[tokio::test]
async fn a_released_client_gets_records_without_kms_keys() {
    let door = Door::open().await;
    write_originals(&door).await;
    let request = message::encode(&Export::Changes(Span::default()));
    let page: Page = message::decode(&door.post("/bucket?stonecrop-export").body(request).send().await.body).unwrap();
    let found: Vec<_> = page.changes.into_iter().map(|change| change.after.unwrap().local.encryption).collect();
    assert_eq!(found, OBJECTS.map(|_| Encryption::Server));
}
