//! CreateBucket, HeadBucket, DeleteBucket, GetBucketLocation.

use std::collections::BTreeMap;

use bucket_config::{Document, Tags, initial_configurations, tags};
use http::header::LOCATION;
use http::{HeaderName, StatusCode};
use iam::acl::Acl;
use iam::{Action, ObjectOwnership};
use s3_wire::Reason;
use s3_wire::xml::{Element, Writer};
use store::bucket::{Bucket, ConfigurationKind, NewBucket, SNAPSHOT_SEPARATOR, deleted};

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::snapshot::{create_snapshot, log_if_pinned};
use crate::operate::settings::kind;
use crate::operate::{Context, Permitted, bucket_configuration, fork};
use crate::protocol::header::single;
use crate::protocol::{Response, header, response};
use crate::request::Request;

/// The maximum size of a CreateBucketConfiguration, in bytes.
const CONFIGURATION_SIZE_MAX: usize = 64 * 1024;

/// The region whose location constraint is empty, and in which recreating one's own bucket succeeds.
const REGION_CLASSIC: &str = "us-east-1";

/// CreateBucket.
pub(super) async fn create_bucket(frontend: &Context, mut request: Request) -> Result<Response> {
    if request.bucket().starts_with(deleted::PREFIX) {
        return Err(Error::new(ErrorCode::InvalidBucketName).detail("BucketName", request.bucket()));
    }
    let body = decode::document(&frontend.buffered_bodies, &mut request, CONFIGURATION_SIZE_MAX).await?;
    let configuration = read_configuration(&body, frontend.config.own_region());
    drop(body);
    request.bucket_tags = configuration.as_ref().ok().map(|configuration| configuration.tags.clone());
    if request.bucket().contains(SNAPSHOT_SEPARATOR) {
        configuration?;
        return create_snapshot(frontend, request).await;
    }
    let frontend = &frontend.permitted(&frontend.check_creation(&request)?);
    let Configuration { region, tags } = configuration?;
    let mut wanted = Wanted { tags, ..Wanted::decode(&request)? };
    wanted.acl = match wanted.acl {
        Some(acl) => Some(super::acl::resolve(frontend, acl).await?),
        None => None,
    };
    let owner = request.caller.account.canonical_id();

    let bucket = NewBucket {
        region,
        has_lock: wanted.has_lock,
        configurations: wanted.configurations(),
        ..NewBucket::new(request.bucket(), owner)
    };
    if let Some(source) = wanted.tags.get(fork::FORK_OF) {
        if wanted.ownership.is_none() && wanted.acl.as_ref().is_some_and(Acl::shares) {
            return Err(ErrorCode::InvalidBucketAclWithObjectOwnership.into());
        }
        let (source, _) = frontend.authorize_other(&mut request, source, Action::ForkBucket).await?;
        fork::create(frontend, &mut request, &source, bucket).await?;
    } else {
        match frontend.store.buckets().create(bucket).await {
            Err(store::Error::BucketExists) => recreate(frontend, request.bucket(), owner, &wanted).await?,
            created => drop(created?),
        }
    }

    let mut created = response::empty(StatusCode::OK);
    response::set(created.headers_mut(), LOCATION, &format!("/{}", request.bucket()));
    Ok(created)
}

/// Handles CreateBucket for an existing bucket. Its owner may do this in `us-east-1`, which applies the requested ACL
/// and ownership controls.
async fn recreate(frontend: &Permitted<'_>, name: &str, owner: &str, wanted: &Wanted) -> Result<()> {
    let access = frontend.bucket_access(name).await?;
    if access.bucket.owner != owner {
        return Err(ErrorCode::BucketAlreadyExists.into());
    }
    // Fail if the existing bucket lacks the requested Object Lock or tags. Success would wrongly suggest that it has
    // them.
    let lacks_lock = wanted.has_lock && access.bucket.lock.is_none();
    let lacks_tags = !wanted.tags.is_empty() && access.settings.tags.as_ref() != Some(&Tags(wanted.tags.clone()));
    if region_of(frontend, &access.bucket) != REGION_CLASSIC || lacks_lock || lacks_tags {
        return Err(ErrorCode::BucketAlreadyOwnedByYou.into());
    }
    if wanted.ownership.is_some() {
        bucket_configuration::set(frontend, &access, wanted.ownership.as_ref()).await?;
    }
    if wanted.acl.is_some() {
        bucket_configuration::set(frontend, &access, wanted.acl.as_ref()).await?;
    }
    Ok(())
}

/// The settings that a CreateBucket requests.
struct Wanted {
    tags: BTreeMap<String, String>,
    has_lock: bool,
    ownership: Option<ObjectOwnership>,
    acl: Option<Acl>,
}

impl Wanted {
    fn decode(request: &Request) -> Result<Self> {
        const LOCK: &str = "x-amz-bucket-object-lock-enabled";
        const OWNERSHIP: &str = "x-amz-object-ownership";
        // Only the global namespace is supported: bucket names are unique across all accounts.
        const NAMESPACE: &str = "x-amz-bucket-namespace";
        if single(&request.headers, NAMESPACE)?.is_some_and(|namespace| namespace != "global") {
            return Err(Error::header_not_implemented(NAMESPACE));
        }
        let has_lock = match single(&request.headers, LOCK)? {
            None => false,
            Some(value) if value.eq_ignore_ascii_case("false") => false,
            Some(value) if value.eq_ignore_ascii_case("true") => true,
            Some(other) => return Err(Error::invalid_argument("The value must be true or false", LOCK, other)),
        };
        let parse = |name| {
            let refused = || Error::invalid_argument("Invalid x-amz-object-ownership header", OWNERSHIP, name);
            ObjectOwnership::parse(name).ok_or_else(refused)
        };
        let ownership = single(&request.headers, OWNERSHIP)?.map(parse).transpose()?;
        let owner = request.caller.account.canonical_id();
        let acl = header::acl::requested(&request.headers, owner, owner)?;
        let enforced = ownership.is_some_and(|ownership| !ownership.has_acls());
        if enforced && acl.as_ref().is_some_and(Acl::shares) {
            return Err(ErrorCode::InvalidBucketAclWithObjectOwnership.into());
        }
        Ok(Self { tags: BTreeMap::new(), has_lock, ownership, acl })
    }

    /// Returns the initial configurations of the bucket.
    fn configurations(&self) -> BTreeMap<ConfigurationKind, Vec<u8>> {
        let ownership = self.ownership.as_ref().map(stored);
        let tags = Some(Tags(self.tags.clone())).filter(|Tags(tags)| !tags.is_empty());
        let wanted = ownership.into_iter().chain(self.acl.as_ref().map(stored)).chain(tags.as_ref().map(stored));
        initial_configurations().into_iter().chain(wanted).collect()
    }
}

/// Returns the kind and the serialized form of a configuration.
pub(super) fn stored<D: Document>(document: &D) -> (ConfigurationKind, Vec<u8>) {
    (kind::<D>(), document.write().into_bytes())
}

/// The parsed body of a CreateBucket.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Configuration {
    /// The location constraint of the new bucket. It must be the server's region, if one is configured.
    region: Option<String>,
    tags: BTreeMap<String, String>,
}

pub(super) fn read_configuration(body: &[u8], region: Option<&str>) -> Result<Configuration> {
    if body.is_empty() {
        return Ok(Configuration::default());
    }
    let configuration = Element::parse(body, "CreateBucketConfiguration")?;
    for unsupported in ["Bucket", "Location"] {
        if configuration.child(unsupported)?.is_some_and(|element| !element.is_empty()) {
            return Err(ErrorCode::NotImplemented.into());
        }
    }
    let region = match configuration.child_text("LocationConstraint")?.map(str::trim) {
        None | Some("") => None,
        Some(location) if region.map_or_else(|| is_region(location), |region| location == region) => {
            Some(location.to_owned())
        }
        Some(location) => {
            let message = format!(
                "The {location} location constraint is incompatible for the region specific endpoint this request was \
                 sent to."
            );
            return Err(Error::with_message(ErrorCode::IllegalLocationConstraint, message));
        }
    };
    let tags = configuration.child("Tags")?.map_or(Ok(BTreeMap::new()), tags::of_bucket)?;
    Ok(Configuration { region, tags })
}

/// Returns whether `name` is a valid region name.
fn is_region(name: &str) -> bool {
    name.len() <= 64 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Returns the region that `bucket` was created in.
pub(super) fn region_of<'a>(frontend: &'a Permitted<'a>, bucket: &'a Bucket) -> &'a str {
    bucket.region.as_deref().unwrap_or(&frontend.config.region)
}

/// HeadBucket.
pub(super) async fn head_bucket(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let mut found = response::empty(StatusCode::OK);
    let name = HeaderName::from_static("x-amz-bucket-region");
    response::set(found.headers_mut(), name, region_of(frontend, request.found()));
    Ok(found)
}

/// DeleteBucket.
pub(super) async fn delete_bucket(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let deletion = |bucket| async move { frontend.store.buckets().delete(&bucket).await };
    let deleted = Box::pin(frontend.store.snapshots().with_cleanup(request.found(), deletion)).await;
    // A client that empties the bucket next may lack the permission to read the replication rules.
    if matches!(deleted, Err(store::Error::BucketNotEmpty)) && frontend.sites.is_replicated(request.found()).await? {
        return Err(Error::new(ErrorCode::BucketNotEmpty).detail(Reason::ELEMENT, Reason::IsReplicated.name()));
    }
    deleted?;
    log_if_pinned(&request, request.found(), "deleted");
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// GetBucketLocation.
pub(super) async fn get_bucket_location(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let bucket = &request.access().bucket;
    // Amazon rejects `us-east-1` as a location constraint. This server accepts it and returns it as given.
    let given = bucket.region.as_deref();
    let own = Some(frontend.config.region.as_str()).filter(|region| *region != REGION_CLASSIC);
    Ok(response::xml(Writer::leaf("LocationConstraint", given.or(own).unwrap_or_default())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_region_is_a_location() {
        let configuration = |inside: &str| {
            let body = format!("<CreateBucketConfiguration>{inside}</CreateBucketConfiguration>");
            let read = read_configuration(body.as_bytes(), Some("eu-central-1"));
            read.map(|configuration| configuration.region).map_err(|error| error.code())
        };
        assert_eq!(read_configuration(b"", Some("eu-central-1")).unwrap(), Configuration::default());
        assert_eq!(configuration(""), Ok(None));
        let here = configuration("<LocationConstraint>eu-central-1</LocationConstraint>");
        assert_eq!(here, Ok(Some("eu-central-1".to_owned())));
        let elsewhere = configuration("<LocationConstraint>mars-north-1</LocationConstraint>");
        assert_eq!(elsewhere, Err(ErrorCode::IllegalLocationConstraint));
        let anywhere = |name: &str| {
            let inside = format!("<LocationConstraint>{name}</LocationConstraint>");
            let body = format!("<CreateBucketConfiguration>{inside}</CreateBucketConfiguration>");
            read_configuration(body.as_bytes(), None).map(|configuration| configuration.region)
        };
        assert_eq!(anywhere("mars-north-1").unwrap().as_deref(), Some("mars-north-1"));
        assert_eq!(anywhere("mars north").unwrap_err().code(), ErrorCode::IllegalLocationConstraint);
        assert_eq!(configuration("<Bucket><Type>Directory</Type></Bucket>"), Err(ErrorCode::NotImplemented));
        let other = read_configuration(b"<Other/>", Some("eu-central-1")).unwrap_err();
        assert_eq!(other.code(), ErrorCode::MalformedXml);
    }
}
