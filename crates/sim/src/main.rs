//! The simulator binary. `cargo run --release -p sim -- --seed 7` starts simulation runs from that seed. With `--cuts
//! 1000`, it simulates power cuts of a node with real threads instead.

use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Parser;
use parking_lot::Mutex;
use sim::{Careless, FirstStarts, PowerCuts, Report, Simulation};

/// Run deterministic simulations with injected faults, and check the data for violations.
#[derive(Parser)]
struct Arguments {
    /// Set the seed of the first run, which determines the workload, the faults, their timing and the corruption.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Set the number of simulation runs. Runs use consecutive seeds, each in its own process.
    ///
    /// No further run starts after one has failed.
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// Limit the number of concurrent runs [default: the number of processors].
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Set the number of nodes in each run [default: derived from the seed].
    #[arg(long)]
    nodes: Option<usize>,
    /// Inject faults for this many virtual seconds.
    #[arg(long, default_value_t = 40)]
    seconds: u64,
    /// Take, read and delete bucket snapshots during the simulation run.
    #[arg(long)]
    past: bool,
    /// Simulate a lazy migration: the bucket serves the objects of a source bucket while it copies them.
    #[arg(long)]
    shadow: bool,
    /// Replicate a bucket between two single-node clusters, one-way or two-way.
    #[arg(long, conflicts_with_all = ["nodes", "past", "shadow"])]
    sites: bool,
    /// Run transactions over several Iceberg tables instead of the other workloads.
    #[arg(long, conflicts_with_all = ["past", "shadow", "sites"])]
    tables: bool,
    /// Cause the worst failures that the health status or `safe-to-stop` allows, and read all objects afterwards.
    #[arg(long, conflicts_with_all = ["past", "shadow", "sites", "tables"])]
    promise: bool,
    /// Replace a disk while another hangs and a third is slow, and check that repair and deletion finish.
    #[arg(long, conflicts_with_all = ["nodes", "past", "shadow", "sites", "tables", "promise", "careless", "cuts"])]
    sick_disks: bool,
    /// Fail disks of one node while it rebuilds or rebalances, and check that repair proceeds in the order of risk.
    #[arg(long, conflicts_with = "sick_disks")]
    #[arg(conflicts_with_all = ["nodes", "past", "shadow", "sites", "tables", "promise", "careless", "cuts"])]
    risk: bool,
    /// Run a cluster with storage nodes, which then meets a take-over, restored images, a partition or a lost rack.
    #[arg(long, conflicts_with_all = ["past", "shadow", "sites", "tables", "promise", "careless", "cuts"])]
    #[arg(conflicts_with_all = ["sick_disks", "risk"])]
    storage: bool,
    /// Make one mistake of an operator: an old image, a clone, missing mounts, wrong clocks or a change of hardware.
    #[arg(long, conflicts_with_all = ["nodes", "past", "shadow", "sites", "tables", "promise", "careless", "cuts"])]
    #[arg(conflicts_with_all = ["sick_disks", "risk", "storage"])]
    mistakes: bool,
    /// Print every event of the simulation run. Ignored with --cuts, or if --runs is above 1.
    #[arg(long)]
    trace: bool,
    /// Print the nodes' log messages that match this filter, such as `info` or `store=debug`.
    ///
    /// Ignored if --runs is above 1.
    #[arg(long)]
    log: Option<String>,
    /// Inject a bug to test whether the checks detect it. Pass `list` to list the bugs.
    #[cfg(feature = "probes")]
    #[arg(long, value_parser = bug_of)]
    bug: Option<env::Bug>,
    /// Simulate this many power cuts of one multithreaded node, instead of deterministic runs.
    ///
    /// The flags --runs, --jobs, --nodes, --seconds, --past, --shadow, --sites, --tables, --promise and --trace are
    /// then ignored.
    #[arg(long)]
    cuts: Option<u64>,
    /// Start and inspect one multithreaded node on random subsets of its disks, 16 times in each run.
    #[arg(long, conflicts_with_all = ["nodes", "past", "shadow", "sites", "tables", "promise", "trace", "cuts", "disks"])]
    careless: bool,
    /// Cut the power at every Nth file operation of each kind of first start and join, and look for a second store.
    ///
    /// Only --seed and --log apply.
    #[arg(long, value_name = "N", conflicts_with = "cuts")]
    first_starts: Option<NonZero<u64>>,
    /// Set the number of disks of the node whose power cuts --cuts simulates. Ignored without --cuts.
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
    {
        arguments.bug.into_iter().for_each(env::Bug::inject);
        if arguments.first_starts.is_none() {
            env::Mishap::enable();
        }
    }
    let is_well = match (arguments.cuts, arguments.first_starts) {
        (Some(cuts), _) => cut_power(cuts, &arguments),
        (_, Some(stride)) => interrupt_first_starts(FirstStarts { seed: arguments.seed, stride: stride.get() }),
        _ if arguments.runs == 1 && arguments.careless => be_careless(arguments.seed),
        _ if arguments.runs == 1 => {
            let Arguments { seed, nodes, seconds, past, shadow, sites, tables, promise, trace, .. } = arguments;
            let span = Duration::from_secs(seconds);
            let simulation = Simulation {
                seed,
                nodes,
                span,
                has_snapshots: past,
                has_shadow: shadow,
                has_sites: sites,
                has_tables: tables,
                tests_promises: promise,
                has_sick_disks: arguments.sick_disks,
                tests_risk_order: arguments.risk,
                has_storage_nodes: arguments.storage,
                has_mistakes: arguments.mistakes,
                is_verbose: trace,
            };
            print(&arguments, &simulation.run())
        }
        _ => sweep(&arguments),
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
    found.ok_or_else(|| format!("known bugs: {}", names_of(env::Bug::ALL)))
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
    println!("{passed} of {} runs passed", arguments.runs);
    passed == arguments.runs
}

/// Runs one seed in a child process, and returns whether it passed.
fn run_apart(seed: u64, arguments: &Arguments) -> bool {
    let mut command = Command::new(std::env::current_exe().expect("the path of the executable is known"));
    command.args(flags(seed, arguments));
    #[cfg(feature = "probes")]
    if let Some(bug) = arguments.bug {
        command.args(["--bug", &format!("{bug:?}")]);
    }
    let output = command.output().expect("the executable can be started");
    print!("{}", String::from_utf8_lossy(&output.stdout));
    output.status.success()
}

/// Returns the flags that reproduce the run with this seed.
fn flags(seed: u64, arguments: &Arguments) -> Vec<String> {
    let Arguments { nodes, seconds, past, shadow, sites, tables, promise, careless, .. } = *arguments;
    let kinds = [
        ("--past", past),
        ("--shadow", shadow),
        ("--sites", sites),
        ("--tables", tables),
        ("--promise", promise),
        ("--sick-disks", arguments.sick_disks),
        ("--risk", arguments.risk),
        ("--storage", arguments.storage),
        ("--mistakes", arguments.mistakes),
        ("--careless", careless),
    ];
    let mut flags = vec![format!("--seed={seed}"), format!("--seconds={seconds}")];
    flags.extend(nodes.map(|nodes| format!("--nodes={nodes}")));
    flags.extend(kinds.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned()));
    flags
}

/// Prints the result of a run, and returns whether it passed.
fn print(arguments: &Arguments, report: &Report) -> bool {
    let seed = arguments.seed;
    report.trace.iter().for_each(|line| println!("{line}"));
    let Report { trace_hash, operations, unanswered, class_changes, elapsed, .. } = report;
    #[cfg(feature = "probes")]
    println!("{REACHED}{}", names_of(env::CoveragePoint::ALL.into_iter().filter(|point| point.was_reached())));
    println!(
        "seed {seed}: {operations} operations, {unanswered} without a response, {elapsed:.0?}, trace {trace_hash}"
    );
    println!("classes: {class_changes}");
    if let Err(violation) = &report.result {
        println!("VIOLATION with seed {seed}: {violation}");
        // The probes add faults, so the same seed runs differently without them.
        let features = if cfg!(feature = "probes") { " --features probes" } else { "" };
        let flags = flags(seed, arguments).join(" ");
        println!("reproduce with: cargo run --release -p sim{features} -- {flags} --trace");
    }
    report.result.is_ok()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("the runtime can start its threads")
}

fn be_careless(seed: u64) -> bool {
    let disk_count = [2, 3, 4, 6, 3][usize::try_from(seed % 5).expect("an index fits")];
    let outcome = runtime().block_on(Careless { starts: 16, disk_count, seed }.run());
    match &outcome {
        Ok(outcomes) => println!("seed {seed}: {disk_count} disks, {outcomes:?}"),
        Err(error) => println!("VIOLATION with seed {seed}: {error:#}"),
    }
    outcome.is_ok()
}

fn interrupt_first_starts(sweep: FirstStarts) -> bool {
    let outcome = sweep.run();
    match &outcome {
        Ok(cuts) => println!("{cuts} interrupted starts, 0 violations (seed {})", sweep.seed),
        Err(violation) => println!("VIOLATION with --first-starts {} --seed {}: {violation}", sweep.stride, sweep.seed),
    }
    outcome.is_ok()
}

fn cut_power(cuts: u64, arguments: &Arguments) -> bool {
    let Arguments { seed, disks, .. } = *arguments;
    match runtime().block_on(PowerCuts { cuts, disk_count: disks, seed }.run()) {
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
