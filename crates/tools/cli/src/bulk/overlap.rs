//! Keeps a command from overwriting or deleting its own sources and results (decision 0041).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use env::Env;
use http::HeaderMap;
use md5::{Digest, Md5};

use crate::bulk::file_name::PARTIAL;
use crate::bulk::run::{Job, Target};
use crate::services::place::Remote;
use crate::transfer::resolved;
use crate::{Error, Result};

/// The error for a source and a target that overlap.
pub(crate) const NESTED: Error = Error::Usage("the source and the target are the same, or one contains the other");

/// Returns whether the bucket names are equal and one key is the other or lies below it. The services may differ.
pub(crate) fn have_nested_names(source: &Remote, target: &Remote) -> bool {
    let [one, other] = [source, target].map(|place| place.as_folder().key);
    source.bucket == target.bucket && (one.starts_with(&other) || other.starts_with(&one))
}

/// Returns whether two places with nested names are in one bucket, whatever their addresses and credentials are.
///
/// The probe is an empty multipart upload, which is started in the target and looked up in the source. Unlike an
/// object, it leaves no version and causes no event.
///
/// # Errors
///
/// [`Error::UnknownOverlap`] if the source refuses the lookup, and the errors of the target.
pub(crate) async fn probe_same_bucket(source: &Remote, target: &Remote) -> Result<bool> {
    // Probe with the longer key: it lies within both source and target, so policies that are limited to these allow it.
    let inner = if source.key.len() < target.key.len() { target } else { source };
    let key = if inner.is_folder() { format!("{}{PARTIAL}probe", inner.key) } else { inner.key.clone() };
    let upload = target.service.begin_upload(target.at(key).name(), HeaderMap::new()).await.map_err(target.error())?;
    let found = source.service.parts(&upload).await;
    // A failure to abort the probe upload is ignored: the upload has no parts, and the probe's result is still valid.
    let _ = target.service.abort_upload(&upload).await;
    match found {
        Ok(_) => Ok(true),
        // The source does not know the probe upload, so the buckets differ. Some services reject the form of a foreign
        // upload ID.
        Err(error) if error.is_not_found() || error.has_code(&["InvalidArgument"]) => Ok(false),
        Err(error) if error.has_code(&["AccessDenied"]) => {
            Err(Error::UnknownOverlap { name: source.shown(), target: target.shown() })
        }
        Err(error) => Err(source.error()(error)),
    }
}

/// The names that the remaining copies of one `cp` or `mv` must not write.
pub(crate) struct Reserved {
    /// The keys of the copy's source objects that are in the target's bucket.
    keys: BTreeSet<String>,
    /// The prefixes of the recursively copied sources that are in the target's bucket.
    prefixes: Vec<String>,
    /// The resolved paths of the local sources, if the target is local too.
    paths: BTreeSet<PathBuf>,
    /// Digests of the target names so far, to detect two copies to one name. A single source needs none, because its
    /// names are distinct.
    targets: Option<BTreeSet<[u8; 16]>>,
}

impl Reserved {
    pub(crate) fn new(source_count: usize) -> Self {
        Self {
            keys: BTreeSet::new(),
            prefixes: Vec::new(),
            paths: BTreeSet::new(),
            targets: (1 < source_count).then(BTreeSet::new),
        }
    }

    /// Protects a source object from being overwritten by the command's copies.
    pub(crate) fn add_object(&mut self, source: &Remote) {
        self.keys.insert(source.key.clone());
    }

    /// Protects all keys below a source folder from being overwritten by the command's copies.
    pub(crate) fn add_folder(&mut self, source: &Remote) {
        self.prefixes.push(source.as_folder().key);
    }

    /// Protects a local file or folder from being overwritten by the command's copies.
    pub(crate) fn add_path(&mut self, env: &Env, source: &Path) {
        self.paths.insert(resolved(env, source));
    }

    /// Reserves the target name of the copy `job`, so that no other copy of the command overwrites it.
    ///
    /// # Errors
    ///
    /// [`Error::Collision`] if it is reserved already.
    pub(crate) fn claim(&mut self, env: &Env, job: &Job) -> Result<()> {
        let refuse = |reason| Err(Error::Collision { name: job.source.shown(), target: job.target.shown(), reason });
        if let Target::Object(Remote { key, .. }) = &job.target
            && (self.keys.contains(key) || self.prefixes.iter().any(|prefix| key.starts_with(prefix)))
        {
            return refuse("belongs to a source of this command");
        }
        if !self.paths.is_empty()
            && resolved(env, Path::new(&job.target.shown())).ancestors().any(|path| self.paths.contains(path))
        {
            return refuse("belongs to a source of this command");
        }
        // A folder marker (an empty object whose key ends in a slash) has no content to lose, and merged folders may
        // share it.
        let is_marker = job.leaf.size == 0 && job.leaf.name.ends_with('/');
        if let Some(targets) = &mut self.targets
            && !is_marker
            && !targets.insert(Md5::digest(job.target.shown().as_bytes()).into())
        {
            return refuse("is also the target of another source");
        }
        Ok(())
    }
}
