//! Golden tests for the encoding of the site, link, pair and divergence documents.

use golden::Samples;
use replication_client::Failures;
use replication_wire::protocol::{Binding, Hold};
use replication_wire::{Name, Sum};
use s3_wire::sites::{Limit, SiteOptions};
use store::bucket::BucketId;

use crate::divergence::Divergence;
use crate::link::{Base, Existing, Link};
use crate::pair::{BySide, Conflict, Conflicts, Ended, Overwrites, Pair, Progress, Side, Undelivered};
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
    let (here, there) = (Hold { holder: 2, tag: 3 }, Some(Hold { holder: 4, tag: 5 }));
    let link = Link {
        bucket_id: BucketId(300),
        bucket: "bucket".into(),
        site: "site".into(),
        target: "target".into(),
        configuration: Some("rules".into()),
        existing: Existing::Overwrite,
        holder: 2,
        binding: Binding { source: 6, round: 8 },
        has_claimed: true,
        kept_under: None,
        base: Some(Base { here, there, round: 7, taken: 400, checked: 500, sum: Sum::default() }),
        error: Some("error".into()),
        failures: Failures { count: 9, named: vec![("key".into(), "reason".into())] },
    };
    let mut samples = Samples::new("sites");
    samples.add_postcard(5, "site", &site);
    samples.add_postcard(5, "link", &link);
    samples.add_postcard(6, "pair", &pair());
    samples.add_postcard(7, "divergence", &Divergence { base: here, keys: vec!["key".into()], has_more: true });
    samples.check();
}

fn pair() -> Pair {
    let (snapshot, name) = (Hold { holder: 2, tag: 3 }, Name { key: "key".into(), id: Some((600, 2)) });
    let failed = vec![Undelivered { name: name.clone(), base: None, reason: "reason".into() }];
    let last = BySide::new(None, Some(Ended { snapshot, taken: 400, ended: 500, sum: Sum::default(), failed }));
    let keeping = BySide::new(Some((snapshot, 900)), None);
    let progress =
        Progress { turn: Side::Here, open: Some((snapshot, 700)), keeping, last, earlier: None, site_round: 8 };
    let conflict =
        Conflict { name, stamp: [9; 16], modified: 300, size: 10, side: Side::There, snapshot, noticed: 800 };
    Pair {
        bucket_id: BucketId(300),
        bucket: "bucket".into(),
        site: "site".into(),
        target: "target".into(),
        source: 6,
        overwrites: Overwrites::LastWriterWins,
        starts: 1,
        is_made: true,
        progress,
        conflicts: Conflicts { count: 11, listed: [conflict].into(), holders: [(Side::There, 2)].into() },
        error: Some("error".into()),
    }
}
