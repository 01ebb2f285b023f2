//! Startup: selects the newest usable root record, opens the log and checks the mirrors.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use env::{Bug, Env};
use meta::RecordSummaries;
use meta::level::{self, FeatureLevel};
use prolly::{PackId, Packs, PacksConfig, Params, Schema, SealedPack, TreeKey};

use super::base::{Base, Ground};
use super::core::{Applier, Core};
use super::effects::EffectsHash;
use super::layers::{Layers, Marks};
use super::worker::{Fill, Start};
use super::{Durable, MetaConfig};
use crate::error::{Error, Result, causes};
use crate::log::{LogConfig, LogId, MetaLog};
use crate::mirror::{Mirror, Mirrors, refuse_stale};
use crate::packs::MirroredPacks;
use crate::read_meter::ReadMeter;
use crate::roots::{PackList, RootRecord, read_records};

/// Context for deriving the tree key from the lineage id. All nodes and forks thus choose the same page boundaries.
const TREE_KEY_CONTEXT: &str = "stonecrop 2026 meta tree key v1";

/// The root records of one mirror, newest first.
struct MirrorRecords {
    mirror: Arc<Mirror>,
    records: Vec<RootRecord>,
}

/// The root record and the trees that the engine selects as its state at startup.
struct Chosen {
    record: Option<RootRecord>,
    base: Base,
}

/// Opens all parts of the metadata engine except its background worker, and returns the worker's initial state.
pub(super) async fn open(env: &Env, candidates: &[PathBuf], config: MetaConfig) -> Result<(Core, Start)> {
    let (mirrors_env, candidates) = (env.clone(), candidates.to_vec());
    let open_mirrors = move || {
        if !config.is_proven_current {
            refuse_stale(&mirrors_env, &candidates)?;
        }
        let mirrors = Mirrors::open(&mirrors_env, &candidates, config.mirror_count, config.lineage_id);
        mirrors.inspect(|mirrors| note_roots(mirrors, config.highest_level))
    };
    let mirrors = Arc::new(env.blocking(open_mirrors).await?);
    let log = MetaLog::open(env, &mirrors, log_config(&config)).await?;
    let state_env = env.clone();
    env.blocking(move || open_state(mirrors, log, config, &state_env)).await
}

/// Records the root records of each mirror before the log is opened, because its writers may retire a mirror. Errors
/// are left to [`read_all`], so that the log is recovered from every mirror. Blocks.
fn note_roots(mirrors: &Mirrors, highest: FeatureLevel) {
    for mirror in mirrors.in_service() {
        let records = read_records(&mirror, mirrors.lineage_id(), highest).unwrap_or_default();
        records.iter().for_each(|record| mirror.note_root(record.number));
    }
}

/// Loads the newest usable state and checks that the log continues from it. Blocks.
fn open_state(mirrors: Arc<Mirrors>, log: MetaLog, config: MetaConfig, env: &Env) -> Result<(Core, Start)> {
    let meter = ReadMeter::new(env.clock.clone(), config.slow_read_min);
    let storage = Arc::new(MirroredPacks::new(mirrors.clone(), meter));
    let found = read_all(&mirrors, config.highest_level)?;
    let mut records: Vec<&RootRecord> = found.iter().flat_map(|found| &found.records).collect();
    records.sort_by_key(|record| std::cmp::Reverse((record.number, record.applied)));
    records.dedup();
    let chosen = choose(&records, &mirrors, &storage, &config)?;
    let previous =
        records.iter().find(|record| chosen.record.as_ref().is_some_and(|chosen| record.number < chosen.number));
    match refuse_gap(chosen.record.as_ref().and_then(|record| record.applied), &log) {
        Err(error) if config.may_restore_from_peer && storage.is_damaged() => {
            tracing::error!(%error, "the metadata must be restored from a peer")
        }
        checked => checked?,
    }
    let start = Start {
        next_number: records.first().map_or(0, |record| record.number + 1),
        newest: chosen.record.clone(),
        previous: previous.map(|record| (*record).clone()),
        fills: missing_packs(found.iter(), &chosen, &storage),
    };
    settle_mirrors(&mirrors, &start, config.mirror_count.max(config.mirrors_kept));
    discard_garbage(&chosen.base, &records);
    let applied = |record: &Option<RootRecord>| record.as_ref().and_then(|record| record.applied);
    let durable = Durable { newest: applied(&start.newest), purgeable: applied(&start.previous) };
    let marks = chosen.record.as_ref().map_or_else(Marks::empty, Marks::of_record);
    let layers = Layers::of_base(Arc::new(chosen.base), marks);
    let core = Core::new(config, (mirrors, storage), Arc::new(log), Applier::new(layers), durable, env);
    if let Some(record) = start.newest.clone() {
        core.snapshots.set_newest(record, core.current().base.clone());
    }
    Ok((core, start))
}

impl Marks {
    fn empty() -> Self {
        Self { applied: None, membership: None, effects: EffectsHash::EMPTY, level: level::FIRST }
    }

    pub(super) fn of_record(record: &RootRecord) -> Self {
        Self {
            applied: record.applied,
            membership: record.membership.clone().map(Into::into),
            effects: EffectsHash(record.effects_hash),
            level: record.level,
        }
    }
}

fn log_config(config: &MetaConfig) -> LogConfig {
    LogConfig {
        segment_size: config.log_segment_bytes,
        cache_bytes: config.log_cache_bytes,
        queue_bytes_max: config.log_queue_bytes_max,
    }
}

fn read_all(mirrors: &Mirrors, highest: FeatureLevel) -> Result<Vec<MirrorRecords>> {
    let mut found = Vec::new();
    for mirror in mirrors.in_service() {
        match read_records(&mirror, mirrors.lineage_id(), highest) {
            Ok(records) => found.push(MirrorRecords { mirror, records }),
            Err(error @ Error::Io { .. }) => mirror.retire(&error),
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// Selects the newest usable root record, or the empty state if there is none.
fn choose(
    records: &[&RootRecord],
    mirrors: &Mirrors,
    storage: &Arc<MirroredPacks>,
    config: &MetaConfig,
) -> Result<Chosen> {
    for record in records {
        let complete = record.packs.iter().all(|(id, pack)| storage.is_present(*id, pack));
        let opened = if complete {
            open_base(Some(record), mirrors, storage, config)
        } else {
            Err(meta::Error::Inconsistent("packs are missing").into())
        };
        match opened {
            Ok(base) => return Ok(Chosen { record: Some((*record).clone()), base }),
            Err(error) => {
                tracing::error!(number = record.number, %error, source = causes(&error), "cannot use a root record");
            }
        }
    }
    Ok(Chosen { record: None, base: open_base(None, mirrors, storage, config)? })
}

fn open_base(
    record: Option<&RootRecord>,
    mirrors: &Mirrors,
    storage: &Arc<MirroredPacks>,
    config: &MetaConfig,
) -> Result<Base> {
    let lineage_id = mirrors.lineage_id().to_le_bytes();
    let derived = blake3::derive_key(TREE_KEY_CONTEXT, &lineage_id);
    let key = TreeKey(std::array::from_fn(|i| derived[i]));
    let schema = Schema::new(Params::new(key), Arc::new(RecordSummaries));
    let packs_config =
        PacksConfig { lineage_id, cache_bytes: config.page_cache_bytes, pack_bytes_max: config.pack_bytes_max };
    let list = record.map(|record| record.packs.clone()).unwrap_or_default();
    let packs = Packs::open(storage.clone(), packs_config, &sealed_packs(&list))?;
    let forwards = record.filter(|_| !Bug::EmptiedAddressLost.is_injected()).map(|record| record.forwards.as_slice());
    let ground = Ground { schema, packs: packs.following(forwards.unwrap_or_default())? };
    let forest = match record {
        Some(record) => ground.open_tree(record.forest)?,
        None => ground.empty_tree(),
    };
    // Read the pages down to the first tree's root, because the root record is unusable without them.
    forest.cursor().next()?;
    Ok(Base::new(ground, forest, list))
}

fn sealed_packs(packs: &PackList) -> Vec<SealedPack> {
    packs.iter().map(|(id, pack)| SealedPack { id: *id, length: pack.length }).collect()
}

/// Fails if the log has purged entries that the state does not include.
pub(super) fn refuse_gap(applied: Option<LogId>, log: &MetaLog) -> Result<()> {
    let index = |id: Option<LogId>| id.map_or(0, |id| id.index + 1);
    match log.state().purged {
        Some(purged) if index(applied) < index(Some(purged)) => Err(Error::NoRoot { purged: purged.index }),
        _ => Ok(()),
    }
}

/// Returns a task that copies packs for each mirror that lacks the chosen root record or any of its packs.
fn missing_packs<'a>(
    found: impl Iterator<Item = &'a MirrorRecords>,
    chosen: &Chosen,
    storage: &MirroredPacks,
) -> Vec<Fill> {
    let mut fills = Vec::new();
    for MirrorRecords { mirror, records } in found {
        let trusted = records.first().map(|record| &record.packs);
        let mut missing = chosen.base.packs().clone();
        missing.retain(|id, pack| {
            let is_trusted = trusted.is_some_and(|trusted| trusted.get(id) == Some(pack));
            !(is_trusted && storage.is_present_in(mirror, *id, pack))
        });
        let has_record = records.first() == chosen.record.as_ref();
        if missing.is_empty() && has_record {
            mirror.note_packs();
        } else {
            fills.push(Fill { mirror: mirror.clone(), missing, done: None });
        }
    }
    fills
}

/// Marks the mirrors as having the complete log, and releases surplus mirrors.
fn settle_mirrors(mirrors: &Mirrors, start: &Start, count: usize) {
    for mirror in mirrors.in_service() {
        if let Err(error) = mirror.confirm(mirrors.lineage_id()) {
            mirror.retire(&error);
        }
    }
    // Surplus mirrors are kept while any mirror lacks packs, because one of them may hold the only copy.
    if start.fills.is_empty() {
        mirrors.release_beyond(count);
    }
}

/// Removes packs that no intact root record references, such as those being written when the node stopped.
fn discard_garbage(base: &Base, records: &[&RootRecord]) {
    let lists = records.iter().map(|record| &record.packs);
    let needed: BTreeMap<PackId, _> = lists.flatten().map(|(id, pack)| (*id, *pack)).collect();
    if let Err(error) = base.ground().packs.discard_unlisted(&sealed_packs(&needed)) {
        tracing::warn!(%error, source = causes(&error), "cannot remove metadata packs");
    }
}
