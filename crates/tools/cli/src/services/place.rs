//! [`Place`]: a location given on the command line, either a local path or a bucket or key in an S3 service.

use std::path::{Path, PathBuf};

use env::UserFiles;
use s3_client::{Object, ObjectName, Service};

use crate::services::{Services, is_alias};
use crate::{Error, Result};

/// A local file or folder, or a location in an S3 service.
#[derive(Clone)]
pub(crate) enum Place {
    Local(PathBuf),
    Remote(Remote),
}

/// A service, a bucket or a key. A key may denote one object or a prefix.
#[derive(Clone)]
pub(crate) struct Remote {
    pub(crate) service: Service,
    /// The text before the bucket name: `s3://`, or an alias and a slash.
    pub(crate) start: String,
    /// The bucket name. It is empty if the location is the whole service.
    pub(crate) bucket: String,
    /// The key or prefix. It is empty if the location is the whole bucket.
    pub(crate) key: String,
    /// The version ID, or `None` for the current version.
    version: Option<String>,
}

impl Place {
    /// Parses `s3://BUCKET/KEY`, `ALIAS/BUCKET/KEY` or a local path.
    ///
    /// # Errors
    ///
    /// Fails if the configuration of the service is missing or invalid.
    pub(crate) fn parse(services: &Services, text: &str) -> Result<Self> {
        if text.is_empty() {
            return Err(Error::Usage("a path cannot be empty"));
        }
        if let Some(rest) = text.strip_prefix("s3://") {
            return Ok(Self::Remote(Remote::new(services.main()?, "s3://".to_owned(), rest)));
        }
        if text.starts_with("s3:/") && UserFiles.stat(Path::new("s3:")).is_err() {
            return Err(Error::Usage("s3:// requires two slashes; for a local folder with this name, use ./s3:/"));
        }
        let (name, rest) = text.split_once('/').unwrap_or((text, ""));
        let service = match services.named(name) {
            // An invalid alias file must not prevent copying a local file.
            Err(_) if UserFiles.stat(Path::new(text)).is_ok() => None,
            named => named?,
        };
        Ok(match service {
            Some(service) => Self::Remote(Remote::new(service, format!("{name}/"), rest)),
            None => Self::Local(PathBuf::from(text)),
        })
    }

    /// Formats the location as an absolute path, or as a URL without escapes.
    pub(crate) fn url(&self) -> String {
        match self {
            Self::Local(path) => std::path::absolute(path).unwrap_or_else(|_| path.clone()).display().to_string(),
            Self::Remote(Remote { service, bucket, .. }) if bucket.is_empty() => format!("{}/", service.endpoint()),
            Self::Remote(Remote { service, bucket, key, .. }) => format!("{}/{bucket}/{key}", service.endpoint()),
        }
    }

    /// Formats the location for messages.
    pub(crate) fn shown(&self) -> String {
        match self {
            Self::Local(path) => path.to_string_lossy().into_owned(),
            Self::Remote(remote) => remote.shown(),
        }
    }
}

impl Remote {
    pub(crate) fn new(service: Service, start: String, rest: &str) -> Self {
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        Self { service, start, bucket: bucket.to_owned(), key: key.to_owned(), version: None }
    }

    /// Parses a location that cannot be a local path, so that `s3://` may be omitted.
    ///
    /// # Errors
    ///
    /// Fails like [`Remote::parse_qualified`] unless `text` starts with the name of an existing bucket.
    pub(crate) fn parse(services: &Services, text: &str) -> Result<Self> {
        match Self::parse_qualified(services, text) {
            Err(Error::NoPlace { name }) if services.may_be_bucket(text) => services
                .in_existing_bucket(text)
                .map_err(|source| Error::NoAliasOrBucket { name, source: source.into() }),
            parsed => parsed,
        }
    }

    /// Parses like [`Remote::parse`], but the bucket need not exist.
    pub(crate) fn parse_new(services: &Services, text: &str) -> Result<Self> {
        match Self::parse_qualified(services, text) {
            Err(Error::NoPlace { .. }) if services.may_be_bucket(text) => {
                Ok(Self::new(services.main()?, "s3://".to_owned(), text))
            }
            Err(Error::NoPlace { name }) if !services.is_mc() && !text.trim_end_matches('/').contains('/') => {
                Err(Error::BucketName { name })
            }
            parsed => parsed,
        }
    }

    /// Parses like [`Remote::parse`], but requires `s3://` if `text` could be mistaken for a local path.
    pub(crate) fn parse_unambiguous(services: &Services, text: &str) -> Result<Self> {
        if starts_locally(text) { Self::parse_qualified(services, text) } else { Self::parse(services, text) }
    }

    /// Parses a location that starts with `s3://` or an alias.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoPlace`] for a path. Also fails like [`Place::parse`].
    pub(crate) fn parse_qualified(services: &Services, text: &str) -> Result<Self> {
        match Place::parse(services, text)? {
            Place::Remote(remote) => Ok(remote),
            Place::Local(_) => Err(Error::NoPlace { name: text.to_owned() }),
        }
    }

    /// Formats the location in command line syntax.
    pub(crate) fn shown(&self) -> String {
        if self.key.is_empty() { format!("{}{}", self.start, self.bucket) } else { self.shown_key(&self.key) }
    }

    /// Formats another key of the same bucket in command line syntax.
    pub(crate) fn shown_key(&self, key: &str) -> String {
        format!("{}{}/{key}", self.start, self.bucket)
    }

    /// Returns the location of another key in the same bucket.
    pub(crate) fn at(&self, key: impl Into<String>) -> Self {
        Self { key: key.into(), ..self.clone() }
    }

    /// Returns the location of a listed version in the same bucket.
    pub(crate) fn at_version(&self, listed: &Object) -> Self {
        Self { version: listed.version_id().map(str::to_owned), ..self.at(&listed.key) }
    }

    /// Returns the location of one version of this object.
    pub(crate) fn pinned_to(&self, version: &str) -> Self {
        Self { version: Some(version.to_owned()), ..self.clone() }
    }

    /// Returns the location of another bucket in the same service.
    pub(crate) fn with_bucket(&self, bucket: &str) -> Self {
        Self { bucket: bucket.to_owned(), key: String::new(), ..self.clone() }
    }

    /// Returns the object name for requests.
    pub(crate) fn name(&self) -> ObjectName<'_> {
        ObjectName { bucket: &self.bucket, key: &self.key, version: self.version.as_deref() }
    }

    /// Returns `self` if it includes a bucket.
    ///
    /// # Errors
    ///
    /// [`Error::Usage`] for a whole service.
    pub(crate) fn in_bucket(self) -> Result<Self> {
        if self.bucket.is_empty() {
            Err(Error::Usage("a bucket name is required, as in s3://BUCKET"))
        } else {
            Ok(self)
        }
    }

    /// Returns `self` if it includes a key.
    ///
    /// # Errors
    ///
    /// [`Error::Usage`] for a bucket.
    pub(crate) fn in_object(self) -> Result<Self> {
        if self.key.is_empty() {
            Err(Error::Usage("an object key is required, as in s3://BUCKET/KEY"))
        } else {
            Ok(self)
        }
    }

    /// Returns whether this names a whole bucket, or a prefix that ends in a slash.
    pub(crate) fn is_folder(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }

    /// Appends a slash to a non-empty key that lacks one, so that the prefix excludes siblings such as `photos2`.
    pub(crate) fn as_folder(&self) -> Self {
        self.at(if self.is_folder() { self.key.clone() } else { format!("{}/", self.key) })
    }

    /// Returns a function that wraps the error of a request for this location.
    pub(crate) fn error(&self) -> impl FnOnce(s3_client::Error) -> Error + use<> {
        let place = if self.bucket.is_empty() { self.service.endpoint().to_string() } else { self.shown() };
        move |source| Error::Service { place, source }
    }
}

/// Returns whether the first component of `text` may exist in the working directory.
pub(super) fn starts_locally(text: &str) -> bool {
    let first = text.split('/').next().unwrap_or_default();
    !UserFiles.stat(Path::new(first)).is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// Splits `BUCKET`, `s3://BUCKET` or `ALIAS/BUCKET` into the alias and the bucket name.
pub(crate) fn split_bucket(text: &str) -> std::result::Result<(Option<String>, String), &'static str> {
    match Vec::from_iter(text.trim_end_matches('/').split('/'))[..] {
        [bucket] | ["s3:", "", bucket] => Ok((None, bucket.to_owned())),
        [alias, bucket] if is_alias(alias) => Ok((Some(alias.to_owned()), bucket.to_owned())),
        _ => Err("expected a bucket without a key: BUCKET, s3://BUCKET or ALIAS/BUCKET"),
    }
}

/// Returns the last component of a path or key, which is the name of its copy in a folder.
pub(crate) fn last_part(place: &Place) -> Result<String> {
    let no_name = Error::Usage("a source that is copied into a folder must have a name");
    match place {
        Place::Local(path) => {
            let name = path.file_name().ok_or(no_name)?;
            name.to_str().map(str::to_owned).ok_or_else(|| not_utf8(path))
        }
        Place::Remote(remote) => {
            let name = remote.key.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
            let name = if remote.key.is_empty() { &remote.bucket } else { name };
            if name.is_empty() { Err(no_name) } else { Ok(name.to_owned()) }
        }
    }
}

/// Returns the error for a file whose name is not UTF-8 and therefore cannot be a key.
pub(crate) fn not_utf8(path: &Path) -> Error {
    let reason = std::io::Error::other("the file name is not valid UTF-8, which object keys require");
    Error::file("copy", path)(reason)
}
