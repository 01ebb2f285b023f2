//! Compares the digests of interleaved streams with `md-5` and `sha2`, and checks the cleanup of cancelled streams.

use std::sync::Arc;

use env::Env;
use futures_util::FutureExt;
use futures_util::future::join_all;
use md5::{Digest, Md5};
use proptest::prelude::*;
use sha2::Sha256;

use super::*;

fn hasher(worker_count: usize) -> HashPool {
    HashPool::md5(&*Env::real().spawn, worker_count)
}

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

/// Returns a body in chunks, whose bytes depend on `seed`.
fn body(seed: usize, chunk_sizes: &[usize]) -> Vec<Bytes> {
    let mut bytes = (0..=250_u8).cycle().skip(seed * 31);
    chunk_sizes.iter().map(|&size| bytes.by_ref().take(size).collect()).collect()
}

fn expected(chunks: &[Bytes]) -> [u8; 16] {
    Md5::digest(chunks.concat()).into()
}

/// Hashes one body, and awaits its chunks as the body writer does: three at a time, in any order.
async fn upload<const SIZE: usize>(hasher: &HashPool, chunks: &[Bytes]) -> [u8; SIZE] {
    let mut stream = hasher.stream();
    for some in chunks.chunks(3) {
        let hashed: Vec<_> = some.iter().map(|chunk| stream.push(chunk.clone())).collect();
        // Yield to the other uploads on this thread, so that the chunks of many streams interleave.
        tokio::task::yield_now().await;
        join_all(hashed.into_iter().rev()).await;
    }
    stream.digest().await
}

/// Hashes all bodies concurrently and compares each digest with that of an independent implementation.
fn check(worker_count: usize, bodies: &[Vec<Bytes>]) {
    let hasher = hasher(worker_count);
    let digests = run(join_all(bodies.iter().map(|chunks| upload(&hasher, chunks))));
    for (number, (digest, chunks)) in digests.into_iter().zip(bodies).enumerate() {
        assert_eq!(digest, expected(chunks), "stream {number} of {}", bodies.len());
    }
    run(hasher.close());

    let hasher = HashPool::sha256(&*Env::real().spawn, worker_count);
    let digests = run(join_all(bodies.iter().map(|chunks| upload::<32>(&hasher, chunks))));
    for (number, (digest, chunks)) in digests.into_iter().zip(bodies).enumerate() {
        assert_eq!(digest, *Sha256::digest(chunks.concat()), "stream {number} of {}", bodies.len());
    }
    run(hasher.close());
}

#[test]
fn a_body_of_any_length_around_a_block_has_its_digest() {
    let bodies: Vec<_> = (0..200).map(|size| body(size, &[size])).collect();
    check(1, &bodies);
}

#[test]
fn every_number_of_streams_is_hashed_right() {
    for count in 1..=20 {
        let bodies: Vec<_> = (0..count).map(|seed| body(seed, &[100_000 + seed, 60_000, 64 * seed])).collect();
        check(1, &bodies);
    }
}

#[test]
fn a_chunk_that_was_waited_for_is_no_longer_held_though_other_streams_are_idle() {
    let hasher = hasher(2);
    let (_idle, mut stream) = (hasher.stream(), hasher.stream());
    for chunk in body(0, &[1_500_005, 1, 40_000]) {
        run(stream.push(chunk.clone()));
        assert!(chunk.is_unique());
    }
}

#[test]
fn a_dropped_stream_leaves_nothing_and_holds_up_no_other() {
    let hasher = hasher(1);
    let chunk = Bytes::from(vec![7; 300_000]);
    run(async {
        let streams: Vec<_> = (0..20).map(|_| hasher.stream()).collect();
        for mut stream in streams {
            drop(stream.push(chunk.clone()));
            drop(stream.push(chunk.clone()));
        }
        assert_eq!(upload(&hasher, &body(3, &[700_000, 9])).await, expected(&body(3, &[700_000, 9])));
    });
    let shared = Arc::clone(&hasher.shared);
    run(hasher.close());
    assert!(shared.queue.lock().is_done());
    assert!(chunk.is_unique(), "no worker and no queue holds the bytes");
}

#[test]
fn a_cancelled_wait_loses_nothing() {
    let hasher = hasher(1);
    let (mut stream, chunks) = (hasher.stream(), body(5, &[500_000, 1000, 70_000]));
    for chunk in &chunks {
        stream.push(chunk.clone()).now_or_never();
    }
    assert_eq!(run(stream.digest()), expected(&chunks));
}

#[test]
fn streams_outlive_the_hasher() {
    let hasher = hasher(1);
    let mut stream = hasher.stream();
    drop(hasher);
    let chunks = body(1, &[500_000, 500_000]);
    run(async {
        for chunk in &chunks {
            drop(stream.push(chunk.clone()));
        }
        assert_eq!(stream.digest().await, expected(&chunks));
    });
}

#[test]
#[should_panic(expected = "a hash worker panicked")]
fn a_panic_of_a_worker_reaches_the_streams() {
    let hasher = hasher(1);
    let stream = hasher.stream();
    hasher.shared.queue.lock().fail();
    run(stream.digest::<16>());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn interleaved_streams_have_the_digests_of_the_oracle(
        sizes in prop::collection::vec(
            prop::collection::vec(prop_oneof![0..200_usize, Just(64), Just(65536), 0..5_000_usize, 0..400_000_usize], 0..8),
            1..24,
        ),
        worker_count in 1..4_usize,
    ) {
        let bodies: Vec<_> = sizes.iter().enumerate().map(|(seed, sizes)| body(seed, sizes)).collect();
        check(worker_count, &bodies);
    }
}
