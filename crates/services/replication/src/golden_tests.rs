//! Golden tests for the encoding of the site, link, pair, divergence and sent-stamp documents.

use golden::Samples;
use replication_wire::SseC;
use replication_wire::protocol::SnapshotPin;
use s3_wire::sites::{Limit, SiteOptions};

use crate::divergence::Divergence;
use crate::identities::SentStamp;
use crate::link::{Existing, Link};
use crate::pair::{BySide, Pair};
use crate::samples::{link, pair};
use crate::site::Site;

#[test]
fn golden_documents() {
    let options = SiteOptions {
        url: "https://site".into(),
        region: "region".into(),
        plain: false,
        identities: true,
        every_seconds: 10,
        hold_seconds: 3600,
        limits: vec![Limit { rate: 70_000, minutes: Some((1320, 360)) }],
    };
    let site =
        Site { name: "site".into(), options, access_key: "key".into(), sealed_secret: "sealed".into(), source: 1 };
    let base = SnapshotPin { holder: 2, tag: 3 };
    let mut samples = Samples::new("sites");
    samples.add_postcard(5, "site", &site);
    samples.add_postcard(5, "link", &link());
    samples.add_postcard(6, "pair", &pair());
    samples.add_postcard(7, "divergence", &Divergence { base, keys: vec!["key".into()], has_more: true });
    samples.add_postcard(8, "link-refuse-even-empty", &Link { existing: Existing::RefuseEvenEmpty, ..link() });
    samples.add_postcard::<SentStamp>(8, "sent", &(1 << 40));
    samples.add_postcard(9, "pair-with-sse-c", &Pair { sse_c: SseC::Copied, ..pair() });
    samples.add_postcard(9, "link-following-acls", &Link { follows_acls: true, ..link() });
    let follows_acls = BySide::new(false, true);
    samples.add_postcard(9, "pair-following-acls", &Pair { sse_c: SseC::Copied, follows_acls, ..pair() });
    samples.check();
}
