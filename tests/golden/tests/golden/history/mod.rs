//! Golden logs: commands of all kinds as a release encoded them, and the results of applying them.
//!
//! `logs/level-N.log` contains entry payloads (`docs/formats/raft-entries.md`), each prefixed by its length (varint).
//! After every hundredth command, `logs/level-N.txt` records the hash of all effects so far, which nodes compare, and
//! the hash of all replies. It ends with the state hash, which covers the hashes of all trees.

mod buckets;
mod bundles;
mod classes;
mod events;
mod handoffs;
mod objects;
mod paired;
mod received;
mod replicas;
mod snapshots;
mod tables;
mod upkeep;
mod uploads;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Env, SeededEntropy, SimFiles, UnixMillis};
use golden::ADVICE;
use meta::{Command, LogStamp, Outcome};
use meta_engine::{LogId, MetaConfig, MetaEngine};

use self::writer::Writer;

const COMMAND_COUNT: usize = 5000;
/// Commands per line of the result file.
const STEP: usize = 100;

/// An entry of the log.
struct Entry {
    time: UnixMillis,
    confirmed: Option<UnixMillis>,
    commands: Vec<Command>,
}

impl Entry {
    fn encode(&self) -> Vec<u8> {
        let mut payload = postcard::to_vec(&(self.time.0, &self.commands)).unwrap();
        payload.extend(self.confirmed.iter().flat_map(|confirmed| postcard::to_vec(&confirmed.0).unwrap()));
        payload
    }

    fn decode(payload: &[u8]) -> Self {
        let ((time, commands), rest) = postcard::take_from_bytes(payload).expect("a command is known for ever");
        let confirmed = (!rest.is_empty()).then(|| UnixMillis(postcard::from_bytes(rest).unwrap()));
        Self { time: UnixMillis(time), confirmed, commands }
    }
}

/// A state machine that applies a log and records the results.
struct Replica {
    engine: Arc<MetaEngine>,
    index: u64,
    answers: blake3::Hasher,
    /// The number of commands applied. `successes` counts those that took effect, by variant.
    commands: usize,
    successes: BTreeMap<u8, usize>,
    report: String,
}

impl Replica {
    async fn new() -> Self {
        let files = SimFiles::new(1);
        files.mount(Path::new("/disk"));
        let env = Env { files: Arc::new(files), entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() };
        let opened = MetaEngine::open(&env, &[PathBuf::from("/disk/meta")], MetaConfig::default()).await.unwrap();
        let (answers, successes) = (blake3::Hasher::new(), BTreeMap::new());
        Self { engine: opened.engine, index: 0, answers, commands: 0, successes, report: String::new() }
    }

    fn apply(&mut self, entry: &Entry) {
        self.index += 1;
        let id = LogId { term: 1, node: 1, index: self.index };
        let stamp = LogStamp { index: self.index, time: entry.time, confirmed: entry.confirmed };
        let outcomes = self.engine.apply_stamped(id, stamp, &entry.commands).unwrap();
        self.note(&entry.commands, &outcomes);
    }

    fn note(&mut self, commands: &[Command], outcomes: &[Outcome]) {
        for (command, outcome) in commands.iter().zip(outcomes) {
            self.answers.update(&postcard::to_vec(outcome).unwrap());
            let variant = postcard::to_vec(command).unwrap()[0];
            *self.successes.entry(variant).or_default() += usize::from(outcome.is_ok());
        }
        let before = self.commands;
        self.commands += commands.len();
        if before / STEP < self.commands / STEP {
            let (_, effects) = self.engine.effects_hash();
            let responses = self.answers.finalize();
            writeln!(self.report, "{} {} {responses}", self.index, hex(&effects)).unwrap();
        }
    }

    async fn finish(mut self) -> String {
        self.engine.flush().await.unwrap();
        let state = self.engine.snapshot().await.unwrap().unwrap().state_hash();
        self.engine.close().await;
        writeln!(self.report, "state {}", hex(&state)).unwrap();
        self.report
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

/// Writes the log of feature level `level` and its result file.
fn record(level: u16) {
    block_on(async {
        let (mut replica, mut writer) = (Replica::new().await, Writer::new(level));
        let mut log = Vec::new();
        while replica.commands < COMMAND_COUNT {
            let entry = writer.entry(&*replica.engine.view());
            let payload = entry.encode();
            log.extend(postcard::to_vec(&payload).unwrap());
            replica.apply(&Entry::decode(&payload));
        }
        let successes = replica.successes.clone();
        golden::write(&format!("logs/level-{level}.log"), &log);
        golden::write(&format!("logs/level-{level}.txt"), replica.finish().await.as_bytes());
        check_variety(level, &successes);
    });
}

/// Checks the coverage of a log: every command variant must take effect, and so must most commands.
fn check_variety(level: u16, successes: &BTreeMap<u8, usize>) {
    let rare: BTreeSet<_> = successes.iter().filter(|(_, count)| **count < 5).collect();
    let count: usize = successes.values().sum();
    assert!(COMMAND_COUNT * 8 / 10 < count, "only {count} commands have an effect: {successes:?}");
    let once = usize::from(1 < level);
    assert!(rare.len() <= once, "hardly ever have an effect: {rare:?}");
    let known = super::commands::variant_count(level);
    assert_eq!(successes.len(), known, "not all variants occur: {successes:?}");
}

fn check(level: u16) {
    if golden::is_recorded_now(&format!("logs/level-{level}.log")) {
        record(level);
    }
    replay(&format!("level-{level}"));
}

fn replay(name: &str) {
    let log = golden::read(&format!("logs/{name}.log"));
    let expected = String::from_utf8(golden::read(&format!("logs/{name}.txt"))).unwrap();
    let found = block_on(async {
        let (mut replica, mut rest) = (Replica::new().await, log.as_slice());
        while !rest.is_empty() {
            let payload: &[u8];
            (payload, rest) = postcard::take_from_bytes(rest).unwrap();
            let entry = Entry::decode(payload);
            assert!(entry.encode() == payload, "a command is written in another way. {ADVICE}");
            replica.apply(&entry);
        }
        replica.finish().await
    });
    let differing = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
    let same = found == expected;
    assert!(same, "the log {name} has other effects or answers: {differing:?}. {ADVICE}");
}

#[test]
fn a_log_of_release_0_1_has_the_effects_that_it_had() {
    check(1);
}

#[test]
fn a_log_of_level_2_has_the_effects_that_it_had() {
    check(2);
}

#[test]
fn a_log_of_level_3_has_the_effects_that_it_had() {
    check(3);
}

#[test]
fn a_log_of_level_4_has_the_effects_that_it_had() {
    check(4);
}

#[test]
fn a_log_of_level_5_has_the_effects_that_it_had() {
    check(5);
}

#[test]
fn a_log_of_level_6_has_the_effects_that_it_had() {
    check(6);
}

#[test]
fn a_log_of_level_7_has_the_effects_that_it_had() {
    check(7);
}

#[test]
fn a_log_of_level_8_has_the_effects_that_it_had() {
    check(8);
}

#[test]
fn a_log_of_level_9_has_the_effects_that_it_had() {
    check(9);
}

#[test]
fn a_log_of_level_7_without_bundles_has_the_effects_that_it_had() {
    replay("level-7-classes");
}

#[test]
fn a_log_of_level_7_without_imported_ids_has_the_effects_that_it_had() {
    replay("level-7-bundles");
}

#[test]
fn a_log_of_level_7_without_tables_has_the_effects_that_it_had() {
    replay("level-7-imported");
}
