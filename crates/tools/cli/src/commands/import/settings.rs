//! Imports buckets and their configurations. Each configuration is read back, so a value that the target ignores is
//! reported as a difference.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use s3_wire::xml::Element;
use serde_json::Value;

use super::minio::Exports;
use super::objects::Pair;
use super::omissions::Omissions;
use super::report::Kind;
use super::rules::Rules;
use super::switch::{CHANGED_SETTING, Knowledge};
use super::{Import, default_key, is_lasting};
use crate::commands::minio_export::{complete_denials, with_minio_dialect};
use crate::commands::public::closing::with_ignored_acls;
use crate::{Error, Result};

/// The stage of an import at which a bucket configuration is set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The stage before objects are copied, for bucket configurations that determine how objects are stored or that
    /// protect them.
    BeforeObjects,
    /// The stage after objects are copied, for bucket configurations that could expire partly copied objects or deny
    /// the import access.
    AfterObjects,
}

/// A configuration of a bucket.
pub(super) struct Setting {
    /// The name of the configuration's S3 subresource, such as `lifecycle`.
    pub(super) name: &'static str,
    /// The root element of the configuration's XML document.
    root: &'static str,
    /// The file name in MinIO's export, if the export contains this configuration.
    pub(super) file: Option<&'static str>,
}

const fn setting(name: &'static str, root: &'static str, file: Option<&'static str>) -> Setting {
    Setting { name, root, file }
}

/// All bucket configurations to import, in dependency order. The first [`EARLY_COUNT`] are set before objects are
/// copied.
pub(super) const SETTINGS: [Setting; 15] = [
    setting("versioning", "VersioningConfiguration", Some("versioning.xml")),
    setting("object-lock", "ObjectLockConfiguration", Some("object-lock.xml")),
    setting("encryption", "ServerSideEncryptionConfiguration", Some("bucket-encryption.xml")),
    setting("publicAccessBlock", "PublicAccessBlockConfiguration", None),
    setting("tagging", "Tagging", Some("tagging.xml")),
    setting("cors", "CORSConfiguration", None),
    setting("website", "WebsiteConfiguration", None),
    setting("logging", "BucketLoggingStatus", None),
    setting("accelerate", "AccelerateConfiguration", None),
    setting("requestPayment", "RequestPaymentConfiguration", None),
    setting("ownershipControls", "OwnershipControls", None),
    setting("notification", "NotificationConfiguration", Some("notification.xml")),
    setting("replication", "ReplicationConfiguration", Some("replication.xml")),
    setting("lifecycle", "LifecycleConfiguration", Some("lifecycle.xml")),
    setting("policy", "", Some("policy.json")),
];
const EARLY_COUNT: usize = 4;

/// The public access block of a new bucket, and of buckets imported from MinIO, where ACLs grant nothing. Without it,
/// any user who may write an object in the target could make it public.
const IGNORE_PUBLIC_ACLS: &[u8] =
    b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>";

impl Import {
    /// Creates and configures the target bucket, so that it can receive the objects of the source.
    pub(super) async fn prepare_bucket(&self, name: &str, exports: &Exports) -> Result<Pair> {
        let target = self.target.with_bucket(name);
        let (is_versioned, has_lock) = self.source.open_bucket(&self.report, name).await?;
        let exists = target.service.has_bucket(name).await.map_err(target.error())?;
        if !exists {
            self.refuse_deleted_bucket(&target).await?;
        }
        match (exists, self.acts()) {
            (true, _) if self.options.with_objects => self.refuse_metadata_tables(&target, is_versioned).await?,
            (true, _) => {}
            (false, true) => target.service.create_bucket(name, HeaderMap::new()).await.map_err(target.error())?,
            (false, false) => self.report.row(Kind::Missing, &target.shown(), "the bucket")?,
        }
        // MinIO has no ACLs and no annotations.
        let omissions = self.source.remote(name).filter(|_| !exports.is_minio).map(Omissions::new);
        let pair = Pair {
            digests: self.record_bucket(&target).await?.into(),
            target,
            is_versioned,
            has_lock,
            exists: exists || self.acts(),
            existed: exists,
            knowledge: if exists { Knowledge::None } else { Knowledge::Imported }.into(),
            omissions,
        };
        if self.acts() {
            self.record_baseline(&pair).await?;
            self.import_settings(&pair, exports, Stage::BeforeObjects).await?;
            // The target bucket must be versioned too, or each imported version would replace the previous one.
            if is_versioned && !pair.target.service.versioning_and_lock(name).await.map_err(pair.target.error())?.0 {
                let message = "the source bucket is versioned: enable versioning on this bucket".to_owned();
                return Err(Error::Refused { place: pair.target.shown(), message });
            }
        }
        Ok(pair)
    }

    /// Reports the buckets that only the target has, in an import of all buckets. They may have been removed from the
    /// source or created in the target, so they count as differences only in an exact import.
    pub(super) async fn report_extra_buckets(&self, pairs: &[Arc<Pair>]) -> Result<()> {
        if !self.options.buckets.is_empty() {
            return Ok(());
        }
        let mut imported = self.refused.lock().clone();
        imported.extend(pairs.iter().map(|pair| pair.target.bucket.clone()));
        let buckets = match self.target.service.buckets().await {
            Err(s3_client::Error::Refused { status, .. }) if !self.report.is_conversion() => {
                self.report.notice(&format!("cannot check for extra buckets: ListBuckets returned {status}"));
                return Ok(());
            }
            buckets => buckets.map_err(self.target.error())?,
        };
        for bucket in buckets.iter().filter(|bucket| !imported.contains(&bucket.name)) {
            let subject = self.target.with_bucket(&bucket.name).shown();
            if self.options.is_exact || self.report.is_conversion() {
                self.report.row(Kind::Extra, &subject, "the bucket is kept in the target")?;
            } else {
                self.report
                    .notice(&format!("{subject} does not exist in the migration source, and is kept in the target"));
            }
        }
        Ok(())
    }

    /// Sets the configurations that the target bucket lacks. Remaining differences are reported only after the objects
    /// are copied.
    pub(super) async fn import_settings(&self, pair: &Pair, exports: &Exports, stage: Stage) -> Result<()> {
        let is_late = stage == Stage::AfterObjects;
        for setting in if is_late { &SETTINGS[..] } else { &SETTINGS[..EARLY_COUNT] } {
            let difference = match self.import_setting(pair, exports, setting).await {
                Err(error) => Some((Kind::Missing, format!("cannot import the setting: {}", self.reason_of(error)?))),
                Ok(None) if is_late && self.acts() && setting.name == "encryption" => {
                    default_key::failure(&pair.target).await.map(|detail| (Kind::Differs, detail))
                }
                Ok(difference) => difference,
            };
            if let Some((kind, detail)) = difference.filter(|_| is_late) {
                self.report.row(kind, &setting.subject(pair), &detail)?;
            }
        }
        Ok(())
    }

    /// Describes a store's refusal of a setting. Returns any other error.
    fn reason_of(&self, error: Error) -> Result<String> {
        match error {
            Error::Service { place, source }
                if let Some(refusal) = source.refusal().filter(|_| self.is_difference(&source)) =>
            {
                Ok(format!("{place} returned an error: {}", refusal.message))
            }
            error => Err(error),
        }
    }

    /// Sets the `rules` that the target accepts, and reports the others. Returns those.
    async fn set_rules<'a>(
        &self,
        pair: &Pair,
        setting: &Setting,
        rules: &'a Rules,
        held: Vec<bool>,
    ) -> Result<Vec<&'a str>> {
        let target = &pair.target;
        let attempt = |document| async move {
            match target.service.set_bucket_document(&target.bucket, setting.name, Some(document)).await {
                Err(error) if !is_lasting(&error) => Err(target.error()(error)),
                set => set.err().map(|error| self.reason_of(target.error()(error))).transpose(),
            }
        };
        let refused = rules.set(held, attempt).await?;
        for (rule, reason) in &refused {
            self.report.row(Kind::Missing, &setting.subject(pair), &format!("{rule} is not imported: {reason}"))?;
        }
        Ok(refused.into_iter().map(|(rule, _)| rule).collect())
    }

    async fn import_setting(
        &self,
        pair: &Pair,
        exports: &Exports,
        setting: &Setting,
    ) -> Result<Option<(Kind, String)>> {
        let target = &pair.target;
        let bucket = &target.bucket;
        let document = match exports.of_bucket(bucket).zip(setting.file) {
            Some((archive, file)) => archive.bucket_file(bucket, file).map(Bytes::from),
            None => self.source.setting(bucket, setting).await?,
        };
        let is_implied = exports.is_minio && setting.name == "publicAccessBlock" && document.is_none();
        let document = match document {
            Some(policy) if setting.name == "policy" => {
                let adapted = if exports.is_minio { with_minio_dialect(&policy) } else { complete_denials(&policy) };
                Some(adapted.map_or(policy, Bytes::from))
            }
            Some(document) if exports.is_minio => Some(in_form_of_s3(setting.name, document)),
            _ if is_implied => Some(Bytes::from_static(IGNORE_PUBLIC_ACLS)),
            document => document,
        };
        let wanted = setting.content(document.as_deref());
        let is_policy = setting.name == "policy";
        // Each value of these settings grants access, so the target must not keep one that the source has removed.
        let grants = is_policy || matches!(setting.name, "cors" | "website");
        if wanted.is_empty() && !(pair.exists && (is_policy || pair.has_followed(setting.name))) {
            return Ok(None);
        }
        let read = || async move { target.service.known_document(bucket, setting.name).await.map_err(target.error()) };
        let mut present = if pair.exists { read().await? } else { None };
        let mut found = setting.content(present.as_deref());
        let document = document.map(without_elements_of_minio);
        // An export file or a drive may be older than the last import, and must not open the bucket again.
        let may_be_old = self.source.remote(bucket).is_none() || exports.of_bucket(bucket).is_some();
        let is_copied = grants && !may_be_old && !found.is_empty() && self.is_copied(pair, setting.name, &found);
        if is_policy && self.acts() && !may_be_old && !is_copied && !found.is_empty() {
            self.narrow_policy(pair, present.as_deref(), document.as_deref()).await?;
            present = read().await?;
            found = setting.content(present.as_deref());
        }
        let rules = document.as_ref().and_then(|document| Rules::of(setting.name, document));
        let absent = |present: Option<&[u8]>| match (&rules, present) {
            (Some(rules), Some(present)) => setting.absent_rules(rules, present),
            _ => Vec::new(),
        };
        // A conversion starts from no rules, so that a resumed one gets the same refusals.
        let held = rules.as_ref().filter(|_| !self.report.is_conversion());
        let held = held.and_then(|rules| setting.held_rules(rules, present.as_deref()?));
        // An operator may have removed a lifecycle rule in order to keep objects.
        let may_extend = setting.name != "lifecycle" && held.as_ref().is_some_and(|held| held.contains(&false));
        // The source's public access block is added to that of a new bucket.
        let is_initial = setting.name == "publicAccessBlock" && found == setting.content(Some(IGNORE_PUBLIC_ACLS));
        let may_extend = may_extend || is_initial;
        let document = match document {
            Some(block) if is_initial => Some(with_ignored_acls(Element::parse(&block, setting.root).ok().as_ref())),
            document => document,
        };
        let may_reopen = is_policy && may_be_old && found.is_empty() && pair.has_followed(setting.name);
        let may_reopen = may_reopen && !self.options.allows_changed_target;
        let may_replace = (self.options.is_exact || self.report.is_conversion() || is_copied) && !is_implied;
        // Replication rules are not imported: they refer to the source's replication targets, which are not sites of
        // this store.
        let may_set = self.acts() && setting.name != "replication" && (found.is_empty() || may_extend || may_replace);
        let mut reported = Vec::new();
        let is_written = may_set && (found != wanted || !absent(present.as_deref()).is_empty());
        if is_written && (may_reopen || !self.may_change(pair, setting.name, &found)) {
            return Ok(Some((Kind::Differs, CHANGED_SETTING.to_owned())));
        }
        let mut refusal = None;
        if is_written {
            if let Some(rules) = &rules {
                let held = held.unwrap_or_else(|| vec![false; rules.texts().count()]);
                reported = self.set_rules(pair, setting, rules, held).await?;
            } else {
                match target.service.set_bucket_document(bucket, setting.name, document.clone()).await {
                    Err(error) if is_policy && is_copied && is_lasting(&error) => {
                        self.close_policy(pair, present.as_deref()).await?;
                        refusal = Some(target.error()(error));
                    }
                    set => set.map_err(target.error())?,
                }
            }
            present = read().await?;
            let before = std::mem::replace(&mut found, setting.content(present.as_deref()));
            if pair.existed && before != found && !may_replace {
                self.note_addition(&setting.subject(pair));
            }
        }
        if is_written || found == wanted {
            self.record_setting(pair, setting.name, &found).await?;
            if grants && !(may_be_old && found.is_empty()) {
                self.record_copy(pair, setting.name, &found).await?;
                if is_policy {
                    self.record_statements(pair, present.as_deref()).await?;
                }
            }
        }
        if let Some(error) = refusal {
            return Err(error);
        }
        for rule in absent(present.as_deref()) {
            if !found.is_empty() && !reported.contains(&rule) {
                self.report.row(
                    Kind::Differs,
                    &setting.subject(pair),
                    &format!("only the migration source has {rule}"),
                )?;
                reported.push(rule);
            }
        }
        let wanted = without(wanted, &setting.content_of_rule(&reported.concat()));
        Ok(match wanted.iter().find(|value| !found.contains(value)) {
            Some(_) if found.is_empty() => Some((Kind::Missing, "the setting".to_owned())),
            Some(_) if is_implied => Some((Kind::Differs, "set IgnorePublicAcls: MinIO ignores ACLs".to_owned())),
            Some(value) => Some((Kind::Differs, format!("only the migration source has {value}"))),
            // Other configurations may gain default values, such as rule IDs.
            None if grants && found != wanted => {
                let extra =
                    if is_policy { "policy has additional statements" } else { "setting has additional values" };
                Some((Kind::Differs, format!("the target's {extra}")))
            }
            None => None,
        })
    }
}

impl Setting {
    /// Returns the name of the configuration in the report.
    fn subject(&self, pair: &Pair) -> String {
        format!("{}?{}", pair.target.shown(), self.name)
    }

    /// Returns which of `rules` the target's `document` has. Returns `None` if it has another rule, such as one that an
    /// operator has edited.
    fn held_rules(&self, rules: &Rules, document: &[u8]) -> Option<Vec<bool>> {
        // A store generates an ID for a rule without one.
        let is_id = |value: &str| value.split(['/', ' ']).nth(1).is_some_and(|name| name.eq_ignore_ascii_case("id"));
        let meaning = |rule| Vec::from_iter(self.content_of_rule(rule).into_iter().filter(|value| !is_id(value)));
        let present = Rules::of(self.name, document)?;
        let mut others = Vec::from_iter(present.texts().map(meaning));
        let held = Vec::from_iter(rules.texts().map(meaning).map(|rule| {
            others.iter().position(|other| *other == rule).map(|index| others.swap_remove(index)).is_some()
        }));
        others.is_empty().then_some(held)
    }

    /// Returns the `rules` whose values no single rule of the target's `document` has.
    fn absent_rules<'a>(&self, rules: &'a Rules, document: &[u8]) -> Vec<&'a str> {
        let present = Rules::of(self.name, document);
        let present = Vec::from_iter(present.iter().flat_map(Rules::texts).map(|rule| self.content_of_rule(rule)));
        let is_absent = |rule: &&str| {
            let values = self.content_of_rule(rule);
            !present.iter().any(|other| values.iter().all(|value| other.contains(value)))
        };
        rules.texts().filter(is_absent).collect()
    }

    fn content_of_rule(&self, rule: &str) -> Vec<String> {
        self.content(Some(format!("<{0}>{rule}</{0}>", self.root).as_bytes()))
    }

    /// Returns the sorted values of a bucket configuration, so that two configurations can be compared regardless of
    /// formatting.
    pub(super) fn content(&self, document: Option<&[u8]>) -> Vec<String> {
        let Some(document) = document.filter(|document| !document.is_empty()) else { return Vec::new() };
        let mut values = Vec::new();
        match (Element::parse(document, self.root), serde_json::from_slice::<Value>(document)) {
            (Ok(root), _) => collect_values("", &root, &mut values),
            (_, Ok(policy)) => {
                values.extend(policy["Dialect"].as_str().map(|dialect| format!("the policy dialect {dialect}")));
                values.extend(iam::revision::statement_texts(&policy));
            }
            _ => values.push("a document that cannot be parsed".to_owned()),
        }
        values.sort();
        values
    }
}

/// Removes one occurrence of each of the sorted `others` from the sorted `values`.
fn without(mut values: Vec<String>, others: &[String]) -> Vec<String> {
    let mut others = others.iter().peekable();
    values.retain(|value| {
        while others.next_if(|other| *other < value).is_some() {}
        others.next_if_eq(&value).is_none()
    });
    values
}

fn collect_values(parent: &str, element: &Element, values: &mut Vec<String>) {
    let (name, text) = (element.name(), element.text().trim());
    // Default values are left out of the comparison, because stores add them on their own.
    let is_default = matches!(
        (name, text),
        (_, "" | "false") | ("ExpiryUpdatedAt", _) | ("Payer", "BucketOwner") | ("MfaDelete", "Disabled")
    );
    if !is_default {
        // A rule's `Prefix` may be inside or outside its `Filter`, so both forms compare as equal.
        let parent = if name == "Prefix" { "Filter" } else { parent };
        values.push(format!("{parent}/{name} {}", text.replace(".000Z", "Z")));
    }
    element.all_children().iter().for_each(|child| collect_values(name, child, values));
}

/// Rewrites the spellings that only MinIO accepts. The meaning of the configuration `name` stays the same.
fn in_form_of_s3(name: &str, document: Bytes) -> Bytes {
    let with_filter = |rule: &str| {
        let has_filter = rule.contains("<Filter") || rule.contains("<Prefix");
        if has_filter { rule.to_owned() } else { rule.replace("</Rule>", "<Filter></Filter></Rule>") }
    };
    match (name, std::str::from_utf8(&document)) {
        ("lifecycle", Ok(text)) => String::from_iter(text.split_inclusive("</Rule>").map(with_filter)).into(),
        // MinIO's ARN of a key is this prefix and the key's name.
        ("encryption", Ok(text)) if !text.contains(":key/") => text.replace(">arn:aws:kms:", ">").into(),
        _ => document,
    }
}

/// Removes the elements of an XML document that only MinIO has, because the target would refuse the whole document.
/// The comparison of both settings then reports them.
fn without_elements_of_minio(document: Bytes) -> Bytes {
    const NAMES: [&str; 4] = ["ExcludedPrefixes", "ExcludeFolders", "ExpiredObjectAllVersions", "DelMarkerExpiration"];
    let is_xml = |text: &&str| text.trim_start_matches('\u{feff}').trim_start().starts_with('<');
    let Some(text) = std::str::from_utf8(&document).ok().filter(is_xml) else { return document };
    let remove = |text: String, name| {
        let (start, end) = (format!("<{name}>"), format!("</{name}>"));
        let mut parts = text.split(&start);
        parts.next().into_iter().chain(parts.map(|part| part.split_once(&end).map_or(part, |(_, rest)| rest))).collect()
    };
    // A rule whose only action is removed would be invalid.
    let is_emptied = |rule: &str| {
        let others = ["<Expiration>", "<NoncurrentVersion", "<Transition>", "<AbortIncompleteMultipartUpload>"];
        rule.contains("<DelMarkerExpiration>") && !others.iter().any(|action| rule.contains(action))
    };
    let kept = text.split_inclusive("</Rule>").map(|part| match part.split_once("<Rule>") {
        Some((before, rule)) if is_emptied(rule) => before,
        _ => part,
    });
    NAMES.into_iter().fold(kept.collect(), remove).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_without_a_filter_and_a_short_arn_get_the_form_of_s3() {
        let kept = "<Rule><Prefix>a</Prefix></Rule><Rule><Filter/></Rule>";
        let found = in_form_of_s3("lifecycle", format!("<L>{kept}<Rule>b</Rule></L>").into());
        assert_eq!(found, format!("<L>{kept}<Rule>b<Filter></Filter></Rule></L>"));
        assert_eq!(in_form_of_s3("encryption", "<K>arn:aws:kms:mine</K>".into()), "<K>mine</K>");
    }

    #[test]
    fn only_unedited_rules_count_as_a_part_of_the_source() {
        let lifecycle = SETTINGS.iter().find(|setting| setting.name == "lifecycle").unwrap();
        let rules = Rules::of("lifecycle", b"<Rule><Days>1</Days></Rule><Rule><Days>2</Days></Rule>").unwrap();
        let held = |document: &str| lifecycle.held_rules(&rules, document.as_bytes());
        assert_eq!(held("<Rule><ID>generated</ID><Days>2</Days></Rule>"), Some(vec![false, true]));
        assert_eq!(held("<Rule><Prefix>edited</Prefix><Days>2</Days></Rule>"), None);
    }

    #[test]
    fn values_count_only_within_their_rule() {
        let tagging = SETTINGS.iter().find(|setting| setting.name == "tagging").unwrap();
        let tag = |key, value| format!("<Tag><Key>{key}</Key><Value>{value}</Value></Tag>");
        let rules = Rules::of("tagging", (tag("a", 1) + &tag("b", 2)).as_bytes()).unwrap();
        assert_eq!(tagging.absent_rules(&rules, (tag("a", 2) + &tag("b", 1)).as_bytes()).len(), 2);
        assert_eq!(tagging.absent_rules(&rules, (tag("b", 2) + &tag("c", 3)).as_bytes()), [tag("a", 1)]);
    }

    #[test]
    fn a_rule_that_has_only_an_action_of_minio_is_removed() {
        let (own, common) = ("<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>", "<Expiration>e</Expiration>");
        let document = format!("<L><Rule>a{own}</Rule><Rule>b{own}{common}</Rule><Rule>c{own}</Rule></L>");
        assert_eq!(without_elements_of_minio(document.into()), format!("<L><Rule>b{common}</Rule></L>"));
    }
}
