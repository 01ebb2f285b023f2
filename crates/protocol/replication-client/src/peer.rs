//! [`Peer`]: sends the requests that `replication_wire::protocol` defines.

use std::time::Duration;

use bytes::Bytes;
use replication_wire::message::{self, Malformed};
use replication_wire::protocol::{
    Cluster, Description, Excerpt, Export, Lookup, Outcomes, Pairing, READS_ENVELOPES, READS_KMS_KEYS, Receive,
    Settings, SnapshotPin,
};
use replication_wire::readability::{Depth, Inspection, Position, Readability};
use replication_wire::settings::Comparison;
use replication_wire::{Name, Page, Record, SetDigest, Span, SseC};
use s3_client::Service;
use s3_wire::extension::Route;
use s3_wire::extension::replication::{CLUSTER, EXPORT, HELLO, RECEIVE};
use serde::de::DeserializeOwned;

use crate::error::Result;

/// A bucket in a remote Stonecrop cluster.
#[derive(Clone)]
pub struct Peer {
    /// The S3 client for the remote cluster.
    pub service: Service,
    /// The name of the bucket in the remote cluster.
    pub bucket: String,
}

impl Peer {
    /// Returns the current identity and replication state of the remote bucket.
    pub async fn describe(&self) -> Result<Description> {
        self.export(&Export::Describe).await
    }

    /// Returns the identity of the remote bucket together with its two-way replication state.
    pub async fn pairing(&self) -> Result<Pairing> {
        self.export(&Export::Pairing).await
    }

    /// Returns whether the remote bucket has been a replica, a partner or the target of a restore. Release 0.8 keeps
    /// no such record.
    pub async fn has_received(&self) -> Result<bool> {
        Ok(self.export_if_known(&Export::HasReceived).await?.unwrap_or_default())
    }

    /// Looks up the first versions in `names`, at least one, in `snapshot` or else in the live remote bucket.
    pub async fn look_up(&self, snapshot: Option<SnapshotPin>, names: &[Name]) -> Result<Vec<Lookup>> {
        let found: Vec<Lookup> = self.export(&Export::Find(snapshot, names.to_vec())).await?;
        let is_asked = |(found, name): (&Lookup, &Name)| found.record.as_ref().is_none_or(|it| it.name == *name);
        let fits = (1..=names.len()).contains(&found.len()) && found.iter().zip(names).all(is_asked);
        if fits { Ok(found) } else { Err(Malformed.into()) }
    }

    /// Checks the next page of the remote bucket's versions for readability. Returns `None` if the peer runs an older
    /// release.
    pub async fn inspect(&self, position: &Position, depth: Depth) -> Result<Option<Inspection>> {
        let found: Option<Inspection> = self.export_if_known(&Export::Inspect(position.clone(), depth)).await?;
        let advances = found.as_ref().and_then(|found| found.next.as_ref()).is_none_or(|next| position < next);
        if advances { Ok(found) } else { Err(Malformed.into()) }
    }

    /// Returns whether all versions in the remote bucket are readable, at a bounded cost; `None` if the peer runs an
    /// older release.
    pub async fn readability(&self) -> Result<Option<Readability>> {
        self.export_if_known(&Export::Readability).await
    }

    /// Returns the version name of each key's current object in a snapshot; `None` if the peer runs an older release.
    pub async fn current(&self, snapshot: SnapshotPin, keys: &[String]) -> Result<Option<Vec<Option<Name>>>> {
        let found: Option<Vec<_>> = self.export_if_known(&Export::Current(snapshot, keys.to_vec())).await?;
        if found.as_ref().is_none_or(|found| found.len() == keys.len()) { Ok(found) } else { Err(Malformed.into()) }
    }

    /// Returns the settings of the remote bucket.
    pub async fn settings(&self) -> Result<Settings> {
        self.export(&Export::Settings).await
    }

    /// Compares a replica's settings with those of its replication source. Returns `None` if the peer runs an older
    /// release.
    pub async fn compare_settings(&self) -> Result<Option<Comparison>> {
        self.export_if_known(&Export::CompareSettings).await
    }

    /// Returns the kinds of bucket settings that this access key may replace; `None` if the peer runs an older release.
    pub async fn settable_kinds(&self) -> Result<Option<Vec<u8>>> {
        self.export_if_known(&Export::SettableKinds).await
    }

    /// Returns those of the KMS key `ids` that the peer cannot use; `None` if it accepts no records with KMS keys.
    pub async fn missing_keys(&self, ids: &[String]) -> Result<Option<Vec<String>>> {
        self.export_if_known(&Export::MissingKeys(ids.to_vec())).await
    }

    /// Returns the number of bytes that the peer has kept from an interrupted transfer of the body of `record`.
    pub async fn received_size(&self, record: &Record) -> Result<u64> {
        Ok(self.export_if_known(&Export::ReceivedSize(record.name.clone(), record.modified)).await?.unwrap_or(0))
    }

    /// Returns whether the remote cluster has reached a feature level, which must be at least 9.
    pub async fn has_level(&self, level: u16) -> Result<bool> {
        match self.order(&Receive::RequireLevel(level)).await {
            Err(error) if error.is_unknown_request() => Ok(false),
            response => response.map(|()| true),
        }
    }

    /// Promotes the replica to an ordinary bucket, and applies the settings of its source.
    pub async fn promote_with_settings(&self) -> Result<Comparison> {
        Ok(message::decode(&self.post(RECEIVE, message::encode(&Receive::PromoteWithSettings)).await?)?)
    }

    /// Takes a pinned snapshot of the remote bucket that expires after `time`.
    pub async fn pin(&self, pin: SnapshotPin, time: Duration) -> Result<()> {
        self.export(&Export::Hold(pin, time.as_secs().saturating_mul(1000))).await
    }

    /// Deletes the remote bucket's pinned snapshots that belong to `holder`, except `kept`.
    pub async fn release(&self, holder: u64, kept: Option<SnapshotPin>) -> Result<()> {
        self.export(&Export::Release(holder, kept.map(|pin| pin.tag))).await
    }

    /// Makes the cluster forget the backups of the remote bucket. No repository changes.
    pub async fn forget_backups(&self) -> Result<()> {
        self.export(&Export::ForgetBackups).await
    }

    /// Returns the first page of changes between the two states of the remote bucket that `span` names.
    pub async fn changes(&self, span: &Span) -> Result<Page> {
        let page: Page = self.export(&Export::Changes(span.clone())).await?;
        check_progress(span, page.next.as_ref())?;
        Ok(page)
    }

    /// Returns whether the bucket is unchanged since a snapshot; `None` if the bucket or the snapshot is gone.
    pub async fn is_unchanged(&self, since: SnapshotPin) -> Result<Option<bool>> {
        match self
            .export::<(SetDigest, Option<Name>)>(&Export::Sum(Span { from: Some(since.name()), ..Span::default() }))
            .await
        {
            Err(error) if error.has_code("NoSuchBucket") => Ok(None),
            response => Ok(Some(response? == (SetDigest::default(), None))),
        }
    }

    /// Returns the set digest of all changes between the two states of the remote bucket that `span` names.
    pub async fn compute_digest(&self, span: Span) -> Result<SetDigest> {
        self.compute_digest_as(span, SseC::Copied).await
    }

    /// Like [`Peer::compute_digest`], with a choice for SSE-C versions. A peer below feature level 9 omits them anyway.
    pub async fn compute_digest_as(&self, mut span: Span, sse_c: SseC) -> Result<SetDigest> {
        let mut total = SetDigest::default();
        loop {
            let (set_digest, next): (SetDigest, Option<Name>) =
                self.export_as(&Export::Sum(span.clone()), sse_c).await?;
            check_progress(&span, next.as_ref())?;
            total.add(&set_digest);
            span.after = next;
            if span.after.is_none() {
                return Ok(total);
            }
        }
    }

    /// Reads each excerpt (a byte range of a body or annotation) from a remote snapshot. Returns its bytes, or the
    /// reason why they cannot be read.
    pub async fn read(
        &self,
        pin: SnapshotPin,
        excerpts: &[Excerpt],
    ) -> Result<Vec<std::result::Result<Bytes, String>>> {
        let response = self.post(EXPORT, message::encode(&Export::Read(pin, excerpts.to_vec()))).await?;
        let (outcomes, mut payload): (Outcomes, _) = message::decode_with(&response)?;
        if outcomes.len() != excerpts.len() {
            return Err(Malformed.into());
        }
        let cut = |(excerpt, failure): (&Excerpt, Option<String>)| match failure {
            Some(reason) => Ok(Err(reason)),
            None => {
                let size = usize::try_from(excerpt.size()).map_err(|_| Malformed)?;
                Ok(Ok(response.slice_ref(payload.split_off(..size).ok_or(Malformed)?)))
            }
        };
        excerpts.iter().zip(outcomes).map(cut).collect()
    }

    /// Sends a request that changes the remote bucket, has no payload and returns no value.
    pub async fn order(&self, request: &Receive) -> Result<()> {
        Ok(message::decode(&self.post(RECEIVE, message::encode(request)).await?)?)
    }

    async fn export<T: DeserializeOwned>(&self, request: &Export) -> Result<T> {
        self.export_as(request, SseC::Copied).await
    }

    async fn export_as<T: DeserializeOwned>(&self, request: &Export, sse_c: SseC) -> Result<T> {
        let abilities = if sse_c == SseC::Copied { READS_ENVELOPES } else { READS_KMS_KEYS };
        let request = message::encode_with(request, &[Bytes::from_static(abilities)]);
        Ok(message::decode(&self.post(EXPORT, request).await?)?)
    }

    async fn export_if_known<T: DeserializeOwned>(&self, request: &Export) -> Result<Option<T>> {
        match self.export(request).await {
            Err(error) if error.is_unknown_request() => Ok(None),
            response => response.map(Some),
        }
    }

    pub(crate) async fn post(&self, route: Route, message: Vec<u8>) -> Result<Bytes> {
        let path = route.path(&self.bucket);
        Ok(self.service.administer(route.method, &path, message).await?)
    }
}

/// Sends a replication request that concerns a whole remote cluster instead of one bucket.
///
/// # Errors
///
/// Fails if the peer rejects the request, the connection fails, or the response is malformed.
pub async fn request_cluster<T: DeserializeOwned>(service: &Service, request: &Cluster) -> Result<T> {
    Ok(message::decode(&service.administer(CLUSTER.method, &CLUSTER.path(""), message::encode(request)).await?)?)
}

/// Returns whether an S3 service supports the replication protocol. Other services treat the probe as ListBuckets.
///
/// # Errors
///
/// Fails if the service rejects the credentials, or the connection fails.
pub async fn is_stonecrop(service: &Service) -> Result<bool> {
    match service.administer(HELLO.method, &HELLO.path(""), Vec::new()).await {
        Err(error) if error.has_code(&["AccessDenied"]) => Ok(false),
        response => Ok(message::decode::<()>(&response?).is_ok()),
    }
}

/// Rejects a response whose cursor does not advance, which would cause an endless loop.
fn check_progress(span: &Span, next: Option<&Name>) -> Result<()> {
    if next.is_none() || span.after.as_ref() < next { Ok(()) } else { Err(Malformed.into()) }
}
