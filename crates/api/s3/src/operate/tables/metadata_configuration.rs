//! The operations on a bucket's metadata configuration (Amazon S3 Metadata), which `tables` implements.

use std::sync::Arc;

use http::StatusCode;
use iam::{Account, Action};
use s3_wire::xml::{Element, Writer};
use store::bucket::{Bucket, NewBucket};
use tables::{MetadataTable, Resource, TableEncryption, TableState, TableStatus};

use crate::authorize::Rights;
use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::{Response, response};
use crate::request::{BucketAccess, Request};

/// The maximum size of a request body, in bytes.
const BODY_SIZE_MAX: usize = 16 << 10;

/// The shortest period for which a journal keeps its rows, as on AWS.
const DAYS_MIN: i32 = 7;

const KEY_ID_SIZE_MAX: usize = 2048;

const READING: [Action; 4] =
    [Action::GetObject, Action::GetObjectVersion, Action::GetObjectTagging, Action::GetObjectVersionTagging];

type Wanted = (MetadataTable, Option<TableEncryption>);

/// CreateBucketMetadataConfiguration. Unlike Amazon's, the tables exist when the response is sent.
pub(crate) async fn create(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let root = read_body(frontend, &mut request, "MetadataConfiguration").await?;
    if let Some(annotations) = root.child("AnnotationTableConfiguration")?
        && (!matches!(is_enabled(annotations, "ConfigurationState"), Ok(false)) || 1 < annotations.all_children().len())
    {
        return Err(Error::with_message(ErrorCode::NotImplemented, "Annotation tables are not supported"));
    }
    check_children(
        &root,
        &["JournalTableConfiguration", "InventoryTableConfiguration", "AnnotationTableConfiguration"],
    )?;
    let journal = required(&root, "JournalTableConfiguration")?;
    check_children(journal, &["RecordExpiration", "EncryptionConfiguration"])?;
    let (days, encryption) = (expiration_days(journal)?, encryption(journal)?);
    let inventory = root.child("InventoryTableConfiguration")?.map(wanted_inventory).transpose()?.flatten();
    let (catalog, source) = (frontend.catalog, &request.found().clone());
    if catalog.metadata_configuration(source).await.map_err(convert)?.is_some() {
        return Err(ErrorCode::MetadataConfigurationAlreadyExists.into());
    }
    let mut wanted = vec![(MetadataTable::Journal, encryption)];
    wanted.extend(inventory.map(|encryption| (MetadataTable::Inventory, encryption)));
    let mut states = create_tables(frontend, &mut request, wanted).await?;
    let journal = states.remove(0);
    catalog.create_metadata_configuration(source, (journal, days), states.pop()).await.map_err(convert)?;
    Ok(response::empty(StatusCode::OK))
}

/// UpdateBucketMetadataJournalTableConfiguration.
pub(crate) async fn update_journal(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let journal = read_body(frontend, &mut request, "JournalTableConfiguration").await?;
    check_children(&journal, &["RecordExpiration"])?;
    let days = expiration_days(&journal)?;
    updated(frontend.catalog.set_journal_expiration(request.found(), days).await.map_err(convert)?)
}

/// UpdateBucketMetadataInventoryTableConfiguration.
pub(crate) async fn update_inventory(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let wanted = wanted_inventory(&read_body(frontend, &mut request, "InventoryTableConfiguration").await?)?;
    let (catalog, source) = (frontend.catalog, &request.found().clone());
    catalog.metadata_configuration(source).await.map_err(convert)?.ok_or(ErrorCode::MetadataConfigurationNotFound)?;
    let state = match wanted {
        Some(encryption) => {
            create_tables(frontend, &mut request, vec![(MetadataTable::Inventory, encryption)]).await?.pop()
        }
        None => None,
    };
    updated(catalog.set_inventory_table(source, state).await.map_err(convert)?)
}

/// DeleteBucketMetadataConfiguration.
pub(crate) async fn delete(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    frontend.catalog.delete_metadata_configuration(request.found()).await.map_err(convert)?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// GetBucketMetadataConfiguration.
pub(crate) async fn get(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let source = request.found();
    let configuration = frontend.catalog.metadata_configuration(source).await.map_err(convert)?;
    let configuration = configuration.ok_or(ErrorCode::MetadataConfigurationNotFound)?;
    let (account, warehouse) = (account_id(source), &configuration.journal.warehouse);
    let arn = format!("arn:aws:s3tables:{}:{account}:bucket/{warehouse}", frontend.config.region);
    let mut document = Writer::new("GetBucketMetadataConfigurationResult");
    document.open("MetadataConfigurationResult");
    document.open("DestinationResult");
    document.text("TableBucketType", "aws");
    document.text("TableBucketArn", &arn);
    document.text("TableNamespace", &MetadataTable::namespace(&source.name));
    document.close();
    document.open("JournalTableConfigurationResult");
    write_table(&mut document, &arn, MetadataTable::Journal, &configuration.journal);
    document.open("RecordExpiration");
    document.text("Expiration", state_name(configuration.expiration_days));
    configuration.expiration_days.into_iter().for_each(|days| document.value("Days", days));
    document.close();
    document.close();
    document.open("InventoryTableConfigurationResult");
    document.text("ConfigurationState", state_name(configuration.inventory.as_ref()));
    configuration.inventory.iter().for_each(|state| write_table(&mut document, &arn, MetadataTable::Inventory, state));
    document.close();
    document.close();
    Ok(response::xml(document))
}

/// Authorizes the creation of the tables, and then creates them and the account's warehouse unless they exist.
async fn create_tables(
    frontend: &Permitted<'_>,
    request: &mut Request,
    wanted: Vec<Wanted>,
) -> Result<Vec<TableState>> {
    let (store, source) = (frontend.store, &request.found().clone());
    store.require_level(meta::level::TABLES)?;
    let name = MetadataTable::warehouse(&account_id(source));
    if source.name == name || source.snapshot_of.is_some() {
        let message = "A snapshot, and the bucket that holds the metadata tables, cannot have such tables";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    authorize(frontend, request, &name, &wanted).await?;
    let configurations = bucket_config::initial_configurations();
    let warehouse =
        match store.buckets().create(NewBucket { configurations, ..NewBucket::new(&name, &source.owner) }).await {
            Err(store::Error::BucketExists) => store.buckets().find(&name).await?,
            created => created?,
        };
    check_owner(&warehouse, source)?;
    frontend.sites.check_allows_catalog(&warehouse).await?;
    let mut states = Vec::new();
    for (table, encryption) in wanted {
        let state = frontend.catalog.prepare_metadata_table([source, &warehouse], table, encryption).await;
        states.push(state.map_err(convert)?);
    }
    Ok(states)
}

/// Checks the caller's permissions in the warehouse `name`, which need not exist, and the encryption keys.
async fn authorize(frontend: &Permitted<'_>, request: &mut Request, name: &str, wanted: &[Wanted]) -> Result<()> {
    let source = &request.found().clone();
    let (warehouse, is_new) = match frontend.bucket_access(name).await {
        Err(error) if error.code() == ErrorCode::NoSuchBucket => {
            let bucket = Bucket { name: name.to_owned(), region: None, ..source.clone() };
            (BucketAccess::new(bucket, Arc::default()), true)
        }
        found => (found?, false),
    };
    check_owner(&warehouse.bucket, source)?;
    check_readable(frontend, request).map_err(|reason| Error::with_message(ErrorCode::AccessDenied, reason))?;
    let namespace = Resource { namespace: Some(MetadataTable::namespace(&source.name)), ..Resource::default() };
    for (table, encryption) in wanted {
        let table = Resource { name: Some(table.name().to_owned()), ..namespace.clone() };
        let protection = encryption.as_ref().map(TableEncryption::protection);
        let check = || {
            let mut rights = Rights::new(frontend, &request.caller, &warehouse, (&request.headers, request.remote))?;
            if is_new {
                rights.check_denials(Action::CreateBucket, &namespace)?;
            }
            rights.check_policies(Action::CreateNamespace, &namespace)?;
            rights.check_policies(Action::CreateTable, &table)?;
            rights.protection = protection.clone().or(rights.protection);
            rights.check_denials(Action::CreateTable, &table)
        };
        check().map_err(|reason| Error::with_message(ErrorCode::AccessDenied, reason))?;
        frontend.store.records().check_protection(source, protection.as_ref()).await?;
    }
    Ok(())
}

/// Refuses a caller from whom a policy may hide the tags or the metadata of any object.
fn check_readable(frontend: &Permitted<'_>, request: &Request) -> Result<(), String> {
    let rights = Rights::new(frontend, &request.caller, request.access(), (&request.headers, request.remote))?;
    match READING.into_iter().find(|action| rights.may_deny_any_object(*action)) {
        Some(action) => Err(format!("Metadata tables show all objects, but a policy may deny {}", action.name())),
        None => Ok(()),
    }
}

fn check_owner(warehouse: &Bucket, source: &Bucket) -> Result<()> {
    if warehouse.owner == source.owner {
        return Ok(());
    }
    let message = format!("Metadata tables are stored in the bucket {}, but another account owns it", warehouse.name);
    Err(Error::with_message(ErrorCode::BucketAlreadyExists, message))
}

fn account_id(bucket: &Bucket) -> String {
    Account::nameless(&bucket.owner).account_id().to_owned()
}

fn updated(has_configuration: bool) -> Result<Response> {
    has_configuration.then(|| response::empty(StatusCode::OK)).ok_or(ErrorCode::MetadataConfigurationNotFound.into())
}

async fn read_body(frontend: &Permitted<'_>, request: &mut Request, root: &str) -> Result<Element> {
    let body = decode::document(&frontend.buffered_bodies, request, BODY_SIZE_MAX).await?;
    Ok(Element::parse(&body, root)?)
}

/// Returns the encryption of the inventory table, or `None` if the table is disabled.
fn wanted_inventory(inventory: &Element) -> Result<Option<Option<TableEncryption>>> {
    check_children(inventory, &["ConfigurationState", "EncryptionConfiguration"])?;
    match (is_enabled(inventory, "ConfigurationState")?, encryption(inventory)?) {
        (false, Some(_)) => Err(invalid("A disabled inventory table cannot have an EncryptionConfiguration")),
        (is_enabled, encryption) => Ok(is_enabled.then_some(encryption)),
    }
}

fn expiration_days(journal: &Element) -> Result<Option<u32>> {
    let expiration = required(journal, "RecordExpiration")?;
    let days = expiration.child_text("Days")?.map(|days| days.trim().parse::<i32>());
    match (is_enabled(expiration, "Expiration")?, days) {
        (true, Some(Ok(days))) if DAYS_MIN <= days => Ok(Some(days.unsigned_abs())),
        (true, _) => Err(invalid(&format!("Days must be a whole number from {DAYS_MIN} to {}", i32::MAX))),
        (false, Some(_)) => Err(invalid("Days requires that Expiration is ENABLED")),
        (false, None) => Ok(None),
    }
}

fn encryption(table: &Element) -> Result<Option<TableEncryption>> {
    let Some(encryption) = table.child("EncryptionConfiguration")? else { return Ok(None) };
    let is_key_id = |id: &str| (1..=KEY_ID_SIZE_MAX).contains(&id.len()) && id.bytes().all(|it| it.is_ascii_graphic());
    match (required(encryption, "SseAlgorithm")?.text().trim(), encryption.child_text("KmsKeyArn")?) {
        ("AES256", None) => Ok(Some(TableEncryption::S3)),
        ("aws:kms", Some(id)) if is_key_id(id) => Ok(Some(TableEncryption::Kms(id.to_owned()))),
        _ => Err(invalid("SseAlgorithm must be AES256 without a KmsKeyArn, or aws:kms with one")),
    }
}

/// Refuses an unknown element, which would otherwise silently disable a table or its encryption.
fn check_children(parent: &Element, known: &[&str]) -> Result<()> {
    let is_known = parent.all_children().iter().all(|child| known.contains(&child.name()));
    if is_known { Ok(()) } else { Err(ErrorCode::MalformedXml.into()) }
}

fn is_enabled(parent: &Element, name: &str) -> Result<bool> {
    match required(parent, name)?.text().trim() {
        "ENABLED" => Ok(true),
        "DISABLED" => Ok(false),
        _ => Err(ErrorCode::MalformedXml.into()),
    }
}

fn required<'a>(parent: &'a Element, name: &'a str) -> Result<&'a Element> {
    Ok(parent.child(name)?.ok_or(ErrorCode::MalformedXml)?)
}

fn invalid(message: &str) -> Error {
    Error::with_message(ErrorCode::InvalidArgument, message.to_owned())
}

fn state_name<T>(setting: Option<T>) -> &'static str {
    if setting.is_some() { "ENABLED" } else { "DISABLED" }
}

fn write_table(document: &mut Writer, warehouse_arn: &str, table: MetadataTable, state: &TableState) {
    match &state.status {
        TableStatus::Backfilling => document.text("TableStatus", "BACKFILLING"),
        TableStatus::Active => document.text("TableStatus", "ACTIVE"),
        TableStatus::Failed { code, message } => {
            document.text("TableStatus", "FAILED");
            document.open("Error");
            document.text("ErrorCode", code);
            document.message("ErrorMessage", message);
            document.close();
        }
    }
    document.text("TableName", table.name());
    document.text("TableArn", &format!("{warehouse_arn}/table/{}", state.uuid));
}

/// Converts an error of the catalog for an S3 request.
pub(crate) fn convert(error: tables::Error) -> Error {
    let code = match error {
        tables::Error::AlreadyExists(_) => return ErrorCode::MetadataConfigurationAlreadyExists.into(),
        tables::Error::NoSuchWarehouse(_) => return ErrorCode::NoSuchBucket.into(),
        _ if error.status().is_server_error() => ErrorCode::ServiceUnavailable,
        _ => ErrorCode::InvalidBucketState,
    };
    Error::with_message(code, error.to_string())
}
