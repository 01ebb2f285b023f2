//! The replication status of a bucket. The state `proven` always requires a live query of both sides.

use env::{Bug, UnixMillis};
use futures_util::future::try_join_all;
use replication_client::{Peer, ReadabilityStatus};
use replication_wire::protocol::{Pairing, SnapshotPin};
use replication_wire::settings::{DENIALS_DEFERRED, DENIALS_MISSING};
use replication_wire::{Change, Digest, Record, SetDigest, Span};
use s3_wire::sites::{Arrived, Pending, ReplicationStatus, TargetState, TargetStatus};
use s3_wire::timestamp::iso_8601;
use store::bucket::Bucket;

use crate::divergence::Divergence;
use crate::error::Result;
use crate::link::Link;
use crate::round::Target;
use crate::site::Sites;
use crate::source::Rules;
use crate::stored::Stored;

/// Maximum number of pages that are read to count the changes that are not yet replicated.
const COUNTED_PAGES_MAX: usize = 50;

impl Sites {
    /// Returns the replication status of a bucket.
    ///
    /// # Errors
    ///
    /// [`Error::Store`](crate::Error::Store). Problems with a site are reported in the status.
    pub async fn status(&self, bucket: &Bucket) -> Result<ReplicationStatus> {
        let mut links = self.links(bucket).await?;
        links.retain(|link| link.value.configuration.is_some());
        let mut targets = try_join_all(links.into_iter().map(|link| self.target_status(bucket, link))).await?;
        if let Some(pair) = self.pair_of(bucket).await? {
            let peer = self.connect(&pair.value.site).await?.peer(&pair.value.target);
            let error = pair.value.error.clone();
            let mut status = self.pair_status(bucket, pair.value).await?;
            if has_arrived(&status) {
                let here = ReadabilityStatus::of(Some(self.store.records().readability(bucket).await?));
                qualify(&mut status, "this site", here);
                self.check_readable(&mut status, &peer).await;
                // Report the last round's error, because it also contains the reason why the repair of unreadable
                // versions failed.
                status.error = status.error.take().or(error.filter(|_| 0 < status.failed));
            }
            targets.push(status);
        }
        self.pauses().mark_paused(bucket, &mut targets).await?;
        let Pairing { description, is_paired: paired, .. } = self.store.records().pairing(bucket).await?;
        Ok(ReplicationStatus { replica: description.binding.is_some() && !paired, paired, targets })
    }

    async fn target_status(
        &self,
        bucket: &Bucket,
        Stored { name, value: link, .. }: Stored<Link>,
    ) -> Result<TargetStatus> {
        let (rules, target) = (Rules::of(&link)?, Target::of(&*self.connect(&link.site).await?, &link));
        let found = self.in_time(target.inspect(bucket, &link)).await;
        let pending = self.pending(bucket, link.base.as_ref().map(|base| base.here), |it| rules.select(it)).await?;
        // Check whether a round has started meanwhile, which makes the target look newer than its source.
        let has_moved =
            Stored::<Link>::find(&self.store, &name).await?.is_none_or(|now| now.value.binding != link.binding);
        let is_there =
            found.as_ref().is_ok_and(|found| found.is_unchanged == Some(true) || Bug::SiteUnasked.is_injected())
                && pending == Pending::default();
        let last = link.base.as_ref().map(|base| arrived(&base.set_digest, base.taken, base.checked));
        let error = found
            .err()
            .filter(|_| !has_moved)
            .map(|error| error.to_string())
            .or(link.error.clone())
            .filter(|_| !is_there);
        let failures = if is_there { Default::default() } else { link.failures.clone() };
        let state = match &last {
            _ if rules.is_empty() => TargetState::Disabled,
            Some(last) if is_there && 0 < last.skipped => TargetState::Incomplete,
            Some(_) if is_there && target.is_plain => TargetState::Compared,
            Some(_) if is_there => TargetState::Proven,
            _ if error.is_some() || 0 < failures.count => TargetState::Failing,
            _ => TargetState::Behind,
        };
        let (exact, failed, failures) = (rules.are_exact() && !target.is_plain, failures.count, failures.named);
        let mut status = TargetStatus {
            site: link.site.clone(),
            bucket: link.target.clone(),
            state,
            exact,
            last,
            pending,
            error,
            failed,
            failures,
            two_way: None,
            notes: Vec::new(),
            diverged: Vec::new(),
        };
        if has_arrived(&status) && !target.is_plain {
            self.check_readable(&mut status, &target.peer).await;
            // Report the last round's failures, because they also contain the reason why the repair of unreadable
            // versions failed.
            if 0 < status.failed && 0 < link.failures.count {
                (status.failed, status.failures) = (link.failures.count, link.failures.named.clone());
            }
            let divergence = Divergence::find(&self.store, &name).await?.map(|found| found.value);
            link.base.iter().for_each(|base| check_current(&mut status, divergence.as_ref(), base.here));
            self.check_settings(&mut status, bucket, &target.peer, &link).await?;
            let are_acls_due = Box::pin(self.in_time(self.are_acls_due(bucket, &link, &target.peer)));
            if status.state == TargetState::Proven && are_acls_due.await.unwrap_or(true) {
                status.state = TargetState::Behind;
            }
        }
        if status.state != TargetState::Disabled {
            let here = ReadabilityStatus::of(Some(self.store.records().readability(bucket).await?));
            check_source(&mut status, &bucket.name, &target, here);
        }
        Ok(status)
    }

    /// Downgrades `status` unless the site has the bucket's settings.
    async fn check_settings(&self, status: &mut TargetStatus, bucket: &Bucket, peer: &Peer, link: &Link) -> Result<()> {
        let stamp =
            Some(self.store.records().offer_to_replica(bucket).await?.with_omissions(link.base_digest()).stamp());
        if !has_arrived(status) {
            return Ok(());
        }
        match self.in_time(async { Ok(peer.compare_settings().await?) }).await {
            Ok(None) => {
                status.notes.push("the target runs an older release, which does not receive bucket settings".to_owned())
            }
            Ok(Some(found)) if found.stamp == stamp => {
                if found.differences.iter().any(|difference| difference.note.ends_with(DENIALS_MISSING)) {
                    status.state = TargetState::Incomplete;
                }
                if found.differences.iter().any(|difference| difference.note.ends_with(DENIALS_DEFERRED)) {
                    status.state = TargetState::Incomplete;
                    status.notes.push(format!("at the target, {DENIALS_DEFERRED}"));
                }
                let lasting = found.differences.into_iter().filter(|difference| !difference.is_pending);
                status.notes.extend(lasting.map(|it| format!("at the target, {}: {}", it.setting, it.note)));
            }
            Ok(Some(_)) => {
                status.state = if link.error.is_some() { TargetState::Failing } else { TargetState::Behind };
                status.error.clone_from(&link.error);
                status.notes.push("the bucket's settings are not yet replicated".to_owned());
            }
            Err(error) => (status.state, status.error) = (TargetState::Failing, Some(error.to_string())),
        }
        Ok(())
    }

    /// Downgrades `status` unless the site can read all versions.
    async fn check_readable(&self, status: &mut TargetStatus, peer: &Peer) {
        match self.in_time(async { Ok(peer.readability().await?) }).await {
            Ok(response) => {
                let site = status.site.clone();
                qualify(status, &site, ReadabilityStatus::of(response));
            }
            Err(error) => (status.state, status.error) = (TargetState::Failing, Some(error.to_string())),
        }
    }

    /// Counts the changes to the `selected` version records since a snapshot.
    pub(crate) async fn pending(
        &self,
        bucket: &Bucket,
        since: Option<SnapshotPin>,
        selected: impl Fn(&Record) -> bool,
    ) -> Result<Pending> {
        let beyond = |one: &Option<Record>, other: &Option<Record>| {
            one.iter().flat_map(|one| one.pieces_beyond(other.as_ref())).map(|(_, size)| size).sum::<u64>()
        };
        let mut span = Span { from: since.map(SnapshotPin::name), ..Span::default() };
        let mut pending = Pending::default();
        for _ in 0..COUNTED_PAGES_MAX {
            let page = match self.store.records().changes(bucket, span.clone()).await {
                Err(store::Error::NoSuchSnapshot) => break,
                page => page?.filtered(&selected),
            };
            for Change { before, after } in &page.changes {
                pending.versions += 1;
                pending.bytes += beyond(after, before);
                pending.held += beyond(before, after);
            }
            span.after = page.next;
            if span.after.is_none() {
                return Ok(pending);
            }
        }
        Ok(Pending { more: true, ..pending })
    }
}

/// Returns whether the replication status shows that the version records of source and target match.
fn has_arrived(status: &TargetStatus) -> bool {
    matches!(status.state, TargetState::Proven | TargetState::Compared | TargetState::Incomplete)
}

/// Downgrades `status` while the target serves different current versions than the source.
fn check_current(status: &mut TargetStatus, divergence: Option<&Divergence>, base: SnapshotPin) {
    match status.state {
        _ if Divergence::is_known(divergence, base, status.exact) => {}
        TargetState::Proven => status.state = TargetState::Behind,
        TargetState::Compared => {
            status.state = TargetState::Incomplete;
            let note = "the target's current versions are not yet compared; the site's access key needs \
                        s3:GetObject and s3:ListBucket";
            status.notes.push(note.to_owned());
        }
        _ => {}
    }
    let Some(divergence) = divergence.filter(|divergence| divergence.base == base) else { return };
    if std::mem::take(&mut status.exact) {
        status.notes.push("the target has kept its own SSE-C versions".to_owned());
    }
    status.diverged.clone_from(&divergence.keys);
    if has_arrived(status) && !status.diverged.is_empty() {
        status.state = TargetState::Incomplete;
    }
}

/// Downgrades `status` unless the source can read all its versions, and adds failback instructions.
fn check_source(status: &mut TargetStatus, bucket: &str, target: &Target, readability: ReadabilityStatus) {
    let is_lost = readability.is_repairable();
    // Versions that the source could not send are among the failures already, and are not reported again as unreadable.
    if has_arrived(status) || (status.failed == 0 && readability != ReadabilityStatus::Inspecting) {
        qualify(status, "the source", readability);
    }
    if !is_lost {
        return;
    }
    let (site, copy) = (&status.site, &status.bucket);
    let way_back = if target.is_plain {
        format!("copy the objects back from {site}/{copy}")
    } else {
        format!(
            "to fail back, run `stonecrop replicate promote {copy}` at {site}, add this cluster as a site there, and \
             run `stonecrop replicate {copy} SITE --to {bucket} --overwrite` there"
        )
    };
    status.notes.push(format!(
        "the source has lost versions. Do not delete them at the source, or {site} may lose its intact copies"
    ));
    status.notes.push(way_back);
}

/// Downgrades the replication state according to whether one `side` can read its versions.
fn qualify(status: &mut TargetStatus, side: &str, readability: ReadabilityStatus) {
    let note = match readability {
        ReadabilityStatus::Readable => return,
        ReadabilityStatus::Inspecting => {
            if has_arrived(status) {
                status.state = TargetState::Behind;
            }
            "is still checking that it can read all versions"
        }
        ReadabilityStatus::Unknown => {
            if status.state == TargetState::Proven {
                status.state = TargetState::Compared;
            }
            "runs an older release, which cannot report unreadable versions"
        }
        ReadabilityStatus::Unreadable { failures, .. } => {
            status.state = TargetState::Failing;
            status.failed += failures.count;
            status.failures.extend(failures.named);
            "cannot read some versions"
        }
    };
    status.notes.push(format!("{side} {note}"));
}

pub(crate) fn arrived(set_digest: &SetDigest, taken: u64, checked: u64) -> Arrived {
    let Digest { digest, versions, bytes, skipped } = set_digest.digest();
    let [taken, checked] = [taken, checked].map(|millis| iso_8601(UnixMillis(millis)));
    Arrived { taken, checked, digest, versions, bytes, skipped }
}
