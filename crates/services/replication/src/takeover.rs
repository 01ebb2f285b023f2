//! Previews a takeover of a replication target with `--overwrite`: which of its settings are not replaced, and how many
//! objects are removed. Also keeps the removed versions at a target whose snapshots would expire.

use env::UnixMillis;
use replication_client::Peer;
use replication_wire::Span;
use replication_wire::protocol::{BATCH_COUNT_MAX, LASTING_UNDO_LEVEL, TAKEOVER_SNAPSHOT_PREFIX};
use replication_wire::settings::KINDS;
use s3_client::{Histories, KeyRange};
use s3_wire::extension::Expiry;
use s3_wire::extension::snapshots::{ExpireSnapshot, ListSnapshots};
use s3_wire::timestamp::parse_rfc_3339;
use store::bucket::Bucket;
use store::list::ListRequest;

use crate::error::{Error, Result};
use crate::link::check_target_name;
use crate::plain::{self, BINDING_KEY};
use crate::site::Sites;

/// Counting what a takeover would remove stops after this many versions or objects of the replication target have been
/// compared.
const COMPARED_MAX: usize = 10_000;

/// The number of versions or objects that a replication target has and its new source lacks.
#[derive(Default)]
struct Surplus {
    count: usize,
    compared: usize,
    has_more: bool,
}

impl Sites {
    /// Returns one line for each setting of `target` at `site` that differs from `bucket`, and that a takeover with the
    /// site's key leaves as it is. Changes nothing.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`], [`Error::NoSite`], [`Error::Peer`], [`Error::Store`].
    pub async fn kept_settings(&self, bucket: &Bucket, (site, target): (&str, &str)) -> Result<Vec<String>> {
        check_target_name(target)?;
        let connection = self.connect(site).await?;
        if connection.site.options.plain {
            return Ok(Vec::new());
        }
        let peer = connection.peer(target);
        let request = async { Ok((peer.settings().await?.values(), peer.settable_kinds().await?)) };
        let (theirs, settable) = match self.in_time(request).await {
            Err(Error::Peer(error)) if error.has_code("NoSuchBucket") => return Ok(Vec::new()),
            response => response?,
        };
        let ours = self.store.records().offer(bucket).await?.settings.values();
        let mut lines = Vec::new();
        for (kind, name) in KINDS.into_iter().filter(|(kind, _)| ours.get(kind) != theirs.get(kind)) {
            let outcome = match &settable {
                Some(kinds) if kinds.contains(&kind) => continue,
                Some(_) if theirs.contains_key(&kind) => {
                    "is kept, because the site's access key is not allowed to replace it"
                }
                Some(_) => "is not applied, because the site's access key is not allowed to set it",
                None => "may be kept, because the site runs an older release",
            };
            lines.push(format!("{name}: differs at {site}/{target} and {outcome}"));
        }
        Ok(lines)
    }

    /// Returns a warning if a takeover of `target` at `site` may remove versions or objects. Changes nothing.
    ///
    /// # Errors
    ///
    /// As [`Sites::kept_settings`].
    pub async fn removal_warning(&self, bucket: &Bucket, (site, target): (&str, &str)) -> Result<Option<String>> {
        check_target_name(target)?;
        let connection = self.connect(site).await?;
        let (peer, is_plain) = (connection.peer(target), connection.site.options.plain);
        let Surplus { count, compared, has_more } = self.surplus(bucket, &peer, is_plain).await?;
        let (unit, outcome) = if is_plain {
            ("objects", "Objects that replication has written will be deleted, and no snapshot keeps them")
        } else {
            (
                "versions",
                "They will be removed, and the snapshot before-replication-… at the target keeps them until its deletion",
            )
        };
        let scope = if has_more { format!(" among the first {compared}") } else { String::new() };
        let line = format!("{unit} in {site}/{target} that are not in {}: {count}{scope}. {outcome}", bucket.name);
        Ok((0 < count || has_more).then_some(line))
    }

    /// Refuses a takeover that would empty a plain target, which has no snapshot. An empty source has probably lost its
    /// objects.
    pub(crate) async fn check_plain_takeover(&self, bucket: &Bucket, target: &Peer) -> Result<()> {
        let first = self.store.listings().objects(bucket, &ListRequest { limit: 1, ..ListRequest::default() }).await?;
        if first.objects.is_empty() && first.next.is_none() && 0 < self.surplus(bucket, target, true).await?.count {
            return Err(Error::Invalid(
                "the bucket is empty, so --overwrite would delete all replicated objects at the target: copy them back \
                 first with `stonecrop sync`, or delete them there",
            ));
        }
        Ok(())
    }

    async fn surplus(&self, bucket: &Bucket, target: &Peer, is_plain: bool) -> Result<Surplus> {
        let count = async {
            if is_plain {
                self.surplus_objects(bucket, target).await
            } else {
                self.surplus_versions(bucket, target).await
            }
        };
        match self.in_time(Box::pin(count)).await {
            Err(Error::Peer(error)) if error.has_code("NoSuchBucket") => Ok(Surplus::default()),
            counted => counted,
        }
    }

    async fn surplus_objects(&self, bucket: &Bucket, target: &Peer) -> Result<Surplus> {
        let mut surplus = Surplus::default();
        if plain::read_binding(target).await?.is_none() {
            return Ok(surplus);
        }
        let mut listing = Histories::new(&target.service, &target.bucket, KeyRange::default());
        while let Some(listed) = listing.next().await? {
            if surplus.compared == COMPARED_MAX {
                return Ok(Surplus { has_more: true, ..surplus });
            }
            match self.store.head_object(bucket, &listed.key, None).await {
                Err(store::Error::NoSuchKey | store::Error::KeyDeleted(_)) => {
                    surplus.count += usize::from(listed.key != BINDING_KEY);
                }
                found => drop(found?),
            }
            surplus.compared += 1;
        }
        Ok(surplus)
    }

    async fn surplus_versions(&self, bucket: &Bucket, target: &Peer) -> Result<Surplus> {
        let (mut surplus, mut span) = (Surplus::default(), Span::default());
        loop {
            let page = target.changes(&span).await?;
            surplus.compared += page.changes.len();
            // A takeover removes no SSE-C version of a site that omits them.
            let records = page.changes.into_iter().filter_map(|change| change.after).filter(|it| it.is_readable());
            let names = Vec::from_iter(records.map(|record| record.name));
            let mut rest = names.as_slice();
            while !rest.is_empty() {
                let batch = rest[..rest.len().min(BATCH_COUNT_MAX)].to_vec();
                let found = self.store.records().look_up(bucket, None, batch).await?;
                surplus.count += found.iter().filter(|found| found.record.is_none()).count();
                rest = &rest[found.len()..];
            }
            span.after = page.next;
            if span.after.is_none() || COMPARED_MAX <= surplus.compared {
                return Ok(Surplus { has_more: span.after.is_some(), ..surplus });
            }
        }
    }
}

/// Returns the time of the last takeover of `target` whose snapshot does not expire. Returns `None` if the site's
/// access key may not list snapshots.
pub(crate) async fn last_preserved(target: &Peer) -> Result<Option<UnixMillis>> {
    let snapshots = match target.service.call(&target.bucket, &ListSnapshots::default()).await {
        Err(error) if error.has_code(&["AccessDenied"]) => return Ok(None),
        listed => listed?.snapshots,
    };
    let lasting = snapshots.iter().filter(|it| it.name.starts_with(TAKEOVER_SNAPSHOT_PREFIX) && it.expires.is_none());
    Ok(lasting.filter_map(|snapshot| parse_rfc_3339(&snapshot.taken)).max())
}

/// Ensures that the snapshots of the takeovers of `target` do not expire. A site below [`LASTING_UNDO_LEVEL`] gives
/// them 7 days.
pub(crate) async fn keep_removed_versions(target: &Peer) -> Result<()> {
    if target.has_level(LASTING_UNDO_LEVEL).await? {
        return Ok(());
    }
    let Peer { service, bucket } = target;
    let prolong = async {
        for snapshot in service.call(bucket, &ListSnapshots::default()).await?.snapshots {
            if snapshot.name.starts_with(TAKEOVER_SNAPSHOT_PREFIX) && snapshot.expires.is_some() {
                service.call(bucket, &ExpireSnapshot { name: snapshot.name, period: Expiry(None) }).await?;
            }
        }
        Ok::<_, s3_client::Error>(())
    };
    match prolong.await {
        Err(error) if error.has_code(&["AccessDenied"]) => Err(Error::Invalid(
            "the site would keep the overwritten versions for only 7 days: upgrade it and finish the upgrade, or allow \
             its access key to list snapshots and to change their expiry",
        )),
        prolonged => Ok(prolonged?),
    }
}
