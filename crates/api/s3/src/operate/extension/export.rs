//! The source side of replication and backup: bucket exports and cluster-wide requests (`docs/formats/canonical.md`).

use bucket_access::is_withheld;
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use iam::Action;
use identity::Identities;
use replication_wire::message::{self, Malformed};
use replication_wire::protocol::{
    BATCH_COUNT_MAX, Cluster, Excerpt, Export, MESSAGE_SIZE_MAX, Outcomes, READ_SIZE_MAX, READS_ENVELOPES,
    READS_KMS_KEYS, Secrets, Settings, SnapshotPin,
};
use replication_wire::{Record, SseC};
use serde::Serialize;
use store::Store;
use store::bucket::{Bucket, NewBucket, SNAPSHOT_SEPARATOR};

use super::plan_records::PlanRecords;
use crate::authorize::kms;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::settings::inherited::Heir;
use crate::operate::settings::rights;
use crate::protocol::Response;
use crate::request::Request;

const EXPORT_SIZE_MAX: usize = 256 * 1024;
const READS_AT_ONCE: usize = 8;
const BUCKET_PAGE_SIZE: usize = 1000;
const WITHHELD: &str = "the object is private to another account. Use the root user's key, or disable the ACLs of the \
                        bucket (BucketOwnerEnforced)";

/// `GET /?stonecrop-hello`.
pub(crate) async fn greet_peer(_: &Permitted<'_>, _: Request) -> Result<Response> {
    Ok(encode_response(&()))
}

/// `POST ?stonecrop-export`.
pub(crate) async fn export_bucket(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let body = request.body.read_whole(&frontend.buffered_bodies, EXPORT_SIZE_MAX).await?;
    let (export, payload) = message::decode_with(&body)?;
    let omits_keys = !payload.starts_with(READS_KMS_KEYS);
    let sse_c = if payload.starts_with(READS_ENVELOPES) { SseC::Copied } else { SseC::Omitted };
    drop(body);
    if matches!(export, Export::Read(..)) && !request.caller.is_operator() {
        frontend.check_reads_all(&request, request.access())?;
        kms::check_export(frontend, &request)?;
    }
    // Only the operator may pin or release the snapshots of a replication. A caller who could recreate a pinned
    // snapshot under its old name could make replication delete newer objects.
    if let Export::Hold(SnapshotPin { holder, .. }, _) | Export::Release(holder, _) = export
        && !request.caller.is_operator()
        && frontend.sites.is_holder(request.found(), holder).await?
    {
        frontend.check_bucket(&request, request.access(), Action::ReceiveReplica)?;
    }
    let (records, bucket) = (frontend.store.records(), request.found());
    Ok(match export {
        Export::Describe => encode_response(&records.describe(bucket).await?),
        Export::Settings => encode_response(&records.offer(bucket).await?.settings),
        Export::Hold(pin, millis) => encode_response(&records.pin(bucket, pin, millis).await?),
        Export::Release(holder, kept) => encode_response(&records.release(bucket, holder, kept).await?),
        Export::ForgetBackups => {
            for holder in records.backup_holders(bucket).await? {
                if !frontend.sites.is_holder(bucket, holder).await? {
                    records.release(bucket, holder, None).await?;
                }
            }
            encode_response(&records.forget_expired_backup(bucket).await?)
        }
        Export::Changes(span) => {
            let mut page = sse_c.page(records.changes(bucket, span).await?);
            if omits_keys {
                let sides = page.changes.iter_mut().flat_map(|change| [&mut change.before, &mut change.after]);
                sides.flatten().for_each(Record::omit_kms_key);
            }
            encode_response(&page)
        }
        Export::Sum(span) => encode_response(&records.compute_digest(bucket, span, sse_c).await?),
        Export::Read(pin, excerpts) => {
            let is_limited = !request.caller.is_operator() && request.access().has_other_owners();
            read_all(frontend.store, bucket, pin, excerpts, is_limited.then_some(bucket.owner.as_str())).await?
        }
        Export::Pairing => {
            records.require_pairs()?;
            encode_response(&records.pairing(bucket).await?)
        }
        Export::Find(_, names) if BATCH_COUNT_MAX < names.len() => {
            return Err(ErrorCode::MaxMessageLengthExceeded.into());
        }
        Export::Find(snapshot, names) => {
            let mut found = records.look_up(bucket, snapshot, names).await?;
            found.iter_mut().filter_map(|found| found.record.as_mut()).for_each(|record| sse_c.apply(record));
            if omits_keys {
                found.iter_mut().filter_map(|found| found.record.as_mut()).for_each(Record::omit_kms_key);
            }
            encode_response(&found)
        }
        Export::Inspect(position, depth) => encode_response(&records.inspect(bucket, &position, depth).await?),
        Export::Readability => encode_response(&records.readability(bucket).await?),
        Export::Current(_, keys) | Export::MissingKeys(keys) if BATCH_COUNT_MAX < keys.len() => {
            return Err(ErrorCode::MaxMessageLengthExceeded.into());
        }
        Export::Current(snapshot, keys) => encode_response(&records.current(bucket, snapshot, keys).await?),
        // Respond as the older nodes do, because the sender's next request may reach one of them.
        Export::MissingKeys(_) if !records.accepts_kms_keys() => return Err(Malformed.into()),
        Export::MissingKeys(ids) => {
            let mut missing = Vec::new();
            for id in ids {
                if !records.has_key(bucket, &id).await? {
                    missing.push(id);
                }
            }
            encode_response(&missing)
        }
        Export::ReceivedSize(name, modified) => encode_response(&records.received_size(bucket, &name, modified)),
        Export::HasReceived => encode_response(&records.has_received(bucket).await?),
        Export::SettableKinds => encode_response(&rights::replaceable_kinds(frontend, &request)),
        Export::CompareSettings => encode_response(&Heir::load(frontend, bucket).await?.compare().boxed().await),
    })
}

/// `POST /?stonecrop-cluster`.
pub(crate) async fn request_cluster(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let asked = message::decode(&request.body.read_whole(&frontend.buffered_bodies, MESSAGE_SIZE_MAX).await?)?;
    let Permitted { store, directory, .. } = *frontend;
    Ok(match asked {
        Cluster::Buckets(after) => {
            let buckets = store.buckets().list("", Some(&after), BUCKET_PAGE_SIZE).await?;
            encode_response(&buckets.into_iter().map(|bucket| bucket.name).collect::<Vec<_>>())
        }
        Cluster::CreateBucket(name, settings) => encode_response(&create_bucket(store, &name, settings).await?),
        Cluster::Identities(Secrets::With) => {
            let plans = PlanRecords::read(store).await?;
            encode_response(&plans.attach_to(&directory.export().await?.text()))
        }
        Cluster::Identities(Secrets::Without) => encode_response(&directory.export().await?.without_keys().text()),
        Cluster::ReceivedIdentities(source) => {
            let hash = directory.received_hash(source).await?;
            encode_response(&(hash, directory.received_stamps().await?.map(|it| (store.events().cluster_id(), it))))
        }
        Cluster::PutIdentities(source, text) => {
            let own_sources = frontend.sites.identity_sources().await?;
            let plans = source.is_none().then(|| PlanRecords::parse(&text)).transpose()?;
            let receive = async {
                let identities = Identities::parse(&text)?;
                identities.refuse_circle(&own_sources)?;
                directory.receive(source, identities).await
            };
            match receive.await {
                Err(identity::Error::Validation(reason)) => {
                    return Err(Error::with_message(ErrorCode::InvalidRequest, reason));
                }
                received => received?,
            }
            if let Some(plans) = plans {
                plans.add_missing(store).await?;
            }
            encode_response(&())
        }
    })
}

pub(crate) fn encode_response(value: &impl Serialize) -> Response {
    Response::new(message::encode(value).into())
}

async fn create_bucket(store: &Store, name: &str, Settings { owner, region, .. }: Settings) -> Result<()> {
    store.records().require_level()?;
    if !s3_wire::is_valid_bucket_name(name) || name.contains(SNAPSHOT_SEPARATOR) {
        return Err(ErrorCode::InvalidBucketName.into());
    }
    match store.buckets().create(NewBucket { region, ..NewBucket::new(name, &owner) }).await {
        Err(store::Error::BucketExists) if store.buckets().find(name).await?.owner == owner => Ok(()),
        Err(store::Error::BucketExists) => Err(ErrorCode::BucketAlreadyExists.into()),
        created => Ok(created.map(drop)?),
    }
}

/// Reads `excerpts`, except those of objects that another account withholds from the account `reader`.
async fn read_all(
    store: &Store,
    bucket: &Bucket,
    pin: SnapshotPin,
    excerpts: Vec<Excerpt>,
    reader: Option<&str>,
) -> Result<Response> {
    if BATCH_COUNT_MAX < excerpts.len()
        || READ_SIZE_MAX < excerpts.iter().map(Excerpt::size).fold(0, u64::saturating_add)
    {
        return Err(ErrorCode::MaxMessageLengthExceeded.into());
    }
    let snapshot = &store.snapshots().find(bucket, &pin.name()).await?.bucket;
    let mut withheld = Vec::new();
    while let Some(reader) = reader
        && withheld.len() < excerpts.len()
    {
        let names = excerpts[withheld.len()..].iter().map(|excerpt| excerpt.name.clone()).collect();
        let acls = store.records().look_up(bucket, Some(pin), names).await?.into_iter().map(|it| it.record?.local.acl);
        withheld.extend(acls.map(|acl| is_withheld(acl.as_deref(), reader)));
    }
    withheld.resize(excerpts.len(), false);
    let unless_withheld = |(excerpt, is_withheld): (Excerpt, bool)| async move {
        if is_withheld { Err(store::Error::InvalidRequest(WITHHELD)) } else { read(store, snapshot, excerpt).await }
    };
    let reads: Vec<_> = excerpts.into_iter().zip(withheld).map(unless_withheld).collect();
    let read: Vec<_> = stream::iter(reads).buffered(READS_AT_ONCE).collect().await;
    let outcomes: Outcomes = read.iter().map(|read| read.as_ref().err().map(store::Error::to_string)).collect();
    let payload: Vec<Bytes> = read.into_iter().flatten().collect();
    Ok(Response::new(message::encode_with(&outcomes, &payload).into()))
}

async fn read(store: &Store, snapshot: &Bucket, excerpt: Excerpt) -> store::Result<Bytes> {
    let (size, mut bytes) = (excerpt.size(), Vec::new());
    let mut body = store.records().read(snapshot, excerpt).await?;
    while let Some(chunk) = body.try_next().await? {
        bytes.extend_from_slice(&chunk);
    }
    if bytes.len() as u64 == size {
        Ok(bytes.into())
    } else {
        Err(store::Error::InvalidRequest("the size of the data read does not match the requested size"))
    }
}
