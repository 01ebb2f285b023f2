//! `stonecrop fsck`: checks a stopped store.

use std::fmt::Write;
use std::process::ExitCode;

use anyhow::Context;
use cli::exit;
use cli::terminal::{self, Tone, plain};
use cluster::{Cluster, LocalMetadata, Proof};
use s3_client::count;
use serde::Serialize;
use store::{FsckReport, Problem};

use crate::arguments::FsckArguments;
use crate::config::ranges;
use crate::config::state::store_record;
use crate::fsck_keys::KeyReport;
use crate::minio_volume::disks::locate;
use crate::stack::{Stack, StackConfig};

/// The findings of `stonecrop fsck`, and the disks that it could not examine.
#[derive(Serialize)]
struct Checked {
    #[serde(flatten)]
    report: FsckReport,
    #[serde(flatten)]
    keys: KeyReport,
    /// The disks that were not given to `stonecrop fsck` or could not be opened.
    missing_disks: Vec<MissingDisk>,
    /// Whether the disks prove that their metadata has every acknowledged change.
    is_metadata_current: bool,
    #[serde(skip)]
    proof_text: String,
    #[serde(skip)]
    disk_count: usize,
    /// Number of shards that a stripe can lose in every pool.
    #[serde(skip)]
    parity: usize,
}

#[derive(Serialize)]
struct MissingDisk {
    id: String,
    path: String,
}

/// Checks the directories and prints the report.
pub(crate) fn run(arguments: &FsckArguments) -> anyhow::Result<ExitCode> {
    // Silence the disk and Raft logs: the report lists missing disks, and Raft would log every other node as
    // unreachable.
    crate::logging::start(None, "error,cluster::disks=off,openraft=off")?;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let checked = runtime.block_on(async {
        let env = env::Env::real().with_disk_deadlines();
        let named = ranges::expand(arguments.disks.clone(), env.files.as_ref())?;
        let located = locate(env.files.as_ref(), &named);
        let mut config = StackConfig::offline(&located.disks);
        config.cluster.record = store_record(env.files.as_ref(), &named, &located.drives);
        let stack = Stack::open(env, config).await?;
        let keys = KeyReport::check(&stack, arguments.key_file.as_deref()).await;
        let looked_at = match keys {
            Ok(keys) => Checked::new(stack.maintenance.fsck().await, keys, &stack.cluster),
            Err(error) => Err(error),
        };
        stack.close().await?;
        looked_at
    })?;
    if arguments.json {
        terminal::print_json_line(&checked)?
    } else {
        terminal::print(&text_of(&checked)?)
    }
    Ok(exit::of_check(checked.is_metadata_current && checked.report.is_clean() && checked.keys.is_clean()))
}

impl Checked {
    fn new(report: store::Result<FsckReport>, keys: KeyReport, cluster: &Cluster) -> anyhow::Result<Self> {
        let health = cluster.health();
        let absent = health.disks.iter().filter(|disk| disk.node == cluster.node() && !disk.state.is_responsive());
        let missing = absent.map(|disk| MissingDisk {
            id: format!("{:032x}", disk.id.0),
            path: disk.path.to_string_lossy().into_owned(),
        });
        Ok(Self {
            report: report?,
            keys,
            missing_disks: missing.collect(),
            is_metadata_current: LocalMetadata::of(cluster).proof().is_current(),
            proof_text: proof_text(LocalMetadata::of(cluster).proof()),
            disk_count: health.disks.len(),
            parity: cluster.topology().tables().map(|table| table.profile().parity()).min().map_or(0, usize::from),
        })
    }

    /// Returns whether the missing disks could hold enough shards to recover the stripe.
    fn explains(&self, problem: &Problem) -> bool {
        match problem {
            Problem::Stripe { missing, corrupt, unreachable, .. } => {
                !self.missing_disks.is_empty()
                    && !unreachable.is_empty()
                    && missing.len() + corrupt.len() <= self.parity
            }
            _ => false,
        }
    }
}

/// Formats what the disks prove about the metadata, unless a server would start on them as usual.
pub(crate) fn proof_text(proof: &Proof) -> String {
    let consequence = match proof.is_current() {
        true if proof.is_writable() => return String::new(),
        true => "the metadata is current, but the node needs consent to accept changes",
        false => "the metadata may be outdated, and the node needs consent to start",
    };
    format!("{consequence}, because {}\n", plain(&proof.to_string()))
}

fn text_of(checked: &Checked) -> Result<String, std::fmt::Error> {
    let report = &checked.report;
    let mut text = missing_disks(checked)? + &checked.proof_text;
    writeln!(
        text,
        "{} in {}, {}, {}, {}, {}; {} with {}",
        count(report.objects, "object"),
        count(report.buckets, "bucket"),
        count(report.noncurrent_versions, "noncurrent version"),
        count(report.delete_markers, "delete marker"),
        count(report.annotations, "annotation"),
        count(report.object_bytes, "byte"),
        count(report.stripes, "stripe"),
        count(report.shards, "shard")
    )?;
    if 0 < report.tier_writes {
        writeln!(text, "not checked: {} at a tier", count(report.tier_writes, "write"))?;
    }
    let mut unknown = 0;
    for problem in &report.problems {
        if checked.explains(problem) {
            unknown += u64::from(matches!(problem, Problem::Stripe { readable: false, .. }));
        } else {
            writeln!(text, "{}", sentence(problem))?;
        }
    }
    if 0 < unknown {
        writeln!(
            text,
            "{} cannot be read without the missing disks, which may hold enough shards for recovery",
            count(unknown, "stripe")
        )?;
    }
    writeln!(
        text,
        "shards: missing {}, corrupt {}, unreachable {}; unreadable stripes {}; orphaned shards {}",
        report.missing_shards,
        report.corrupt_shards,
        report.unreachable_shards,
        report.unreadable_stripes,
        report.orphaned_shards + report.stray_shards
    )?;
    text.push_str(&checked.keys.text()?);
    for object in &report.lost_objects {
        writeln!(text, "lost: {}", plain(object))?;
    }
    if report.lost_objects_truncated {
        writeln!(text, "more objects may be lost: `stonecrop admin heal lost` lists all of them")?;
    }
    writeln!(text, "{}", conclusion(checked))?;
    Ok(text)
}

/// Formats the final status line. It promises a repair only if the server can perform one.
fn conclusion(Checked { report, missing_disks, keys, is_metadata_current, .. }: &Checked) -> String {
    let has_damage = 0 < report.missing_shards + report.corrupt_shards;
    let (tone, title, advice) = if !is_metadata_current {
        (Tone::Bad, "UNPROVEN", "this result may describe an earlier state; repeat the check with more of the disks")
    } else if report.is_clean() && keys.is_clean() {
        return Tone::Good.paint("clean");
    } else if report.is_clean() {
        (Tone::Bad, "KEYS MISSING", "the shards are intact, but cannot be decrypted without the keys")
    } else if 0 < report.lost_stripes {
        (Tone::Bad, "LOST", "the objects above cannot be repaired; restore them from a backup or a replica")
    } else if !missing_disks.is_empty() && !has_damage {
        (Tone::Fair, "INCOMPLETE", "the data on the available disks is intact")
    } else if 0 < report.unreadable_stripes {
        (Tone::Bad, "UNAVAILABLE", "some objects cannot be read; start the server with all disks and nodes")
    } else if has_damage {
        (Tone::Bad, "PROBLEMS FOUND", "start the server to repair them")
    } else {
        (Tone::Bad, "PROBLEMS FOUND", "see the lines above")
    };
    format!("{}: {advice}", tone.paint(title))
}

/// Formats the list of missing disks.
fn missing_disks(checked: &Checked) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    if checked.missing_disks.is_empty() {
        return Ok(text);
    }
    let (missing, all) = (checked.missing_disks.len(), checked.disk_count);
    let title = Tone::Bad.paint(&format!("{missing} of {all} disks are missing"));
    writeln!(text, "{title}: specify their directories too, or mount them, for a complete check")?;
    for MissingDisk { id, path } in &checked.missing_disks {
        writeln!(text, "  {id:.8}  {}", plain(path))?;
    }
    Ok(text)
}

fn sentence(problem: &Problem) -> String {
    match problem {
        Problem::Stripe { write_id, stripe, missing, corrupt, unreachable, readable, lost, key } => {
            let name = key.as_deref().map_or("(an unfinished or retired write)".to_owned(), plain);
            let outcome = match (readable, lost) {
                (true, _) => "readable".to_owned(),
                (false, false) => Tone::Bad.paint("unavailable"),
                (false, true) => Tone::Bad.paint("LOST"),
            };
            format!(
                "{name}: stripe {stripe} of write {write_id} is {outcome}: shards missing {missing:?}, corrupt \
                 {corrupt:?}, unreachable {unreachable:?}"
            )
        }
        Problem::Version { key, version } => {
            let key = plain(key);
            format!(
                "{key}: version {version} is listed, but a lookup does not find it or its annotation count is wrong"
            )
        }
        Problem::Manifest { write_id, key } => {
            format!("{}: the object and the write index disagree about write {write_id}", plain(key))
        }
    }
}
