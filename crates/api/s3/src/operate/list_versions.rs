//! ListObjectVersions.

use iam::Account;
use s3_wire::timestamp;
use s3_wire::xml::Writer;
use store::VersionName;
use store::version::{ListVersionsRequest, Listed, VersionPage};

use crate::error::{Error, Result};
use crate::operate::Permitted;
use crate::operate::acl::write_owner;
use crate::operate::list_objects::Listing;
use crate::operate::minio::listing::ListedMetadata;
use crate::operate::restore_object::ListedRestores;
use crate::protocol::{Response, response};
use crate::request::{NamedVersion, Request};

/// Lists the versions and the delete markers of a bucket.
pub(super) async fn list_object_versions(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let version_marker = read_marker(frontend, &mut request).await?;
    let listing = Listing::decode(&request, "max-keys")?;
    let key_marker = request.query.get("key-marker").unwrap_or_default();
    let list = ListVersionsRequest {
        prefix: listing.prefix.to_owned(),
        delimiter: listing.delimiter.map(str::to_owned),
        key_marker: key_marker.to_owned(),
        version_marker,
        limit: usize::from(listing.limit),
    };

    let mut page = frontend.store.listings().versions(request.found(), &list).await?;
    let objects = page.versions.iter_mut().filter_map(|listed| match listed {
        Listed::Object { object, version, .. } => Some((object, Some(*version))),
        Listed::Marker { .. } => None,
    });
    let objects = objects.collect();
    let metadata = ListedMetadata::read(frontend, &mut request, objects).await?;
    let objects = page.versions.iter().filter_map(|listed| match listed {
        Listed::Object { object, version, .. } => Some((object, Some(*version))),
        Listed::Marker { .. } => None,
    });
    let objects = objects.collect();
    let restores = ListedRestores::read(frontend, (request.found(), &request.headers), objects).await?;

    let owner = frontend.account(&request.access().bucket.owner).await?;
    let listing = Listing::decode(&request, "max-keys")?;
    let version_marker = request.query.get_non_empty("version-id-marker");
    let mut document = Writer::new("ListVersionsResult");
    document.text("Name", request.bucket());
    document.text("Prefix", &listing.name(listing.prefix));
    document.text("KeyMarker", &listing.name(&list.key_marker));
    document.text("VersionIdMarker", version_marker.unwrap_or_default());
    if let Some((next_key, next_version)) = &page.next {
        document.text("NextKeyMarker", &listing.name(next_key));
        if let Some(next_version) = next_version {
            // Unlike an imported ID, the store's own ID still gives the position after its version is deleted.
            document.text("NextVersionIdMarker", &next_version.to_string());
        }
    }
    listing.write_request(&mut document, "MaxKeys");
    document.value("IsTruncated", page.next.is_some());
    for version in &page.versions {
        write_version(&mut document, &listing, (&page, version), (&restores, &metadata), &owner);
    }
    listing.write_common_prefixes(&mut document, &page.common_prefixes);
    Ok(response::xml(document))
}

/// Returns the version after which the listing starts. For an imported ID whose version was deleted, the listing starts
/// at the key's newest version, so that it skips none.
async fn read_marker(frontend: &Permitted<'_>, request: &mut Request) -> Result<Option<VersionName>> {
    let (bucket, key_marker) = (request.found(), request.query.get("key-marker").unwrap_or_default());
    let Some(version_marker) = request.query.get_non_empty("version-id-marker") else { return Ok(None) };
    if key_marker.is_empty() {
        let message = "A version-id marker cannot be specified without a key marker.";
        return Err(Error::invalid_argument(message, "version-id-marker", version_marker));
    }
    let version = NamedVersion::find(frontend, bucket, key_marker, version_marker).await?;
    version.fetch(frontend, bucket, key_marker).await.map(Some)
}

fn write_version<'p>(
    document: &mut Writer,
    listing: &Listing<'_>,
    (page, version): (&VersionPage, &'p Listed),
    (restores, metadata): (&ListedRestores<'p>, &ListedMetadata),
    owner: &Account,
) {
    let (element, key, version_id, is_latest) = match version {
        Listed::Object { object, version, is_latest } => ("Version", &object.key, version, is_latest),
        Listed::Marker { key, marker, is_latest } => ("DeleteMarker", key, &marker.version, is_latest),
    };
    document.open(element);
    document.text("Key", &listing.name(key));
    document.text("VersionId", &page.public_id(key, *version_id));
    document.value("IsLatest", is_latest);
    match version {
        Listed::Object { object, .. } => {
            listing.write_object(document, object, Some(owner));
            restores.write(document, key, Some(*version_id));
            metadata.write(document, key, Some(*version_id));
        }
        Listed::Marker { marker, .. } => {
            document.value("LastModified", timestamp::iso_8601(marker.modified));
            write_owner(document, "Owner", owner);
        }
    }
    document.close();
}
