//! The repair scheduler: runs all repairs, rebuilds and moves of a node in the order of risk (decision 0009).
//!
//! A [`search`] reads one source of work page by page, and returns the stripes of one [`Rank`]. Each pair of a rank and
//! a source is a [`lane`], which keeps its position. [`schedule`] serves the first lane that has work. [`outlook`]
//! decides which changes of the topology need a new search, and [`rate_limit`] paces the I/O. [`audits`]
//! runs the shard audits, which feed the repair index.
//!
//! [`disk_order`] sorts the stripes of a page, and a lane starts them one [`step`] at a time. [`default_rate`] slows
//! them down while clients use the node.
//!
//! Invariants:
//!
//! * No stripe is started while a more urgent lane has stripes to start or is searching for them.
//! * The loop never waits for a search, a stripe or the rate limit alone, so it always notices more urgent work.
//! * A lane rests in proportion to the time that it has spent in vain, so failing work leaves time for later lanes.

mod audits;
mod default_rate;
mod disk_order;
mod lane;
mod outlook;
mod rate_limit;
mod schedule;
mod search;
mod step;

use jobs::{Group, JobHandle};
use tokio::sync::{mpsc, watch};

use self::outlook::Outlook;
pub(super) use self::rate_limit::RateLimit;
pub(super) use self::schedule::Schedule;
pub(super) use self::search::{Found, Rank, Source, StripeTask};
pub(super) use self::step::WriteBarrier;
use crate::maintenance::Maintenance;
use crate::shards::FaultyStripe;

/// Starts the jobs of the scheduler and of the shard audits, which wake each other.
pub(super) fn start(group: &Group, maintenance: &Maintenance, faults: mpsc::Receiver<FaultyStripe>) {
    let (repaired, audited) = (watch::Sender::new(()), watch::Sender::new(()));
    let (repairs, audits) = (repaired.subscribe(), audited.subscribe());
    group.service("repair", |job| serve(maintenance.clone(), job, faults, audits, repaired));
    group.service("shard-audit", |job| audits::run(maintenance.clone(), job, audited, repairs));
}

/// Serves all sources of work: periodically, on request, when the topology changes, and after the `audits` that expect
/// missing shards. Notifies `repaired` after each error, and whenever all work that can be done is finished.
async fn serve(
    maintenance: Maintenance,
    job: JobHandle,
    mut faults: mpsc::Receiver<FaultyStripe>,
    mut audits: watch::Receiver<()>,
    repaired: watch::Sender<()>,
) {
    let cluster = maintenance.shared.store.cluster();
    let (mut topologies, mut paused) = (cluster.subscribe(), cluster.subscribe_paused_work());
    let mut requests = maintenance.shared.heal_requests.subscribe();
    let mut outlook = Outlook::of(cluster);
    let mut schedule = Schedule::continuous(maintenance.repairer().clone(), maintenance.packer().clone());
    let mut has_failed = false;
    loop {
        let takes_fault = schedule.takes_fault();
        tokio::select! {
            biased;
            Ok(()) = paused.changed() => schedule.search_again(),
            Ok(()) = requests.changed() => schedule.search_again(),
            Ok(()) = audits.changed() => schedule.search_again(),
            Ok(()) = topologies.changed() => {
                let before = std::mem::replace(&mut outlook, Outlook::of(cluster));
                if outlook.needs_search_after(&before) {
                    schedule.search_again();
                }
            }
            Some(faulty) = faults.recv(), if takes_fault => schedule.add_fault(faulty),
            ended = schedule.advance() => match ended {
                Some(result) => {
                    // The end of a round with an error is no success.
                    if !std::mem::replace(&mut has_failed, result.is_err()) || result.is_err() {
                        job.report(result);
                    }
                    repaired.send_replace(());
                }
                // A round can last days, and its transient errors must not add up.
                None if schedule.is_working() => job.succeed(),
                None => {}
            },
        }
    }
}
