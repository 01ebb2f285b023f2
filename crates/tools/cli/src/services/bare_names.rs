//! Recognizes a bucket name without `s3://`.

use super::place::{Place, Remote, starts_locally};
use super::{Services, block_on};
use crate::{Error, Result};

impl Services {
    /// Returns whether `text` starts with the name of a bucket or a snapshot. `mc` always requires an alias.
    pub(super) fn may_be_bucket(&self, text: &str) -> bool {
        let first = text.split('/').next().unwrap_or_default();
        !self.is_mc() && s3_wire::is_valid_bucket_name(first.split("--at-").next().unwrap_or_default())
    }

    /// Returns `s3://` followed by `text`, if that bucket exists. Otherwise the name may be a missing alias, which
    /// scripts recognize by the exit code.
    pub(super) fn in_existing_bucket(&self, text: &str) -> Result<Remote> {
        let remote = Remote::new(self.main()?, "s3://".to_owned(), text);
        match block_on(remote.service.has_bucket(&remote.bucket)) {
            Ok(false) => Err(Error::Refused { place: remote.at("").shown(), message: "no such bucket".to_owned() }),
            Err(error @ s3_client::Error::Connect { .. }) => Err(remote.error()(error)),
            // A user may be allowed to access objects, but not to check the bucket.
            _ => Ok(remote),
        }
    }

    /// Returns the remote meaning of a local path whose first component exists only as a bucket, or else `place`.
    pub(crate) async fn or_bucket(&self, place: Place) -> Place {
        self.as_bucket(&place).await.unwrap_or(place)
    }

    /// Makes one side of a copy remote if both look local, which is not a valid copy. A command that already has a
    /// remote side keeps its meaning, and so does one in which either side could be the bucket.
    pub(crate) async fn find_remote_side(&self, sources: &mut [Place], target: &mut Place) {
        if sources.iter().chain([&*target]).any(|place| matches!(place, Place::Remote(_))) {
            return;
        }
        let mut remote_sources = Vec::new();
        for source in &*sources {
            remote_sources.extend(self.as_bucket(source).await);
        }
        match self.as_bucket(target).await {
            Some(bucket) if remote_sources.is_empty() => *target = bucket,
            None if remote_sources.len() == sources.len() => sources.swap_with_slice(&mut remote_sources),
            _ => {}
        }
    }

    async fn as_bucket(&self, place: &Place) -> Option<Place> {
        let Place::Local(path) = place else { return None };
        let text = path.to_str().filter(|text| self.may_be_bucket(text) && !starts_locally(text))?;
        let remote = Remote::parse_new(self, text).ok()?;
        remote.service.has_bucket(&remote.bucket).await.ok()?.then_some(Place::Remote(remote))
    }
}
