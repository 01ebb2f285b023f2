//! [`Selection`]: the objects and versions to which a command applies.

use env::UnixMillis;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt};
use s3_client::{Histories, History, KeyRange, Object};

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

/// The number of objects that are processed at the same time.
const CONCURRENCY: usize = 16;

/// A bucket, an object, or the objects below a prefix. Delete markers are never selected.
pub(crate) struct Selection {
    pub(crate) target: Remote,
    /// Whether the key of the target is a prefix.
    pub(crate) is_recursive: bool,
    /// Whether all versions are selected, instead of the latest one.
    pub(crate) with_versions: bool,
    pub(crate) version_id: Option<String>,
    /// Versions that were written after this time are disregarded.
    pub(crate) at: Option<UnixMillis>,
}

impl Selection {
    /// Returns whether the bucket itself is selected.
    pub(crate) fn is_bucket(&self) -> bool {
        self.target.key.is_empty() && !self.is_listed() && self.version_id.is_none()
    }

    /// Returns whether the objects are found by a listing.
    pub(crate) fn is_listed(&self) -> bool {
        self.is_recursive || self.with_versions || self.at.is_some()
    }

    /// Fails if the bucket itself is selected.
    pub(crate) fn of_objects(self) -> Result<Self> {
        if self.is_bucket() { Err(Error::Usage("specify an object, or pass --recursive")) } else { Ok(self) }
    }

    /// Runs `work` concurrently for the selected items, and passes the results to `report` in key order. If the service
    /// refuses a listed object, the failure is printed and counted, and the other objects are processed.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Nothing`] if a listing selects no object.
    pub(crate) async fn for_each<T>(
        &self,
        shell: &Shell,
        work: impl AsyncFn(&Remote) -> Result<T>,
        mut report: impl FnMut(&Remote, T) -> Result<()>,
    ) -> Result<()> {
        if !self.is_recursive && !self.is_bucket() {
            self.target.clone().in_object()?;
        }
        let work = &work;
        let start = |object: Remote| -> LocalBoxFuture<'_, Result<(Remote, T)>> {
            Box::pin(async move { work(&object).await.map(|result| (object, result)) })
        };
        if !self.is_listed() {
            let version = self.version_id.as_ref().map(|id| self.target.pinned_to(id));
            let (object, result) = start(version.unwrap_or_else(|| self.target.clone())).await?;
            return report(&object, result);
        }
        self.run_listed(&start, &mut |outcome| match outcome {
            // A closed output ends the command before the remaining objects are processed.
            Ok((object, result)) => report(&object, result).inspect_err(|_| shell.output.count_failure()),
            Err(Error::Service { place, source }) if source.refusal().is_none() => {
                Err(Error::Service { place, source })
            }
            Err(error) => {
                shell.fail(&error);
                Ok(())
            }
        })
        .await
    }

    async fn run_listed<'a, T>(
        &self,
        start: &dyn Fn(Remote) -> LocalBoxFuture<'a, T>,
        finish: &mut dyn FnMut(T) -> Result<()>,
    ) -> Result<()> {
        let Remote { service, bucket, key, .. } = &self.target;
        let with_versions = self.with_versions || self.at.is_some();
        let range = KeyRange { prefix: key.clone(), with_versions, ..KeyRange::default() };
        let (mut histories, mut running) = (Histories::new(service, bucket, range), FuturesOrdered::new());
        while let Some(history) = histories.next().await.map_err(self.target.error())? {
            if !self.is_recursive && history.key != *key {
                break;
            }
            for version in self.versions(&history) {
                if running.len() == CONCURRENCY
                    && let Some(outcome) = running.next().await
                {
                    finish(outcome)?;
                }
                running.push_back(start(self.target.at_version(version)));
            }
        }
        if running.is_empty() {
            return Err(Error::Nothing { name: self.target.shown() });
        }
        while let Some(outcome) = running.next().await {
            finish(outcome)?;
        }
        Ok(())
    }

    fn versions<'a>(&self, history: &'a History) -> impl Iterator<Item = &'a Object> {
        let existing = history.versions.iter().rev().filter(|version| self.at.is_none_or(|at| version.modified <= at));
        existing.take(if self.with_versions { usize::MAX } else { 1 }).filter(|version| !version.is_marker())
    }
}
