//! The bucket list, and the creation and deletion of buckets.

use admin_wire::buckets::{Buckets, IncompleteUploads, ListedBucket};
use admin_wire::query::BucketSelection;
use admin_wire::request;
use axum::response::Response;
use http::Method;
use iam::Action;
use maud::{Html, html};
use s3_client::{count, number, size};
use s3_wire::xml::Element;

use super::{AT, settings, time};
use crate::api::Xml;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::{Column, pager, table};
use crate::view::text::date;
use crate::view::{Icon, Page, form, hint, url};

const PAGE_SIZE: usize = 50;
const NONE: &str = "No buckets.";

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let buckets = table_of(request, PAGE_SIZE).await?;
    let content = html! { section.card { (form::search(request, "Search by prefix", &[])) (buckets) } };
    Ok(Page::new(request, "Buckets").tools(creator(request)).render(content))
}

/// Renders a page of at most `limit` buckets. Sizes come from the admin API, so only operators see them.
pub(crate) async fn table_of(request: &PageRequest, limit: usize) -> Result<Html> {
    if request.may(Action::AdminDataUsageInfo) {
        with_usage(request, limit).await
    } else {
        with_names(request, limit).await
    }
}

async fn with_usage(request: &PageRequest, limit: usize) -> Result<Html> {
    let prefix = request.parameter("search").to_owned();
    let page = BucketSelection { prefix, after: request.given("after"), limit: Some(limit + 1) };
    let Buckets { buckets } = request.api().admin(request::list_buckets(&page)).await?;
    let last = (limit < buckets.len()).then(|| buckets[limit - 1].bucket.as_str());
    let columns = [
        Column::Text("Name"),
        Column::Number("Size"),
        Column::Number("Objects"),
        Column::Text("Access"),
        Column::Extra("Quota"),
    ];
    let rows: Vec<_> = buckets.iter().take(limit).map(row).collect();
    Ok(html! { (table(&columns, &rows, NONE)) (pager(request, last)) })
}

/// Describes incomplete uploads, such as `40.0 MiB in 1 incomplete upload`. Returns `None` if there are none.
pub(crate) fn uploads_text(uploads: Option<IncompleteUploads>) -> Option<String> {
    let uploads = uploads.filter(|uploads| 0 < uploads.count)?;
    Some(format!("{} in {}", size(uploads.bytes), count(uploads.count, "incomplete upload")))
}

fn row(
    ListedBucket { bucket, usage, quota, public, public_acls, fork, incomplete_uploads, .. }: &ListedBucket,
) -> Html {
    let limit = |used: u64, most: u64, text: String| {
        html! {
            .quota { progress value=(used) max=(most.max(1)) aria-label="Quota used" {} (text) }
        }
    };
    html! {
        td { (link(bucket)) @if *fork { small { "Fork" } } }
        td.number {
            (size(usage.bytes))
            @if 1024 <= usage.bytes { small.extra { (count(usage.bytes, "byte")) } }
            @if let Some(uploads) = uploads_text(*incomplete_uploads) { small.extra { "and " (uploads) } }
        }
        td.number { (number(usage.objects)) }
        td { (super::openness(*public, *public_acls)) }
        td.extra {
            @if let Some(most) = quota.bytes { (limit(usage.bytes, most, size(most))) }
            @if let Some(most) = quota.objects { (limit(usage.objects, most, count(most, "object"))) }
            @if quota.bytes.or(quota.objects).is_none() { "None" }
        }
    }
}

fn link(bucket: &str) -> Html {
    html! { a.entry href=(url("objects", &[("bucket", bucket)])) { (Icon::BUCKET) (bucket) } }
}

async fn with_names(request: &PageRequest, limit: usize) -> Result<Html> {
    let limit = limit.to_string();
    let page = [
        ("prefix", request.parameter("search")),
        ("continuation-token", request.parameter("after")),
        ("max-buckets", &limit),
    ];
    let listed = request.api().bucket(Method::GET, "").with(&page).xml("ListAllMyBucketsResult").await;
    let Some(listed) = permitted(listed)? else {
        return Ok(html! {
            (request.folder_links().await?)
            (hint("You do not have permission to list all buckets. Open a bucket by name."))
            form.row action="/console/objects" {
                (form::required("Bucket to open", "bucket", ""))
                (form::input("Folder, such as home/ann/", "prefix", ""))
                button { "Open" }
            }
        });
    };
    let row = |bucket: &Element| {
        html! { td { (link(bucket.at("Name"))) } td { (date(bucket.at("CreationDate"))) } }
    };
    let rows: Vec<_> = listed.all("Buckets/Bucket").into_iter().map(row).collect();
    let columns = [Column::Text("Name"), Column::Text("Created")];
    Ok(html! { (table(&columns, &rows, NONE)) (pager(request, Some(listed.at("ContinuationToken")))) })
}

pub(crate) fn creator(request: &PageRequest) -> Html {
    let fields = html! {
        (form::required("Bucket name", "bucket", ""))
        (hint("3 to 63 lowercase letters, digits, dots and hyphens."))
        (form::checkbox("Enable versioning, so that deletions can be undone", "versioning", false))
        (form::checkbox("Enable object lock (also enables versioning)", "lock", false))
    };
    form::dialog(request, "create", ["New bucket", "Create"], fields)
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    // Check first whether the bucket exists. CreateBucket may succeed for an existing bucket of the same owner, whose
    // versioning would then be changed.
    if request.api().bucket(Method::HEAD, bucket).run().await.is_ok() {
        return Err(Failure::invalid("A bucket with this name already exists."));
    }
    let call = request.api().bucket(Method::PUT, bucket);
    if request.form.has("lock") { call.header("x-amz-bucket-object-lock-enabled", "true") } else { call }.run().await?;
    if request.form.has("versioning") {
        settings::VERSIONING.set(request, "Enabled").await?;
    }
    request.done_at(&url("objects", &[("bucket", bucket)]), format!("The bucket {bucket} was created."))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let warning = bucket.rsplit_once(AT).map_or("", |(_, snapshot)| time::deletion_warning(snapshot));
    request.confirm(format!("{warning}Delete the bucket {bucket} and its settings?"))?;
    request.api().bucket(Method::DELETE, bucket).run().await?;
    request.done_at("/console/buckets", format!("The bucket {bucket} was deleted."))
}
