//! [`Omissions`]: finds the ACLs and annotations of an S3 service, which an import does not copy.
//!
//! No listing and no GET shows them, so each kind costs one request for a version. A kind that a bucket cannot have is
//! not requested.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::join;
use http::header::RANGE;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use s3_client::Object;
use s3_wire::xml::Element;
use tokio::sync::OnceCell;

use super::report::{Kind, Report};
use crate::Result;
use crate::services::place::Remote;
use crate::terminal::text::format_time;

/// A property that is not copied.
#[derive(Clone, Copy)]
enum Property {
    Acl,
    Annotations,
}

/// The search in one bucket of the migration source.
pub(super) struct Omissions {
    source: Remote,
    /// The ID of the bucket's owner, or `None` if ACLs have no effect.
    owner: OnceCell<Option<String>>,
    /// For each [`Property`], whether the source does not report it.
    is_unavailable: [AtomicBool; 2],
    /// For each [`Property`], whether the source has reported it for a version.
    is_available: [AtomicBool; 2],
}

impl Omissions {
    pub(super) fn new(source: Remote) -> Self {
        Self { source, owner: OnceCell::new(), is_unavailable: Default::default(), is_available: Default::default() }
    }

    /// Reports the ACL of the source bucket, unless the bucket `target` has one too.
    pub(super) async fn report_bucket(&self, report: &Report, target: &Remote) -> Result<()> {
        self.compare(report, Property::Acl, [&self.source, target], "the bucket").await
    }

    /// Reports the properties that `version` has and its copy `target` lacks.
    pub(super) async fn report_version(&self, report: &Report, version: &Object, target: &Remote) -> Result<()> {
        if version.is_marker() {
            return Ok(());
        }
        let source = self.source.at_version(version);
        let whose = format!("the version from {}", format_time(version.modified));
        let (acl, annotations) = join(
            self.compare(report, Property::Acl, [&source, target], &whose),
            self.compare(report, Property::Annotations, [&source, target], &whose),
        )
        .await;
        acl.and(annotations)
    }

    async fn compare(&self, report: &Report, property: Property, places: [&Remote; 2], whose: &str) -> Result<()> {
        let [source, target] = places;
        let (name, subresource, owner) = match property {
            Property::Acl => ("ACL", "acl", self.owner().await),
            Property::Annotations => ("annotations", "annotation", Some("")),
        };
        let is_unavailable = &self.is_unavailable[property as usize];
        let Some(owner) = owner.filter(|_| !is_unavailable.load(Relaxed)) else { return Ok(()) };
        let (found, is_available) = (property.is_set(source, owner).await, &self.is_available[property as usize]);
        is_available.fetch_or(matches!(found, Ok(Some(_))), Relaxed);
        let subject = || format!("{}?{subresource}", target.shown());
        match found {
            Ok(Some(true)) if !matches!(property.is_set(target, "").await, Ok(Some(true))) => {
                report.row(Kind::Missing, &subject(), &format!("an import does not copy the {name} of {whose}"))?;
            }
            Ok(Some(_)) => {}
            Ok(None) => is_unavailable.store(true, Relaxed),
            Err(error) if error.is_not_found() => {}
            Err(error) if is_available.load(Relaxed) || error.has_code(&["AccessDenied"]) => {
                let text = format!("cannot read the {name} of {whose}: {}", error.summary());
                report.row(Kind::Missing, &subject(), &text)?;
                // One row suffices for a key that lacks the permission in the whole bucket.
                is_unavailable.fetch_or(!is_available.load(Relaxed), Relaxed);
            }
            Err(error) => {
                if !is_unavailable.swap(true, Relaxed) {
                    let (bucket, reason) = (self.source.shown(), error.summary());
                    report.notice(&format!(
                        "{bucket}: the search for any {name} that is not copied has failed: {reason}"
                    ));
                }
            }
        }
        Ok(())
    }

    async fn owner(&self) -> Option<&str> {
        let read = || async {
            let Remote { service, bucket, .. } = &self.source;
            let ownership = service.known_document(bucket, "ownershipControls").await.ok().flatten();
            if String::from_utf8_lossy(ownership.as_deref().unwrap_or_default()).contains("BucketOwnerEnforced") {
                return None;
            }
            let document = service.known_document(bucket, "acl").await.ok().flatten().unwrap_or_default();
            let acl = Element::parse(&document, "AccessControlPolicy").ok();
            Some(acl.as_ref().and_then(|acl| id_of(acl, "Owner")).unwrap_or_default().to_owned())
        };
        self.owner.get_or_init(read).await.as_deref()
    }
}

impl Property {
    /// Returns whether a bucket or a version has the property, or `None` if its store does not know the property. An
    /// ACL counts if it has a grant to anybody but the two owners.
    async fn is_set(self, place: &Remote, bucket_owner: &str) -> s3_client::Result<Option<bool>> {
        let subresource = match self {
            Self::Acl => "acl",
            Self::Annotations => "annotation&max-annotation-results=1",
        };
        // A store that ignores the subresource would send the whole object.
        let headers = HeaderMap::from_iter([(RANGE, HeaderValue::from_static("bytes=0-65535"))]);
        let response =
            match place.service.subresource(Method::GET, place.name(), subresource, headers, String::new()).await {
                Err(error) if error.has_code(&["NotImplemented", "MethodNotAllowed", "InvalidRange"]) => {
                    return Ok(None);
                }
                Ok(response) if response.status() != StatusCode::OK => return Ok(None),
                response => response?,
            };
        Ok(match self {
            Self::Acl => Element::parse(response.body(), "AccessControlPolicy").ok().map(|acl| {
                let owners = [id_of(&acl, "Owner").unwrap_or_default(), bucket_owner];
                let mut grants = acl.children("AccessControlList").flat_map(|list| list.children("Grant"));
                grants.any(|grant| id_of(grant, "Grantee").is_none_or(|id| !owners.contains(&id)))
            }),
            Self::Annotations => Some(String::from_utf8_lossy(response.body()).contains("<AnnotationName>")),
        })
    }
}

fn id_of<'a>(parent: &'a Element, child: &'a str) -> Option<&'a str> {
    parent.children(child).next()?.child_text("ID").ok()?
}
