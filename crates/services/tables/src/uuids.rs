//! Keeps the UUIDs in a warehouse distinct, because policies name tables by them (decision 0067).
//!
//! A client states the UUID when it commits a staged table or registers one. That UUID is compared with those of all
//! claims, and with those that staged tables have reserved. The commit of such a table needs no comparison.

use std::collections::BTreeMap;

use meta::warehouse::{CLAIMS_PREFIX, claim_key};
use parking_lot::Mutex;
use store::Etag;
use store::change::Condition;
use store::list::ListRequest;

use crate::attempt::Attempt;
use crate::error::{Error, Result};
use crate::record::{Claim, ClaimState};
use crate::{staged, vacated};

const PAGE_SIZE: usize = 1000;

/// The maximum number of cached claims. They take about 16 MiB.
const CACHED_MAX: usize = 1 << 17;

/// The UUIDs in the claims that this node has read, by ETag. A series of registrations reads each claim once.
#[derive(Default)]
pub(crate) struct UuidCache(Mutex<BTreeMap<Etag, Option<u128>>>);

/// Refuses a UUID that a table or a view outside `folder` has. The attempt fails if one gets it meanwhile.
pub(crate) async fn check_unused(attempt: &mut Attempt<'_>, uuid: &str, folder: &str) -> Result<()> {
    let Some(wanted) = parse(uuid) else { return Ok(()) };
    vacated::watch_uuid(attempt, wanted).await?;
    let own = claim_key(folder);
    // A commit replaces the record of a staged table with a claim. In this order, one of the listings has the table.
    for prefix in [staged::PREFIX, CLAIMS_PREFIX] {
        let mut next = Some(String::new());
        while let Some(after) = next {
            let request = ListRequest { prefix: prefix.to_owned(), delimiter: None, after, limit: PAGE_SIZE };
            let page = attempt.store.listings().objects(&attempt.bucket, &request).await?;
            for other in page.objects {
                let is_own = other.key == own || attempt.change.deletes.contains(&other.key);
                if is_own || owner(attempt, &other.key, &other.etag).await? != Some(wanted) {
                    continue;
                }
                let holder = match staged::folder_of(&other.key) {
                    Some(folder) if staged::is_reserved(attempt, folder).await? => "A staged table",
                    Some(_) => continue,
                    None => "Another table or view",
                };
                return Err(Error::Invalid(format!(
                    "{holder} of the warehouse has the UUID {uuid}, and the permissions on its ARN would apply to \
                     both. Put a new UUID into the metadata"
                )));
            }
            next = page.next;
        }
    }
    Ok(())
}

/// Returns the UUID in a claim. A damaged claim has none, so that it blocks no other table.
pub(crate) async fn owner(attempt: &Attempt<'_>, key: &str, etag: &Etag) -> Result<Option<u128>> {
    let cached = attempt.uuids.0.lock().get(etag).copied();
    if let Some(uuid) = cached {
        return Ok(uuid);
    }
    let mut reader = attempt.for_reading(attempt.bucket.clone());
    let uuid = match reader.read::<Claim>(key).await {
        Ok(Some(Claim { state: ClaimState::Owned { uuid, .. } })) => parse(&uuid),
        Ok(_) => None,
        Err(Error::Invalid(_)) => return Ok(None),
        Err(error) => return Err(error),
    };
    // The claim may have changed since the listing.
    if let Some(Condition::Etag(_, etag)) = reader.change.conditions.pop() {
        let mut cache = attempt.uuids.0.lock();
        if CACHED_MAX <= cache.len() {
            // ETags are random, so this replaces a random entry. A scan of more claims still finds most of them.
            let victim = cache.range(etag.clone()..).next().or(cache.first_key_value()).map(|(key, _)| key.clone());
            cache.remove(&victim.expect("the cache is full"));
        }
        cache.insert(etag, uuid);
    }
    Ok(uuid)
}

pub(crate) fn parse(uuid: &str) -> Option<u128> {
    u128::from_str_radix(&uuid.replace('-', ""), 16).ok()
}
