//! The checks before a restore or a merge changes anything: denials, the quota, encryption keys and shards.
//!
//! Each request checks its own page. A client checks all pages first with `dry-run`, and passes `checked` from each
//! response to the next request.

use bucket_access::is_withheld;
use std::time::Duration;

use bucket_config::BucketEncryption;
use encryption::Method;
use iam::Action;
use meta::warehouse::{CLAIMS_PREFIX, PURGES_PREFIX, VACATED_KEY};
use s3_wire::extension::snapshots::Step;
use store::bucket::Bucket;
use store::snapshot::{Effect, EffectPage, Growth, MissingKeys, Plan};

use crate::authorize::denial::{check_effects, may_deny_attributes, may_deny_effects};
use crate::authorize::returning_acls::ReturningAcls;
use crate::authorize::returning_tags::ReturningTags;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::extension::changes::joined;
use crate::operate::extension::table_step::TableStep;
use crate::request::Request;

/// The maximum number of pages, of 1,000 versions each, that one request checks for an atomic restore.
const PAGE_COUNT_MAX: usize = 100;
/// The time after which a request for an atomic restore stops checking that further pages of versions are readable.
const READABILITY_TIME_MAX: Duration = Duration::from_secs(5);
const RETAGGED: &str = "objects are skipped if a tag on which a policy depends has changed since the snapshot. To \
                        restore one, first give it the tags that it has in the snapshot";
const WITHHELD: &str = "private objects of other accounts are skipped, because the bucket's owner would own their \
                        copies. To take them over, disable the ACLs of their bucket (BucketOwnerEnforced)";

/// The method by which a whole bucket is restored.
pub(crate) enum Whole {
    /// In one step.
    Atomic {
        /// The cursor at which the next request of a restore's dry run continues to check versions.
        checked: Option<String>,
        /// The [`encryption_warning`] for the versions that were checked for the restore.
        warning: Option<String>,
    },
    /// Key by key, because a policy may deny the changes of an atomic restore, or an ACL or a tag would return.
    ByKey,
}

/// The value of `checked` in a key-by-key restore or a merge.
#[derive(Default)]
pub(crate) struct Progress {
    /// The bytes and objects that the earlier pages of a dry run would add.
    pub(crate) growth: Growth,
    /// The last file of a table that has been compared.
    pub(crate) file: Option<String>,
}

impl Progress {
    pub(crate) fn of(request: &Request) -> Result<Self> {
        let Some(text) = Step::of(&request.query)?.checked else { return Ok(Self::default()) };
        let message = "The value must come from the previous response";
        Self::decode(&text).ok_or_else(|| Error::invalid_argument(message, "checked", &text))
    }

    pub(crate) fn decode(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ',');
        let growth = Growth { bytes: parts.next()?.parse().ok()?, objects: parts.next()?.parse().ok()? };
        Some(Self { growth, file: parts.next().map(str::to_owned) })
    }

    pub(crate) fn encode(&self) -> String {
        let file = self.file.as_ref().map(|file| format!(",{file}")).unwrap_or_default();
        format!("{},{}{file}", self.growth.bytes, self.growth.objects)
    }
}

/// Skips the keys of a page whose copies would give more access than the bucket does now. Returns the reason.
pub(crate) async fn skip_widening(
    frontend: &Permitted<'_>,
    request: &mut Request,
    step: &TableStep<'_>,
    plan: &mut Plan,
) -> Result<Option<String>> {
    let objects = || plan.effects().iter().filter_map(Effect::new_object);
    let owner = request.found().owner.clone();
    let has_tags = step.merge.is_none() && objects().any(|object| !object.changed_tags.is_empty());
    let has_withheld = objects().any(|object| is_withheld(object.acl.as_deref(), &owner));
    let (mut retagged, mut withheld) = (None, None);
    if has_tags {
        let tags = ReturningTags::of(frontend, request).await?;
        retagged = plan.skip_objects(|object| tags.are_on(object)).then(|| RETAGGED.to_owned());
    }
    if has_withheld && frontend.bucket_access(&step.source.name).await?.has_other_owners() {
        withheld = plan.skip_objects(|object| is_withheld(object.acl.as_deref(), &owner)).then(|| WITHHELD.to_owned());
    }
    Ok(joined([retagged, withheld]))
}

/// Checks one page of keys of a restore or a merge. Returns its growth together with that of the `earlier` pages.
pub(crate) async fn check_page(
    frontend: &Permitted<'_>,
    request: &mut Request,
    plan: &Plan,
    earlier: Growth,
) -> Result<Growth> {
    let permits = check_effects(frontend, request, plan.effects())?;
    if !Step::of(&request.query)?.is_dry_run {
        permits.iter().for_each(|permit| request.context.permit(permit));
    }
    refuse_blocked_encryption(request, plan.effects())?;
    refuse_unencrypted(frontend, request, plan.effects())?;
    let growth = check_quota(plan, earlier)?;
    if !Step::of(&request.query)?.allows_unreadable {
        let mut missing = MissingKeys::default();
        check_readable(frontend, request.found(), plan.effects(), &mut missing).await?;
        refuse_missing(missing)?;
    }
    Ok(growth)
}

/// Like [`check_page`], but checks only the quota.
pub(crate) fn check_quota(plan: &Plan, earlier: Growth) -> Result<Growth> {
    let excess = plan.excess(earlier);
    if excess.is_positive() {
        let amounts = [(excess.bytes, "bytes"), (excess.objects, "objects")].into_iter();
        let amounts: Vec<_> = amounts.filter(|it| 0 < it.0).map(|(amount, unit)| format!("{amount} {unit}")).collect();
        let message = format!("This operation would exceed the bucket quota by at least {}", amounts.join(" and "));
        return Err(Error::with_message(ErrorCode::BucketQuotaExceeded, message));
    }
    Ok(plan.growth(earlier))
}

/// Checks the restore of a whole bucket to `snapshot`, and selects the method: atomic or key by key.
pub(crate) async fn check_whole(frontend: &Permitted<'_>, request: &mut Request, snapshot: &Bucket) -> Result<Whole> {
    #[cfg(feature = "tables")]
    if crate::operate::tables::transfer::may_deny_tables(frontend, request, snapshot).await? {
        return Ok(Whole::ByKey);
    }
    let checks_reading = !Step::of(&request.query)?.allows_unreadable;
    let acls = ReturningAcls::of(frontend, request.access()).await?;
    let tags = ReturningTags::of(frontend, request).await?;
    let may_deny = acls.are_possible() || tags.are_possible() || may_deny_effects(frontend, request);
    let mut inspects = checks_reading || encrypts(request);
    // The checks that a dry run continues are enough for a caller who may remove the default encryption.
    let needs_all = may_deny
        || encrypts(request)
            && frontend.check_bucket(request, request.access(), Action::PutEncryptionConfiguration).is_err();
    if !inspects && !may_deny {
        return Ok(Whole::Atomic { checked: None, warning: None });
    }
    let (snapshots, bucket, mut missing) =
        (frontend.store.snapshots(), request.found().clone(), MissingKeys::default());
    let (mut cursor, mut unchecked) = (Step::of(&request.query)?.checked, None);
    let deadline = frontend.env.clock.monotonic() + READABILITY_TIME_MAX;
    let mut warning = None;
    for _ in 0..PAGE_COUNT_MAX {
        let EffectPage { effects, conversions, next } = snapshots.whole_effects(&bucket, snapshot, cursor).await?;
        if may_deny
            && (acls.are_among(&effects)
                || effects.iter().filter_map(Effect::new_object).any(|object| tags.are_on(object))
                || check_effects(frontend, request, &effects).is_err()
                || may_deny_attributes(frontend, request, &effects))
        {
            return Ok(Whole::ByKey);
        }
        warning = warning.or_else(|| encryption_warning(request, &effects));
        refuse_unencrypted(frontend, request, &effects)?;
        if inspects && checks_reading {
            check_readable(frontend, &bucket, &effects, &mut missing).await?;
            check_shards(frontend, &conversions).await?;
        }
        if inspects {
            unchecked.clone_from(&next);
            inspects = frontend.env.clock.monotonic() < deadline;
        }
        cursor = next;
        if cursor.is_none() || !inspects && !needs_all {
            break;
        }
    }
    // Restore key by key if a policy may deny unchecked versions, because enforcing a denial must not depend on the
    // client's dry run.
    if needs_all && cursor.is_some() {
        return Ok(Whole::ByKey);
    }
    refuse_missing(missing)?;
    Ok(Whole::Atomic { checked: unchecked, warning })
}

/// Returns a warning if the changes `effects` of a restore or a merge write an object that the bucket's encryption
/// settings would not admit as it is.
pub(crate) fn encryption_warning(request: &Request, effects: &[Effect]) -> Option<String> {
    if let Some(key) = blocked_key(request, effects) {
        return Some(format!("objects such as {key} are encrypted with SSE-C, which the bucket blocks"));
    }
    let key = first_with(effects, None).filter(|_| encrypts(request))?;
    Some(format!("objects such as {key} stay unencrypted. Upload or copy them again to encrypt them"))
}

fn encrypts(request: &Request) -> bool {
    request.settings().encryption.as_ref().is_some_and(|encryption| encryption.protection().is_some())
}

/// Refuses to add plaintext to a bucket with a default encryption. A caller who may remove that default can insist.
fn refuse_unencrypted(frontend: &Permitted<'_>, request: &Request, effects: &[Effect]) -> Result<()> {
    let Some(key) = first_with(effects, None).filter(|_| encrypts(request)) else { return Ok(()) };
    if Step::of(&request.query)?.allows_unencrypted {
        return frontend.check_bucket(request, request.access(), Action::PutEncryptionConfiguration);
    }
    let message = format!(
        "This operation would add unencrypted objects, such as {key}, to a bucket with a default encryption. Copy \
         them instead, which encrypts them, or pass --allow-unencrypted"
    );
    Err(Error::with_message(ErrorCode::InvalidBucketState, message))
}

fn refuse_blocked_encryption(request: &Request, effects: &[Effect]) -> Result<()> {
    let Some(key) = blocked_key(request, effects) else { return Ok(()) };
    let message =
        format!("This operation would add {key}, but the bucket blocks encryption with customer-provided keys (SSE-C)");
    Err(Error::with_message(ErrorCode::AccessDenied, message))
}

fn blocked_key<'a>(request: &Request, effects: &'a [Effect]) -> Option<&'a str> {
    let blocks = request.settings().encryption.as_ref().is_some_and(BucketEncryption::blocks_customer_keys);
    first_with(effects, Some(&Method::Customer)).filter(|_| blocks)
}

/// Returns the first object key that a restore or a merge writes with this encryption method.
fn first_with<'a>(effects: &'a [Effect], method: Option<&Method>) -> Option<&'a str> {
    let has_method = |effect: &&Effect| effect.new_object().is_some_and(|object| object.encryption.as_ref() == method);
    // The catalog stores the marks of drops and purges without encryption, because they contain no user data.
    let is_mark = |key: &str| key.starts_with(CLAIMS_PREFIX) || key.starts_with(PURGES_PREFIX) || key == VACATED_KEY;
    effects.iter().filter(|effect| !is_mark(&effect.key)).find(has_method).map(|effect| effect.key.as_str())
}

/// Refuses to restore or merge an object with too few shards, and adds the encryption keys that the server cannot use
/// to `missing`.
async fn check_readable(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    effects: &[Effect],
    missing: &mut MissingKeys,
) -> Result<()> {
    check_shards(frontend, effects).await?;
    Ok(frontend.store.snapshots().find_missing_keys(bucket, effects, missing).await?)
}

async fn check_shards(frontend: &Permitted<'_>, effects: &[Effect]) -> Result<()> {
    if let Some((object, cause)) = frontend.store.snapshots().find_missing_shards(effects).await? {
        let message = format!(
            "This operation would add unreadable objects, such as {object}: {cause}. Bring the disks or the tier \
             back online, repair the objects from a backup or a replica, or pass --allow-unreadable"
        );
        return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
    }
    Ok(())
}

fn refuse_missing(MissingKeys { names, first_object }: MissingKeys) -> Result<()> {
    let Some(object) = first_object else { return Ok(()) };
    let names = Vec::from_iter(names).join(", ");
    let message = format!(
        "This operation would add unreadable objects, such as {object}. The server is missing these encryption \
         keys: {names}. Configure the keys, or pass --allow-unreadable"
    );
    Err(Error::with_message(ErrorCode::KmsNotFound, message))
}
