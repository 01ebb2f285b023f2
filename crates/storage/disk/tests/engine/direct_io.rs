//! The test of direct I/O when a disk opens.

use disk::DiskConfig;
use env::{Failure, Files};

use crate::support::{config, formatted, identity, open, open_as, path, payload, run, shard};

/// A size from which reads use direct I/O.
const SIZE: usize = 200 << 10;

#[test]
fn a_file_system_that_fails_direct_transfers_gets_buffered_io() {
    let files = formatted(1);
    files.refuse_direct_io();
    for number in 0..2 {
        let (disk, _) = open(&files);
        assert!(!disk.has_direct_io());
        run(disk.append(shard(number, 0, SIZE))).unwrap();
        assert!(run(disk.read_all(&identity(0))).unwrap() == payload(0, 0, SIZE));
        run(disk.close()).unwrap();
    }
}

#[test]
fn direct_io_is_used_unless_it_is_turned_off_and_its_test_leaves_no_file() {
    let files = formatted(2);
    for allows_direct_io in [true, false] {
        let (disk, _) = open_as(&files, &DiskConfig { allows_direct_io, ..config() });
        assert_eq!(disk.has_direct_io(), allows_direct_io);
        assert!(!files.exists(&path().join("extents/direct.new")).unwrap());
        run(disk.close()).unwrap();
    }
}

#[test]
fn a_full_disk_opens() {
    let files = formatted(3);
    let (disk, _) = open(&files);
    run(disk.append(shard(1, 0, SIZE))).unwrap();
    run(disk.close()).unwrap();
    files.set_capacity(path(), files.used(path()));
    assert!(run(open(&files).0.read_all(&identity(1))).unwrap() == payload(1, 0, SIZE));
}

#[test]
fn an_error_states_the_reason_of_the_system() {
    let files = formatted(4);
    let (disk, _) = open(&files);
    files.fail_path(&path().join("extents/00000000.extent"), Failure::Io);
    files.fail_path(&path().join("extents/00000001.extent"), Failure::Io);
    let message = run(disk.append(shard(1, 0, 100))).unwrap_err().to_string();
    assert!(message.ends_with("(os error 5)"), "{message}");
}
