//! Opens the source and the target that a command line names, and runs the import.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{pending, select};
use minio_volume::{Stamp, StaticKey, Volume};
use s3_client::Service;
use s3_wire::replica::IMPORTING;
use zeroize::Zeroizing;

use super::report::Report;
use super::service_source::ServiceSource;
use super::source::Source;
use super::volume_source::VolumeSource;
use super::{Import, ImportOptions};
use crate::arguments::{ranges, read_text};
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::services::{Alias, MigrationSource};
use crate::transfer::Mover;
use crate::{Error, Result, Shell};

/// The interval between two checks for a running MinIO.
const STAMP_INTERVAL: Duration = Duration::from_secs(1);

impl Shell {
    /// Imports a service or the drives of a MinIO volume into `s3://`. Returns the number of remaining differences.
    ///
    /// # Errors
    ///
    /// Fails if a store is unavailable or an export cannot be read. Failures of single objects are only reported.
    pub(crate) async fn import(&self, from: &[String], options: ImportOptions) -> Result<u64> {
        let import = match from {
            _ if from.iter().all(|word| word.starts_with(['/', '.'])) => self.import_volume(from, options).await?,
            [service] => self.import_service(service, options).await?,
            _ => return Err(Error::Usage("specify one service, or directories that each start with / or .")),
        };
        import.report.finish(&self.output, &import.options)
    }

    async fn import_service(&self, from: &str, mut options: ImportOptions) -> Result<Arc<Import>> {
        let MigrationSource { url, bucket, keys, region, addressing, profile } = self.migration_source(from)?;
        options.buckets.extend(bucket);
        let endpoint = self.services.endpoint(&Alias { url: url.clone(), keys, region, addressing, profile })?;
        let source = ServiceSource::new(Remote::new(Service::new(&self.env, endpoint), format!("{url}/"), ""));
        let import = self.prepare_import(Box::new(source), &url, options)?;
        if url == import.target.service.endpoint().to_string() {
            return Err(Error::Usage(
                "the migration source and the target are the same store: specify the target with --endpoint",
            ));
        }
        self.run_import(&import, pending()).await?;
        Ok(import)
    }

    async fn import_volume(&self, from: &[String], options: ImportOptions) -> Result<Arc<Import>> {
        if options.follow.is_some() {
            return Err(Error::Usage("--follow needs the URL of a running service: directories are read only once"));
        }
        let drives = ranges::expand(from.iter().map(PathBuf::from).collect(), &*self.env.files)
            .map_err(|_| Error::Usage("a range of drives must have the form /mnt/disk{1...6}"))?;
        let invalid = Error::Usage("MINIO_KMS_SECRET_KEY and its file must have NAME:KEY, with 32 bytes in Base64");
        let key = self.minio_variable("MINIO_KMS_SECRET_KEY")?.map(|text| StaticKey::parse(&text).ok_or(invalid));
        let key = key.transpose()?;
        let root_user = match self.minio_variable("MINIO_ROOT_USER")? {
            Some(name) => Some(name.as_str().to_owned()),
            None => Remote::parse(&self.services, "s3://")?.service.endpoint().access_key(),
        };
        let paths = drives.clone();
        let mut volume = self.env.blocking(move || Volume::open(&paths, key)).await?;
        if let (Some(user), Some(password)) = (&root_user, self.minio_variable("MINIO_ROOT_PASSWORD")?) {
            volume = volume.with_root(user, &password);
        }
        let stamp = self.stamp(&drives).await?;
        let check = async || if self.stamp(&drives).await? == stamp { Ok(()) } else { Err(Error::VolumeInUse) };
        if options.mode == Mode::Act {
            self.wait_for_rest(&drives, &stamp).await?;
        }
        let source = VolumeSource::open(&self.env, volume.clone(), root_user).await?;
        let import = self.prepare_import(Box::new(source), "MinIO's volume", options)?;
        import.report.surveyed(&self.env.blocking(move || volume.findings()).await?)?;
        let watch = async {
            loop {
                check().await?;
                self.env.clock.sleep(STAMP_INTERVAL).await;
            }
        };
        let done = self.run_import(&import, watch).await;
        check().await.and(done)?;
        Ok(import)
    }

    /// Waits until MinIO counts as stopped. Fails if it changes `stamp` meanwhile.
    async fn wait_for_rest(&self, drives: &[PathBuf], stamp: &Stamp) -> Result<()> {
        let paths = drives.to_vec();
        let reading = self.env.blocking(move || (Stamp::needed_rest(&paths), Stamp::has_other_clock(&paths)));
        let (needed, has_other_clock) = reading.await;
        let age = if has_other_clock { Duration::ZERO } else { stamp.age(self.env.clock.now()) };
        let seconds = if *stamp == Stamp::default() { 0 } else { needed.saturating_sub(age).as_secs() };
        if 0 < seconds {
            self.output.notice(&format!("waiting {seconds} s to confirm that MinIO is stopped"));
        }
        for _ in 0..seconds {
            self.env.clock.sleep(Duration::from_secs(1)).await;
            if self.stamp(drives).await? != *stamp {
                return Err(Error::VolumeInUse);
            }
        }
        Ok(())
    }

    async fn stamp(&self, drives: &[PathBuf]) -> Result<Stamp> {
        let drives = drives.to_vec();
        Ok(self.env.blocking(move || Stamp::read(&drives)).await?)
    }

    /// Returns the value of the variable `name`, or else the content of the file that `name_FILE` specifies.
    fn minio_variable(&self, name: &str) -> Result<Option<Zeroizing<String>>> {
        if let Some(value) = self.services.variable(name) {
            return Ok(Some(Zeroizing::new(value.to_owned())));
        }
        let place = format!("{name}_FILE");
        let Some(path) = self.services.variable(&place) else { return Ok(None) };
        let text = read_text(&*self.env.files, Path::new(path));
        let text = text.map_err(|error| Error::Refused { place, message: format!("{error:#}") })?;
        Ok(Some(Zeroizing::new(text.trim().to_owned())))
    }

    fn prepare_import(&self, source: Box<dyn Source>, name: &str, options: ImportOptions) -> Result<Arc<Import>> {
        let mut target = Remote::parse(&self.services, "s3://")?;
        let kind = if options.allows_changed_target { "forced" } else { "checked" };
        let endpoint = target.service.endpoint().clone().with_header(IMPORTING, kind).map_err(target.error())?;
        target.service = Service::new(&self.env, endpoint);
        if options.is_exact && options.mode == Mode::Act {
            let buckets =
                if options.buckets.is_empty() { "all imported buckets".to_owned() } else { options.buckets.join(", ") };
            let at = target.service.endpoint();
            self.consent
                .confirm(&format!("Permanently delete the versions that {name} lacks from {buckets} at {at}?"))?;
        }
        let env = self.env.clone();
        let admin = self.services.admin(options.admin_url.as_deref())?.map(|admin| Service::new(&env, admin));
        let report = Arc::new(Report::of_command(&env, self.output.clone()));
        let mover =
            Mover::new(&env, report.progress.transfer.clone(), self.services.upload_records()).limited(options.rate);
        let (refused, follows_unrecorded) = Default::default();
        Ok(Arc::new(Import { env, options, source, target, admin, mover, report, refused, follows_unrecorded }))
    }

    /// Runs an import with a progress bar, until it ends or `watch` fails.
    async fn run_import(&self, import: &Arc<Import>, watch: impl Future<Output = Result<()>>) -> Result<()> {
        let bar = self.output.is_watched().then(|| import.mover.progress.clone().show(&self.env, self.output.clone()));
        let done = select(pin!(import.run()), pin!(watch)).await.factor_first().0;
        bar.inspect(|bar| bar.abort());
        drop(self.output.clear_bar());
        done
    }
}
