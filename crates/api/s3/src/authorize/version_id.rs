//! Version IDs in requests and responses. Operations work with the store's own IDs, and clients and policies see the
//! imported ID of a version that has one (decision 0022).

use http::HeaderName;
use meta::record::ImportedId;
use s3_wire::replica::SOURCE_VERSION_ID;
use store::VersionName;
use store::bucket::Bucket;
use store::version_ids::VersionIds;

use crate::authorize::{Authorization, Authorizer};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{Operation, Response, response};
use crate::request::{NamedVersion, Request, parse_version};

/// The query parameter with a version ID. It is also the value of the condition key `s3:VersionId`.
pub(crate) const PARAMETER: &str = "versionId";

/// An unknown ID of this length may be that of a deleted version: Ceph, Amazon and MinIO issue 31 to 36 characters. A
/// shorter one is malformed.
const FOREIGN_SIZE_MIN: usize = 31;

impl NamedVersion {
    /// Looks up the version of `key` with the ID `text`, without contacting a migration source.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a malformed ID.
    pub(crate) async fn find(authorizer: &Authorizer, bucket: &Bucket, key: &str, text: &str) -> Result<Self> {
        let ids = authorizer.backend.store.version_ids(bucket);
        let malformed = match parse_version(text) {
            Ok(name) => return Ok(Self { name, public_id: ids.public_id(key, name).await? }),
            Err(malformed) => malformed,
        };
        let Some(id) = ImportedId::parse(text).filter(|_| bucket.versioning.is_some()) else { return Err(malformed) };
        let is_plausible = FOREIGN_SIZE_MIN <= text.len() || bucket.shadow.is_some();
        let name = ids.imported_version(key, id).await?.or(is_plausible.then_some(VersionName::UNUSED));
        Ok(Self { name: name.ok_or(malformed)?, public_id: text.to_owned() })
    }

    /// Returns the store's own ID, after asking the migration source if necessary. The request must be authorized.
    pub(crate) async fn fetch(&self, authorizer: &Authorizer, bucket: &Bucket, key: &str) -> Result<VersionName> {
        if !self.may_be_at_source(bucket) {
            return Ok(self.name);
        }
        authorizer.backend.store.fetch_versions(bucket, key).await?;
        Ok(Self::find(authorizer, bucket, key, &self.public_id).await?.name)
    }

    fn may_be_at_source(&self, bucket: &Bucket) -> bool {
        self.name == VersionName::UNUSED && bucket.shadow.is_some()
    }

    /// Looks for a version that was not copied from the migration source before the request's authorization. Returns
    /// whether it exists now. The authorization must then be repeated, because it may depend on the version's tags.
    async fn arrives<T>(
        &mut self,
        authorizer: &Authorizer,
        (bucket, key): (&Bucket, &str),
        decision: &Result<T>,
    ) -> Result<bool> {
        if !self.may_be_at_source(bucket) {
            return Ok(false);
        }
        self.name = match decision {
            Ok(_) => self.fetch(authorizer, bucket, key).await?,
            // A denied request fetches nothing. An authorization that needed tags has fetched the key itself.
            Err(_) => Self::find(authorizer, bucket, key, &self.public_id).await?.name,
        };
        Ok(self.name != VersionName::UNUSED)
    }
}

/// Looks up the version that `request` addresses, if any, and authorizes the request.
pub(crate) async fn authorize(authorizer: &Authorizer, request: &mut Request) -> Result<Authorization> {
    let Some((key, text)) = request.target.key().zip(request.query.get(PARAMETER)) else {
        return authorizer.authorize(request).await;
    };
    let (key, text, name) = (key.to_owned(), text.to_owned(), request.bucket().to_owned());
    let bucket = authorizer.find_bucket(&name, request.seen_at).await?;
    request.seen_at = Some(bucket.found_at);
    let mut version = match NamedVersion::find(authorizer, &bucket, &key, &text).await {
        // An operation that takes a version ID reports a malformed one itself.
        Err(error) if error.code() == ErrorCode::InvalidArgument => return authorizer.authorize(request).await,
        version => version?,
    };
    request.query.set(PARAMETER, Some(&version.public_id));
    loop {
        request.named_version = Some(version.clone());
        let decision = authorizer.authorize(request).await;
        if !version.arrives(authorizer, (&bucket, &key), &decision).await? {
            return decision;
        }
    }
}

/// Looks up the version `text` of a copy's source, and authorizes reading it. Returns the source bucket too.
pub(crate) async fn authorize_source(
    authorizer: &Authorizer,
    request: &mut Request,
    (name, key): (&str, &str),
    text: &str,
) -> Result<(Bucket, Option<VersionName>)> {
    let seen_at = request.found().found_at;
    let bucket = authorizer.find_bucket(name, Some(seen_at)).await?;
    let mut version = NamedVersion::find(authorizer, &bucket, key, text).await?;
    request.query.set(PARAMETER, Some(&version.public_id));
    loop {
        let decision = authorizer.authorize_source(request, name, key, Some(version.name)).await;
        if !version.arrives(authorizer, (&bucket, key), &decision).await? {
            let bucket = decision?;
            let is_unknown = version.name == VersionName::UNUSED;
            return if is_unknown { Err(no_such_version(text)) } else { Ok((bucket, Some(version.name))) };
        }
    }
}

fn no_such_version(id: &str) -> Error {
    Error::new(ErrorCode::NoSuchVersion).detail("VersionId", id)
}

/// Replaces the store's own IDs in the response about one key with the IDs that clients see.
pub(crate) struct PublicIds<'a> {
    ids: VersionIds<'a>,
    key: String,
    /// The version that the request specified. It may have been deleted since.
    named: Option<NamedVersion>,
}

impl<'a> PublicIds<'a> {
    pub(crate) fn new(ids: VersionIds<'a>, key: &str) -> Self {
        Self { ids, key: key.to_owned(), named: None }
    }

    /// Returns `None` unless `request` addresses a key of a versioned bucket, and may report an imported ID.
    pub(crate) fn of(authorizer: &'a Authorizer, request: &Request) -> Option<Self> {
        let access = request.access.as_ref().filter(|access| access.bucket.versioning.is_some())?;
        let creates_version = matches!(request.operation, Operation::PutObject | Operation::DeleteObject)
            && request.named_version.is_none();
        if creates_version && !request.headers.contains_key(SOURCE_VERSION_ID) {
            return None;
        }
        let ids = Self::new(authorizer.backend.store.version_ids(&access.bucket), request.target.key()?);
        Some(Self { named: request.named_version.clone(), ..ids })
    }

    /// Translates the version IDs in a response or an error.
    pub(crate) async fn translate(&self, outcome: &mut Result<Response>) {
        match (outcome, &self.named) {
            (Ok(response), _) => {
                self.translate_header(response, response::VERSION_ID).await;
                self.translate_header(response, response::OBJECT_VERSION_ID).await;
            }
            (Err(error), Some(named)) if error.code() == ErrorCode::NoSuchVersion => {
                *error = no_such_version(&named.public_id);
            }
            (Err(error), _) => {
                if let Some(id) = error.header_mut(&response::VERSION_ID)
                    && let Some(public_id) = self.public_id(id).await
                {
                    *id = public_id;
                }
            }
        }
    }

    /// Translates the version ID in the header `name`.
    pub(crate) async fn translate_header(&self, response: &mut Response, name: HeaderName) {
        let headers = response.headers_mut();
        if let Some(id) = headers.get(&name).and_then(|id| id.to_str().ok())
            && let Some(public_id) = self.public_id(id).await
        {
            response::set(headers, name, &public_id);
        }
    }

    async fn public_id(&self, id: &str) -> Option<String> {
        let name = VersionName::parse(id)?;
        match &self.named {
            Some(named) if named.name == name => Some(named.public_id.clone()),
            // A failed lookup must not fail an operation that has taken effect. The store's own ID is valid too.
            _ => self.ids.public_id(&self.key, name).await.ok(),
        }
    }
}
