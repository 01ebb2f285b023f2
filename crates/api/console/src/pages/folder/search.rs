//! The search below a prefix by name, size, date and tag. One request examines a bounded number of keys.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::response::Response;
use maud::{Html, html};
use s3_client::count;
use s3_wire::timestamp;
use s3_wire::uri::Query;

use super::entries::{self, ROWS_MAX};
use crate::api::listing::{Entry, Listing};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::labelled_pager;
use crate::view::{form, hint};

/// A request starts no further listing after this number of them, or after this time.
const LISTINGS_MAX: usize = 20;
const TIME_MAX: Duration = Duration::from_secs(2);
const UNITS: [(&str, &str); 4] = [("20", "MiB"), ("30", "GiB"), ("10", "KiB"), ("0", "bytes")];

struct Filter<'a> {
    prefix: &'a str,
    /// Lowercase text that the key contains below the prefix.
    name: String,
    sizes: RangeInclusive<u64>,
    /// Days in UTC as `YYYY-MM-DD`, which sort as text.
    days: RangeInclusive<&'a str>,
    /// The name and value of a tag. An empty one matches any.
    tag: Option<[&'a str; 2]>,
}

impl<'a> Filter<'a> {
    fn of(request: &'a PageRequest) -> Result<Self> {
        let size = |name, default| match request.parameter(name) {
            "" => Some(default),
            text => text.parse::<u64>().ok()?.checked_mul(1_u64.checked_shl(request.parameter("unit").parse().ok()?)?),
        };
        let day = |name, default| match request.parameter(name) {
            "" => Some(default),
            day => timestamp::parse_rfc_3339(&format!("{day}T00:00:00Z")).map(|_| day),
        };
        let sizes = size("size-min", 0).zip(size("size-max", u64::MAX)).filter(|(low, high)| low <= high);
        let sizes = sizes.ok_or_else(|| Failure::invalid("Enter sizes as whole numbers, the smaller one first."))?;
        let days = day("from", "").zip(day("until", "9999-12-31")).filter(|(first, last)| first <= last);
        let days = days.ok_or_else(|| Failure::invalid("Enter dates from 1970 on, the earlier one first."))?;
        Ok(Self {
            prefix: super::prefix(request),
            name: request.parameter("name").to_lowercase(),
            sizes: sizes.0..=sizes.1,
            days: days.0..=days.1,
            tag: Some(["tag", "value"].map(|name| request.parameter(name))).filter(|tag| *tag != ["", ""]),
        })
    }

    fn matches(&self, entry: &Entry) -> bool {
        let has_tag = |[name, value]: [&str; 2]| {
            let tags = Query::parse(&entry.tags).unwrap_or_default();
            tags.pairs().iter().any(|tag| (name.is_empty() || tag.0 == name) && (value.is_empty() || tag.1 == value))
        };
        let is_placeholder = entry.key.ends_with('/') && entry.size == 0;
        !is_placeholder
            && self.sizes.contains(&entry.size)
            && self.days.contains(&entry.modified.get(..10).unwrap_or_default())
            && entry.key.strip_prefix(self.prefix).is_some_and(|name| name.to_lowercase().contains(&self.name))
            && self.tag.is_none_or(has_tag)
    }
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let results = match Filter::of(request) {
        Ok(filter) => results(request, &filter).await?,
        Err(failure) => html! { p.notice.bad role="alert" { (failure.message) } },
    };
    Ok(bucket::page(request).render(html! {
        section.card {
            div { (bucket::crumbs(request.required("bucket")?, super::prefix(request))) h2.title { "Search" } }
            (fields(request))
        }
        section.card id="listing" aria-label="Results" { (results) }
    }))
}

async fn results(request: &PageRequest, filter: &Filter<'_>) -> Result<Html> {
    let clock = &request.console.env.clock;
    let deadline = clock.monotonic() + TIME_MAX;
    // A listing with tags costs about as much as a HEAD of each object.
    let (metadata, size) = if filter.tag.is_some() { ("true", "100") } else { ("", "1000") };
    let (mut found, mut examined, mut next) = (Vec::new(), 0, Some(request.parameter("after").to_owned()));
    for _ in 0..LISTINGS_MAX {
        let Some(after) = next.as_deref().filter(|_| found.len() <= ROWS_MAX && clock.monotonic() < deadline) else {
            break;
        };
        let prefix = ("prefix", request.parameter("prefix"));
        let page = [("list-type", "2"), prefix, ("start-after", after), ("metadata", metadata), ("max-keys", size)];
        let listing = Listing::keys(request, &page).await?;
        next = listing.last_key().filter(|_| listing.has_more);
        examined += listing.entries.len() as u64;
        found.extend(listing.entries.into_iter().filter(|entry| filter.matches(entry)));
    }
    let rows = entries::rows(request, &found);
    if rows.len() < found.len() {
        next = Some(found[rows.len() - 1].key.clone());
    }
    let empty = match (&next, request.parameter("after")) {
        (None, "") => "Nothing matched.".to_owned(),
        (None, _) => "Nothing else matched.".to_owned(),
        (Some(_), _) => format!("Nothing matched among these {}.", count(examined, "object")),
    };
    Ok(html! {
        (entries::table(request, &html! { th { "Name" } th.number { "Size" } th.date { "Modified" } }, &rows, &empty))
        @if filter.tag.is_some() { (hint("Only objects whose tags you may read can match.")) }
        .split {
            (hint(if next.is_some() { "The search is not finished." } else { "The search reached the last object." }))
            (labelled_pager(request, next.as_deref(), "Continue the search"))
        }
    })
}

fn fields(request: &PageRequest) -> Html {
    let value = |name| request.parameter(name);
    html! {
        form {
            (form::hidden(&super::scope(request)))
            .row {
                (form::input("Name contains", "name", value("name")))
                (form::input("Tag name", "tag", value("tag")))
                (form::input("Tag value", "value", value("value")))
            }
            .row {
                label { "Modified from (UTC)" input type="date" name="from" value=(value("from")); }
                label { "Modified until (UTC)" input type="date" name="until" value=(value("until")); }
                (form::number("Minimum size", "size-min", value("size-min")))
                (form::number("Maximum size", "size-max", value("size-max")))
                (form::select("Unit", "unit", value("unit"), &UNITS))
                button.primary { "Search" }
            }
        }
    }
}
