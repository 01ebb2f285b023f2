//! The receiving side of replication and of restores from a backup (`docs/formats/canonical.md`).

use bucket_access::copy_for_owner;
use bucket_config::{BucketEncryption, acl, tags};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use replication_wire::message::{self, Malformed};
use replication_wire::protocol::{Acquire, BATCH_COUNT_MAX, FencingToken, MESSAGE_SIZE_MAX, Outcomes, Receive, Write};
use replication_wire::{Piece, Record};
use store::bucket::Hlc;
use store::replication::Payload;

use crate::authorize::catalog;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::extension::export::encode_response;
use crate::operate::settings::inherited::{Heir, Trust};
use crate::operate::settings::rights::{check_replaces_all, fencing_kinds, settable_kinds};
use crate::operate::settings::{backup, denials};
use crate::protocol::Response;
use crate::protocol::header::metadata;
use crate::request::{BucketAccess, Request};

/// The maximum size of the record of a replicated version. It fits 10,000 parts and 1,000 annotations.
const HEAD_SIZE_MAX: u64 = 2 << 20;
/// The maximum length of a KMS key id, as at Amazon.
const KEY_ID_SIZE_MAX: usize = 2048;
const WRITES_AT_ONCE: usize = 64;
/// The maximum time that a received version ID may be in the future, unless the operator sends it. Below feature
/// level 8, the clock of the metadata log, which all accounts share, advances to the ID's timestamp.
const AHEAD_MILLIS_MAX: u64 = 3_600_000;

/// The bucket that receives replicated versions, and the privileges of their sender.
struct Receiver<'a> {
    frontend: &'a Permitted<'a>,
    access: BucketAccess,
    is_operator: bool,
    may_write_catalog: bool,
}

/// `POST ?stonecrop-receive`.
pub(crate) async fn receive_replica(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let body = request.body.read_whole(&frontend.buffered_bodies, MESSAGE_SIZE_MAX).await?;
    let (order, payload) = message::decode_with(&body)?;
    let (store, bucket) = (frontend.store, request.found());
    let trust = if request.caller.is_operator() { Trust::Operator } else { Trust::Limited };
    match order {
        Receive::Write(binding, writes) => {
            return Ok(encode_response(&Receiver::of(frontend, &request).write_all(binding, writes, payload).await?));
        }
        Receive::Claim(acquire) if acquire.overwrites => {
            check_acquire(frontend, &request, &acquire)?;
            let settable = settable_kinds(frontend, &request);
            Heir::load(frontend, bucket).await?.acquire(acquire, &settable).boxed().await?;
        }
        Receive::Claim(acquire) => {
            check_acquire(frontend, &request, &acquire)?;
            store.records().acquire(bucket, acquire).await?;
        }
        Receive::Pair(acquire) => {
            let goes_on = acquire.expected.is_some_and(|expected| expected.source == acquire.binding.source);
            if !(goes_on && store.records().pairing(bucket).await?.is_paired) {
                check_replaces_all(frontend, &request)?;
            }
            store.records().pair(bucket, acquire).await?;
        }
        Receive::RequireLevel(level) => store.require_level(level).map_err(|_| Malformed)?,
        Receive::Preserve(pin) => {
            check_replaces_all(frontend, &request)?;
            store.records().preserve(bucket, pin).await?;
        }
        Receive::Restrict(offer) => {
            // Any caller may add denials to a bucket that is read-only, as with an offer.
            let pairing = store.records().pairing(bucket).await?;
            if pairing.is_paired || pairing.description.binding.is_none() {
                check_replaces_all(frontend, &request)?;
            }
            denials::restrict(frontend, &mut request, &offer).await?;
        }
        Receive::Keep(binding, tags) => store.records().keep(bucket, binding, &tags).await?,
        // A client of an older release does not display the settings inherited from the source, so its promotion of a
        // replica must not activate any.
        Receive::Promote => drop(Heir::load(frontend, bucket).await?.promote(Trust::Limited).boxed().await?),
        Receive::PromoteWithSettings => {
            return Ok(encode_response(&Heir::load(frontend, bucket).await?.promote(trust).boxed().await?));
        }
        Receive::Offer(binding, offer) => {
            let settable = settable_kinds(frontend, &request);
            let fencing = fencing_kinds(frontend, &request, &offer);
            Heir::load(frontend, bucket).await?.receive(binding, offer, trust, settable, &fencing).boxed().await?;
        }
        Receive::ClaimForRestore(acquire, offer, rules) => {
            request.caller.require_operator()?;
            Heir::load(frontend, bucket).await?.acquire_for_restore(acquire, offer, rules).boxed().await?;
        }
        Receive::Protect(settings) => {
            request.caller.require_operator()?;
            backup::protect(frontend, bucket, &settings).await?;
        }
        Receive::Finish(settings, rules) => {
            request.caller.require_operator()?;
            Heir::load(frontend, bucket).await?.finish(settings, rules).boxed().await?;
        }
    }
    Ok(encode_response(&()))
}

/// Handles `POST ?stonecrop-version`, which carries one replicated write of any size.
pub(crate) async fn receive_version(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let receiver = Receiver::of(frontend, &request);
    let payload = Payload::new(request.into_body());
    let size = payload.read(8).await?.try_into().map(u64::from_be_bytes).ok().filter(|size| *size <= HEAD_SIZE_MAX);
    let (binding, write): (_, Write) = message::decode(&payload.read(size.ok_or(Malformed)?).await?)?;
    let payload = if write.has_blocks() { payload.in_blocks(write.size()) } else { payload };
    Box::pin(receiver.write(binding, write, payload)).await?;
    Ok(encode_response(&()))
}

fn check_acquire(frontend: &Permitted<'_>, request: &Request, acquire: &Acquire) -> Result<()> {
    let has_default = request.found().lock.is_some_and(|lock| lock.default.is_some());
    if has_default && acquire.expected.is_none() && !acquire.overwrites {
        let message =
            "The target bucket has a default retention, but a replica uses only the retention settings of its source.";
        return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
    }
    if acquire.overwrites { check_replaces_all(frontend, request) } else { Ok(()) }
}

impl<'a> Receiver<'a> {
    fn of(frontend: &'a Permitted<'a>, request: &Request) -> Self {
        Self {
            frontend,
            access: request.access().clone(),
            is_operator: request.caller.is_operator(),
            may_write_catalog: catalog::may_write(frontend, request),
        }
    }

    async fn write_all(&self, binding: FencingToken, writes: Vec<Write>, mut payload: &[u8]) -> Result<Outcomes> {
        if BATCH_COUNT_MAX < writes.len() {
            return Err(ErrorCode::MaxMessageLengthExceeded.into());
        }
        let mut work = Vec::new();
        for write in writes {
            let own = usize::try_from(write.size()).ok().and_then(|size| payload.split_off(..size)).ok_or(Malformed)?;
            work.push(self.write(binding, write, Payload::new(Box::new(Bytes::copy_from_slice(own)))).boxed());
        }
        let written: Vec<_> = stream::iter(work).buffered(WRITES_AT_ONCE).collect().await;
        Ok(written.into_iter().map(|written| Some(written.err()?.message().to_owned())).collect())
    }

    async fn write(&self, binding: FencingToken, mut write: Write, payload: Payload) -> Result<()> {
        if !self.may_write_catalog {
            catalog::refuse_replicated(self.frontend, &self.access.bucket, &write).await?;
        }
        match &write {
            // Check the sender's fencing token (`binding`) here: a repair changes no record, so no metadata command
            // checks it.
            Write::Repair(..) if self.is_operator => {}
            Write::Repair(..) => {
                if self.frontend.store.records().describe(&self.access.bucket).await?.binding != Some(binding) {
                    let message = "Only the source of a replica, or the root user, may repair a version.";
                    return Err(Error::with_message(ErrorCode::AccessDenied, message));
                }
            }
            _ => {
                write.record().into_iter().try_for_each(|record| self.check(record))?;
                self.limit_acl(&mut write).await?;
            }
        }
        let protection = self.access.settings.encryption.as_ref().and_then(BucketEncryption::protection);
        Ok(self.frontend.store.records().receive((&self.access.bucket, binding), &write, protection, payload).await?)
    }

    /// Rejects the record of a replicated version that this sender could not have stored with PutObject.
    fn check(&self, record: &Record) -> Result<()> {
        let place = Hlc::from_bits(record.name.id.map(|(time, _)| time).or(record.place).unwrap_or_default());
        let is_ahead = self.frontend.env.clock.now().0 + AHEAD_MILLIS_MAX < place.millis().0
            && !self.frontend.store.records().confines_future_ids();
        if is_ahead && !self.is_operator {
            let message = "Only the root user may send a version ID more than an hour in the future.";
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        }
        check_record(record)
    }

    /// Keeps `write` from taking an object from its owner, or giving another account access, unless the operator has
    /// sent an ACL.
    async fn limit_acl(&self, write: &mut Write) -> Result<()> {
        let (bucket, has_body) = (&self.access.bucket, write.pieces().iter().any(|(piece, _)| *piece == Piece::Body));
        let clears_acl = !has_body && matches!(write, Write::Put(..));
        let Some(Record { name, local, object: Some(_), .. }) = write.record_mut() else { return Ok(()) };
        let is_harmless = if local.acl.is_some() { self.is_operator } else { !clears_acl };
        if is_harmless {
            return Ok(());
        }
        let mut existing = None;
        if !has_body {
            let found = self.frontend.store.records().look_up(bucket, None, vec![name.clone()]).await?;
            existing = found.into_iter().find_map(|it| it.record?.local.acl);
        }
        let Some(sent) = &mut local.acl else {
            local.acl = existing.filter(|stored| acl::of_object(stored).is_ok_and(|acl| acl.owner != bucket.owner));
            return Ok(());
        };
        if existing.as_ref() == Some(sent) {
            return Ok(());
        }
        let is_replaceable = existing.is_none_or(|acl| copy_for_owner(&acl, &bucket.owner).is_some());
        let message = "Only the root user may send an ACL, such as that of another account's private object.";
        let limited = copy_for_owner(sent, &bucket.owner).filter(|_| is_replaceable);
        *sent = limited.ok_or_else(|| Error::with_message(ErrorCode::AccessDenied, message))?;
        if !self.access.has_other_owners() && self.access.settings.ownership().has_acls() {
            replication::admit_owners(self.frontend.store, bucket).await?;
        }
        Ok(())
    }
}

/// Rejects the record of a replicated version that no PutObject could have stored.
pub(crate) fn check_record(record: &Record) -> Result<()> {
    record.local.acl.as_deref().map(acl::of_object).transpose()?;
    if record.kms_key().is_some_and(|key| KEY_ID_SIZE_MAX < key.id.len() || key.id.contains(char::is_control)) {
        return Err(Error::with_message(ErrorCode::InvalidArgument, "The KMS key id of the version is invalid."));
    }
    let Some(object) = &record.object else { return Ok(()) };
    if tags::OBJECT_SIZE_MAX < object.tags.iter().map(|(name, value)| 1 + name.len() + value.len()).sum() {
        return Err(ErrorCode::MetadataTooLarge.into());
    }
    metadata::check_received(&object.content)
}
