//! Put, Get, List and Delete operations for bucket inventory configurations.

use std::ops::Bound;

use bucket_access::read_inventories;
use bucket_config::inventory::Inventory;
use http::StatusCode;
use iam::Action;
use meta::level;
use s3_wire::xml::Writer;

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Context, Permitted};
use crate::protocol::{Response, response};
use crate::request::Request;

/// The number of inventory configurations in one response, as on AWS.
const PAGE_SIZE: usize = 100;

/// PutBucketInventoryConfiguration. The destination is checked only when a report is due, because its policy may be set
/// later.
pub(super) async fn put_inventory(frontend: &Context, mut request: Request) -> Result<Response> {
    let inventory = decode(frontend, &mut request).await;
    request.inventory_fields = inventory.iter().flat_map(|inventory| &inventory.fields).copied().collect();
    let frontend =
        &frontend.permitted(&frontend.check_described(&mut request, Action::PutInventoryConfiguration).await?);
    let inventory = inventory?;
    let is_parquet = inventory.destination.is_parquet;
    frontend.store.require_level(if is_parquet { level::PARQUET_INVENTORIES } else { level::INVENTORIES })?;
    frontend.settings.change_inventories(frontend.store, request.found(), |all| all.put(&inventory)).await?;
    Ok(response::empty(StatusCode::OK))
}

async fn decode(frontend: &Context, request: &mut Request) -> Result<Inventory> {
    let body = decode::document(&frontend.buffered_bodies, request, Inventory::SIZE_MAX).await?;
    let inventory = Inventory::parse(&body)?;
    if inventory.id != request.required("id")? {
        return Err(Error::invalid_argument("The Id in the body does not match the id parameter", "Id", inventory.id));
    }
    Ok(inventory)
}

/// DeleteBucketInventoryConfiguration.
pub(super) async fn delete_inventory(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let id = request.required("id")?;
    let missing = || ErrorCode::NoSuchConfiguration.into();
    frontend
        .settings
        .change_inventories(frontend.store, request.found(), |all| all.0.remove(id).map(drop).ok_or_else(missing))
        .await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// GetBucketInventoryConfiguration.
pub(super) async fn get_inventory(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let all = read_inventories(frontend.store, request.found()).await?;
    let found = request.query.get("id").and_then(|id| all.0.get(id)).ok_or(ErrorCode::NoSuchConfiguration)?;
    Ok(response::xml_text(found.inventory.write()))
}

/// ListBucketInventoryConfigurations. A continuation token is the first configuration id of its page.
pub(super) async fn list_inventories(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let all = read_inventories(frontend.store, request.found()).await?;
    let token = request.query.get_non_empty("continuation-token");
    let mut rest = all.0.range::<str, _>((Bound::Included(token.unwrap_or_default()), Bound::Unbounded));
    let mut document = Writer::new("ListInventoryConfigurationsResult");
    rest.by_ref().take(PAGE_SIZE).for_each(|(_, scheduled)| scheduled.inventory.write_into(&mut document));
    let next = rest.next();
    document.value("IsTruncated", next.is_some());
    token.iter().for_each(|token| document.text("ContinuationToken", token));
    next.iter().for_each(|(id, _)| document.text("NextContinuationToken", id));
    Ok(response::xml(document))
}
