//! The overview page: health status, capacity, request statistics and buckets.

use admin_wire::activity::{Activity, Growth, Requests};
use admin_wire::cluster::{Capacity, Overview};
use axum::response::Response;
use iam::Action;
use maud::{Markup, html};
use s3_client::{number, size};

use super::bucket::list;
use super::cluster::{grid, health_status};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::text::{milliseconds, span};
use crate::view::{Page, card, hint};

const BUCKETS: usize = 25;

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let mut status = html! {};
    let mut is_available = true;
    if request.may(Action::AdminServerInfo) {
        let cluster: Overview = request.api().status("cluster").await?;
        let activity: Activity = request.api().status("activity").await?;
        is_available = health_status::is_available(&cluster);
        status = html! {
            div id="verdict" data-live { (health_status::banner(request, &cluster)) }
            @if let Some(capacity) = cluster.capacity { (space(capacity, activity.growth)) }
            div id="grid" data-live { (card("Nodes and disks", grid::draw(&cluster))) }
            (requests(&activity))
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
        section.card.split {
            div {
                h2 { "Connect an application" }
                p.hint { "Create a key for one bucket, with settings for the aws CLI, rclone, boto3 or an env file." }
            }
            a.button.primary href="/console/connect" { "Create access key" }
        }
    }))
}

fn figure(title: &str, value: &str, below: Markup) -> Markup {
    html! { .figure { h2 { (title) } strong { (value) } (below) } }
}

fn space(Capacity { used, available }: Capacity, growth: Option<Growth>) -> Markup {
    let all = used.saturating_add(available);
    let (forecast, basis) = match growth {
        None => ("Measuring".to_owned(), "Requires ten minutes with all disks online".to_owned()),
        Some(Growth { measured_seconds, bytes_per_day, days_until_full }) => {
            let days = match days_until_full {
                None => "Not growing".to_owned(),
                Some(0) => "Less than 1".to_owned(),
                Some(1000..) => "Over 999".to_owned(),
                Some(days) => days.to_string(),
            };
            (days, format!("{} per day over the last {}", size(bytes_per_day), span(measured_seconds)))
        }
    };
    html! {
        section.card.figures id="space" data-live aria-label="Space" {
            (figure("Used", &size(used), html! { progress value=(used) max=(all.max(1)) aria-label="Used space" {} }))
            (figure("Free", &size(available), hint(&format!("of {}, after parity", size(all)))))
            (figure("Days until full", &forecast, hint(&basis)))
        }
    }
}

fn requests(Activity { node, hour, minutes, .. }: &Activity) -> Markup {
    let below = |value: fn(&Requests) -> f64, tone: &str, note: String| {
        html! {
            (chart(&minutes.iter().map(value).collect::<Vec<_>>(), tone)) (hint(&note))
        }
    };
    let counts = below(|minute| minute.count as f64, "good", format!("Last hour, on node {node}"));
    let errors =
        below(|minute| minute.failed as f64, "bad", format!("Excludes {} rejected with 4xx", number(hour.refused)));
    let times = below(|minute| minute.p99_milliseconds.unwrap_or(0.0), "plain", "Time to first byte".to_owned());
    html! {
        section.card.figures id="requests" data-live aria-label="Requests in the last hour" {
            (figure("Requests", &number(hour.count), counts))
            (figure("Errors", &number(hour.failed), errors))
            (figure("Latency, p99", &hour.p99_milliseconds.map_or("–".to_owned(), milliseconds), times))
        }
    }
}

/// Renders a bar chart with one bar per minute, newest on the right. Minutes without a value show a stub.
fn chart(values: &[f64], tone: &str) -> Markup {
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
