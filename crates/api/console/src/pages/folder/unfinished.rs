//! The multipart uploads below a folder that are neither completed nor aborted.

use axum::response::Response;
use http::Method;
use maud::html;
use s3_wire::uri::{decode, encode};

use crate::api::Xml;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::{cut, date, short};
use crate::view::{form, hint};

const COLUMNS: [Column; 3] = [Column::Text("Name"), Column::Text("Started"), Column::Controls("Actions")];

/// The parameter `after` has an upload ID, a space and a key.
pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let [(_, name), prefix] = super::scope(request);
    let (id, key) = request.parameter("after").split_once(' ').unwrap_or_default();
    let page = [prefix, ("key-marker", key), ("upload-id-marker", id), ("max-uploads", "50"), ("encoding-type", "url")];
    let page = request.bucket(Method::GET, "uploads")?.with(&page).xml("ListMultipartUploadsResult").await?;
    let (mut rows, mut markers) = (Vec::new(), Vec::new());
    for upload in page.all("Upload") {
        let (id, key) = (upload.at("UploadId"), s3_wire::uri::decode_form(upload.at("Key"))?);
        markers.push(format!("{id} {key}"));
        rows.push(html! {
            td { (short(&key, 200)) }
            td.date { (date(upload.at("Initiated"))) }
            td { (form::action(request, "delete", "Discard", &[("object", &encode(&key).to_string()), ("upload", id)])) }
        });
    }
    let rows = fitting(rows, ROWS_SIZE_MAX);
    let has_more = rows.len() < markers.len() || page.at("IsTruncated") == "true";
    Ok(bucket::page(request).render(html! {
        section.card {
            div { (bucket::crumbs(name, prefix.1)) h2.title { "Unfinished uploads" } }
            (hint("Their parts take space until they are completed or discarded. Some may still be running. \
                   The Objects tab offers to resume those that this browser started."))
            (table(&COLUMNS, &rows, "There are no unfinished uploads."))
            (pager(request, markers[..rows.len()].last().filter(|_| has_more).map(String::as_str)))
        }
    }))
}

pub(crate) async fn discard(request: &PageRequest) -> Result<Response> {
    let (key, id) = (decode(request.required("object")?)?, request.required("upload")?);
    request.confirm(format!("Discard the uploaded parts of “{}”? A running upload then fails.", cut(&key, 200)))?;
    request.api().object(Method::DELETE, request.required("bucket")?, &key).with(&[("uploadId", id)]).run().await?;
    request.done("The upload was discarded.")
}
