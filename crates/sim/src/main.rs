//! The simulator binary. `cargo run --release -p sim -- --seed 7` starts simulation runs from that seed. With `--cuts
//! 1000`, it simulates power cuts of a node with real threads instead.

use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Parser;
use parking_lot::Mutex;
use sim::{PowerCuts, Report, World};

/// Runs simulated disasters and checks what they did to the data.
#[derive(Parser)]
struct Arguments {
    /// Decides everything: workload, faults, moments and damage.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many worlds, of ascending seeds; each is a process of its own.
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// Worlds at a time [default: as many as the machine has processors].
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Machines of each world; as its seed has it by default.
    #[arg(long)]
    nodes: Option<usize>,
    /// Virtual seconds in which things go wrong.
    #[arg(long, default_value_t = 40)]
    seconds: u64,
    /// Has somebody take, read and delete snapshots meanwhile.
    #[arg(long)]
    past: bool,
    /// Has the bucket shadow one of an old store.
    #[arg(long)]
    shadow: bool,
    /// Has two clusters of one machine replicate a bucket, one way or both.
    #[arg(long, conflicts_with_all = ["nodes", "past", "shadow"])]
    sites: bool,
    /// Prints every event of the last world.
    #[arg(long)]
    trace: bool,
    /// Prints what the machines log, from this level on: `info`, `store=debug`.
    #[arg(long)]
    log: Option<String>,
    /// Plants a bug, to see whether it is found: `list` names them.
    #[cfg(feature = "probes")]
    #[arg(long, value_parser = bug_of)]
    bug: Option<env::Bug>,
    /// Instead of worlds: how many power cuts of one node whose threads interleave freely.
    #[arg(long)]
    cuts: Option<u64>,
    /// Disks of that node.
    #[arg(long, default_value_t = 6)]
    disks: usize,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(filter) = &arguments.log {
        // Omit timestamps, which would show real time instead of simulated time.
        tracing_subscriber::fmt().without_time().with_env_filter(filter).with_ansi(false).init();
    }
    #[cfg(feature = "probes")]
    arguments.bug.into_iter().for_each(env::Bug::plant);
    let is_well = match arguments.cuts {
        Some(cuts) => cut_power(cuts, &arguments),
        None if arguments.runs == 1 => {
            let Arguments { seed, nodes, seconds, past, shadow, sites, trace, .. } = arguments;
            let span = Duration::from_secs(seconds);
            let world =
                World { seed, nodes, span, has_past: past, has_shadow: shadow, has_sites: sites, is_verbose: trace };
            print(&arguments, &world.run())
        }
        None => sweep(&arguments),
    };
    if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prefix of the output line that lists the coverage points that a run reached.
#[cfg(feature = "probes")]
const REACHED: &str = "came to: ";

#[cfg(feature = "probes")]
fn names_of(values: impl IntoIterator<Item = impl std::fmt::Debug>) -> String {
    values.into_iter().map(|value| format!("{value:?}")).collect::<Vec<_>>().join(" ")
}

#[cfg(feature = "probes")]
fn bug_of(name: &str) -> Result<env::Bug, String> {
    let found = env::Bug::ALL.into_iter().find(|bug| format!("{bug:?}") == name);
    found.ok_or_else(|| format!("there are: {}", names_of(env::Bug::ALL)))
}

/// Runs many seeds until one fails, and returns whether all passed. Each run gets its own process, because static
/// counters in libraries would make a second run in the same process differ.
fn sweep(arguments: &Arguments) -> bool {
    let jobs = arguments.jobs.or_else(|| std::thread::available_parallelism().ok()).map_or(1, NonZero::get);
    let seeds = Mutex::new(arguments.seed..arguments.seed.saturating_add(arguments.runs));
    let passed = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(seed) = { seeds.lock().next() } {
                    if run_apart(seed, arguments) {
                        passed.fetch_add(1, Ordering::Relaxed);
                    } else {
                        seeds.lock().start = u64::MAX;
                    }
                }
            });
        }
    });
    let passed = passed.into_inner();
    println!("{passed} of {} worlds passed", arguments.runs);
    passed == arguments.runs
}

/// Runs one seed in a child process, and returns whether it passed.
fn run_apart(seed: u64, arguments: &Arguments) -> bool {
    let mut command = Command::new(std::env::current_exe().expect("the program has a file"));
    command.args(flags(seed, arguments));
    #[cfg(feature = "probes")]
    if let Some(bug) = arguments.bug {
        command.args(["--bug", &format!("{bug:?}")]);
    }
    let output = command.output().expect("the program can be run");
    print!("{}", String::from_utf8_lossy(&output.stdout));
    output.status.success()
}

/// Returns the flags that reproduce the run with this seed.
fn flags(seed: u64, arguments: &Arguments) -> Vec<String> {
    let Arguments { nodes, seconds, past, shadow, sites, .. } = *arguments;
    let kinds = [("--past", past), ("--shadow", shadow), ("--sites", sites)];
    let mut flags = vec![format!("--seed={seed}"), format!("--seconds={seconds}")];
    flags.extend(nodes.map(|nodes| format!("--nodes={nodes}")));
    flags.extend(kinds.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned()));
    flags
}

/// Prints the result of a run, and returns whether it passed.
fn print(arguments: &Arguments, report: &Report) -> bool {
    let seed = arguments.seed;
    report.trace.iter().for_each(|line| println!("{line}"));
    let Report { trace_hash, operations, unanswered, elapsed, .. } = report;
    #[cfg(feature = "probes")]
    println!("{REACHED}{}", names_of(env::Moment::ALL.into_iter().filter(|moment| moment.has_come())));
    println!("seed {seed}: {operations} operations, {unanswered} without an answer, {elapsed:.0?}, trace {trace_hash}");
    if let Err(violation) = &report.result {
        println!("VIOLATION with seed {seed}: {violation}");
        println!("again: cargo run --release -p sim -- {} --trace", flags(seed, arguments).join(" "));
    }
    report.result.is_ok()
}

fn cut_power(cuts: u64, arguments: &Arguments) -> bool {
    let Arguments { seed, disks, .. } = *arguments;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("the machine has threads");
    match runtime.block_on(PowerCuts { cuts, disk_count: disks, seed }.run()) {
        Ok(counts) => {
            println!(
                "{} power cuts, {} acknowledged operations, {} objects checked, 0 violations (seed {seed}, {disks} disks)",
                counts.cuts, counts.acknowledged, counts.checked
            );
            true
        }
        Err(error) => {
            println!("VIOLATION or failure with --cuts {cuts} --seed {seed} --disks {disks}: {error:#}");
            false
        }
    }
}
