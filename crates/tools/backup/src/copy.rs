//! The restrictions of a bucket that is restored under another name. They are those of a fork (decision 0030).

use std::collections::BTreeMap;

use replication_client::Peer;
use replication_wire::protocol::{FencingToken, Receive, Settings};
use replication_wire::settings::{ABAC, ORIGINS, OWNERSHIP, Offer, POLICY, TAGS};
use s3_wire::xml::{Element, Writer};
use serde_json::{Value as Json, json};

use crate::error::{Error, Result};
use crate::point::Index;

/// Gives `copy` the deciding tags of the saved bucket `name`. Returns the offer that makes that bucket its origin, with
/// the saved denials and those that it has in the cluster now. `binding` is that of an interrupted restore.
pub(crate) async fn prepare(copy: &Peer, name: &str, index: &Index, binding: Option<FencingToken>) -> Result<Offer> {
    // Release 0.8 knows neither this request nor the origins.
    if !copy.has_level(0).await? {
        return Err(Error::Unrestricted("upgrade the server to release 0.9 first"));
    }
    let current = match (Peer { bucket: name.to_owned(), ..copy.clone() }).settings().await {
        Err(error) if error.has_code("NoSuchBucket") || error.has_code("AccessDenied") => None,
        found => (name != copy.bucket).then_some(found?),
    };
    let both = || current.iter().chain([&index.settings]);
    // An interrupted restore has set the tags before it has bound the bucket.
    if let Some(settings) = both().find(|it| has(it, ABAC, "Enabled")).filter(|_| binding.is_none()) {
        set_tags(copy, settings.clone()).await?;
    }
    let mut origins = Vec::<Json>::new();
    for Settings { configurations, .. } in both() {
        if let Some(text) = configurations.get(&ORIGINS) {
            origins.append(&mut serde_json::from_str(text).map_err(replication_client::Error::of_source)?);
        }
        origins.push(json!({ "name": name, "denials": configurations.get(&POLICY) }));
    }
    let configurations = BTreeMap::from([(ORIGINS, Json::from(origins).to_string())]);
    let settings = Settings { configurations, ..index.settings.clone() };
    Ok(Offer { bucket: name.to_owned(), versioning: index.versioning, settings, omitted: Vec::new() })
}

/// Returns the ACL in the copy of a version that has the ACL `stored` in the `saved` bucket. It grants nothing, and
/// only keeps the owner of an object that another account withholds from the bucket's owner.
pub(crate) fn acl(stored: &str, saved: &Settings) -> Option<String> {
    // A fork has its ACLs disabled, and still withholds the objects of its origins.
    if has(saved, OWNERSHIP, "BucketOwnerEnforced") && !saved.configurations.contains_key(&ORIGINS) {
        return None;
    }
    // The cluster refuses a version whose ACL is invalid.
    let Ok(acl) = Element::parse(stored.as_bytes(), "AccessControlPolicy") else { return Some(stored.to_owned()) };
    let owner = account(&acl, "Owner").unwrap_or_default();
    let lets_read = |grant: &Element| {
        account(grant, "Grantee") == Some(saved.owner.as_str())
            && matches!(grant.child_text("Permission"), Ok(Some("READ" | "FULL_CONTROL")))
    };
    if owner == saved.owner || acl.children("AccessControlList").flat_map(Element::all_children).any(lets_read) {
        return None;
    }
    let mut private = Writer::new("AccessControlPolicy");
    private.open("Owner");
    private.text("ID", owner);
    private.close();
    private.text("AccessControlList", "");
    Some(private.finish())
}

/// Gives `copy` the tags and the ABAC status among `settings`.
async fn set_tags(copy: &Peer, mut settings: Settings) -> Result<()> {
    settings.configurations.retain(|kind, _| [TAGS, ABAC].contains(kind));
    let own = copy.settings().await?.configurations;
    if own.get(&TAGS).is_some_and(|tags| settings.configurations.get(&TAGS) != Some(tags)) {
        return Err(Error::Unrestricted("policies use its tags, so specify a bucket without tags of its own"));
    }
    match copy.order(&Receive::Protect(settings)).await {
        Err(error) if error.has_code("AccessDenied") => {
            Err(Error::Unrestricted("policies use its tags, which only the root user can restore"))
        }
        ordered => Ok(ordered?),
    }
}

/// Returns whether the document of this `kind` has an element with the text `value`.
fn has(settings: &Settings, kind: u8, value: &str) -> bool {
    settings.configurations.get(&kind).is_some_and(|text| text.contains(&format!(">{value}<")))
}

/// Returns the account id in the child `name` of `parent`.
fn account<'a>(parent: &'a Element, name: &'a str) -> Option<&'a str> {
    parent.child(name).ok()??.child_text("ID").ok()?
}
