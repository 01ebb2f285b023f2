//! Access control lists of buckets and objects.

use std::collections::BTreeMap;

use bucket_config::Document;
use http::StatusCode;
use iam::acl::{Acl, CannedAcl, Grantee};
use iam::{Account, ObjectOwnership};
use s3_wire::xml::Writer;
use store::Object;

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Permitted, bucket_configuration};
use crate::protocol::{Response, header, response};
use crate::request::{BucketAccess, Request};

/// GetBucketAcl.
pub(super) async fn get_bucket_acl(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let BucketAccess { bucket, settings, .. } = request.access();
    let acl = if settings.ownership().has_acls() { settings.acl(bucket) } else { Acl::private(&bucket.owner) };
    Ok(response::xml_text(write(frontend, &acl).await?))
}

/// PutBucketAcl.
pub(super) async fn put_bucket_acl(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let owner = request.access().bucket.owner.clone();
    let acl = match header::acl::requested(&request.headers, &owner, &owner)? {
        Some(acl) => {
            refuse_document(frontend, &mut request).await?;
            acl
        }
        None => bucket_configuration::read::<Acl>(frontend, &mut request).await?,
    };
    check(request.access(), &acl, &owner)?;
    let acl = resolve(frontend, acl).await?;
    bucket_configuration::set(frontend, request.access(), Some(&acl)).await?;
    Ok(response::empty(StatusCode::OK))
}

/// Rejects a request that has an ACL in the body as well as in the headers.
async fn refuse_document(frontend: &Permitted<'_>, request: &mut Request) -> Result<()> {
    let body = decode::document(&frontend.buffered_bodies, request, Acl::SIZE_MAX).await?;
    if body.is_empty() { Ok(()) } else { Err(ErrorCode::UnexpectedContent.into()) }
}

/// GetObjectAcl.
pub(super) async fn get_object_acl(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let (bucket, key, version) = (request.found(), request.key(), request.version()?);
    let object = frontend.store.head_object(bucket, key, version).await?;
    let BucketAccess { bucket, settings, .. } = request.access();
    let acl =
        if settings.ownership().has_acls() { of_object(&object, &bucket.owner)? } else { Acl::private(&bucket.owner) };
    Ok(response::xml_text(write(frontend, &acl).await?))
}

/// PutObjectAcl.
pub(super) async fn put_object_acl(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let version = request.version()?;
    let (bucket, key) = (request.found().clone(), request.key().to_owned());
    let object = frontend.store.head_object(&bucket, &key, version).await?;
    let bucket_owner = request.access().bucket.owner.clone();
    let owner = of_object(&object, &bucket_owner)?.owner;
    let acl = match header::acl::requested(&request.headers, &owner, &bucket_owner)? {
        Some(acl) => {
            refuse_document(frontend, &mut request).await?;
            acl
        }
        None => bucket_configuration::read::<Acl>(frontend, &mut request).await?,
    };
    check(request.access(), &acl, &owner)?;
    let acl = resolve(frontend, acl).await?;
    frontend.store.object_settings().set_acl(&bucket, &key, version, stored(&acl, &bucket_owner)).await?;
    Ok(response::empty(StatusCode::OK))
}

/// Returns the ACL of `object`, which is stored in a bucket of `bucket_owner`.
fn of_object(object: &Object, bucket_owner: &str) -> Result<Acl> {
    let own = object.acl.as_deref().map(bucket_config::acl::of_object).transpose()?;
    Ok(own.unwrap_or_else(|| Acl::private(bucket_owner)))
}

/// Serializes an ACL for storage. Returns `None` for the default ACL, which is private to the bucket owner.
fn stored(acl: &Acl, bucket_owner: &str) -> Option<String> {
    (*acl != Acl::private(bucket_owner)).then(|| acl.write())
}

/// Returns the stored form of the ACL that `request` gives to a new object. The ACL includes the object's owner, which
/// is the writer unless the bucket's ownership controls specify otherwise.
///
/// # Errors
///
/// `AccessControlListNotSupported` if ACLs are disabled, `AccessDenied` for a public ACL if those are blocked, and
/// errors for invalid headers.
pub(super) async fn of_new_object(frontend: &Permitted<'_>, request: &mut Request) -> Result<Option<String>> {
    let Some(acl) = requested_for_object(request)? else { return Ok(None) };
    let bucket_owner = request.access().bucket.owner.clone();
    Ok(stored(&resolve(frontend, acl).await?, &bucket_owner))
}

fn requested_for_object(request: &Request) -> Result<Option<Acl>> {
    let (access, headers) = (request.access(), &request.headers);
    let bucket_owner = access.bucket.owner.as_str();
    let gives_away = header::acl::canned(headers)? == Some(CannedAcl::BucketOwnerFullControl);
    let owner = match access.settings.ownership() {
        ObjectOwnership::BucketOwnerEnforced if header::acl::is_requested(headers) && !gives_away => {
            return Err(ErrorCode::AccessControlListNotSupported.into());
        }
        ObjectOwnership::BucketOwnerEnforced => return Ok(None),
        ObjectOwnership::BucketOwnerPreferred if gives_away => bucket_owner,
        // No caller could read an object of the anonymous account, because the bucket policy would not apply to it.
        _ if request.caller.principal.is_anonymous() && request.settings().ownership.is_none() => bucket_owner,
        ObjectOwnership::BucketOwnerPreferred | ObjectOwnership::ObjectWriter => request.caller.account.canonical_id(),
    };
    let requested = header::acl::requested(headers, owner, bucket_owner)?;
    let acl = requested.unwrap_or_else(|| Acl::private(owner));
    check(access, &acl, owner)?;
    Ok(Some(acl))
}

/// Checks that `acl` may be set on a bucket or object that belongs to `owner`.
fn check(access: &BucketAccess, acl: &Acl, owner: &str) -> Result<()> {
    if !access.settings.ownership().has_acls() {
        return Err(ErrorCode::AccessControlListNotSupported.into());
    }
    let blocked = access.settings.public_access.is_some_and(|block| block.block_public_acls);
    if acl.owner != owner || blocked && acl.is_public() {
        return Err(ErrorCode::AccessDenied.into());
    }
    Ok(())
}

/// Replaces the email addresses in `acl` with canonical IDs, and checks that all granted accounts exist.
///
/// # Errors
///
/// `InvalidArgument` for an unknown account, `UnresolvableGrantByEmailAddress`.
pub(super) async fn resolve(frontend: &Permitted<'_>, mut acl: Acl) -> Result<Acl> {
    for grant in &mut acl.grants {
        match &grant.grantee {
            Grantee::Account(id) if *id != acl.owner && frontend.known_account(id).await?.is_none() => {
                return Err(Error::invalid_argument("Invalid id", "CanonicalUser/ID", id));
            }
            Grantee::Mail(address) => {
                let found = frontend.directory.accounts().find_by_email(address).await?;
                let found = found.ok_or(ErrorCode::UnresolvableGrantByEmailAddress)?;
                grant.grantee = Grantee::Account(found.canonical_id().to_owned());
            }
            Grantee::Account(_) | Grantee::Group(_) => {}
        }
    }
    Ok(acl)
}

/// Serializes an ACL as XML, including the display names of its accounts.
async fn write(frontend: &Permitted<'_>, acl: &Acl) -> Result<String> {
    let mut accounts = BTreeMap::new();
    let granted = acl.grants.iter().filter_map(|grant| match &grant.grantee {
        Grantee::Account(id) => Some(id),
        Grantee::Mail(_) | Grantee::Group(_) => None,
    });
    for id in std::iter::once(&acl.owner).chain(granted) {
        if !accounts.contains_key(id)
            && let Some(account) = frontend.known_account(id).await?
        {
            accounts.insert(id.clone(), account);
        }
    }
    Ok(bucket_config::acl::write(acl, |id| accounts.get(id)))
}

/// Writes an owner or initiator element.
pub(super) fn write_owner(document: &mut Writer, element: &'static str, account: &Account) {
    document.open(element);
    document.text("ID", account.canonical_id());
    if !account.display_name().is_empty() {
        document.text("DisplayName", account.display_name());
    }
    document.close();
}
