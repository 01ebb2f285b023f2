//! The page of one replication site, and the forms that add, change and remove a site.

use admin_wire::query::ReplicationScope;
use admin_wire::request;
use admin_wire::services::Replications;
use axum::response::Response;
use maud::{Html, html};
use s3_wire::extension::replication::{ChangeSite, ListSites};
use s3_wire::sites::{Limit, NewSite, SiteEntry, SiteOptions};

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::amount::Unit;
use crate::view::text::short;
use crate::view::{Page, Tone, card, form, hint, url};

pub(super) const NONE: &str = "There are no sites. To replicate a bucket, the root user first adds another \
                               Stonecrop cluster or S3 service as a site.";
const SENDS_IDENTITIES: &str =
    "All accounts, users, policies and access keys will be sent to the site, and the keys will be valid there.";
const KEEPS_IDENTITIES: &str =
    "The site keeps the identities that it has received. Access keys that you delete here stay valid there.";

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let name = request.required("name")?;
    let mut found = request.api().call("", ListSites { site: Some(name.to_owned()) }).await?;
    let SiteEntry { options, error, .. } = found.pop().ok_or_else(|| missing("site"))?;
    let settings = html! {
        (connection_fields(&options.url))
        (hint("Enter the site's keys again to save a change."))
        (option_fields(&options))
        (form::primary("save", "Save"))
    };
    Ok(Page::new(request, &format!("Site {name}")).tools(form::action(request, "delete", "Remove", &[])).render(
        html! {
            @if let Some(error) = &error { p.notice.bad { "The check of the site failed: " (short(error, 1000)) } }
            @else { p { (Tone::Good.badge("Reachable")) @if options.identities { " The site has all identities." } } }
            .narrow { (card("Settings", form::post(request, settings))) }
        },
    ))
}

pub(super) fn add_dialog(request: &PageRequest) -> Html {
    let defaults = SiteOptions {
        url: String::new(),
        region: "us-east-1".to_owned(),
        plain: false,
        identities: false,
        every_seconds: 10,
        hold_seconds: 30 * 86_400,
        limits: Vec::new(),
    };
    let fields = html! {
        (form::required("Site name (a-z, 0-9 and -)", "name", ""))
        (connection_fields(""))
        (hint("Use an access key of the other server. The secret key is stored encrypted."))
        details { summary { "More options" } .stack { (option_fields(&defaults)) } }
    };
    html! { @if request.permissions.root { (form::dialog(request, "add-site", ["Add a site", "Add"], fields)) } }
}

fn connection_fields(address: &str) -> Html {
    html! {
        label { "S3 address" input type="url" name="url" value=(address) placeholder="https://HOST:9000" required; }
        (form::required("Access key", "access-key", ""))
        (form::secret_key())
    }
}

fn option_fields(options: &SiteOptions) -> Html {
    let time = |minute: u16| format!("{:02}:{:02}", minute / 60, minute % 60);
    html! {
        (form::input("Region", "region", &options.region))
        (form::number("Seconds between rounds", "every", &options.every_seconds.to_string()))
        (Unit::HOUR.field("Hours to keep the snapshot of the last round", "hold", Some(options.hold_seconds)))
        @for limit in options.limits.iter().map(Some).chain([None]) {
            @let hours = limit.and_then(|it| it.minutes).map(|(from, until)| format!("{}-{}", time(from), time(until)));
            .row {
                (Unit::MIB.field("Limit in MiB/s", "rate", limit.map(|limit| limit.rate)))
                (form::input("Hours in UTC", "hours", &hours.unwrap_or_default()))
            }
        }
        (hint("A limit with hours, such as 22:00-06:00, overrides one without. Clear a row to remove its limit."))
        (form::checkbox("Also replicate users, policies and access keys", "identities", options.identities))
        (form::checkbox("Treat it as plain S3, which receives only current objects", "plain", options.plain))
    }
}

pub(super) async fn add(request: &PageRequest) -> Result<Response> {
    let (name, known) = (request.required("name")?, configured(request).await?);
    if known.sites.iter().any(|site| site.name == name) {
        return Err(Failure::invalid(format!("The site {name} already exists. Open it to change its settings.")));
    }
    save(request).await
}

pub(super) async fn save(request: &PageRequest) -> Result<Response> {
    let (new, known) = (read(request)?, configured(request).await?);
    if new.options.identities != known.sites.iter().any(|site| site.name == new.name && site.identities) {
        let effect = if new.options.identities { SENDS_IDENTITIES } else { KEEPS_IDENTITIES };
        request.confirm(format!("{effect} Save the site?"))?;
    }
    let SiteEntry { name, options, error, .. } = request.api().service().save_site(&new).await?;
    let kind = if options.plain { " It is a plain S3 service, which receives only current objects." } else { "" };
    let notice = format!("The site {name} was saved.{kind}");
    // The site's page shows the error.
    if error.is_some() { request.done_at(&url("site", &[("name", &name)]), notice) } else { request.done(notice) }
}

pub(super) async fn delete(request: &PageRequest) -> Result<Response> {
    let (name, known) = (request.required("name")?, configured(request).await?);
    if let Some(link) = known.links.iter().find(|link| link.site == name) {
        return Err(Failure::invalid(format!(
            "The bucket {} is replicated to this site. Stop that first.",
            link.bucket
        )));
    }
    request.confirm(format!(
        "Remove the site {name}? It keeps its buckets and any replicated identities, including their access keys."
    ))?;
    request.api().call("", ChangeSite { removed: Some(name.to_owned()) }).await?;
    request.done_at(&url("replication", &[]), format!("The site {name} was removed."))
}

/// Lists the sites and the links. It omits the replicas, whose cost grows with the number of buckets.
pub(super) async fn configured(request: &PageRequest) -> Result<Replications> {
    request.api().admin(request::list_replications(&ReplicationScope { replicas: Some(false) })).await
}

fn read(request: &PageRequest) -> Result<NewSite> {
    let text = |name| request.required(name).map(str::to_owned);
    let rows = request.fields("rate").zip(request.fields("hours").map(str::trim)).filter(|row| *row != ("", ""));
    let options = SiteOptions {
        url: text("url")?,
        region: text("region")?,
        plain: request.form.has("plain"),
        identities: request.form.has("identities"),
        every_seconds: request.number("every")?.unwrap_or(0),
        hold_seconds: Unit::HOUR.read(request.field("hold"))?,
        limits: rows.map(|(rate, hours)| read_limit(rate, hours)).collect::<Result<_>>()?,
    };
    Ok(NewSite { name: text("name")?, access_key: text("access-key")?, secret_key: text(form::SECRET_KEY)?, options })
}

fn read_limit(rate: &str, hours: &str) -> Result<Limit> {
    let minute = |time: &str| {
        let (hour, minute) = time.trim().split_once(':')?;
        let (hour, minute) = (hour.parse::<u16>().ok()?, minute.parse::<u16>().ok()?);
        (hour <= 24 && minute < 60).then(|| hour * 60 + minute)
    };
    let minutes = hours.split_once('-').and_then(|(from, until)| minute(from).zip(minute(until)));
    if minutes.is_none() && !hours.is_empty() {
        return Err(Failure::invalid("The hours of a limit must have the form 22:00-06:00."));
    }
    Ok(Limit { rate: Unit::MIB.read(rate)?, minutes })
}
