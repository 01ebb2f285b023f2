//! [`Record`]: one drive's description of one version.

use std::collections::BTreeMap;

use erasure::Geometry;

use crate::msgpack::Value;

const BLOCK_SIZE_MAX: u64 = 16 << 20;
/// These limits exceed those of S3, and keep sums of sizes from overflowing.
const PART_SIZE_MAX: u64 = 1 << 43;
const PART_COUNT_MAX: usize = 1 << 14;
pub(crate) const INTERNAL: &str = "x-minio-internal-";
/// The prefixes of the entries of `MetaUsr` that describe MinIO's own state.
const STATE: [&str; 4] = [INTERNAL, "x-amz-replication-status", "x-amz-restore", "x-amz-server-side-encryption"];

/// Metadata by names in lower case.
pub(crate) type Entries = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) write: Write,
    /// `MetaUsr`: the headers, tags and locks.
    pub(crate) user: Entries,
    /// `MetaSys`, without the prefix of its names.
    pub(crate) system: Entries,
    /// The name of the directory of the part files.
    pub(crate) directory: String,
}

/// The fields that never change, and on which a quorum must agree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Write {
    pub(crate) id: String,
    pub(crate) modified_nanos: u64,
    /// A delete marker has none.
    pub(crate) layout: Option<Layout>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Layout {
    pub(crate) geometry: Geometry,
    pub(crate) block_size: u64,
    /// `EcDist`: the shard at each place of the set, counted from 0. `EcIndex` is not used, because MinIO overwrites it
    /// with the drive's place when a client copies an object onto itself.
    pub(crate) distribution: Vec<u8>,
    pub(crate) parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    pub(crate) number: u32,
    /// The size after compression and encryption.
    pub(crate) size: u64,
}

impl Record {
    pub(crate) fn decode(record: Value<'_>) -> Option<Self> {
        let is_marker = record.get("Type")?.integer().filter(|kind| (1..=2).contains(kind))? == 2;
        let fields = BTreeMap::from_iter(record.get(if is_marker { "DelObj" } else { "V2Obj" })?.entries()?);
        let field = |name: &str| fields.get(name.as_bytes()).copied();
        let byte = |name| u8::try_from(field(name)?.integer()?).ok();
        let metadata = |name| field(name).map_or(Some(Entries::new()), entries);

        let user = client_entries(metadata("MetaUsr")?);
        let system = metadata("MetaSys")?.into_iter();
        let system = system.map(|(name, value)| (name.trim_start_matches(INTERNAL).to_owned(), value)).collect();
        let mut write = Write { id: uuid(field("ID")?)?, modified_nanos: field("MTime")?.integer()?, layout: None };
        if is_marker {
            return Some(Self { write, user, system, directory: String::new() });
        }

        let geometry = Geometry::new(byte("EcM")?, byte("EcN")?)?;
        let block_size = field("EcBSize")?.integer().filter(|size| (1..=BLOCK_SIZE_MAX).contains(size))?;
        let distribution = distribution(field("EcDist")?, geometry)?;
        let parts = parts(field("PartNums")?, field("PartSizes")?)?;
        write.layout = Some(Layout { geometry, block_size, distribution, parts });
        let is_whole = field("Size")?.integer().is_none_or(|size| size == write.stored_size());
        is_whole.then_some(Self { write, user, system, directory: uuid(field("DDir")?)? })
    }
}

impl Write {
    pub(crate) fn parts(&self) -> &[Part] {
        self.layout.as_ref().map_or(&[], |layout| &layout.parts)
    }

    pub(crate) fn stored_size(&self) -> u64 {
        self.parts().iter().map(|part| part.size).sum()
    }
}

impl Part {
    pub(crate) fn file_name(&self) -> String {
        format!("part.{}", self.number)
    }
}

/// Removes the entries that describe MinIO's own state.
pub(crate) fn client_entries(mut user: Entries) -> Entries {
    // A retention that was removed leaves empty values.
    user.retain(|name, value| !value.is_empty() || name.starts_with("x-amz-meta-"));
    user.retain(|name, _| !STATE.iter().any(|prefix| name.starts_with(prefix)));
    user
}

fn entries(map: Value<'_>) -> Option<Entries> {
    let name = |name| String::from_utf8_lossy(name).to_ascii_lowercase();
    // The order in the file differs between drives. Of two names that differ in case, the same one must win on each.
    let sorted = BTreeMap::from_iter(map.entries()?);
    sorted.into_iter().map(|(found, value)| Some((name(found), value.bytes()?.to_vec()))).collect()
}

fn distribution(numbers: Value<'_>, geometry: Geometry) -> Option<Vec<u8>> {
    let index = |number: Value<'_>| u8::try_from(number.integer()?.checked_sub(1)?).ok();
    let indices = numbers.items()?.map(index).collect::<Option<Vec<_>>>()?;
    let mut sorted = indices.clone();
    sorted.sort_unstable();
    sorted.into_iter().map(usize::from).eq(0..geometry.shard_count()).then_some(indices)
}

fn parts(numbers: Value<'_>, sizes: Value<'_>) -> Option<Vec<Part>> {
    let count = numbers.items()?.count();
    (count <= PART_COUNT_MAX && count == sizes.items()?.count()).then_some(())?;
    let part = |(number, size): (Value<'_>, Value<'_>)| {
        let size = size.integer().filter(|size| *size <= PART_SIZE_MAX)?;
        Some(Part { number: number.integer()?.try_into().ok()?, size })
    };
    numbers.items()?.zip(sizes.items()?).map(part).collect()
}

fn uuid(value: Value<'_>) -> Option<String> {
    Some(uuid_text(u128::from_be_bytes(value.bytes()?.try_into().ok()?)))
}

pub(crate) fn uuid_text(uuid: u128) -> String {
    if uuid == 0 {
        return "null".to_owned();
    }
    let text = format!("{uuid:032x}");
    [&text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..]].join("-")
}
