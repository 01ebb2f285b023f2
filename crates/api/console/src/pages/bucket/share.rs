//! Shares a folder with anonymous users, through the policy statements of `stonecrop public`.
//!
//! Browsers cannot display an S3 listing, so a share can include a *download page*: an object in the folder whose
//! script lists the folder. The state of a share is verified with anonymous requests.

use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Html, html};
use s3_client::configuration::anonymous::{self, Openness};
use s3_client::configuration::exposure;
use s3_client::{hex_md5, shell_word};
use s3_wire::uri::{encode, encode_path};
use serde_json::Value;

use crate::api::{Api, Xml};
use crate::failure::{Failure, Result, optional, permitted};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, fitting};
use crate::view::text::short;
use crate::view::{Tone, card, form, hint, snippet, url};

const PAGE: &str = include_str!("../../../assets/shared-folder.html");
const PAGE_NAME: &str = "_shared.html";
/// The metadata that distinguishes a download page from a user's object with the same name.
const PAGE_MARK: &str = "x-amz-meta-stonecrop-download-page";
/// The number of objects whose anonymous download is tested.
const SAMPLE_SIZE: &str = "5";

/// The folder that the request names, with the policy of its bucket.
struct Folder<'a> {
    request: &'a PageRequest,
    bucket: &'a str,
    prefix: &'a str,
    policy: Value,
    /// The MD5 of the stored policy.
    digest: String,
}

impl<'a> Folder<'a> {
    async fn read(request: &'a PageRequest) -> Result<Self> {
        if super::snapshot_of(request).is_some() {
            return Err(Failure::invalid("A snapshot cannot be shared. Fork it, and share the folder of the fork."));
        }
        let document = optional(request.bucket(Method::GET, "policy")?.run().await)?;
        let policy = anonymous::parse(document.as_deref()).ok_or_else(Failure::unreadable)?;
        let digest = hex_md5(document.as_deref().unwrap_or_default());
        Ok(Self { request, bucket: request.required("bucket")?, prefix: request.parameter("prefix"), policy, digest })
    }

    fn in_words(&self) -> String {
        match self.prefix {
            "" => format!("the whole bucket {}", self.bucket),
            prefix => format!("the folder “{prefix}”"),
        }
    }

    fn anonymous(&self) -> Api<'a> {
        Api { request: self.request, keys: None }
    }

    async fn is_listable(&self) -> Result<bool> {
        let call = self.anonymous().bucket(Method::GET, self.bucket);
        Ok(permitted(call.with(&[("prefix", self.prefix), ("max-keys", "1")]).run().await)?.is_some())
    }

    /// Returns a key among the first of a listable folder that anonymous users are not allowed to download.
    async fn refused_key(&self) -> Result<Option<String>> {
        let (api, sample) =
            (self.anonymous(), [("prefix", self.prefix), ("max-keys", SAMPLE_SIZE), ("encoding-type", "url")]);
        let listing = api.bucket(Method::GET, self.bucket).with(&sample).xml("ListBucketResult").await?;
        for key in listing.texts("Contents/Key") {
            let key = s3_wire::uri::decode_form(key)?;
            let head = api.object(Method::HEAD, self.bucket, &key).run().await;
            if head.is_err_and(|failure| failure.status == StatusCode::FORBIDDEN) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    async fn is_exposed(&self) -> Result<bool> {
        Ok(exposure::find_grant(&self.policy, self.bucket, self.prefix).is_some() || self.is_listable().await?)
    }

    fn page_key(&self) -> String {
        format!("{}{PAGE_NAME}", self.prefix)
    }

    /// Returns whether the download page exists and `api` can read it.
    async fn has_page(&self, api: Api<'_>) -> bool {
        let head = api.object(Method::HEAD, self.bucket, &self.page_key()).send().await;
        head.is_ok_and(|head| head.headers().contains_key(PAGE_MARK))
    }

    async fn add_page(&self) -> Result<()> {
        let api = self.request.api();
        let call = api.object(Method::PUT, self.bucket, &self.page_key());
        // An existing page is replaced, because it may have been copied from another folder.
        let call = if self.has_page(api).await { call } else { call.header("if-none-match", "*") };
        let call = call.header("content-type", "text/html; charset=utf-8").header(PAGE_MARK, "1");
        let page = PAGE.replace("{prefix}", &encode(self.prefix).to_string());
        call.body(page).run().await.map_err(|failure| {
            let is_taken = failure.code == "PreconditionFailed";
            let reason = if is_taken { "Another object has this name." } else { &failure.message };
            Failure::invalid(format!("The download page {PAGE_NAME} cannot be added. {reason}"))
        })?;
        if self.has_page(self.anonymous()).await {
            return Ok(());
        }
        self.remove_page().await?;
        Err(Failure::invalid("A Deny in the bucket policy prevents anonymous downloads."))
    }

    async fn remove_page(&self) -> Result<()> {
        if self.has_page(self.request.api()).await {
            self.request.api().object(Method::DELETE, self.bucket, &self.page_key()).run().await?;
        }
        Ok(())
    }
}

const BLOCKED: &str = "Check “Block public access” and the bucket policy on the Access tab.";

async fn write_policy(request: &PageRequest, policy: &Value, replaced: &str) -> Result<()> {
    let call = match anonymous::statements(policy).count() {
        0 => request.bucket(Method::DELETE, "policy")?,
        _ => request.bucket(Method::PUT, "policy")?.body(policy.to_string()),
    };
    call.replacing(replaced).run().await.map(drop)
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let folder = Folder::read(request).await?;
    let opened = anonymous::opened(&folder.policy);
    let content = match opened.iter().find(|(prefix, _)| prefix == folder.prefix) {
        Some((_, actions)) => shared(&folder, actions).await?,
        None => unshared(&folder).await?,
    };
    let has_others = opened.iter().any(|(prefix, _)| prefix != folder.prefix);
    Ok(super::page(request).render(html! {
        (super::crumbs(folder.bucket, folder.prefix))
        (content)
        @if has_others { (list(folder.bucket, &folder.policy)) }
    }))
}

/// Renders links to the shared folders of a bucket, if it has any.
pub(super) fn list(bucket: &str, policy: &Value) -> Html {
    let opened = anonymous::opened(policy);
    let links = opened.iter().map(|(prefix, _)| {
        let name = if prefix.is_empty() { "The whole bucket" } else { prefix };
        html! { li { a href=(url("share-folder", &[("bucket", bucket), ("prefix", prefix)])) { (short(name, 200)) } } }
    });
    let links = fitting(links, ROWS_SIZE_MAX / 6);
    let content = html! {
        ul { @for link in &links { (link) } }
        @if links.len() < opened.len() { p { "Folders not shown: " (opened.len() - links.len()) } }
    };
    html! { @if !links.is_empty() { (card("Shared folders", content)) } }
}

async fn unshared(folder: &Folder<'_>) -> Result<Html> {
    let (request, is_exposed) = (folder.request, folder.is_exposed().await?);
    let fields = html! {
        (form::checkbox(&format!("Add a download page for browsers to the folder, as {PAGE_NAME}"), "page", true))
        (form::primary("share", "Share publicly"))
    };
    Ok(html! {
        section.card {
            h2 { "Share " (short(&folder.in_words(), 300)) }
            @if is_exposed {
                p.notice.fair {
                    "Another share, policy statement or ACL gives anonymous users access to all or part of it. See "
                    a href=(url("access", &[("bucket", folder.bucket)])) { "the bucket's access settings" } "."
                }
            }
            p {
                "Sharing lets anyone who knows or guesses its name list and download its objects without logging in. "
                "This includes subfolders and future objects, until you stop sharing. SSE-KMS objects stay private."
            }
            @if request.may_submit("share") { (form::post(request, fields)) }
            (hint("For confidential data, share single objects with URLs that expire, or create a user instead."))
        }
    })
}

async fn shared(folder: &Folder<'_>, actions: &[&str]) -> Result<Html> {
    let Folder { request, bucket, prefix, .. } = *folder;
    let (is_listable, has_page) = (folder.is_listable().await?, folder.has_page(folder.anonymous()).await);
    let refused = if is_listable { folder.refused_key().await? } else { None };
    let endpoint = request.s3_url().trim_end_matches('/').to_owned();
    let is_local = ["//127.", "//localhost", "//[::1]"].iter().any(|host| endpoint.contains(host));
    let source = shell_word(&format!("s3://{bucket}/{prefix}"));
    let command = format!(
        "aws s3 sync {source} . --exclude {PAGE_NAME} --no-sign-request --endpoint-url {}",
        shell_word(&endpoint)
    );
    Ok(html! {
        section.card {
            .split {
                .tools { h2 { "Sharing " (short(&folder.in_words(), 300)) } (Tone::Fair.badge("Public")) }
                .tools {
                    @if is_listable && !has_page { (form::action(request, "add-page", "Add download page", &[])) }
                    (form::action(request, "stop", "Stop sharing", &[]))
                }
            }
            @if actions != ["s3:GetObject"] {
                p.notice.fair { "The policy allows anyone these actions: " (short(&actions.join(", "), 300)) "." }
            }
            @if let Some(key) = &refused {
                p.notice.fair { "Anonymous users can list it, but cannot download “" (short(key, 200)) "”. " (BLOCKED) }
            }
            @else if is_listable { p { "Anyone can list and download its objects without logging in." } }
            @else { p.notice.fair { "Anonymous users cannot list it. " (BLOCKED) } }
            @if is_local {
                (hint("These addresses work only on this machine. Set --public-url to one that others reach."))
            }
        }
        @if is_listable && has_page {
            (snippet("Link to send", &format!("{endpoint}/{bucket}/{}", encode_path(&folder.page_key()))))
        }
        @if is_listable { (snippet("Download everything", &command)) }
        (snippet("Address of one object", &format!("{endpoint}/{bucket}/{}NAME", encode_path(prefix))))
    })
}

pub(crate) async fn start(request: &PageRequest) -> Result<Response> {
    let folder = Folder::read(request).await?;
    if !folder.prefix.is_empty() && !folder.prefix.ends_with('/') {
        return Err(Failure::invalid("The name of a folder must end with a slash."));
    }
    if request.form.has("page") && folder.prefix.split('/').any(|name| matches!(name, "." | "..")) {
        return Err(Failure::invalid("Browsers cannot open a download page in a folder that is named . or .."));
    }
    request.confirm(format!("Let anyone who can reach the server list and download {}?", folder.in_words()))?;
    let mut policy = folder.policy.clone();
    anonymous::change(&mut policy, folder.bucket, folder.prefix, Openness::ReadOnly);
    if permitted(write_policy(request, &policy, &folder.digest).await)?.is_none() {
        return Err(Failure::invalid(format!("Nothing was shared. You may not set a public policy. {BLOCKED}")));
    }
    let completed = async {
        if !folder.is_listable().await? {
            return Err(Failure::invalid(format!("Anonymous requests are refused. {BLOCKED}")));
        }
        if request.form.has("page") { folder.add_page().await } else { Ok(()) }
    };
    if let Err(Failure { message, .. }) = completed.await {
        let is_undone = write_policy(request, &folder.policy, &hex_md5(policy.to_string().as_bytes())).await.is_ok();
        let state = if is_undone { "Nothing was shared." } else { "The folder is now public in the bucket policy." };
        return Err(Failure::invalid(format!("{state} {message}")));
    }
    request.done("The folder is shared.")
}

pub(crate) async fn add_page(request: &PageRequest) -> Result<Response> {
    Folder::read(request).await?.add_page().await?;
    request.done("The download page was added.")
}

pub(crate) async fn stop(request: &PageRequest) -> Result<Response> {
    let mut folder = Folder::read(request).await?;
    anonymous::change(&mut folder.policy, folder.bucket, folder.prefix, Openness::Private);
    write_policy(request, &folder.policy, &folder.digest).await?;
    let left = folder.remove_page().await.err().map(|it| format!(" {PAGE_NAME} was not deleted: {}", it.message));
    let state = if folder.is_exposed().await? {
        "This share was removed, but other access remains."
    } else {
        "Sharing has ended."
    };
    request.done(format!("{state}{}", left.unwrap_or_default()))
}
