//! Converts the reports of storage classes and the rewriter to admin API types.

use admin_wire::class_change::ClassPlan;
use admin_wire::classes::{Class, Classes, Medium, Pool, PoolState, Rewrite, Suggestion};
use admin_wire::cluster::Losses;
use cluster::FaultTolerance;
use store::{ClassReport, PoolReport, RewriteReport, Store};

use crate::report::losses;

pub(crate) fn classes(report: &RewriteReport, store: &Store) -> Classes {
    Classes {
        classes: report.classes.iter().map(class).collect(),
        closed_pools: report.closed_pools.iter().map(pool).collect(),
        counted: report.counted_at.map(|counted| counted.0),
        rewrite: rewrite(report),
        suggestion: suggestion(store),
    }
}

pub(crate) fn suggestion(store: &Store) -> Option<Suggestion> {
    let classes = store.classes();
    Some(Suggestion {
        erasure: classes.suggestion()?.to_string(),
        command: classes.suggested_command()?,
        adds_node_tolerance: classes.node_loss_remedy().is_some(),
        automatic: classes.follows_hardware(),
    })
}

pub(crate) fn class(report: &ClassReport) -> Class {
    let &ClassReport { class, bytes, writes, bytes_left, .. } = report;
    Class { name: class.name().to_owned(), pool: pool(&report.pool), bytes, writes, bytes_left }
}

fn pool(report: &PoolReport) -> Pool {
    Pool {
        id: report.pool.0,
        class: report.class.name().to_owned(),
        state: match report.state {
            store::PoolState::Open => PoolState::Open,
            store::PoolState::Closed => PoolState::Closed,
            store::PoolState::Sealed => PoolState::Sealed,
        },
        medium: Medium {
            erasure: report.profile.map(|profile| profile.to_string()),
            disk_kind: report.disk_kind.clone(),
            compress: report.is_compressed,
            survive_rack: report.survives_rack,
            tier: report.tier.clone(),
        },
        bytes: report.bytes,
        stored_bytes: report.stored_bytes,
        tolerance: read_losses(report.tolerance),
    }
}

pub(crate) fn rewrite(report: &RewriteReport) -> Rewrite {
    Rewrite {
        finished: report.is_finished,
        stuck: report.is_stuck,
        bytes_left: report.bytes_left,
        pools_left: report.closed_pools.len() as u64,
        bytes_done: report.bytes_done,
        rate: Some(report.bytes_per_second).filter(|rate| 0 < *rate),
        rate_max: report.rate_max,
        seconds_left: report.time_left.map(|left| left.as_secs()),
        obstacle: report.obstacle.clone(),
        mirrors_complete: report.has_mirrors,
        unreadable_count: report.unreadable_count,
        unreadable_objects: report.unreadable.iter().map(|write| write.name.clone()).collect(),
    }
}

/// Converts the plan of a change. The caller sets `dry_run` and `removed` from the request.
pub(crate) fn plan(plan: store::class::ClassPlan) -> ClassPlan {
    ClassPlan {
        class: plan.class.name().to_owned(),
        dry_run: false,
        removed: false,
        unchanged: plan.is_unchanged,
        medium: Medium {
            erasure: plan.profile.map(|profile| profile.to_string()),
            disk_kind: plan.disk_kind,
            compress: plan.is_compressed,
            survive_rack: plan.survives_rack,
            tier: plan.tier,
        },
        disks: plan.disks as u64,
        rewrite_bytes: plan.rewrite_bytes,
        needed_bytes: plan.needed_bytes,
        capacity_bytes: plan.capacity_bytes,
        tolerance_before: read_losses(plan.tolerance_before),
        tolerance_after: read_losses(plan.tolerance_after),
        lowers_tolerance: plan.lowers_tolerance,
        unverified_address: plan.has_unverified_address,
        notes: plan.notes,
    }
}

fn read_losses(tolerance: Option<FaultTolerance>) -> Option<Losses> {
    tolerance?.reads.map(losses)
}
