//! Tests the parts of a repository that need no cluster: keys, file names and durable writes.
//!
//! Runs, restores, verification and pruning are tested in `crates/server/tests/front_door/backups`.

use std::sync::Arc;

use bytes::Bytes;
use env::{Env, Failure, SeededEntropy, SimFiles};

use crate::error::unless_damaged;
use crate::file_name::generation;
use crate::{Error, Key, Repository, Storage};

const ROOT: &str = "/backup";
const POINT: &str = "points/0000000001";

fn env_on(files: &SimFiles) -> Env {
    Env { files: Arc::new(files.clone()), entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() }
}

fn storage(env: &Env) -> Storage {
    Storage::Directory(env.clone(), ROOT.into())
}

/// Creates a repository, and returns its key.
async fn create(env: &Env) -> Key {
    let key = Key::random(env);
    Repository::create(env, &storage(env), &key).await.unwrap();
    key
}

#[tokio::test]
async fn only_its_own_key_opens_a_repository() {
    let env = env_on(&SimFiles::new(1));
    let other = Key::random(&env);
    assert!(matches!(Repository::open(&env, storage(&env), &other).await, Err(Error::NoRepository)));
    let key = create(&env).await;
    assert!(matches!(Repository::open(&env, storage(&env), &other).await, Err(Error::WrongKey)));
    assert!(matches!(Repository::create(&env, &storage(&env), &other).await, Err(Error::NotEmpty)));
    Repository::open(&env, storage(&env), &key).await.unwrap();
}

#[tokio::test]
async fn nothing_is_written_to_a_repository_that_has_replaced_the_open_one() {
    let files = SimFiles::new(1);
    let env = env_on(&files);
    let repository = Repository::open(&env, storage(&env), &create(&env).await).await.unwrap();
    files.vanish(ROOT.as_ref());
    assert!(matches!(repository.create_file(POINT, &()).await, Err(Error::Exchanged)));
    create(&env).await;
    assert!(matches!(repository.create_file(POINT, &()).await, Err(Error::Exchanged)));
    assert!(matches!(storage(&env).read(POINT, None).await, Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn the_second_run_that_creates_a_point_fails_and_leaves_the_first() {
    let storage = storage(&env_on(&SimFiles::new(1)));
    storage.create(POINT, "first".into()).await.unwrap();
    assert!(matches!(storage.create(POINT, "second".into()).await, Err(Error::Overtaken)));
    assert_eq!(storage.read(POINT, None).await.unwrap(), "first");
}

#[tokio::test]
async fn a_power_failure_leaves_a_file_complete_or_absent_and_keeps_an_acknowledged_one() {
    let (name, content) = ("packs/ab/0000000001-ab00000000000000", Bytes::from(vec![7; 10_000]));
    for seed in 0..8 {
        for call in 0.. {
            let files = SimFiles::new(seed);
            let env = env_on(&files);
            let key = create(&env).await;
            files.fail_call(files.calls() + call, Failure::Crash);
            let is_acknowledged = storage(&env).write(name, content.clone()).await.is_ok();

            let env = env_on(&files.power_cut(seed));
            let repository = Repository::open(&env, storage(&env), &key).await;
            assert!(repository.is_ok(), "seed {seed}, call {call}");
            match unless_damaged(storage(&env).read(name, None).await).unwrap() {
                Some(found) => assert!(found == content, "seed {seed}, call {call}"),
                None => assert!(!is_acknowledged, "seed {seed}, call {call}"),
            }
            if is_acknowledged {
                break;
            }
        }
    }
}

#[test]
fn a_chunk_decrypts_only_unchanged_and_at_its_own_place() {
    let env = env_on(&SimFiles::new(1));
    let (key, mut sealed) = (Key::random(&env), Vec::new());
    key.seal(&env, "pack", b"content", &mut sealed);
    assert_eq!(key.open("pack", 0, &sealed).unwrap(), b"content");
    assert!(key.open("other", 0, &sealed).is_err() && key.open("pack", 1, &sealed).is_err());
    for position in 0..sealed.len() {
        let mut flipped = sealed.clone();
        flipped[position] ^= 1;
        assert!(key.open("pack", 0, &flipped).is_err(), "byte {position} is flipped");
        assert!(key.open("pack", 0, &sealed[..position]).is_err(), "truncated to {position} bytes");
    }
}

#[test]
fn pruning_recognizes_only_the_files_that_a_run_writes() {
    for (name, expected) in [
        ("points/0000000007", Some(7)),
        ("points/0000000007.1f.partial", Some(7)),
        ("packs/ab/0000000007-ab00000000000000", Some(7)),
        ("bodies/0000000007-0123456789abcdef0123456789abcdef", Some(7)),
        ("repository", None),
        ("points/7", None),
        ("points-0000000007", None),
        ("points/0000000007.copy.partial", None),
        ("packs/notes.txt", None),
        ("packs/cd/0000000007-ab00000000000000", None),
        ("packs/ab/0000000007-ab00000000000000.bak", None),
        ("bodies/0000000007/0123456789abcdef0123456789abcdef", None),
    ] {
        assert_eq!(generation(name), expected, "{name}");
    }
}
