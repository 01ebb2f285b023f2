//! Imports identities with their secrets, and quotas. Only MinIO's exports contain them. Both are set through the admin
//! API.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use admin_wire::buckets::{BucketQuota, NewQuota};
use admin_wire::imports::{Identity, IdentityImport, Imported, Presence, Revoked, SourceIdentities};
use admin_wire::{Refusal, Request, request};
use env::UserFiles;
use s3_client::{Service, printable};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::objects::Pair;
use super::report::Kind;
use super::source::Export;
use super::switch::{CHANGED_SETTING, MAYBE_DELETED};
use super::{Import, is_lasting};
use crate::commands::minio_export::{self, Archive, Identities, Remark};
use crate::{Error, Result};

const NO_ADMIN: &str = "--admin-endpoint must specify the admin address of the target store";
/// The statuses with which the admin API refuses one request, for a reason that a retry would not change.
const REFUSALS: [u16; 7] = [400, 404, 405, 409, 413, 422, 501];
/// The effect of a denial in a policy's compact JSON.
const DENY: &str = r#""Effect":"Deny""#;
/// A valid policy, whose comparison tells whether the target has a policy of some name.
const PROBE: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#;
const OTHER_POLICY: &str =
    "the target's policy has other statements or Amazon's dialect: `mc admin policy create` replaces it";

/// The data that a MinIO migration source has exported, if there is any.
pub(super) struct Exports {
    identities: Option<Identities>,
    /// Whether the source identifies itself as MinIO, or a MinIO export was given.
    pub(super) is_minio: bool,
    buckets: Option<Archive>,
    /// Whether the export of bucket settings was given as a file. It then takes precedence over the source's S3
    /// responses.
    is_given: bool,
}

/// The response to `mc admin info`.
#[derive(Deserialize)]
struct Deployment {
    #[serde(rename = "deploymentID")]
    id: String,
}

/// The response to `mc admin group info`.
#[derive(Deserialize)]
struct GroupDescription {
    members: Option<BTreeSet<String>>,
}

impl Exports {
    /// Reads the MinIO export files that the user gave, and fetches the other exports if the source is MinIO.
    pub(super) async fn gather(import: &Import) -> Result<Self> {
        let Import { options, source, .. } = import;
        let bucket = options.buckets.first().map(String::as_str);
        let is_minio = source.is_minio(bucket).await?;
        let mut iam = match &options.iam {
            Some(path) => Some(read(path)?),
            None if is_minio && bucket.is_none() => source.export(import, Export::Identities).await?,
            None => None,
        };
        let buckets = match &options.bucket_metadata {
            Some(path) => Some(read(path)?),
            None if is_minio => source.export(import, Export::Buckets).await?,
            None => None,
        };
        if let Some(iam) = &mut iam {
            correct_members(import, iam).await?;
        }
        let caller = source.root_user();
        let identities =
            iam.map(|iam| Identities::read(&iam, caller.as_deref())).transpose().map_err(unusable("the IAM export"))?;
        Ok(Self {
            is_minio: is_minio || identities.is_some() || buckets.is_some(),
            identities,
            buckets,
            is_given: options.bucket_metadata.is_some(),
        })
    }

    /// Returns the MinIO export file that the user gave, if it contains the settings of `bucket`.
    pub(super) fn of_bucket(&self, bucket: &str) -> Option<&Archive> {
        self.buckets.as_ref().filter(|archive| self.is_given && archive.has_bucket(bucket))
    }
}

/// Asks Silo for the members of its groups. Its export also has the memberships of former users of the same name.
async fn correct_members(import: &Import, iam: &mut Archive) -> Result<()> {
    let mut members = BTreeMap::new();
    for group in iam.groups_of_silo().map_err(unusable("the IAM export"))? {
        let place = format!("the group {}", printable(&group));
        let refused = |reason: String| Error::Refused {
            place: place.clone(),
            message: format!("only a running Silo tells which of its exported members are revoked: {reason}"),
        };
        let source = import.source.remote("").ok_or_else(|| refused("import without --iam".to_owned()))?;
        let response = source.service.minio_admin(("GET", "group"), &[("group", &group)], Vec::new()).await;
        let response = response.map_err(|error| refused(error.summary()))?;
        let found: GroupDescription = serde_json::from_slice(&response).map_err(|error| refused(error.to_string()))?;
        members.insert(group, found.members.unwrap_or_default());
    }
    iam.retain_members(&members).map_err(unusable("the IAM export"))
}

impl Import {
    /// Reports the buckets that MinIO exports but does not list, because the access key may not read them.
    pub(super) fn report_unlisted_buckets(&self, exports: &Exports, pairs: &[Arc<Pair>]) -> Result<()> {
        let is_complete = self.options.buckets.is_empty() && !exports.is_given;
        let Some(archive) = exports.buckets.as_ref().filter(|_| is_complete) else { return Ok(()) };
        let mut listed = self.refused.lock().clone();
        listed.extend(pairs.iter().map(|pair| pair.target.bucket.clone()));
        archive.buckets().difference(&listed).try_for_each(|bucket| {
            let subject = self.target.with_bucket(bucket).shown();
            self.report.row(Kind::Missing, &subject, "the migration source hides the bucket from this access key")
        })
    }

    /// Returns the ID of the MinIO that has just exported its identities. A file and drives have none, because they may
    /// be older than an earlier import.
    async fn running_source(&self) -> Result<Option<String>> {
        let Some(source) = self.source.remote("").filter(|_| self.options.iam.is_none()) else { return Ok(None) };
        match source.service.minio_admin(("GET", "info"), &[], Vec::new()).await {
            Ok(response) => Ok(serde_json::from_slice(&response).ok().map(|Deployment { id }| id)),
            Err(error) if is_lasting(&error) => Ok(None),
            Err(error) => Err(source.error()(error)),
        }
    }

    /// Disables the imported users and keys that the source has deleted since, and the `refused` keys. Returns the ID
    /// of the source if the target follows its changes, which release 0.8 does not.
    async fn revoke(&self, all: &Identities, refused: &BTreeSet<String>) -> Result<Option<String>> {
        let Identities { entries, remarks } = all;
        let Some(admin) = self.admin.as_ref().filter(|_| self.acts()) else { return Ok(None) };
        let Some(source) = self.running_source().await? else { return Ok(None) };
        let subjects = entries.iter().map(|(name, identity)| describe(name, identity).0);
        let subjects = subjects.filter(|subject| !refused.contains(subject));
        let subjects = Vec::from_iter(subjects.chain(remarks.iter().map(|remark| remark.subject.clone())));
        let names = |kind| subjects.iter().filter_map(|it| it.strip_prefix(kind)).map(str::to_owned).collect();
        let request = request::revoke_imported(&SourceIdentities {
            source: source.clone(),
            users: names("user "),
            keys: names("key "),
        });
        let place = admin.endpoint().to_string();
        let response = match admin.administer(request.method, &request.path, request.body).await {
            // The import of the first identity reports an endpoint that is not the admin API.
            Err(s3_client::Error::Refused { status, .. }) if [400, 404, 405, 501].contains(&status.as_u16()) => {
                return Ok(None);
            }
            response => response.map_err(|source| Error::Service { place: place.clone(), source })?,
        };
        let revoked = serde_json::from_slice(&response);
        let Revoked { users, keys } = revoked.map_err(|_| Error::Refused { place, message: NO_ADMIN.to_owned() })?;
        for (kind, name) in users.iter().map(|name| ("user", name)).chain(keys.iter().map(|name| ("key", name))) {
            let reason = if refused.is_empty() { "the source has deleted it" } else { "its changes are refused" };
            self.report.notice(&format!("disabled {kind} {}, because {reason}", printable(name)));
        }
        Ok(Some(source))
    }

    /// Creates each identity whose dependencies are identical in the source and the target, and applies the changes
    /// that the source has made since an earlier import.
    pub(super) async fn import_identities(&self, exports: &Exports, is_in_use: bool) -> Result<()> {
        let Some(all @ Identities { entries, remarks }) = &exports.identities else { return Ok(()) };
        let source = self.revoke(all, &BTreeSet::new()).await?;
        let mut refused_keys = BTreeSet::new();
        let mut present = BTreeSet::new();
        // The refused policies whose users would keep revoked rights, and the groups that have one of them.
        let mut denials = BTreeSet::new();
        remarks.iter().try_for_each(|Remark { subject, text }| self.report.row(Kind::Differs, subject, text))?;
        for (name, identity) in entries {
            let Some(admin) = &self.admin else { return self.report.row(Kind::Missing, "identities", NO_ADMIN) };
            let (subject, needs) = describe(name, identity);
            let lacking = needs.iter().find(|needed| !present.contains(*needed));
            let denial = needs.iter().find(|needed| denials.contains(*needed));
            let mut sent = IdentityImport {
                name: name.clone(),
                identity: identity.clone(),
                dry_run: !self.acts() || lacking.is_some() && source.is_none(),
                restore: false,
                source: source.clone(),
                lacks_dependency: lacking.is_some() && source.is_some(),
            };
            if let (Some(_), Identity::User { disabled, .. }) = (denial, &mut sent.identity) {
                *disabled = true;
            }
            let comparison = IdentityImport { dry_run: true, ..sent.clone() };
            if self.may_revive() && !sent.dry_run {
                let compared = call_admin(admin, request::import_identity(&comparison)).await?;
                sent.dry_run = !compared.is_ok_and(|it| it.found != Presence::Missing);
            }
            let mut found = call_admin(admin, request::import_identity(&sent)).await?;
            if found.is_err() && self.options.allows_changed_target && !self.report.is_conversion() {
                sent.restore = true;
                found = call_admin(admin, request::import_identity(&sent)).await?;
            }
            let is_lost_denial = match identity {
                Identity::Policy { document, .. } if found.is_err() && source.is_some() => {
                    // A policy that was deleted in the target passes these comparisons.
                    let comparison = IdentityImport { restore: true, ..comparison };
                    let identity = Identity::Policy { document: PROBE.to_owned(), minio: true };
                    let probe = request::import_identity(&IdentityImport { identity, ..comparison.clone() });
                    call_admin(admin, probe).await?.is_ok_and(|it| it.found != Presence::Missing)
                        || document.contains(DENY)
                            && call_admin(admin, request::import_identity(&comparison)).await?.is_err()
                }
                Identity::Key { .. } if found.is_err() && source.is_some() => {
                    refused_keys.insert(subject.clone());
                    false
                }
                Identity::Group { disabled, .. } => denial.is_some() && !disabled,
                _ => false,
            };
            denials.extend(is_lost_denial.then(|| subject.clone()));
            if found.as_ref().is_ok_and(|found| found.changed) {
                self.report.notice(&printable(&match (denial, identity) {
                    (Some(denial), Identity::User { .. }) => {
                        format!("disabled {subject}, because {denial} is not imported")
                    }
                    _ => format!("applied the source's changes to {subject}"),
                }));
            }
            let found = found.map(|Imported { found, .. }| found);
            if let (Some(lacking), Ok(Presence::Missing) | Err(_)) = (lacking, &found) {
                self.report.row(Kind::Missing, &subject, &format!("skipped, because {lacking} is not imported"))?;
                continue;
            }
            match found {
                // An earlier import has created the identity. The dependency that differs has its own row.
                Ok(Presence::Same) if lacking.is_some() => {}
                Ok(Presence::Missing) if self.may_revive() => {
                    self.report.row(Kind::Missing, &subject, MAYBE_DELETED)?
                }
                Ok(Presence::Missing) if sent.dry_run => {
                    self.report.row(Kind::Missing, &subject, "the identity")?;
                    present.insert(subject);
                }
                Ok(presence @ (Presence::Missing | Presence::Same)) => {
                    if is_in_use && matches!(presence, Presence::Missing) {
                        self.note_addition(&subject);
                    }
                    self.report.identities.fetch_add(1, Relaxed);
                    present.insert(subject);
                }
                Ok(_) if matches!(identity, Identity::Policy { .. }) => {
                    self.report.row(Kind::Differs, &subject, OTHER_POLICY)?
                }
                Ok(_) => self.report.row(Kind::Differs, &subject, "the target's identity differs, and is kept")?,
                Err(reason) => self.report.row(Kind::Missing, &subject, &reason)?,
            }
        }
        if !refused_keys.is_empty() {
            self.revoke(all, &refused_keys).await?;
        }
        Ok(())
    }

    /// Reports the target's active access keys that the MinIO export lacks, and that [`Self::revoke`] has no
    /// record of. The source may have deleted them since an import by release 0.8.
    ///
    /// An imported user has a key of its own name. The keys of other users count only if the export has the user.
    pub(super) async fn report_extra_keys(&self, exports: &Exports) -> Result<()> {
        let Some(Identities { entries, .. }) = &exports.identities else { return Ok(()) };
        let exported = BTreeSet::from_iter(entries.iter().map(|(name, identity)| describe(name, identity).0));
        let service = &self.target.service;
        let users = match service.user_names().await {
            Err(s3_client::Error::Refused { status, .. }) if !self.report.is_conversion() => {
                return self.report.row(
                    Kind::Differs,
                    "identities",
                    &format!("the target returned {status} for ListUsers"),
                );
            }
            users => users.map_err(self.target.error())?,
        };
        // The root user, who is not listed, has the service accounts of MinIO's root user.
        let caller = self.follows_unrecorded.load(Relaxed).then_some(None);
        for user in users.iter().map(|user| Some(user.as_str())).chain(caller) {
            let mut keys = service.active_keys(user).await.map_err(self.target.error())?;
            let owner = match user {
                Some(user) if keys.iter().any(|key| key == user) || exported.contains(&format!("user {user}")) => {
                    format!("the user {user}")
                }
                Some(_) => continue,
                None => {
                    keys.retain(|key| Some(key) != service.endpoint().access_key().as_ref());
                    "the user who runs the import".to_owned()
                }
            };
            for subject in keys.iter().map(|key| format!("key {key}")).filter(|key| !exported.contains(key)) {
                self.report.row(
                    Kind::Extra,
                    &subject,
                    &format!("belongs to {owner} and stays active in the target"),
                )?;
            }
        }
        Ok(())
    }

    pub(super) async fn import_quota(&self, pair: &Pair, exports: &Exports) -> Result<()> {
        let (bucket, subject) = (&pair.target.bucket, format!("{}?quota", pair.target.shown()));
        let bytes = exports.buckets.as_ref().map_or(Ok(None), |archive| archive.quota(bucket));
        let bytes @ Some(_) = bytes.map_err(unusable("the bucket export"))? else { return Ok(()) };
        let Some(admin) = &self.admin else { return self.report.row(Kind::Missing, &subject, NO_ADMIN) };
        let mut found = call_admin(admin, request::bucket_quota(bucket)).await?;
        if let Ok(BucketQuota { quota, .. }) = &found
            && self.acts()
            && (quota.bytes.is_none() || self.options.is_exact)
        {
            if quota.bytes != bytes && !self.may_change(pair, "quota", &quota_values(quota.bytes)) {
                return self.report.row(Kind::Differs, &subject, CHANGED_SETTING);
            }
            found = call_admin(admin, request::set_bucket_quota(bucket, &NewQuota { bytes, objects: quota.objects }))
                .await?;
        }
        match found.map(|found| found.quota.bytes) {
            Ok(found) if found == bytes => self.record_setting(pair, "quota", &quota_values(bytes)).await,
            Ok(Some(_)) => self.report.row(Kind::Differs, &subject, "the target's quota is left unchanged"),
            Ok(None) | Err(_) => self.report.row(Kind::Missing, &subject, "the setting"),
        }
    }
}

fn quota_values(bytes: Option<u64>) -> Vec<String> {
    bytes.iter().map(u64::to_string).collect()
}

/// Returns the label of an identity in the import report, and the labels of the identities that it depends on.
fn describe(name: &str, identity: &Identity) -> (String, Vec<String>) {
    let policy = |name: &String| format!("policy {name}");
    let (kind, needs) = match identity {
        Identity::Policy { .. } => ("policy", Vec::new()),
        Identity::Group { policies, .. } => ("group", policies.iter().map(policy).collect()),
        Identity::User { policies, groups, boundary, .. } => {
            let groups = groups.iter().map(|group| format!("group {group}"));
            ("user", policies.iter().chain(boundary).map(policy).chain(groups).collect())
        }
        Identity::Key { user, .. } => ("key", user.iter().map(|user| format!("user {user}")).collect()),
    };
    (format!("{kind} {name}"), needs)
}

/// Sends a request to the admin API. The inner error is the reason for a lasting refusal of only this request.
async fn call_admin<T: DeserializeOwned>(
    admin: &Service,
    request: Request<T>,
) -> Result<std::result::Result<T, String>> {
    let place = admin.endpoint().to_string();
    let understood = match admin.administer(request.method, &request.path, request.body).await {
        Ok(response) => serde_json::from_slice(&response).map(Ok),
        Err(s3_client::Error::Refused { status, body, .. }) if REFUSALS.contains(&status.as_u16()) => {
            serde_json::from_str(&body).map(|Refusal { message, .. }| Err(message))
        }
        Err(source) => return Err(Error::Service { place, source }),
    };
    understood.map_err(|_| Error::Refused { place, message: NO_ADMIN.to_owned() })
}

fn read(path: &Path) -> Result<Archive> {
    let mut bytes = Vec::new();
    let read = UserFiles.open(path).and_then(|file| file.take(Archive::SIZE_MAX as u64).read_to_end(&mut bytes));
    read.map_err(Error::file("read", path))?;
    Archive::unpack(&bytes).map_err(|error| Error::Settings { path: path.to_owned(), reason: error.to_string() })
}

pub(super) fn unusable(what: &str) -> impl FnOnce(minio_export::Error) -> Error {
    move |error| Error::Refused { place: what.to_owned(), message: error.to_string() }
}
