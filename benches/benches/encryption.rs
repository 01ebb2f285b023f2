//! Benchmarks AES-GCM encryption and decryption of object data, and key wrapping.

use std::hint::black_box;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use encryption::{
    ChunkFormat, DataKey, Ending, EnvelopeConfig, Envelopes, MasterKey, Protection, SegmentCipher, SegmentName,
};
use env::Env;

fn bodies(criterion: &mut Criterion) {
    let env = Env::real();
    let mut group = criterion.benchmark_group("encryption");
    group.measurement_time(Duration::from_secs(2)).warm_up_time(Duration::from_millis(500));
    for (layers, size) in [(1, 4 << 10), (1, 1 << 20), (2, 1 << 20)] {
        let keys: Vec<DataKey> = (0..layers).map(|_| DataKey::generate(env.entropy.as_ref())).collect();
        let cipher = SegmentCipher::new(&keys, SegmentName::Whole).expect("one or two keys are a cipher");
        let plain = vec![7; size];
        let mut encrypted = vec![0; 2 * size];
        let name = format!("{layers} layers, {size} bytes");
        group.throughput(Throughput::Bytes(size as u64));
        group.bench_function(BenchmarkId::new("encrypt", &name), |bencher| {
            bencher.iter(|| cipher.encrypt(0, black_box(&plain), Ending::Final, &mut encrypted));
        });
        let format: ChunkFormat = cipher.format();
        let encrypted_size = usize::try_from(format.encrypted_size(size as u64)).expect("it fits into memory");
        let mut decrypted = vec![0; size + format.overhead()];
        group.bench_function(BenchmarkId::new("decrypt", &name), |bencher| {
            bencher
                .iter(|| cipher.decrypt(0, &[black_box(&encrypted[..encrypted_size])], Ending::Final, &mut decrypted));
        });
    }
    group.finish();
}

fn keys(criterion: &mut Criterion) {
    let env = Env::real();
    let master = MasterKey::generate(env.entropy.as_ref());
    let envelopes = Envelopes::new(&env, EnvelopeConfig { master, service: None, s3_key: None });
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime starts");
    criterion.bench_function("keys of an object, fresh and wrapped", |bencher| {
        bencher.iter(|| runtime.block_on(envelopes.create_keys(&Protection::S3, 1)));
    });
    let (_, envelope) = runtime.block_on(envelopes.create_keys(&Protection::S3, 1)).expect("the master key is there");
    criterion.bench_function("keys of an object, unwrapped", |bencher| {
        bencher.iter(|| runtime.block_on(envelopes.unwrap_keys(&envelope, 1, None)));
    });
}

criterion_group!(benches, bodies, keys);
criterion_main!(benches);
