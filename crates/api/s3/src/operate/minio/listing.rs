//! The metadata and tags of objects in a listing, which `metadata=true` requests.

use std::collections::BTreeMap;

use bucket_config::tags::to_header;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use http::HeaderMap;
use iam::Action;
use s3_wire::xml::Writer;
use store::list::ListedObject;
use store::{Object, VersionName};

use crate::authorize::permits_key;
use crate::error::Result;
use crate::operate::Context;
use crate::protocol::header::encryption;
use crate::request::Request;

/// The number of objects that are read concurrently. Each read of a shadow bucket can be a request to its source.
const READS_AT_ONCE: usize = 16;

/// The attributes that the caller may read, by key and version. `None` is the current version.
#[derive(Default)]
pub(crate) struct ListedMetadata(BTreeMap<(String, Option<VersionName>), Attributes>);

struct Attributes {
    /// The names and values of the object's headers, if the caller may read the object.
    headers: Vec<(String, String)>,
    /// The tags as a query string, if the caller may read them.
    tags: Option<String>,
}

impl ListedMetadata {
    /// Reads the attributes of the `listed` objects, if the request asks for them. An object that was replaced since it
    /// was listed is updated, so that an entry never mixes two objects.
    pub(crate) async fn read(
        frontend: &Context,
        request: &mut Request,
        listed: Vec<(&mut ListedObject, Option<VersionName>)>,
    ) -> Result<Self> {
        if request.query.get("metadata") != Some("true") {
            return Ok(Self::default());
        }
        let bucket = request.found().clone();
        let reads: Vec<_> =
            listed.iter().map(|(entry, version)| frontend.object_if_present(&bucket, &entry.key, *version)).collect();
        let objects: Vec<Option<Object>> = stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
        let mut found = BTreeMap::new();
        for ((entry, version), object) in listed.into_iter().zip(objects) {
            let Some(object) = object else { continue };
            if (entry.modified, &entry.etag) != (object.modified, &object.etag) {
                (entry.modified, entry.etag, entry.size) = (object.modified, object.etag.clone(), object.size);
                entry.checksum = object.checksum.as_ref().map(|checksum| (checksum.algorithm(), checksum.kind()));
                entry.storage_class.clone_from(&object.storage_class);
            }
            let (read, read_tags) = match version {
                None => (Action::GetObject, Action::GetObjectTagging),
                Some(_) => (Action::GetObjectVersion, Action::GetObjectVersionTagging),
            };
            let shows_headers =
                !needs_customer_key(&object) && permits_key(frontend, request, read, &entry.key, version).await?;
            let shows_tags =
                !object.tags.is_empty() && permits_key(frontend, request, read_tags, &entry.key, version).await?;
            let headers = if shows_headers { headers_of(&object) } else { Vec::new() };
            let tags = shows_tags.then(|| to_header(&object.tags));
            found.insert((entry.key.clone(), version), Attributes { headers, tags });
        }
        Ok(Self(found))
    }

    /// Writes the `UserMetadata` and `UserTags` elements of a listed version.
    pub(crate) fn write(&self, document: &mut Writer, key: &str, version: Option<VersionName>) {
        if self.0.is_empty() {
            return;
        }
        let Some(Attributes { headers, tags }) = self.0.get(&(key.to_owned(), version)) else { return };
        if !headers.is_empty() {
            document.open("UserMetadata");
            headers.iter().for_each(|(name, value)| document.text_named_by_client(name, value));
            document.close();
        }
        if let Some(tags) = tags {
            document.text("UserTags", tags);
        }
    }
}

/// Returns whether `object` is encrypted with SSE-C, so that a HeadObject without its key shows no metadata.
pub(super) fn needs_customer_key(object: &Object) -> bool {
    object.encryption.as_ref().is_some_and(|encryption| matches!(encryption.method, ::encryption::Method::Customer))
}

/// Returns the headers of `object` in MinIO's spelling: those of Amazon are capitalized, and those of HTTP are not.
fn headers_of(object: &Object) -> Vec<(String, String)> {
    let mut sealed = HeaderMap::new();
    encryption::write(&mut sealed, object.encryption.as_ref().map(|encryption| &encryption.method), None);
    let sealed = sealed.iter().filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    let user = object.user_metadata.iter().map(|(name, value)| (format!("x-amz-meta-{name}"), value.clone()));
    let spell = |name: String| if name.starts_with("x-amz-") { capitalized(&name) } else { name };
    sealed.chain(user).chain(object.headers.clone()).map(|(name, value)| (spell(name), value)).collect()
}

fn capitalized(name: &str) -> String {
    let previous = std::iter::once('-').chain(name.chars());
    let spell = |(previous, letter): (char, char)| if previous == '-' { letter.to_ascii_uppercase() } else { letter };
    previous.zip(name.chars()).map(spell).collect()
}
