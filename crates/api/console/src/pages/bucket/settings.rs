//! Bucket settings that consist of a few fields. The others are in `rules` and `document`.

use admin_wire::buckets::{BucketQuota, NewQuota};
use admin_wire::classes::Classes;
use admin_wire::request;
use axum::response::Response;
use http::Method;
use iam::Action;
use maud::{Html, html};
use s3_client::{count, size};
use s3_wire::xml::{Element, Writer};

use super::{document, rules};
use crate::api::{Parameters, Xml};
use crate::failure::{Failure, Result, optional};
use crate::page_request::PageRequest;
use crate::pages::folder::emptying;
use crate::pages::object::lock::MODES;
use crate::pages::{missing, tags};
use crate::view::{self, form, hint};

/// A bucket setting with a fixed set of values.
pub(crate) struct Choice {
    title: &'static str,
    label: &'static str,
    subresource: &'static str,
    /// The permission to change the setting.
    action: Action,
    /// The path of XML elements from the document root to the setting's value.
    path: &'static [&'static str],
    /// The possible values of the setting, with their labels. The first is the default.
    options: Parameters<'static>,
}

pub(crate) const VERSIONING: Choice = Choice {
    title: "Versioning",
    label: "Keep overwritten and deleted objects as versions",
    subresource: "versioning",
    action: Action::PutBucketVersioning,
    path: &["VersioningConfiguration", "Status"],
    options: &[("Suspended", "Off"), ("Enabled", "On")],
};
pub(super) const OWNERSHIP: Choice = Choice {
    title: "Object ownership",
    label: "New objects belong to",
    subresource: "ownershipControls",
    action: Action::PutBucketOwnershipControls,
    path: &["OwnershipControls", "Rule", "ObjectOwnership"],
    options: &[
        ("ObjectWriter", "The object writer"),
        ("BucketOwnerPreferred", "The bucket owner, if uploaded with bucket-owner-full-control"),
        ("BucketOwnerEnforced", "The bucket owner (ACLs disabled)"),
    ],
};
const ABAC: Choice = Choice {
    title: "Attribute-based access",
    label: "Allow bucket tags in policy conditions",
    subresource: "abac",
    action: Action::PutBucketAbac,
    path: &["AbacStatus", "Status"],
    options: &[("Disabled", "Off"), ("Enabled", "On")],
};
const CLASS: Choice = Choice {
    title: "Storage class",
    label: "Default storage class of new objects",
    subresource: "default-storage-class",
    action: Action::PutBucketDefaultStorageClass,
    path: &["DefaultStorageClassConfiguration", "DefaultStorageClass"],
    options: &[("STANDARD", "Standard"), ("INTELLIGENT_TIERING", "Intelligent tiering")],
};
const PAYER: Choice = Choice {
    title: "Requester pays",
    label: "Require other accounts to accept charges (nothing is billed)",
    subresource: "requestPayment",
    action: Action::PutBucketRequestPayment,
    path: &["RequestPaymentConfiguration", "Payer"],
    options: &[("BucketOwner", "Off"), ("Requester", "On")],
};

/// Quota units, by their exponent of 1024.
const UNITS: [(&str, &str); 5] = [("0", "bytes"), ("1", "KiB"), ("2", "MiB"), ("3", "GiB"), ("4", "TiB")];
const ENCRYPTION: &str = "ServerSideEncryptionConfiguration";
const LOCK: &str = "ObjectLockConfiguration";

impl Choice {
    pub(crate) async fn get(&self, request: &PageRequest) -> Result<String> {
        Ok(read(request, self.subresource, self.path[0]).await?.at(&self.path[1..].join("/")).to_owned())
    }

    pub(super) async fn set(&self, request: &PageRequest, word: &str) -> Result<Response> {
        let (mut document, last) = (Writer::new(self.path[0]), self.path.len() - 1);
        self.path[1..last].iter().for_each(|name| document.open(name));
        document.text(self.path[last], word);
        write(request, self.subresource, document).await
    }

    pub(super) async fn card(&self, request: &PageRequest) -> Html {
        let fields = |word: String| {
            html! {
                (form::hidden(&[("setting", self.subresource)]))
                .row {
                    (form::select(self.label, "choice", &word, self.options))
                    @if request.may(self.action) { (form::button("choose", "Save")) }
                }
            }
        };
        card(request, self.title, self.get(request).await.map(fields))
    }
}

/// Reads a bucket setting. Returns an empty XML element if it is not set.
pub(super) async fn read(request: &PageRequest, subresource: &str, root: &str) -> Result<Element> {
    Ok(optional(request.bucket(Method::GET, subresource)?.xml(root).await)?.unwrap_or_default())
}

pub(super) async fn write(request: &PageRequest, subresource: &str, document: Writer) -> Result<Response> {
    request.bucket(Method::PUT, subresource)?.body(document.finish()).run().await?;
    request.done("The setting was saved.")
}

/// Renders the form of a setting, or the error from reading it. A setting that the user may not read has no card.
pub(super) fn card(request: &PageRequest, title: &str, fields: Result<Html>) -> Html {
    if fields.as_ref().is_err_and(Failure::is_denied) {
        return html! {};
    }
    view::card(title, fields.map_or_else(|failure| hint(&failure.message), |fields| form::post(request, fields)))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let documents = document::list(request).await?;
    let deletion =
        html! { (hint("The bucket must contain no objects or versions.")) (form::button("delete", "Delete bucket")) };
    let content = html! {
        .columns {
            (rules::cards(request).await?)
            (VERSIONING.card(request).await)
            (tags::editor(request, request.bucket(Method::GET, "tagging")?).await)
            (card(request, "Encryption", encryption(request).await))
            (card(request, "Object lock", retention(request).await))
            @if request.may(Action::AdminGetBucketQuota) { (card(request, "Quota", quota(request).await)) }
            (ABAC.card(request).await)
            @if has_class_choice(request).await { (CLASS.card(request).await) }
            // Nothing is billed. The card only lets users remove the header that other accounts must send.
            @if PAYER.get(request).await.is_ok_and(|payer| payer == "Requester") { (PAYER.card(request).await) }
            (documents)
        }
        @if request.may_submit("delete-all") && super::snapshot_of(request).is_none() {
            (card(request, "Empty this bucket", Ok(emptying::fields())))
        }
        @if request.may_submit("delete") { (card(request, "Delete this bucket", Ok(deletion))) }
    };
    Ok(super::page(request).render(content))
}

/// Returns whether the other default class is in use, or is known to be stored differently from `STANDARD`.
async fn has_class_choice(request: &PageRequest) -> bool {
    let other = CLASS.options[1].0;
    let defines = |all: Classes| all.classes.iter().any(|class| class.name == other);
    CLASS.get(request).await.is_ok_and(|class| class == other)
        || request.may_open("classes") && request.api().admin(request::list_classes()).await.is_ok_and(defines)
}

pub(crate) async fn choose(request: &PageRequest) -> Result<Response> {
    let choice = [&VERSIONING, &OWNERSHIP, &ABAC, &CLASS, &PAYER]
        .into_iter()
        .find(|choice| choice.subresource == request.field("setting"));
    choice.ok_or_else(|| missing("setting"))?.set(request, request.required("choice")?).await
}

async fn quota(request: &PageRequest) -> Result<Html> {
    let BucketQuota { quota, usage, .. } =
        request.api().admin(request::bucket_quota(request.required("bucket")?)).await?;
    let (bytes, objects) = (size(usage.bytes), count(usage.objects, "object"));
    // Show the quota in the largest unit that needs no rounding.
    let unit = quota.bytes.map_or(3, |bytes| (bytes.trailing_zeros() / 10).min(4));
    let text = |limit: Option<u64>| limit.map(|limit| limit.to_string()).unwrap_or_default();
    Ok(html! {
        (hint(&format!("The bucket stores {bytes} in {objects}. Leave a field empty for no limit.")))
        .row {
            (form::number("Size limit", "size", &text(quota.bytes.map(|bytes| bytes >> (10 * unit)))))
            (form::select("Unit", "unit", &unit.to_string(), &UNITS))
        }
        (form::number("Object limit", "count", &text(quota.objects)))
        @if request.may_submit("quota") { (form::button("quota", "Save")) }
    })
}

pub(crate) async fn limit(request: &PageRequest) -> Result<Response> {
    let unit = 1 << (10 * request.number("unit")?.unwrap_or(0).min(4));
    let bytes = |size: u64| size.checked_mul(unit).ok_or_else(|| Failure::invalid("The size is too large."));
    let quota = NewQuota { bytes: request.number("size")?.map(bytes).transpose()?, objects: request.number("count")? };
    request.api().admin(request::set_bucket_quota(request.required("bucket")?, &quota)).await?;
    request.done("The quota was saved.")
}

async fn encryption(request: &PageRequest) -> Result<Html> {
    let set = read(request, "encryption", ENCRYPTION).await?;
    let kinds =
        [("", "No default encryption"), ("AES256", "Server-managed key (SSE-S3)"), ("aws:kms", "Named key (SSE-KMS)")];
    Ok(html! {
        (form::hidden(&[("bucket-key", set.at("Rule/BucketKeyEnabled"))]))
        (form::select("Encryption of new objects", "algorithm", set.at("Rule/*/SSEAlgorithm"), &kinds))
        (form::input("Key name (SSE-KMS)", "name", set.at("Rule/*/KMSMasterKeyID")))
        (form::checkbox("Block customer-provided keys (SSE-C)", "block", set.at("Rule/*/EncryptionType") == "SSE-C"))
        @if request.may_submit("encryption") { (form::button("encryption", "Save")) }
    })
}

pub(crate) async fn encrypt(request: &PageRequest) -> Result<Response> {
    let (algorithm, key) = (request.field("algorithm"), request.field("name"));
    if algorithm.is_empty() && !request.form.has("block") {
        request.bucket(Method::DELETE, "encryption")?.run().await?;
        return request.done("New objects are no longer encrypted by default.");
    }
    let mut document = Writer::new(ENCRYPTION);
    document.open("Rule");
    if !algorithm.is_empty() {
        document.open("ApplyServerSideEncryptionByDefault");
        document.text("SSEAlgorithm", algorithm);
        if !key.is_empty() {
            document.text("KMSMasterKeyID", key);
        }
        document.close();
        document.value("BucketKeyEnabled", request.field("bucket-key") == "true");
    }
    if request.form.has("block") {
        document.open("BlockedEncryptionTypes");
        document.text("EncryptionType", "SSE-C");
    }
    write(request, "encryption", document).await
}

async fn retention(request: &PageRequest) -> Result<Html> {
    let set = read(request, "object-lock", LOCK).await?;
    let unit = if set.at("Rule/*/Years").is_empty() { "Days" } else { "Years" };
    Ok(html! {
        .row {
            (form::select("Default mode", "mode", set.at("Rule/*/Mode"), &MODES))
            (form::number("Period", "period", set.at(&format!("Rule/*/{unit}"))))
            (form::select("Unit", "unit", unit, &[("Days", "days"), ("Years", "years")]))
        }
        (hint("Locked versions cannot be deleted. Object lock requires versioning."))
        @if request.may_submit("lock") {
            (form::button("lock", if set.is_empty() { "Enable object lock" } else { "Save" }))
        }
    })
}

pub(crate) async fn lock(request: &PageRequest) -> Result<Response> {
    let mut document = Writer::new(LOCK);
    document.text("ObjectLockEnabled", "Enabled");
    if !request.field("mode").is_empty() {
        document.open("Rule");
        document.open("DefaultRetention");
        document.text("Mode", request.field("mode"));
        document.text(if request.field("unit") == "Years" { "Years" } else { "Days" }, request.required("period")?);
    }
    request.confirm("Object lock cannot be disabled later. Retention in compliance mode cannot be shortened. Save?")?;
    write(request, "object-lock", document).await
}
