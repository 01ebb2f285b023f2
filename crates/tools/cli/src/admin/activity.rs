//! Formats the output of `stonecrop admin activity` and `stonecrop admin certificates` as text.

use admin_wire::activity::{Activity, Certificate, Certificates, Growth, Requests};

use crate::terminal::quantity::{bytes, day, span};
use crate::terminal::{Column, Table, Tone};

pub(super) fn of(activity: &Activity) -> String {
    let (scope, hour) = match &activity.cluster {
        Some(all) if !all.silent.is_empty() => {
            (format!("{} of {} nodes", all.nodes.len(), all.nodes.len() + all.silent.len()), all.hour)
        }
        Some(all) if 1 < all.nodes.len() => (format!("all {} nodes", all.nodes.len()), all.hour),
        _ => (format!("node {}", activity.node), activity.hour),
    };
    let silent = activity.cluster.iter().flat_map(|all| &all.silent);
    let silent: String =
        silent.map(|silent| format!("node {} is not included: {}\n", silent.node, silent.error)).collect();
    let Requests { count, refused, failed, p99_milliseconds } = hour;
    let p99 = p99_milliseconds.map(|p99| format!("; p99 time to first byte {p99:.1} ms")).unwrap_or_default();
    let growth = match activity.growth {
        None => "unknown until it has been measured for a day".to_owned(),
        Some(Growth { measured_seconds, bytes_per_day, days_until_full }) => {
            let full = days_until_full.map(|days| format!("; full in {days} days")).unwrap_or_default();
            format!("{} per day over the last {}{full}", bytes(bytes_per_day), span(measured_seconds))
        }
    };
    format!("{scope}, last hour: {count} requests, {refused} refused, {failed} failed{p99}\n{silent}growth: {growth}\n")
}

pub(super) fn certificates(Certificates { certificates }: &Certificates) -> String {
    let mut table = Table::new([Column::Left("EXPIRES"), Column::Left("SOURCE"), Column::Left("NAMES")]);
    for Certificate { names, expires, acme, generated, .. } in certificates {
        let source = match (acme, generated) {
            (true, _) => "ACME",
            (_, true) => "generated",
            _ => "files",
        };
        table.row([day(*expires), source.to_owned(), names.join(" ")].map(|cell| (cell, Tone::Plain)));
    }
    if certificates.is_empty() { "this node serves plain HTTP\n".to_owned() } else { table.text() }
}
