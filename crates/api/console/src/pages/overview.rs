//! The overview page: health status, capacity, request statistics and buckets.

use admin_wire::activity::{ClusterRequests, Growth, Requests};
use admin_wire::cluster::{Capacity, Overview};
use admin_wire::request;
use axum::response::Response;
use iam::Action;
use maud::{Html, html};
use s3_client::{number, size};

use super::bucket::list;
use super::cluster::{class, grid, health_status, nodes};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::text::{milliseconds, span};
use crate::view::{Page, card, figure, hint};

const BUCKETS: usize = 25;

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let mut status = html! {};
    let mut is_available = true;
    if request.may(Action::AdminServerInfo) {
        let cluster = request.api().admin(request::overview()).await?;
        let activity = request.api().admin(request::activity()).await?;
        is_available = health_status::is_available(&cluster);
        status = html! {
            div id="verdict" data-live { (health_status::banner(request, &cluster)) }
            @if let Some(capacity) = cluster.capacity { (space(request, &cluster, capacity, activity.growth)) }
            div id="grid" data-live { (card("Nodes and disks", grid::draw(request, &cluster))) }
            @if let Some(all) = &activity.cluster {
                .stack id="requests" data-live { (nodes::omitted(&all.silent)) (requests(all)) }
            }
        };
    }
    let buckets = match is_available {
        true => list::table_of(request, BUCKETS).await,
        false => Ok(hint("Buckets are not listed here while the cluster is unavailable.")),
    };
    let buckets =
        buckets.or_else(|failure| if failure.is_logged_out() { Err(failure) } else { Ok(hint(&failure.message)) })?;
    Ok(Page::new(request, "Overview").tools(list::creator(request)).render(html! {
        (status)
        div id="buckets" data-live[request.may(Action::AdminDataUsageInfo)] { (card("Buckets", buckets)) }
        @if is_available && request.may_open("connect") { (connect()) }
    }))
}

fn connect() -> Html {
    html! {
        section.card.split {
            div {
                h2 { "Connect an application" }
                p.hint { "Create a key for one bucket, with settings for the aws CLI, rclone, boto3 or an env file." }
            }
            a.button.primary href="/console/connect" { "Create access key" }
        }
    }
}

fn space(request: &PageRequest, cluster: &Overview, capacity: Capacity, growth: Option<Growth>) -> Html {
    let Capacity { used, available, incomplete_uploads } = capacity;
    let all = used.saturating_add(available);
    let is_partial = cluster.disks.iter().any(|disk| 0 < disk.slots && disk.space.is_none());
    let share = html! {
        progress value=(used) max=(all.max(1)) aria-label="Used space" {}
        (hint("With snapshots, without parity"))
        @if let Some(uploads) = list::uploads_text(incomplete_uploads) { (hint(&format!("Includes {uploads}"))) }
    };
    let free = html! {
        p.hint { "of " (size(all)) ", after parity" @if is_partial { ", on the disks that respond" } }
    };
    let code = html! {
        (hint("Data and parity shards"))
        @if request.may_open("class") && health_status::is_available(cluster) {
            p.hint { a href=(class::link("STANDARD", "")) { "Change the redundancy" } }
        }
    };
    html! {
        section.card.figures id="space" data-live aria-label="Space" {
            (figure("Used", &size(used), share))
            (figure("Free", &size(available), free))
            (figure("Erasure code", &cluster.profile, code))
            @if let Some(forecast) = growth.and_then(forecast) { (hint(&forecast)) }
        }
    }
}

/// Describes when the cluster will be full. Returns `None` if the used space is not growing, or a disk is missing.
fn forecast(Growth { measured_seconds, bytes_per_day, days_until_full }: Growth) -> Option<String> {
    let days = match days_until_full? {
        0 => "less than 1".to_owned(),
        1000.. => "over 999".to_owned(),
        days => days.to_string(),
    };
    Some(format!(
        "Days until full: {days}, at {} per day over the last {}",
        size(bytes_per_day),
        span(measured_seconds)
    ))
}

fn requests(ClusterRequests { hour, minutes, nodes, silent }: &ClusterRequests) -> Html {
    let below = |value: fn(&Requests) -> f64, tone: &str, note: String| {
        html! {
            (chart(&minutes.iter().map(value).collect::<Vec<_>>(), tone)) (hint(&note))
        }
    };
    let counts =
        below(|minute| minute.count as f64, "good", format!("Last hour, on {}", nodes::coverage(nodes.len(), silent)));
    let errors = below(
        |minute| minute.failed as f64,
        "bad",
        format!("Excludes {} rejected with 4xx or throttled", number(hour.refused)),
    );
    let times = below(|minute| minute.p99_milliseconds.unwrap_or(0.0), "plain", "Time to first byte".to_owned());
    html! {
        section.card.figures aria-label="Requests in the last hour" {
            (figure("Requests", &number(hour.count), counts))
            (figure("Errors", &number(hour.failed), errors))
            (figure("Latency, p99", &hour.p99_milliseconds.map_or("–".to_owned(), milliseconds), times))
        }
    }
}

/// Renders a bar chart with one bar per minute, newest on the right. Minutes without a value show a stub.
fn chart(values: &[f64], tone: &str) -> Html {
    let highest = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    let bars = values.iter().rev().zip((0..60).rev()).filter(|(value, _)| 0.0 < **value);
    let path: String =
        bars.map(|(value, place)| format!("M{} 40v-{:.0}", 4 * place + 2, 2.0 + 38.0 * value / highest)).collect();
    html! {
        svg.chart.(tone) viewBox="0 0 240 40" preserveAspectRatio="none" aria-hidden="true" {
            path.stubs d="M.5 39H240" {} path d=(path) {}
        }
    }
}
