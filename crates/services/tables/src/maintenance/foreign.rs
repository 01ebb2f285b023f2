//! Recognizes what a sweep must keep although the table does not reference it.
//!
//! A sweep deletes a file only if an Iceberg writer has produced it, and only if no other catalog commits to the table.
//! Other programs also name files by a UUID. Unless a name has the numbers of a task, the content must show the writer.
//!
//! The files of another catalog look like the table's own, so its metadata files are the only evidence. A metadata file
//! anywhere in the location is foreign if all of this holds:
//!
//! * It is neither the table's current file nor one of its ancestors, to which a chain of metadata logs leads.
//! * It lacks the mark that this catalog gives its files from feature level 9 on.
//! * It was stored after the table's claim, or states a time after the start of the metadata log. Otherwise it belongs
//!   to the table's history before its registration.
//!
//! The property `stonecrop.sweep.enabled=all` skips all checks.

use iceberg::{Kind, Metadata};
use meta::warehouse::claim_key;
use parquet_file::{TAIL_SIZE, footer_size, has_field_ids};
use store::ByteRange;

use crate::attempt::{Attempt, WRITER};
use crate::catalog::contended;
use crate::error::{Error, Result};
use crate::location::SWEEP_PROPERTY;
use crate::memory::Reserved;
use crate::record::Entry;
use crate::references::{Role, Visited};
use crate::{metadata_file, staged};

const METADATA_EXTENSIONS: [&str; 2] = [metadata_file::EXTENSION, ".metadata.json.gz"];
const OTHER_EXTENSIONS: [&str; 5] = [".avro", ".orc", ".parquet", ".puffin", ".stats"];

/// The form of a UUID. Each zero stands for a hexadecimal digit.
const UUID: &[u8] = b"00000000-0000-0000-0000-000000000000";

/// The maximum size of a Parquet footer that is read.
const FOOTER_SIZE_MAX: usize = 16 << 20;

/// The maximum size of an Avro header that is read.
const HEADER_SIZE_MAX: usize = 1 << 20;

const PUFFIN_MAGIC: &[u8] = b"PFA1";

/// Returns whether the last part of `key` is a name that Iceberg writers generate.
pub(super) fn has_generated_name(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    let has_uuid = name.as_bytes().windows(UUID.len()).any(is_uuid);
    if let Some(stem) = METADATA_EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)) {
        return has_uuid || stem.trim_end_matches(".gz").strip_prefix('v').is_some_and(is_number);
    }
    let is_manifest = name.strip_suffix(".avro").is_some_and(|stem| {
        stem.strip_prefix("snap-").is_some_and(is_number) || stem.rsplit_once("-m").is_some_and(|it| is_number(it.1))
    });
    // Spark and Delta Lake give this prefix to plain files, which `add_files` may be about to import.
    let is_plain = name.starts_with("part-");
    !is_plain && (is_manifest || has_uuid && OTHER_EXTENSIONS.iter().any(|extension| name.ends_with(extension)))
}

fn is_uuid(text: &[u8]) -> bool {
    let fits = |(byte, form): (&u8, &u8)| if *form == b'-' { *byte == b'-' } else { byte.is_ascii_hexdigit() };
    text.len() == UUID.len() && text.iter().zip(UUID).all(fits)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether `name` starts like a data file of the Iceberg libraries: `PARTITION-TASK-UUID`.
fn has_task_numbers(name: &str) -> bool {
    let [partition, task, rest] = name.splitn(3, '-').collect::<Vec<_>>()[..] else { return false };
    let has_uuid = rest.as_bytes().get(..UUID.len()).is_some_and(is_uuid);
    partition.len() == 5 && is_number(partition) && is_number(task) && has_uuid
}

/// Returns whether a file with a generated name evidently comes from an Iceberg writer. One that cannot be read now
/// does not.
pub(super) async fn has_iceberg_writer(attempt: &Attempt<'_>, key: &str) -> bool {
    // Most files need no read. A metadata file has passed `refuse_other_catalog`.
    if has_task_numbers(key.rsplit('/').next().unwrap_or(key)) || is_metadata(key) {
        return true;
    }
    let read_start = |size: usize| attempt.read_range(key, ByteRange::Between(0, size as u64 - 1), size);
    let read_end = |size| attempt.read_range(key, ByteRange::Last(size), FOOTER_SIZE_MAX);
    match key.rsplit('.').next() {
        Some("parquet") => {
            let Some(size) = read_end(TAIL_SIZE).await.ok().and_then(|tail| footer_size(&tail)) else { return false };
            let Ok(footer) = read_end(u64::from(size) + TAIL_SIZE).await else { return false };
            attempt.memory.run(footer.len(), move || has_field_ids(&footer)).await
        }
        Some("avro") => {
            let Ok(start) = read_start(HEADER_SIZE_MAX).await else { return false };
            attempt.memory.run(start.len(), move || iceberg::avro_has_field_ids(&start)).await
        }
        Some("puffin" | "stats") => read_start(PUFFIN_MAGIC.len()).await.is_ok_and(|start| start == PUFFIN_MAGIC),
        // The field IDs of an ORC file are in a compressed footer, for which there is no reader.
        _ => false,
    }
}

/// Fails if the table's location has a metadata file of another catalog.
pub(super) async fn refuse_other_catalog(attempt: &Attempt<'_>, entry: &Entry, metadata: &Metadata) -> Result<()> {
    let Some(key) = foreign_metadata(attempt, entry, metadata).await? else { return Ok(()) };
    // During an upgrade, the file may be that of a concurrent commit to this catalog.
    if !attempt.is_current().await? {
        return Err(contended());
    }
    Err(Error::Invalid(format!(
        "Another catalog may commit to this table, because it has written {key}. No file was deleted. If that \
         catalog's changes are not needed, delete its metadata files. Otherwise set the property {SWEEP_PROPERTY}=false"
    )))
}

/// Returns the key of a foreign metadata file.
async fn foreign_metadata(attempt: &Attempt<'_>, entry: &Entry, metadata: &Metadata) -> Result<Option<String>> {
    let Some((oldest_millis, _)) = metadata.history_millis() else { return Ok(None) };
    let folder = attempt.names.folder(&entry.location)?;
    let current = attempt.names.required_key_in(&folder, &entry.metadata)?;
    let Some(claim) = attempt.open(&claim_key(&folder)).await?.map(|claim| claim.object) else { return Ok(None) };
    let mut ancestors = Ancestors { folder: folder.clone(), ..Ancestors::default() };
    ancestors.add(attempt, metadata)?;
    let mut next = Some(String::new());
    while let Some(after) = next {
        let (files, rest) = staged::list(attempt, &folder, after).await?;
        for file in files.into_iter().filter(|file| is_metadata(&file.key) && file.key != current) {
            let key = file.key;
            if ancestors.found.contains(Role::Metadata, &key)
                || attempt.open(&key).await?.is_none_or(|reader| reader.object.user_metadata.contains_key(WRITER))
                || ancestors.search(attempt, &key).await?
            {
                continue;
            }
            let is_newer = |file: Reserved<Metadata>| file.value.history_millis().is_none_or(|it| oldest_millis < it.1);
            if claim.modified.0 < file.modified.0 || is_newer(read_metadata(attempt, &key).await?) {
                return Ok(Some(key));
            }
        }
        next = rest;
    }
    Ok(None)
}

/// The earlier metadata files of a table. The oldest file of each metadata log has the log of the preceding ones.
#[derive(Default)]
struct Ancestors {
    folder: String,
    found: Visited,
    /// The keys that the last log has added, oldest first.
    unread: Vec<String>,
}

impl Ancestors {
    fn add(&mut self, attempt: &Attempt<'_>, metadata: &Metadata) -> Result<()> {
        for key in metadata.metadata_log().into_iter().filter_map(|path| attempt.names.key(path).ok().flatten()) {
            // The log of a registered table is unchecked, and may name any path.
            if key.starts_with(&self.folder) && self.found.insert(attempt.memory, Role::Metadata, key)? {
                self.unread.push(key.to_owned());
            }
        }
        Ok(())
    }

    /// Returns whether `wanted` is an ancestor. Reads older logs until it is found.
    async fn search(&mut self, attempt: &Attempt<'_>, wanted: &str) -> Result<bool> {
        while !self.unread.is_empty() && !self.found.contains(Role::Metadata, wanted) {
            for key in std::mem::take(&mut self.unread) {
                if attempt.open(&key).await?.is_some() {
                    self.add(attempt, &read_metadata(attempt, &key).await?.value)?;
                    break;
                }
            }
        }
        Ok(self.found.contains(Role::Metadata, wanted))
    }
}

/// Returns whether `key` may be a metadata file. Other programs also use the extension, for example for sidecar files.
fn is_metadata(key: &str) -> bool {
    METADATA_EXTENSIONS.iter().any(|extension| key.ends_with(extension))
        && (has_generated_name(key) || key.contains("/metadata/"))
}

async fn read_metadata(attempt: &Attempt<'_>, key: &str) -> Result<Reserved<Metadata>> {
    let (json, _) = metadata_file::read(attempt, key).await?;
    let metadata = attempt.memory.parse(json, |json| Ok(Metadata::parse(Kind::Table, json)?)).await;
    metadata.map_err(|error| error.in_file(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_generated(name: &str) -> bool {
        has_generated_name(&format!("t/ID/{name}").replace("ID", "0f8fad5b-d9cb-469f-a165-70867728950e"))
    }

    #[test]
    fn only_the_names_of_iceberg_writers_are_generated() {
        let generated = "00000-0-ID-0-00001.parquet 00000-0-ID-deletes.puffin 20260101_120000_00001_abcde-ID.orc \
                         ID.parquet ID-m0.avro 17-m12.avro snap-17-1-ID.avro snap-17.avro 17-ID.stats \
                         00003-ID.metadata.json 00003-ID.gz.metadata.json v3.metadata.json v3.metadata.json.gz";
        for name in generated.split_whitespace() {
            assert!(is_generated(name), "{name}");
        }
        let others = "README.md sales.parquet part-00000-ID-c000.snappy.parquet ID.csv ID ID.parquet.bak schema.avro \
                      snap-shot.avro team-members.avro backup.metadata.json version-hint.text größe.orc folder/ \
                      0f8fad5bd9cb469fa16570867728950e-0.parquet";
        for name in others.split_whitespace() {
            assert!(!is_generated(name), "{name}");
        }
    }
}
