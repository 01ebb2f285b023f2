//! Samples of the messages between clusters of different releases, and of the digest that they compare.

use golden::{Samples, variants};
use replication_wire::protocol::*;
use replication_wire::readability::*;
use replication_wire::settings::*;
use replication_wire::*;

use crate::values::texts;

fn record() -> Record {
    let checksum = Some(Checksum { algorithm: 1, is_composite: false, value: vec![1, 2, 3, 4] });
    let content = Content {
        size: 300,
        etag: "etag".to_owned(),
        checksum: checksum.clone(),
        parts: vec![Part { number: 2, size: 300, checksum: checksum.clone() }],
        storage_class: Some("STANDARD_IA".to_owned()),
        headers: texts([("content-type", "text/plain")]),
        metadata: texts([("who", "ann")]),
    };
    let annotations = [("note".to_owned(), Annotation { size: 5, etag: "other".to_owned(), checksum })].into();
    let retention = Some(Retention { is_compliance: true, until: 600 });
    let object = Some(Object { content, tags: texts([("tag", "value")]), retention, hold: Some(false), annotations });
    let local = Local {
        encryption: Encryption::Server,
        acl: Some("acl".to_owned()),
        body_id: Some([9; 16]),
        imported_id: None,
    };
    Record { name: Name { key: "key".to_owned(), id: Some((400, 1)) }, place: Some(3), modified: 500, object, local }
}

#[test]
fn messages_between_clusters_are_as_they_were() {
    let (pin, binding, name) =
        (SnapshotPin { holder: 1, tag: 2 }, FencingToken { source: 3, round: 4 }, || record().name);
    let span = || Span { from: Some(pin.name()), to: None, after: Some(name()), until: None };
    let settings = || Settings {
        owner: "owner".to_owned(),
        region: Some("region".to_owned()),
        configurations: [(1, "policy".to_owned())].into(),
        retention: Some((true, false, 5)),
        quota: Some((Some(6), None)),
    };
    let put = || Write::Put(Box::new(record()), record().pieces_beyond(None));
    let position = || Position { after: Some(name()), partial: Some((name(), 5)) };
    let omitted = || vec!["other".to_owned()];
    let offer = || Offer {
        bucket: "name".to_owned(),
        versioning: Versioning::Enabled,
        settings: settings(),
        omitted: omitted(),
    };
    let acquire = Acquire { expected: None, binding, versioning: Versioning::Locked, overwrites: true };
    let mut samples = Samples::new("peer-messages");
    let exports = variants!(Export {
        Describe: [Export::Describe],
        Settings: [Export::Settings],
        Hold: [Export::Hold(pin, 300)],
        Release: [Export::Release(1, Some(2))],
        Changes: [Export::Changes(span())],
        Sum: [Export::Sum(span())],
        Read: [Export::Read(pin, vec![Excerpt { name: name(), piece: Piece::Body, range: 1..300 }])],
        Pairing: [Export::Pairing],
        Find: [Export::Find(Some(pin), vec![name()])],
        Inspect: [Export::Inspect(position(), Depth::Index), Export::Inspect(Position::default(), Depth::Bytes)],
        Readability: [Export::Readability],
        CompareSettings: [Export::CompareSettings],
        Current: [Export::Current(pin, vec!["key".to_owned()])],
        SettableKinds: [Export::SettableKinds],
        ReceivedSize: [Export::ReceivedSize(name(), 300)],
        MissingKeys: [Export::MissingKeys(vec!["key".to_owned()])],
        ForgetBackups: [Export::ForgetBackups],
        HasReceived: [Export::HasReceived],
    });
    let since = |name: &str| match name.split([':', '.']).nth(2).unwrap() {
        "Pairing" | "Find" | "Pair" | "Keep" => 6,
        "Inspect" | "Readability" | "CompareSettings" | "Current" | "SettableKinds" => 7,
        "ReceivedSize" | "MissingKeys" | "ForgetBackups" => 8,
        "Offer" | "PromoteWithSettings" | "ClaimForRestore" => 7,
        "RequireLevel" | "Preserve" | "HasReceived" | "Restrict" => 9,
        _ => 5,
    };
    exports.iter().for_each(|(name, value)| samples.add_postcard(since(name), name, value));
    let orders = variants!(Receive {
        Claim: [Receive::Claim(acquire)],
        Write: [Receive::Write(binding, vec![Write::Remove(name()), put()])],
        Promote: [Receive::Promote],
        Protect: [Receive::Protect(settings())],
        Finish: [Receive::Finish(settings(), LifecycleRules::Kept)],
        Pair: [Receive::Pair(PairAcquire { expected: None, binding, site: 300, versioning: Versioning::Enabled })],
        Keep: [Receive::Keep(binding, vec![2])],
        Offer: [Receive::Offer(binding, offer())],
        PromoteWithSettings: [Receive::PromoteWithSettings],
        ClaimForRestore: [Receive::ClaimForRestore(acquire, None, LifecycleRules::Disabled)],
        RequireLevel: [Receive::RequireLevel(9)],
        Preserve: [Receive::Preserve(pin)],
        Restrict: [Receive::Restrict(offer())],
    });
    orders.iter().for_each(|(name, value)| samples.add_postcard(since(name), name, value));
    let questions = variants!(Cluster {
        Buckets: [Cluster::Buckets("after".to_owned())],
        CreateBucket: [Cluster::CreateBucket("name".to_owned(), settings())],
        Identities: [Cluster::Identities(Secrets::With)],
        ReceivedIdentities: [Cluster::ReceivedIdentities(3)],
        PutIdentities: [Cluster::PutIdentities(Some(3), "{}".to_owned())],
    });
    questions.iter().for_each(|(name, value)| samples.add_postcard(5, name, value));
    let page = Page { changes: vec![Change { before: None, after: Some(record()) }], next: Some(name()) };
    let description =
        Description { fingerprint: "1-2".to_owned(), binding: Some(binding), versioning: Versioning::Suspended };
    samples.add_postcard(5, "Page", &page);
    samples.add_postcard(5, "Digest", &SetDigest::of(&page.changes).digest());
    samples.add(5, "hash-of-Sum", *blake3::hash(&message::encode(&SetDigest::of(&page.changes))).as_bytes());
    samples.add(5, "message-of-Description", message::encode_with(&description, &["payload".into()]));
    let swap = Swap {
        name: name(),
        expected: Some(record().stamp()),
        record: Some(record()),
        pieces: vec![(Piece::Body, 300)],
    };
    samples.add_postcard(6, "Swap", &Write::Swap(Box::new(swap)));
    samples.add_postcard(6, "Pairing", &Pairing { description, is_paired: true, pins: vec![2], receipts: 300 });
    samples.add_postcard(6, "Lookup", &Lookup { record: None, has_receipt: true });
    let local = Local { imported_id: Some("other-id".to_owned()), ..record().local };
    samples.add_postcard(7, "imported-Record", &Record { local, ..record() });
    let key = KmsKey { id: "key".to_owned(), is_dual: true, has_bucket_key: false };
    samples.add_postcard(8, "kms-Encryption", &Encryption::Kms(Box::new(key)));
    let envelope = CustomerEnvelope { wrapped_key: vec![1, 2], bucket: 300, write_ids: vec![1 << 70], is_copy: true };
    samples.add_postcard(9, "ciphertext-Encryption", &Encryption::Ciphertext(Box::new(envelope)));
    let marker = Record { name: name(), place: None, modified: 5, object: None, local: Local::default() };
    samples.add_postcard(7, "Repair", &Write::Repair(Box::new(marker), vec![(Piece::Body, 6)]));
    let unreadable = Vec::from([Cause::ShardsLost, Cause::KeyMissing, Cause::Unavailable].map(|cause| (name(), cause)));
    samples.add_postcard(7, "Inspection", &Inspection { unreadable, next: Some(position()) });
    let responses = [Readability::Readable, Readability::Inspecting, Readability::Unreadable(Vec::new())];
    samples.add_postcard(7, "Readability", &responses);
    let difference = Difference { setting: "name".to_owned(), is_pending: true, note: "other".to_owned() };
    samples.add_postcard(7, "Comparison", &Comparison { stamp: Some([9; 16]), differences: vec![difference] });
    let inheritance = Inheritance {
        source: 3,
        offer: Some(offer()),
        adopted: [[9; 16]].into(),
        set_aside: settings().values(),
        is_takeover: true,
        outlasts_binding: false,
    };
    samples.add_postcard(7, "Inheritance", &inheritance);
    samples.add(7, "stamp-of-Value", Value::Document("policy".to_owned()).stamp(1));
    samples.check();
}
