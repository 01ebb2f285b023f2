//! Veeam's Smart Object Storage API 1.0: two virtual objects that report the store's capabilities and free capacity.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::stream;
use md5::{Digest, Md5};
use meta::record::VersionLock;
use s3_wire::xml::Writer;
use store::bucket::Bucket;
use store::{Capacity, Error, Etag, GetRequest, Object, ObjectReader, Result};

use crate::operate::Permitted;
use crate::protocol::header::condition::IfRange;

const SYSTEM: &str = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/system.xml";
const CAPACITY: &str = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/capacity.xml";

/// Returns Veeam's virtual object `key`, or `NoSuchKey` for any other key. Called only if `bucket` does not contain
/// `key`.
pub(crate) async fn read(
    frontend: &Permitted<'_>,
    (bucket, key): (&Bucket, &str),
    wanted: &mut GetRequest,
    if_range: Option<&IfRange>,
) -> Result<ObjectReader> {
    let text = match key {
        SYSTEM => system(),
        CAPACITY => capacity(frontend.store.buckets().capacity(bucket).await?),
        _ => return Err(Error::NoSuchKey),
    };
    let object = Object {
        size: text.len() as u64,
        modified: frontend.env.clock.now(),
        etag: Etag::Md5(Md5::digest(&text).into()),
        checksum: None,
        headers: BTreeMap::from([("content-type".to_owned(), "application/xml".to_owned())]),
        user_metadata: BTreeMap::new(),
        storage_class: None,
        tags: BTreeMap::new(),
        acl: None,
        lock: VersionLock::default(),
        part_count: None,
        version: None,
        encryption: None,
        annotations: 0,
    };
    wanted.conditions.check(&object)?;
    if if_range.is_some_and(|if_range| !if_range.holds(&object)) {
        wanted.range = None;
    }
    let range = match (wanted.range, wanted.part_number) {
        (Some(range), _) => range.resolve(object.size)?,
        (None, None | Some(1)) => 0..object.size,
        (None, Some(_)) => return Err(Error::NoSuchPart { count: 1 }),
    };
    let position = |byte| usize::try_from(byte).expect("the document is short");
    let bytes = Bytes::from(text).slice(position(range.start)..position(range.end));
    let body = Box::pin(stream::iter([Ok(bytes)]));
    Ok(ObjectReader { object, range, part: None, body })
}

/// Builds Veeam's virtual object `system.xml`. The quotation marks are part of the values.
fn system() -> String {
    let mut document = Writer::without_namespace("SystemInfo");
    document.text("ProtocolVersion", "\"1.0\"");
    document.text("ModelName", concat!("\"Stonecrop ", env!("CARGO_PKG_VERSION"), "\""));
    document.open("ProtocolCapabilities");
    document.value("CapacityInfo", true);
    document.value("UploadSessions", false);
    document.value("IAMSTS", false);
    document.close();
    document.finish()
}

fn capacity(Capacity { used, available }: Capacity) -> String {
    let mut document = Writer::without_namespace("CapacityInfo");
    document.value("Capacity", used.saturating_add(available));
    document.value("Available", available);
    document.value("Used", used);
    document.finish()
}
