//! Renames, moves and copies the selected objects and folders. Decision 0024 has the rules that prevent data loss.

use std::time::Duration;

use axum::response::Response;
use futures_util::FutureExt;
use http::{Method, StatusCode};
use maud::{Html, html};
use s3_wire::uri::{encode, encode_path};
use s3_wire::{is_valid_bucket_name, timestamp};

use super::bulk::{Bulk, Outcome};
use super::selection::{Item, Selection};
use crate::api::Xml;
use crate::api::listing::Kind;
use crate::failure::{Failure, Result, optional, permitted};
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::pages::object::{Head, metadata};
use crate::view::text::short;
use crate::view::{card, form, hint};

/// A copy may have to read and write its bytes, and the store runs only a few such copies at once.
const BATCH_SIZE: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Move,
    Copy,
    CopyOverExisting,
}

/// The replacement of one prefix by another, in the same or another bucket.
struct Transfer<'a> {
    request: &'a PageRequest,
    mode: Mode,
    source_bucket: &'a str,
    source_prefix: &'a str,
    target_bucket: &'a str,
    target_prefix: String,
}

/// Asks for the new name, and renames the entry once the form has it.
pub(crate) async fn rename(request: &PageRequest) -> Result<Response> {
    let (bucket, selection) = (request.required("bucket")?, Selection::of(request)?);
    let [Item { key, is_folder }] = &selection.0[..] else {
        return Err(Failure::invalid("Select exactly one object or folder to rename."));
    };
    let path = key.strip_suffix('/').unwrap_or(key);
    let parent = super::parent(path);
    if !request.form.has("name") {
        return Ok(ask(request, &selection, "Rename", form::required("New name", "name", &path[parent.len()..])));
    }
    let name = request.required("name")?.trim_end_matches('/');
    if name.contains('/') || matches!(name, "" | "." | "..") {
        return Err(Failure::invalid("Enter a name without a path. Use Move to change the folder."));
    }
    let target_prefix = format!("{parent}{name}{}", if *is_folder { "/" } else { "" });
    let transfer = Transfer {
        request,
        mode: Mode::Move,
        source_bucket: bucket,
        source_prefix: key,
        target_bucket: bucket,
        target_prefix,
    };
    transfer.run(&selection, "Renamed").await
}

/// Asks for the destination, and moves or copies the selection once the form has it.
pub(crate) async fn relocate(request: &PageRequest) -> Result<Response> {
    let selection = Selection::of(request)?;
    let (mode, label, verb) = match request.field("do") {
        "move" => (Mode::Move, "Move", "Moved"),
        _ if request.form.has("overwrite") => (Mode::CopyOverExisting, "Copy", "Copied"),
        _ => (Mode::Copy, "Copy", "Copied"),
    };
    if !request.form.has("target-bucket") {
        return Ok(ask(request, &selection, label, destination_fields(request, mode).await?));
    }
    let source_prefix = super::prefix(request);
    let target_prefix = match request.form.get("target-folder").unwrap_or_default() {
        // A text field drops line breaks.
        same if same == source_prefix.replace(['\r', '\n'], "") => source_prefix.to_owned(),
        typed => folder_prefix(typed)?,
    };
    let (source_bucket, target_bucket) = (request.required("bucket")?, request.required("target-bucket")?);
    if !is_valid_bucket_name(target_bucket) {
        return Err(Failure::invalid("Enter only the name of the destination bucket. The folder has its own field."));
    }
    Transfer { request, mode, source_bucket, source_prefix, target_bucket, target_prefix }.run(&selection, verb).await
}

/// Converts a typed folder such as `/a/b` to its prefix `a/b/`.
fn folder_prefix(typed: &str) -> Result<String> {
    let names = typed.trim().split('/').filter(|name| !name.is_empty());
    if names.clone().any(|name| matches!(name, "." | "..")) {
        return Err(Failure::invalid("Enter the folder's whole path, without “.” or “..”."));
    }
    Ok(names.flat_map(|name| [name, "/"]).collect())
}

async fn destination_fields(request: &PageRequest, mode: Mode) -> Result<Html> {
    let list = request.api().bucket(Method::GET, "").with(&[("max-buckets", "100")]);
    let buckets = permitted(list.xml("ListAllMyBucketsResult").await)?;
    let names = buckets.as_ref().map(|all| all.texts("Buckets/Bucket/Name")).unwrap_or_default();
    let own = bucket::snapshot_of(request).map_or(request.parameter("bucket"), |(bucket, _)| bucket);
    Ok(html! {
        (form::suggesting("Destination bucket", "target-bucket", own, &names))
        (form::input("Destination folder (empty for the top level)", "target-folder", super::prefix(request)))
        @if mode == Mode::Move {
            (hint("An object stays here if its name exists at the destination. Older versions are not moved."))
        } @else {
            (form::checkbox("Overwrite objects that exist at the destination", "overwrite", false))
        }
    })
}

fn ask(request: &PageRequest, selection: &Selection, label: &str, fields: Html) -> Response {
    let content = html! {
        @if let [item] = &selection.0[..] { p { (short(&item.key, 200)) } }
        (selection.fields())
        (fields)
        .tools { a.button href=(request.here()) { "Cancel" } (form::primary(request.field("do"), label)) }
    };
    let title = format!("{label} {}", selection.describe());
    bucket::page(request).render(html! { .narrow { (card(&title, form::post(request, content))) } })
}

impl Transfer<'_> {
    async fn run(&self, selection: &Selection, verb: &'static str) -> Result<Response> {
        if self.mode == Mode::Move && bucket::snapshot_of(self.request).is_some() {
            return Err(Failure::invalid("A snapshot is read-only. Copy its objects instead."));
        }
        if self.source_bucket == self.target_bucket && self.overlaps(selection) {
            return Err(Failure::invalid("The destination overlaps the selection. Choose another name or folder."));
        }
        if self.mode == Mode::CopyOverExisting {
            self.request.confirm(format!(
                "Overwrite objects of the same name in {}/{}? This can be undone only if versioning is enabled there.",
                self.target_bucket, self.target_prefix
            ))?;
        }
        self.confirm_if_suspended(self.target_bucket).await?;
        if self.mode == Mode::Move && self.source_bucket != self.target_bucket {
            self.confirm_if_suspended(self.source_bucket).await?;
        }
        let change = &|key| self.transfer(key).boxed();
        let empties_folders = self.mode == Mode::Move;
        Bulk { verb, kind: Kind::Object, batch_size: BATCH_SIZE, empties_folders, change }
            .run(self.request, selection)
            .await
    }

    /// While versioning is suspended, a write or deletion replaces the null version of its key, also a noncurrent one.
    async fn confirm_if_suspended(&self, bucket: &str) -> Result<()> {
        let call = self.request.api().bucket(Method::GET, bucket).flag("versioning");
        let state = match permitted(call.xml("VersioningConfiguration").await)? {
            Some(versioning) if versioning.at("Status") != "Suspended" => return Ok(()),
            Some(_) => "is",
            None => "may be",
        };
        self.request.confirm(format!(
            "Versioning {state} suspended in {bucket}. In such a bucket, the old and the new names permanently lose \
             any older version that was written while versioning was off. Continue?"
        ))
    }

    /// The condition of a deletion has whole seconds. After this wait, it detects every write that the copy has missed.
    async fn wait_out_second(&self, head: &Head) {
        let clock = &self.request.console.env.clock;
        if timestamp::parse_http_date(head.get("last-modified")).is_some_and(|time| clock.now().0 < time.0 + 2000) {
            clock.sleep(Duration::from_secs(1)).await;
        }
    }

    fn target_key(&self, key: &str) -> String {
        format!("{}{}", self.target_prefix, key.strip_prefix(self.source_prefix).unwrap_or(key))
    }

    /// Returns whether a key could be both a source and a target.
    fn overlaps(&self, Selection(items): &Selection) -> bool {
        let mut targets = items.iter().map(|item| Item { key: self.target_key(&item.key), ..*item });
        targets.any(|target| items.iter().any(|source| source.contains(&target.key) || target.contains(&source.key)))
    }

    async fn transfer(&self, key: String) -> Result<Outcome> {
        let target_key = self.target_key(&key);
        // The object that has the folder's own name has no name at the top level. An empty key would mean the bucket.
        if target_key.is_empty() {
            return Err(Failure::invalid("The object has no name. Rename it first."));
        }
        let api = self.request.api();
        let put = || {
            let put = api.object(Method::PUT, self.target_bucket, &target_key);
            if self.mode == Mode::CopyOverExisting { put } else { put.header("if-none-match", "*") }
        };
        let source = format!("/{}/{}", encode(self.source_bucket), encode_path(&key));
        if self.mode == Mode::Move && self.source_bucket == self.target_bucket {
            match put().flag("renameObject").header("x-amz-rename-source", &source).run().await {
                // Only a copy can apply the bucket's default encryption.
                Err(failure) if failure.code == "EncryptionTypeMismatch" => {}
                renamed => return outcome(renamed),
            }
        }
        let Some(head) = self.head(&key).await? else { return Ok(Outcome::Unchanged) };
        if self.mode == Mode::Move {
            self.wait_out_second(&head).await;
        }
        let copy = head.keep(&metadata::OF_EVERY_COPY, put()).header("x-amz-copy-source", &source);
        match outcome(copy.header("x-amz-copy-source-if-match", head.get("etag")).xml("CopyObjectResult").await)? {
            Outcome::Changed if self.mode == Mode::Move => self.delete_source(&key, &head).await,
            // Both conditions fail with the same error code.
            Outcome::Skipped if self.head(&key).await?.is_some_and(|now| now.get("etag") != head.get("etag")) => {
                Err(Failure::new(StatusCode::CONFLICT, "The object changed meanwhile. Try again."))
            }
            outcome => Ok(outcome),
        }
    }

    async fn head(&self, key: &str) -> Result<Option<Head>> {
        match Head::read(self.request.api().object(Method::HEAD, self.source_bucket, key)).await {
            // A response to HEAD has no error document.
            Err(failure) if failure.status == StatusCode::BAD_REQUEST => {
                Err(Failure::invalid("The object cannot be read. It may be encrypted with a customer key (SSE-C)."))
            }
            head => optional(head),
        }
    }

    async fn delete_source(&self, key: &str, copied: &Head) -> Result<Outcome> {
        let call = self.request.api().object(Method::DELETE, self.source_bucket, key);
        let call = call.header("if-match", copied.get("etag"));
        call.header("x-amz-if-match-last-modified-time", copied.get("last-modified")).run().await.map_err(
            |failure| Failure {
                message: format!("The object was copied, but not deleted here. {}", failure.message),
                ..failure
            },
        )?;
        Ok(Outcome::Changed)
    }
}

fn outcome<T>(result: Result<T>) -> Result<Outcome> {
    let Err(failure) = result else { return Ok(Outcome::Changed) };
    match failure.code.as_str() {
        "PreconditionFailed" => Ok(Outcome::Skipped),
        "NoSuchKey" => Ok(Outcome::Unchanged),
        "EntityTooLarge" => Err(Failure::invalid("The object is larger than 5 GiB. Use `stonecrop cp` or `mv`.")),
        _ => Err(failure),
    }
}
