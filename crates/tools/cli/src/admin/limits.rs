//! The requests and the text output of `stonecrop admin limit`.

use admin_wire::limits::{ActiveKey, ActiveKeys, LimitScope, RateLimit, RateLimitChange, RateLimits};
use admin_wire::{Request, request};
use s3_client::count;
use serde_json::Value;

use super::text::read;
use crate::arguments::{LimitAction, LimitRates, LimitSubject};
use crate::terminal::Column::{Left, Right};
use crate::terminal::quantity::bytes;
use crate::terminal::{Table, Tone};

const RATES: [&str; 4] = ["READS/S", "WRITES/S", "READ BYTES/S", "WRITE BYTES/S"];

pub(super) fn request(action: &LimitAction) -> Request {
    match action {
        LimitAction::List => request::list_limits().untyped(),
        LimitAction::Set { subject, rates } => {
            let LimitRates { read_requests, write_requests, read_bytes, write_bytes } = *rates;
            let change = RateLimitChange { read_requests, write_requests, read_bytes, write_bytes };
            let (scope, name) = named(subject);
            request::set_limit(scope, name, &change).untyped()
        }
        LimitAction::Delete(subject) => {
            let (scope, name) = named(subject);
            request::delete_limit(scope, name).untyped()
        }
        LimitAction::Status(_) => request::active_keys().untyped(),
    }
}

fn named(LimitSubject { key, account, bucket }: &LimitSubject) -> (LimitScope, &String) {
    let flags = [(LimitScope::Key, key), (LimitScope::Account, account), (LimitScope::Bucket, bucket)];
    flags.into_iter().find_map(|(scope, name)| Some((scope, name.as_ref()?))).expect("the parser requires one subject")
}

pub(super) fn text(action: &LimitAction, response: &Value) -> anyhow::Result<String> {
    Ok(match action {
        LimitAction::List => list(&read::<RateLimits>(response)?.limits),
        LimitAction::Set { .. } | LimitAction::Delete(_) => match read(response)? {
            limit if rates(&limit).iter().any(Option::is_some) => list(&[limit]),
            RateLimit { scope, name, .. } => format!("{scope} {name} has no rate limits now\n"),
        },
        LimitAction::Status(_) => status(&read(response)?),
    })
}

fn rates(limit: &RateLimit) -> [Option<String>; 4] {
    let [reads, writes] = [limit.read_requests, limit.write_requests].map(|rate| rate.map(|rate| rate.to_string()));
    [reads, writes, limit.read_bytes.map(bytes), limit.write_bytes.map(bytes)]
}

fn list(limits: &[RateLimit]) -> String {
    if limits.is_empty() {
        return "there are no rate limits\n".to_owned();
    }
    let mut table = table(&["SCOPE", "NAME", "ACCOUNT", "USER"], &RATES);
    for limit in limits {
        let (mark, tone) = if limit.exists { ("", Tone::Plain) } else { (" (deleted)", Tone::Fair) };
        let [account, user] = [&limit.account, &limit.user].map(|name| name.clone().unwrap_or_default());
        let names = [limit.scope.to_string(), format!("{}{mark}", limit.name), account, user];
        let rates = rates(limit).map(|rate| rate.unwrap_or_else(|| "off".to_owned()));
        table.row(names.into_iter().chain(rates).map(|cell| (cell, tone)));
    }
    table.text()
}

fn status(ActiveKeys { busiest, throttled, nodes, silent }: &ActiveKeys) -> String {
    let busiest = keys(busiest, &RATES, |key| {
        vec![requests(key.read_requests), requests(key.write_requests), size(key.read_bytes), size(key.write_bytes)]
    });
    let throttled = keys(throttled, &["REJECTED/S", "PACED BYTES/S", "QUEUED/S"], |key| {
        vec![requests(key.rejected_requests), size(key.paced_bytes), requests(key.queued_requests)]
    });
    let mut out = format!("last 10 to 20 seconds, on {}\n", count(nodes.len() as u64, "node"));
    out.extend(silent.iter().map(|silent| format!("node {} is not included: {}\n", silent.node, silent.error)));
    format!("{out}\nbusiest keys:{busiest}\nthrottled keys:{throttled}")
}

fn keys(keys: &[ActiveKey], titles: &[&'static str], figures: fn(&ActiveKey) -> Vec<String>) -> String {
    let mut table = table(&["KEY", "ACCOUNT", "USER"], titles);
    for key in keys {
        let names = [key.key.clone(), key.account.clone().unwrap_or_default(), key.user.clone().unwrap_or_default()];
        table.row(names.into_iter().chain(figures(key)).map(|cell| (cell, Tone::Plain)));
    }
    if keys.is_empty() { " none\n".to_owned() } else { format!("\n{}", table.text()) }
}

fn table(names: &[&'static str], figures: &[&'static str]) -> Table {
    Table::new(Vec::from_iter(names.iter().copied().map(Left).chain(figures.iter().copied().map(Right))))
}

fn requests(rate: f64) -> String {
    format!("{rate:.1}")
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates, and the rate is approximate")]
fn size(rate: f64) -> String {
    bytes(rate.ceil() as u64)
}
