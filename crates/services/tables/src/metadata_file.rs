//! Reads, writes and deletes the metadata files of tables and views.

use std::collections::BTreeSet;
use std::io::Write;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use iceberg::Metadata;

use crate::attempt::Attempt;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::memory::Memory;
use crate::record::{ClientCommit, Entry};

const SIZE_MAX: usize = 64 << 20;
pub(crate) const EXTENSION: &str = ".metadata.json";
const JSON_TYPE: &str = "application/json";
const GZIP_TYPE: &str = "application/gzip";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The maximum number of old files that one command deletes. The other keys remain for the largest transaction.
const DELETIONS_MAX: usize = 600;

/// Returns the JSON of an entry's current metadata.
pub(crate) async fn read_current(attempt: &Attempt<'_>, entry: &Entry) -> Result<Bytes> {
    let key = attempt.names.required_key_in(&attempt.names.folder(&entry.location)?, &entry.metadata)?;
    let (json, digest) = read(attempt, key).await?;
    if digest != entry.digest {
        let reason =
            "it was changed after its commit. Restore it, or register an intact metadata file with `overwrite`";
        return Err(Error::Invalid(reason.to_owned()).in_file(key));
    }
    Ok(json)
}

/// Returns the JSON in a file, and the hash of the file.
pub(crate) async fn read(attempt: &Attempt<'_>, key: &str) -> Result<(Bytes, String)> {
    let file = attempt.read_file(key, SIZE_MAX).await?;
    let (digest, file) = attempt.memory.run(file.len(), move || (digest(&file), file)).await;
    if !file.starts_with(&GZIP_MAGIC) {
        return Ok((file, digest));
    }
    let json = attempt.memory.decode(file, |file, size| Ok(iceberg::decompress_metadata(file, size)?.into_owned()));
    let json = json.await.map_err(|error| error.in_file(key))?.value;
    Ok((attempt.memory.keep(json)?, digest))
}

pub(crate) fn digest(file: &[u8]) -> String {
    blake3::hash(file).to_string()
}

/// Refuses metadata that would be too large for the next commit.
pub(crate) fn check_size(memory: &Memory, json: &[u8]) -> Result<()> {
    // The rest of the memory remains for a request that shrinks the file.
    let update_memory_max = memory.size_max() / 8 * 7;
    if SIZE_MAX < json.len() || update_memory_max < json.len() + iceberg::memory_to_parse(json) {
        let size = json.len();
        return Err(memory.refuse(format!("The metadata is too large ({size} bytes). Expire snapshots or old schemas")));
    }
    Ok(())
}

/// Validated metadata, and the content of its file.
pub(crate) struct NewFile {
    pub(crate) metadata: Metadata,
    json: Vec<u8>,
    compressed: Option<Vec<u8>>,
    digest: String,
}

impl NewFile {
    /// Encodes `metadata`. This is CPU-bound.
    pub(crate) fn new(memory: &Memory, metadata: Metadata) -> Result<Self> {
        let json = metadata.to_json();
        check_size(memory, &json)?;
        let compressed = match metadata.property("write.metadata.compression-codec").map(str::to_lowercase).as_deref() {
            None | Some("none") => None,
            Some("gzip") => {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                Some(encoder.write_all(&json).and_then(|()| encoder.finish()).expect("a vector accepts all writes"))
            }
            Some(_) => return Err(Error::Invalid("write.metadata.compression-codec must be none or gzip".to_owned())),
        };
        Ok(Self { digest: digest(compressed.as_ref().unwrap_or(&json)), metadata, json, compressed })
    }

    /// Adds the file to the change. Returns the record that follows `previous`, and the JSON.
    pub(crate) fn write(self, attempt: &mut Attempt<'_>, previous: Option<Entry>) -> Result<(Entry, Bytes)> {
        let Self { metadata, json, compressed, digest } = self;
        let (uuid, location) = (metadata.uuid().to_owned(), metadata.location().to_owned());
        let default_folder = format!("{}/metadata", location.trim_end_matches('/'));
        let folder = metadata.property("write.metadata.path").unwrap_or(&default_folder).trim_end_matches('/');
        let number = previous.as_ref().and_then(|entry| number_of(&entry.metadata)?.checked_add(1)).unwrap_or(0);
        let json = attempt.memory.keep(json)?;
        let (codec, content_type, file) = match compressed {
            Some(file) => (".gz", GZIP_TYPE, attempt.memory.keep(file)?),
            None => ("", JSON_TYPE, json.clone()),
        };
        let path = format!("{folder}/{number:05}-{}{codec}{EXTENSION}", attempt.new_uuid());
        let key = attempt.names.required_key_in(&attempt.names.folder(&location)?, &path)?;
        attempt.write_file(key.to_owned(), content_type, file);
        let commit = ClientCommit { digest: digest.clone(), time: attempt.env.clock.now().0 };
        let creation = previous.and_then(|entry| entry.creation);
        Ok((Entry { uuid, location, metadata: path, digest, creation, commit }, json))
    }
}

/// Deletes the files that have left the metadata log, if the table asks for it and no policy denies it.
pub(crate) fn delete_superseded(
    attempt: &mut Attempt<'_>,
    caller: &dyn Caller,
    base: &Metadata,
    metadata: &Metadata,
) -> Result<()> {
    let setting = metadata.property("write.metadata.delete-after-commit.enabled");
    if !setting.is_some_and(|value| value.eq_ignore_ascii_case("true")) || !metadata.allows_deletion() {
        return Ok(());
    }
    let folder = attempt.names.folder(metadata.location())?;
    // The log of a registered table is unchecked, and may name any path.
    let keys = |paths: Vec<&str>| -> BTreeSet<String> {
        let keys = paths.into_iter().filter_map(|path| attempt.names.required_key_in(&folder, path).ok());
        keys.filter(|key| key.ends_with(EXTENSION)).map(str::to_owned).collect()
    };
    let superseded =
        &keys(base.metadata_log()) - &keys([metadata.metadata_log(), metadata.statistics_files()].concat());
    let room = DELETIONS_MAX.saturating_sub(attempt.change.deletes.len());
    attempt.change.deletes.extend(superseded.into_iter().take(room).filter(|key| !caller.is_deletion_denied(key)));
    Ok(())
}

/// Returns the number with which the name of a metadata file starts.
fn number_of(path: &str) -> Option<u32> {
    path.rsplit('/').next()?.split_once('-')?.0.parse().ok()
}
