//! Fills a bucket of a stopped single-node store directly in its metadata, for `scripts/bench scale`.
//!
//! The arguments are `BUCKET FIRST END DISK...`. The objects `fill/FIRST` up to `fill/END` are added, with ten digits
//! and an inline body of 32 bytes. They bypass the Raft log, so this must never run on a node of a cluster.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run has nothing to say")]

use std::path::PathBuf;

use bytes::Bytes;
use env::{Env, UnixMillis};
use md5::{Digest, Md5};
use meta::command::{Precondition, PutObject};
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use meta::{BucketId, Command, query};
use meta_engine::{MetaConfig, MetaEngine};

const BATCH: u16 = 512;

fn put(bucket: BucketId, number: u64, now: UnixMillis, intent_epoch: IntentEpoch) -> Command {
    let body = Bytes::from(format!("{number:032}"));
    let etag = Etag::Md5(Md5::digest(&body).into());
    Command::PutObject(Box::new(PutObject {
        bucket,
        key: format!("fill/{number:010}"),
        object: ObjectRecord::plain(body.len() as u64, etag, Body::Inline(body)),
        precondition: Precondition::default(),
        write_id: WriteId(u128::from(now.0) << 80 | u128::from(number)),
        intent_epoch,
    }))
}

async fn fill(name: &str, first: u64, end: u64, disks: &[String]) {
    let env = Env::real();
    let directories: Vec<PathBuf> = disks.iter().map(|disk| PathBuf::from(disk).join("meta")).collect();
    let opened = MetaEngine::open(&env, &directories, MetaConfig::default()).await.unwrap();
    let engine = opened.engine;
    // Every batch repeats the id of the last entry, so that the state still matches the log.
    let id = engine.applied().unwrap();
    assert_eq!(Some(id), opened.log.state().last, "the server must have stopped cleanly");
    let bucket = query::bucket(engine.view().as_ref(), name).unwrap().unwrap().id;
    let (epoch, _) = query::intent_epochs(engine.view().as_ref()).unwrap();
    for start in (first..end).step_by(BATCH.into()) {
        let (now, numbers) = (env.clock.now(), start..end.min(start + u64::from(BATCH)));
        let commands: Vec<Command> = numbers.map(|number| put(bucket, number, now, epoch)).collect();
        engine.wait_for_space().await;
        assert!(engine.admits(), "the metadata cannot be written");
        engine.apply(id, now, &commands).unwrap().into_iter().for_each(|outcome| drop(outcome.unwrap()));
    }
    engine.flush().await.unwrap();
    engine.close().await;
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    // A plain `cargo bench` runs this target too, and must not fail.
    let [name, first, end, disks @ ..] = &arguments[..] else {
        return println!("usage: fill BUCKET FIRST END DISK...");
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(fill(name, first.parse().unwrap(), end.parse().unwrap(), disks));
}
