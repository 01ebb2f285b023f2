//! [`Inventory`]: an S3 Inventory configuration, with the content, destination and frequency of its reports.

mod field;
mod schedule;

use std::collections::BTreeSet;

use s3_wire::xml::{Element, Writer, is_writable};
use s3_wire::{Error, ErrorCode, Result, is_valid_bucket_name};

pub use self::field::Field;
pub use self::schedule::{Inventories, Scheduled};

const ROOT: &str = "InventoryConfiguration";
const ARN_START: &str = "arn:aws:s3:::";

/// The maximum size of the destination prefix, in bytes. It leaves room in the key for the suffix that a report
/// appends.
const DESTINATION_PREFIX_SIZE_MAX: usize = 800;

/// One inventory configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inventory {
    /// The ID of the inventory configuration, which is unique within the bucket.
    pub id: String,
    /// Whether inventory reports are generated.
    pub is_enabled: bool,
    /// The destination of the reports.
    pub destination: Destination,
    /// The prefix of the keys that the inventory lists.
    pub prefix: Option<String>,
    /// Whether noncurrent versions and delete markers are also listed.
    pub has_all_versions: bool,
    /// The optional columns.
    pub fields: BTreeSet<Field>,
    is_weekly: bool,
}

/// The destination of inventory reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// The name of the bucket that receives the inventory reports.
    pub bucket: String,
    /// The account that must own the destination bucket.
    pub account: Option<String>,
    /// The key prefix of the reports.
    pub prefix: Option<String>,
    /// Whether the lists are Parquet files, and not CSV.
    pub is_parquet: bool,
    /// The encryption of the reports. `None` uses the default of the bucket.
    pub encryption: Option<ReportEncryption>,
}

/// How the files of a report are encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportEncryption {
    /// SSE-S3.
    S3,
    /// The report is encrypted with SSE-KMS under this key id, which is visible ASCII.
    Kms(String),
}

impl Inventory {
    /// The maximum size of a request body, in bytes.
    pub const SIZE_MAX: usize = 32 << 10;

    /// Parses the body of PutBucketInventoryConfiguration.
    ///
    /// # Errors
    ///
    /// Returns `MalformedXML` or `InvalidArgument` for an invalid document, and `NotImplemented` for ORC reports.
    pub fn parse(body: &[u8]) -> Result<Self> {
        Self::read(&Element::parse(body, ROOT)?)
    }

    /// Returns the response body of GetBucketInventoryConfiguration.
    pub fn write(&self) -> String {
        let mut document = Writer::new(ROOT);
        self.write_content(&mut document);
        document.finish()
    }

    /// Appends the inventory configuration to a ListBucketInventoryConfigurations response.
    pub fn write_into(&self, document: &mut Writer) {
        document.open(ROOT);
        self.write_content(document);
        document.close();
    }

    fn read(root: &Element) -> Result<Self> {
        let is_id =
            |id: &str| id.len() <= 64 && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        let fields = root.child("OptionalFields")?.into_iter().flat_map(|fields| fields.children("Field"));
        let prefix = root.child("Filter")?.map(|filter| text(filter, "Prefix", |prefix| prefix.len() <= 1024));
        Ok(Self {
            id: text(root, "Id", is_id)?.ok_or(ErrorCode::MalformedXml)?,
            is_enabled: is_first(root, "IsEnabled", ["true", "false"])?,
            destination: Destination::read(child(child(root, "Destination")?, "S3BucketDestination")?)?,
            prefix: prefix.transpose()?.flatten(),
            has_all_versions: is_first(root, "IncludedObjectVersions", ["All", "Current"])?,
            fields: fields
                .map(|field| Field::parse(field.text().trim()))
                .collect::<Option<_>>()
                .ok_or(ErrorCode::MalformedXml)?,
            is_weekly: is_first(child(root, "Schedule")?, "Frequency", ["Weekly", "Daily"])?,
        })
    }

    fn write_content(&self, document: &mut Writer) {
        document.text("Id", &self.id);
        document.value("IsEnabled", self.is_enabled);
        self.destination.write(document);
        write_group(document, "Filter", "Prefix", self.prefix.as_deref().as_slice());
        document.text("IncludedObjectVersions", if self.has_all_versions { "All" } else { "Current" });
        write_group(document, "OptionalFields", "Field", &Vec::from_iter(self.fields.iter().map(|field| field.name())));
        write_group(document, "Schedule", "Frequency", &[if self.is_weekly { "Weekly" } else { "Daily" }]);
    }
}

impl Destination {
    fn read(destination: &Element) -> Result<Self> {
        if child(destination, "Format")?.text().trim() == "ORC" {
            return Err(Error::with_message(ErrorCode::NotImplemented, "Only CSV and Parquet are supported."));
        }
        let is_parquet = is_first(destination, "Format", ["Parquet", "CSV"])?;
        let arn = child(destination, "Bucket")?.text().trim();
        let Some(bucket) = arn.strip_prefix(ARN_START).filter(|name| is_valid_bucket_name(name)) else {
            return Err(Error::invalid_argument("The destination must be arn:aws:s3:::BUCKET", "Bucket", arn));
        };
        let is_account = |id: &str| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_digit());
        Ok(Self {
            bucket: bucket.to_owned(),
            account: text(destination, "AccountId", is_account)?,
            prefix: text(destination, "Prefix", |prefix| prefix.len() <= DESTINATION_PREFIX_SIZE_MAX)?,
            is_parquet,
            encryption: destination.child("Encryption")?.map(ReportEncryption::read).transpose()?,
        })
    }

    fn write(&self, document: &mut Writer) {
        document.open("Destination");
        document.open("S3BucketDestination");
        self.account.iter().for_each(|account| document.text("AccountId", account));
        document.text("Bucket", &format!("{ARN_START}{}", self.bucket));
        document.text("Format", if self.is_parquet { "Parquet" } else { "CSV" });
        self.prefix.iter().for_each(|prefix| document.text("Prefix", prefix));
        if let Some(encryption) = &self.encryption {
            document.open("Encryption");
            match encryption {
                ReportEncryption::S3 => document.text("SSE-S3", ""),
                ReportEncryption::Kms(key_id) => write_group(document, "SSE-KMS", "KeyId", &[key_id]),
            }
            document.close();
        }
        document.close();
        document.close();
    }
}

impl ReportEncryption {
    fn read(encryption: &Element) -> Result<Self> {
        let is_key_id = |id: &str| id.len() <= 2048 && id.bytes().all(|byte| byte.is_ascii_graphic());
        match (encryption.child("SSE-S3")?, encryption.child("SSE-KMS")?) {
            (Some(_), None) => Ok(Self::S3),
            (None, Some(kms)) => Ok(Self::Kms(text(kms, "KeyId", is_key_id)?.ok_or(ErrorCode::MalformedXml)?)),
            _ => Err(ErrorCode::MalformedXml.into()),
        }
    }
}

fn child<'a>(parent: &'a Element, name: &'static str) -> Result<&'a Element> {
    Ok(parent.child(name)?.ok_or(ErrorCode::MalformedXml)?)
}

/// Returns the validated text of a child element, or `None` if the element is missing or empty.
fn text(parent: &Element, name: &'static str, is_valid: fn(&str) -> bool) -> Result<Option<String>> {
    match parent.child_text(name)? {
        None | Some("") => Ok(None),
        Some(text) if is_valid(text) && text.chars().all(is_writable) => Ok(Some(text.to_owned())),
        Some(text) => Err(Error::invalid_argument(format!("{name} is too long or has an invalid format"), name, text)),
    }
}

/// Returns whether a child element contains the first of two permitted words.
fn is_first(parent: &Element, name: &'static str, words: [&str; 2]) -> Result<bool> {
    let word = child(parent, name)?.text().trim();
    if words.contains(&word) { Ok(word == words[0]) } else { Err(ErrorCode::MalformedXml.into()) }
}

/// Writes a `group` element with one child for each text. Writes nothing if `texts` is empty.
fn write_group(document: &mut Writer, group: &'static str, name: &'static str, texts: &[&str]) {
    if !texts.is_empty() {
        document.open(group);
        texts.iter().for_each(|text| document.text(name, text));
        document.close();
    }
}
