//! The tables of the busiest and the throttled access keys.

use admin_wire::limits::{ActiveKey, ActiveKeys, LimitScope};
use maud::{Html, html};

use super::{limits, nodes};
use crate::page_request::PageRequest;
use crate::view::table::{Column, table};
use crate::view::text::short;
use crate::view::{card, hint};

const BUSIEST: [Column; 3] = [Column::Text("Key"), Column::Number("Reads/s"), Column::Number("Writes/s")];
const THROTTLED: [Column; 4] =
    [Column::Text("Key"), Column::Number("Rejected/s"), Column::Number("Paced/s"), Column::Number("Queued/s")];
const LEGEND: &str = "Rejected requests were over a limit. Paced bytes waited for a bandwidth limit. Queued requests \
                      waited so that other keys got their share of a node.";

pub(super) fn cards(request: &PageRequest, active: &ActiveKeys) -> Html {
    let busiest = Vec::from_iter(active.busiest.iter().map(|key| {
        html! {
            (caller(request, key))
            td.number { (requests(key.read_requests)) " requests" small { (size(key.read_bytes)) } }
            td.number { (requests(key.write_requests)) " requests" small { (size(key.write_bytes)) } }
        }
    }));
    let throttled = Vec::from_iter(active.throttled.iter().map(|key| {
        html! {
            (caller(request, key))
            td.number { (requests(key.rejected_requests)) }
            td.number { (size(key.paced_bytes)) }
            td.number { (requests(key.queued_requests)) }
        }
    }));
    let period = format!("The last 10 to 20 seconds, on {}.", nodes::coverage(active.nodes.len(), &active.silent));
    html! {
        (nodes::omitted(&active.silent))
        (card("Busiest keys", html! { (table(&BUSIEST, &busiest, "No key is active.")) (hint(&period)) }))
        (card("Throttled keys", html! {
            (table(&THROTTLED, &throttled, "No key is throttled."))
            @if !throttled.is_empty() { (hint(LEGEND)) }
        }))
    }
}

fn caller(request: &PageRequest, key: &ActiveKey) -> Html {
    html! {
        td {
            @if key.exists { (limits::link(request, &LimitScope::Key, &key.key)) } @else { (short(&key.key, 128)) }
            @if let Some(account) = &key.account {
                small {
                    @if key.exists { (limits::owner(account, key.user.as_deref())) }
                    @else { "account " (short(account, 64)) }
                }
            }
        }
    }
}

fn requests(rate: f64) -> String {
    if 0.0 < rate && rate < 10.0 { format!("{rate:.1}") } else { format!("{rate:.0}") }
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates, and the rate is approximate")]
fn size(rate: f64) -> String {
    env::size_text(rate.ceil() as u64)
}
