//! Damages arbitrary files in arbitrary ways. The disk must never panic or return wrong bytes, and must still store new
//! shards.

use std::path::PathBuf;

use disk::{Disk, DiskConfig, Error, ScrubCursor};
use env::{Entropy, Files, OpenMode, SeededEntropy, SimFiles};
use proptest::prelude::*;

use crate::support::oracle::case_factor;
use crate::support::{config, formatted, identity, open_as, path, payload, run, shard, spilling};

const SHARDS: u64 = 24;
const SIZE: usize = 7000;

#[derive(Clone, Debug)]
enum Harm {
    /// Overwrites a range with zeros, ones or random bytes.
    Fill {
        place: usize,
        length: usize,
        with: Filling,
    },
    /// Copies a range to another place, as a misdirected write does.
    Misdirect {
        source: usize,
        target: usize,
        length: usize,
    },
    Truncate {
        place: usize,
    },
    Extend {
        length: usize,
    },
    Remove,
    /// Swaps the file with another one.
    Swap,
}

#[derive(Clone, Copy, Debug)]
enum Filling {
    Zeros,
    Ones,
    Noise(u64),
}

fn harms() -> impl Strategy<Value = Vec<(usize, Harm)>> {
    let filling = prop_oneof![Just(Filling::Zeros), Just(Filling::Ones), any::<u64>().prop_map(Filling::Noise)];
    let length = prop_oneof![1..64usize, 64..9000usize, 9000..80_000usize];
    let harm = prop_oneof![
        4 => (any::<usize>(), length.clone(), filling)
            .prop_map(|(place, length, with)| Harm::Fill { place, length, with }),
        2 => (any::<usize>(), any::<usize>(), length.clone())
            .prop_map(|(source, target, length)| Harm::Misdirect { source, target, length }),
        2 => any::<usize>().prop_map(|place| Harm::Truncate { place }),
        1 => length.prop_map(|length| Harm::Extend { length }),
        1 => Just(Harm::Remove),
        1 => Just(Harm::Swap),
    ];
    prop::collection::vec((any::<usize>(), harm), 1..4)
}

/// Returns a disk with sealed extents. With `crashes`, it also has an open extent.
fn prepared(config: &DiskConfig, crashes: bool) -> SimFiles {
    let files = formatted(1);
    let (disk, _) = open_as(&files, config);
    run(async {
        for number in 0..SHARDS {
            disk.append(shard(number, 1, SIZE)).await.unwrap();
        }
        disk.delete(&disk::Permit::issue(), vec![identity(0), identity(5)]).await.unwrap();
        if crashes {
            drop(disk);
            return files.power_cut(1);
        }
        disk.close().await.unwrap();
        files
    })
}

fn inflict(files: &SimFiles, target: usize, harm: &Harm) {
    let directory = path().join("extents");
    let all: Vec<PathBuf> = files.list(&directory).unwrap().iter().map(|name| directory.join(name)).collect();
    let Some(victim) = all.get(target % all.len().max(1)) else { return };
    let file = files.open(victim, OpenMode::ReadWrite).unwrap();
    let size = usize::try_from(file.size().unwrap()).unwrap().max(1);
    match *harm {
        Harm::Fill { place, length, with } => {
            let place = place % size;
            let mut bytes = vec![0; length.min(size - place)];
            match with {
                Filling::Zeros => {}
                Filling::Ones => bytes.fill(0xff),
                Filling::Noise(seed) => SeededEntropy::new(seed).fill(&mut bytes),
            }
            file.write_all_at(&[&bytes], place as u64).unwrap();
        }
        Harm::Misdirect { source, target, length } => {
            let (source, target) = (source % size, target % size);
            let mut bytes = vec![0; length.min(size - source.max(target))];
            if file.read_exact_at(&mut bytes, source as u64).is_ok() {
                file.write_all_at(&[&bytes], target as u64).unwrap();
            }
        }
        Harm::Truncate { place } => file.set_size((place % size) as u64).unwrap(),
        Harm::Extend { length } => file.set_size((size + length) as u64).unwrap(),
        Harm::Remove => files.remove(victim).unwrap(),
        Harm::Swap => {
            let other = &all[(target + 1) % all.len()];
            let aside = directory.join("aside");
            files.rename(victim, &aside).unwrap();
            if other != victim {
                files.rename(other, victim).unwrap();
                files.rename(&aside, other).unwrap();
            }
        }
    }
}

/// Checks that every readable shard has the bytes that were written.
async fn check_no_wrong_bytes(disk: &Disk) -> disk::Result<()> {
    for number in 0..SHARDS {
        match disk.read_all(&identity(number)).await {
            Ok(bytes) => assert_eq!(bytes, payload(number, 1, SIZE)),
            Err(Error::NotFound { .. } | Error::Corrupt { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Reads and scrubs all shards, and stores one more.
async fn live(disk: &Disk) -> disk::Result<()> {
    check_no_wrong_bytes(disk).await?;
    let mut cursor = Some(ScrubCursor::default());
    while let Some(from) = cursor {
        cursor = disk.scrub_next(from, 30_000).await?.next;
    }
    check_no_wrong_bytes(disk).await?;
    disk.append(shard(100, 1, SIZE)).await?;
    disk.compact().await?;
    disk.close().await
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(u32::try_from(300 * case_factor()).unwrap()))]

    #[test]
    fn no_damage_makes_a_disk_lie(harms in harms(), crashes in any::<bool>(), spills in any::<bool>()) {
        let config = if spills { spilling() } else { config() };
        let files = prepared(&config, crashes);
        for (target, harm) in &harms {
            inflict(&files, *target, harm);
        }
        run(async {
            let (disk, _) = open_as(&files, &config);
            match live(&disk).await {
                // Irreparable runs are detected when they are read. The next open rebuilds the index without them.
                Err(Error::Failed { .. }) if spills => {
                    disk.close().await.unwrap_err();
                    live(&open_as(&files, &config).0).await.unwrap();
                }
                result => result.unwrap(),
            }
            let (disk, _) = open_as(&files, &config);
            check_no_wrong_bytes(&disk).await.unwrap();
            assert_eq!(disk.read_all(&identity(100)).await.unwrap(), payload(100, 1, SIZE));
        });
    }
}
