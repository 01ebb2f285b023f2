//! [`Replication`]: the `site`, `replicate` and `digest` commands.

mod replica_warnings;
mod site_texts;
mod status;

use std::time::Duration;

use replication_client::{PAUSED_NOTE, Peer};
use replication_wire::protocol::{Receive, SnapshotPin};
use replication_wire::settings::{Comparison, Difference, SSE_C_OBJECTS};
use replication_wire::{Digest, Span};
use s3_client::{Service, count, printable, shell_word, size};
use s3_wire::extension::replication::{
    ChangeSite, GetReplication, Link, ListConflicts, ListSites, PauseReplication, PreviewOverwrite, Recovery,
    ResumeReplication, StartReplication, StopReplication,
};
use s3_wire::sites::{NewSite, SiteEntry, SiteOptions};
use serde_json::json;

use crate::commands::alias;
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::{Error, Result, Shell};
use replica_warnings::before_promotion;
use site_texts::{conflicts_text, difference_line};

/// The lifetime of the snapshot that the `digest` command pins, so that it expires if the command is killed.
const DIGEST_PIN_TIME: Duration = Duration::from_secs(24 * 3600);

/// The commands for sites and replication.
pub(crate) struct Replication<'a>(&'a Shell);

/// The options for replicating a bucket.
#[derive(Clone, Debug)]
pub(crate) struct ReplicateOptions {
    /// The name of the target bucket at the site, if it differs from that of the source bucket.
    pub(crate) to: Option<String>,
    /// Whether objects that are deleted in the source are kept at the site.
    pub(crate) keeps_deleted: bool,
    /// If set, replication may take over a target bucket that has other objects. The value determines whether the user
    /// is prompted.
    pub(crate) overwrite: Option<Consent>,
    /// Whether writes at the site are also replicated back.
    pub(crate) is_two_way: bool,
    /// Whether two-way replication is allowed without versioning.
    pub(crate) last_writer_wins: bool,
    /// How a pair that has lost its merge base continues, and whether the user is prompted.
    pub(crate) recovery: Option<(Recovery, Consent)>,
}

impl Shell {
    /// Returns the commands for sites and replication.
    pub(crate) fn replication(&self) -> Replication<'_> {
        Replication(self)
    }
}

impl Replication<'_> {
    /// Adds a replication site. Its address may be an alias. Missing credentials are read from the terminal or standard
    /// input. `region` takes precedence over the alias's region, which takes precedence over that of `options`.
    pub(crate) async fn add_site(
        &self,
        name: String,
        mut options: SiteOptions,
        access_key: Option<String>,
        region: Option<String>,
    ) -> Result<()> {
        let mut keys = None;
        if !options.url.contains("://") {
            let usage = Error::Usage("a site address must be http(s)://HOST:PORT or an alias");
            let (alias, _) = self.0.services.aliases()?.remove(&options.url).ok_or(usage)?;
            (options.url, options.region) = (alias.url, alias.region.unwrap_or(options.region));
            keys = alias.keys.filter(|keys| access_key.is_none() && keys.session_token.is_none());
        }
        options.region = region.unwrap_or(options.region);
        let read = |what| {
            alias::prompt(what).map_err(|_| Error::Usage("expected the credentials of the site on standard input"))
        };
        let (access_key, secret_key) = match keys {
            Some(keys) => (keys.access_key, keys.secret_key),
            None => (access_key.map_or_else(|| read("Access key of the site"), Ok)?, read("Secret key of the site")?),
        };
        let site = NewSite { name, access_key, secret_key, options };
        self.report_site(&self.request_sites(async |service| service.save_site(&site).await).await?)
    }

    /// Lists the sites with their current status.
    pub(crate) async fn list_sites(&self) -> Result<()> {
        let sites = self.request_sites(async |service| service.call("", &ListSites::default()).await).await?;
        sites.iter().try_for_each(|site| self.report_site(site))
    }

    /// Removes a site.
    pub(crate) async fn remove_site(&self, name: &str) -> Result<()> {
        let removal = ChangeSite { removed: Some(name.to_owned()) };
        self.request_sites(async |service| service.call("", &removal).await).await?;
        self.0.output.report(&json!({ "status": "success", "site": name }), || {
            format!(
                "removed the site {name}. The site keeps its buckets and any replicated identities, including their \
                 access keys"
            )
        })
    }

    /// Starts replicating a bucket to a site.
    pub(crate) async fn start(&self, bucket: &str, site: &str, options: ReplicateOptions) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        let (name, to) = (&bucket.bucket, options.to.unwrap_or_else(|| bucket.bucket.clone()));
        let link = Link { site: site.to_owned(), to: Some(to.clone()), keeps_deleted: options.keeps_deleted };
        let mut kept = Vec::<String>::new();
        if let Some(consent) = options.overwrite {
            kept = bucket.call(PreviewOverwrite { link: link.clone() }).await.unwrap_or_else(|error| {
                vec![format!("the settings of {site}/{to} could not be compared, and may remain unchanged: {error}")]
            });
            kept.iter().for_each(|line| self.0.output.notice(&format!("warning: {}", printable(line))));
            consent.confirm(&format!("Replace the objects and settings of {site}/{to} with those of {name}?"))?;
        }
        if let Some((recovery, consent)) = options.recovery {
            let warning = recovery_warning(recovery, name, &format!("{site}/{to}"));
            self.0.output.notice(&format!("warning: {}", printable(&warning)));
            consent.confirm("Continue the two-way replication?")?;
            kept.push(warning);
        }
        let ReplicateOptions { is_two_way, last_writer_wins, .. } = options;
        let (overwrites, recovery) = (options.overwrite.is_some(), options.recovery.map(|(recovery, _)| recovery));
        bucket.call(StartReplication { link, overwrites, is_two_way, last_writer_wins, recovery }).await?;
        let result = json!({ "status": "success", "bucket": name, "site": site, "to": to, "warnings": kept });
        self.0.output.report(&result, || {
            let way = if options.is_two_way { "to and from" } else { "to" };
            format!("{name} is being replicated {way} {site}/{to}: stonecrop replicate status {}", shell_word(name))
        })
    }

    /// Stops replicating a bucket to a site.
    pub(crate) async fn stop(&self, bucket: &str, site: &str) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        bucket.call(StopReplication { site: site.to_owned() }).await?;
        self.0.output.report(&json!({ "status": "success", "bucket": bucket.bucket, "site": site }), || {
            format!("{} is no longer replicated to {site}, which keeps its data", bucket.bucket)
        })
    }

    /// Sends the order `pause` or `resume` for the replication of a bucket to a site.
    pub(crate) async fn control(&self, bucket: &str, site: &str, order: &str) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        match order {
            "pause" => bucket.call(PauseReplication { site: site.to_owned() }).await?,
            _ => bucket.call(ResumeReplication { site: site.to_owned() }).await?,
        }
        // The status of a paused pair has the time by which it must be resumed. The pause has succeeded in any case.
        if order == "pause"
            && let Ok(status) = bucket.call(GetReplication {}).await
        {
            let pairs = status.targets.iter().filter(|target| target.site == site && target.two_way.is_some());
            for note in pairs.flat_map(|target| &target.notes).filter(|note| *note != PAUSED_NOTE) {
                self.0.output.notice(&printable(note));
            }
        }
        let result = json!({ "status": "success", "action": order, "bucket": bucket.bucket, "site": site });
        self.0.output.report(&result, || format!("{order}d the replication of {} to {site}", bucket.bucket))
    }

    /// Promotes a replica: makes it writable, applies the settings of its source, and lists those that differ.
    pub(crate) async fn promote(&self, bucket: &str, consent: Consent) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        let peer = peer_of(&bucket);
        let binding = peer.describe().await.map_err(refused(&bucket))?.binding;
        let mut warnings = match binding {
            Some(binding) => before_promotion(&bucket, &peer, binding).await,
            None => Vec::new(),
        };
        let mut planned = peer.compare_settings().await.map_err(refused(&bucket))?;
        warnings.extend(planned.as_mut().and_then(Comparison::take_warning));
        warnings.iter().for_each(|line| self.0.output.notice(&format!("warning: {}", printable(line))));
        let mut differences = Vec::new();
        // Promote even a bucket that is no replica, if an earlier promotion or restore has left settings unapplied.
        if binding.is_some()
            || planned.as_ref().is_some_and(|planned| planned.stamp.is_some() || !planned.differences.is_empty())
        {
            for difference in planned.iter().flat_map(|it| &it.differences).filter(|_| consent != Consent::Given) {
                self.0.output.notice(&difference_line(difference, "will be applied"));
            }
            consent.confirm(&format!("Make {} writable and stop replication from its source?", bucket.shown()))?;
            if planned.is_some() {
                differences = peer.promote_with_settings().await.map_err(refused(&bucket))?.differences;
                differences.retain(|difference| difference.setting != SSE_C_OBJECTS);
            } else {
                peer.order(&Receive::Promote).await.map_err(refused(&bucket))?;
                let note =
                    "the cluster runs an older release, which does not receive the settings of a source".to_owned();
                differences.push(Difference { setting: "all settings".to_owned(), is_pending: false, note });
            }
        }
        let entry = |it: &Difference| json!({ "setting": it.setting, "applied": it.is_pending, "note": it.note });
        let settings: Vec<_> = differences.iter().map(entry).collect();
        let result =
            json!({ "status": "success", "bucket": bucket.bucket, "settings": settings, "warnings": warnings });
        self.0.output.report(&result, || {
            let lines = differences.iter().map(|difference| format!("\n  {}", difference_line(difference, "applied")));
            format!("{} is an ordinary bucket{}", bucket.shown(), lines.collect::<String>())
        })
    }

    /// Lists the writes that lost a conflict in two-way replication.
    pub(crate) async fn conflicts(&self, bucket: &str) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        let list = bucket.call(ListConflicts {}).await?;
        self.0.output.report(&list, || conflicts_text(&list))
    }

    /// Prints the digest of a bucket or a snapshot.
    pub(crate) async fn digest(&self, bucket: &str) -> Result<()> {
        let bucket = self.0.snapshots().bucket_named(bucket)?;
        let digest = self.digest_of(peer_of(&bucket)).await.map_err(refused(&bucket))?;
        let text = || format!("{}  {}  {}", digest.digest, bucket.bucket, contents(&digest));
        self.0.output.report(&digest, text)
    }

    async fn digest_of(&self, peer: Peer) -> replication_client::Result<Digest> {
        let all_of = |snapshot| Span { to: Some(snapshot), ..Span::default() };
        if let Some((bucket, snapshot)) = peer.bucket.rsplit_once("--at-") {
            return Ok(Peer { bucket: bucket.to_owned(), ..peer.clone() }
                .compute_digest(all_of(snapshot.to_owned()))
                .await?
                .digest());
        }
        // A digest takes several requests. A pinned snapshot gives all of them the same state.
        let pin = SnapshotPin::new((self.0.env.random_u128() >> 64) as u64, 0);
        peer.pin(pin, DIGEST_PIN_TIME).await?;
        let set_digest = peer.compute_digest(all_of(pin.name())).await;
        peer.release(pin.holder, None).await?;
        Ok(set_digest?.digest())
    }

    async fn request_sites<T>(&self, request: impl AsyncFnOnce(&Service) -> s3_client::Result<T>) -> Result<T> {
        let remote = Remote::parse(&self.0.services, "s3://")?;
        request(&remote.service).await.map_err(|error| match error {
            s3_client::Error::NotStonecrop => Error::Refused {
                place: remote.service.endpoint().to_string(),
                message: "this service does not support site replication".to_owned(),
            },
            error => remote.error()(error),
        })
    }

    fn report_site(&self, site: &SiteEntry) -> Result<()> {
        let SiteEntry { name, options, error, warning } = site;
        warning.iter().for_each(|warning| self.0.output.notice(&format!("warning: {}", printable(warning))));
        self.0.output.report(site, || {
            let kind = if options.plain { "plain S3: current objects only" } else { "Stonecrop" };
            let mut text = format!("{name}  {}  {kind}, every {} s", options.url, options.every_seconds);
            for limit in &options.limits {
                let time = |minute: u16| format!("{:02}:{:02}", minute / 60, minute % 60);
                let hours = limit.minutes.map(|(from, until)| format!(" {}-{} UTC", time(from), time(until)));
                text.push_str(&format!(", {}/s{}", size(limit.rate), hours.unwrap_or_default()));
            }
            text.push_str(if options.identities && error.is_none() { ", has all identities" } else { "" });
            printable(&text).into_owned()
        })?;
        error.iter().for_each(|error| self.0.fail(&Error::Refused { place: name.clone(), message: error.clone() }));
        Ok(())
    }
}

/// Describes what a recovery does to the buckets of a pair.
fn recovery_warning(recovery: Recovery, local: &str, remote: &str) -> String {
    let (current, replaced) = match recovery {
        Recovery::Local => (local, remote),
        Recovery::Remote => (remote, local),
        Recovery::Both => return format!("objects that only one of {local} and {remote} has deleted will come back"),
    };
    format!(
        "{replaced} will be made equal to {current}. Writes that only {replaced} has will be removed from it, and its \
         snapshot before-recovery-… keeps them until you delete it"
    )
}

/// Formats the numbers of versions and bytes that a digest covers.
pub(crate) fn contents(Digest { versions, bytes, skipped, .. }: &Digest) -> String {
    let without = (0 < *skipped).then(|| format!(", excluding {} encrypted with SSE-C", count(*skipped, "version")));
    format!("{}, {}{}", count(*versions, "version"), size(*bytes), without.unwrap_or_default())
}

fn peer_of(bucket: &Remote) -> Peer {
    Peer { service: bucket.service.clone(), bucket: bucket.bucket.clone() }
}

fn refused(bucket: &Remote) -> impl FnOnce(replication_client::Error) -> Error {
    move |error| Error::Refused { place: bucket.shown(), message: error.to_string() }
}
