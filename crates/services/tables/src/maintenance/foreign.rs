//! Recognizes what a sweep must keep although the table does not reference it.
//!
//! A sweep deletes a file only if an Iceberg writer has produced it, and only if no other catalog commits to the table.
//! The name identifies most files. Other programs also name Parquet files by a UUID, but give the columns no field IDs.
//!
//! The files of another catalog look like the table's own, so its metadata files are the only evidence. A metadata file
//! anywhere in the location is foreign if all of this holds:
//!
//! * It is neither the table's current file nor in its metadata log.
//! * This catalog has not written it. From feature level 9 on, the catalog marks its files. A file needs only the
//!   catalog's content type if it is older than all marked ones, or states such a time, as a restored file does.
//! * It was stored after the table's claim, or states a time after the start of the metadata log. Otherwise it belongs
//!   to the table's history before its registration.
//!
//! The property `stonecrop.sweep.enabled=all` skips all checks.

use std::collections::BTreeSet;

use iceberg::{Kind, Metadata};
use meta::warehouse::claim_key;
use parquet_file::{TAIL_SIZE, footer_size, has_field_ids};
use store::list::ListedObject;

use crate::attempt::{Attempt, CONTENT_TYPE, WRITER};
use crate::error::{Error, Result};
use crate::location::SWEEP_PROPERTY;
use crate::metadata_file::{GZIP_TYPE, JSON_TYPE};
use crate::record::Entry;
use crate::{metadata_file, staged};

const METADATA_EXTENSIONS: [&str; 2] = [metadata_file::EXTENSION, ".metadata.json.gz"];
const OTHER_EXTENSIONS: [&str; 5] = [".avro", ".orc", ".parquet", ".puffin", ".stats"];

/// The form of a UUID. Each zero stands for a hexadecimal digit.
const UUID: &[u8] = b"00000000-0000-0000-0000-000000000000";

/// The maximum size of a Parquet footer that is read.
const FOOTER_SIZE_MAX: usize = 16 << 20;

/// Returns whether the last part of `key` is a name that Iceberg writers generate.
pub(super) fn has_generated_name(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    let fits = |(byte, form): (&u8, &u8)| if *form == b'-' { *byte == b'-' } else { byte.is_ascii_hexdigit() };
    let has_uuid = name.as_bytes().windows(UUID.len()).any(|part| part.iter().zip(UUID).all(fits));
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

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a file with a generated name may be a Parquet file of another program. That includes a file that
/// cannot be read now.
pub(super) async fn may_be_plain_parquet(attempt: &Attempt<'_>, file: &ListedObject) -> bool {
    let name = file.key.rsplit('/').next().unwrap_or(&file.key);
    // Only the Iceberg libraries start a name with the number of a task, so most files need no read.
    let has_task_number = name.split_once('-').is_some_and(|(task, _)| task.len() == 5 && is_number(task));
    if has_task_number || !name.ends_with(".parquet") || file.size < TAIL_SIZE {
        return false;
    }
    let Ok(tail) = attempt.read_end(&file.key, TAIL_SIZE, FOOTER_SIZE_MAX).await else { return true };
    let Some(size) = footer_size(&tail) else { return true };
    let footer = attempt.read_end(&file.key, u64::from(size) + TAIL_SIZE, FOOTER_SIZE_MAX).await;
    let Ok(footer) = footer else { return true };
    !attempt.memory.run(footer.len(), move || has_field_ids(&footer)).await
}

/// Fails if the table's location has a metadata file of another catalog.
pub(super) async fn refuse_other_catalog(attempt: &Attempt<'_>, entry: &Entry, metadata: &Metadata) -> Result<()> {
    let Some(key) = foreign_metadata(attempt, entry, metadata).await? else { return Ok(()) };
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
    let log = metadata.metadata_log().into_iter().filter_map(|path| attempt.names.key(path).ok().flatten());
    let known: BTreeSet<_> = log.chain([current]).collect();
    let Some(claim) = attempt.open(&claim_key(&folder)).await?.map(|claim| claim.object) else { return Ok(None) };
    let claimed = claim.modified.0;
    let marked =
        if claim.user_metadata.contains_key(WRITER) { claimed } else { first_marked(attempt, current).await? };
    let marked = marked.max(claimed);
    let mut next = Some(String::new());
    while let Some(after) = next {
        let (files, rest) = staged::list(attempt, &folder, after).await?;
        for file in files.into_iter().filter(|file| is_metadata(&file.key) && !known.contains(file.key.as_str())) {
            let Some(object) = attempt.open(&file.key).await?.map(|reader| reader.object) else { continue };
            let (key, stored) = (&file.key, file.modified.0);
            let is_foreign = if object.user_metadata.contains_key(WRITER) {
                false
            } else if object.headers.get(CONTENT_TYPE).is_some_and(|it| it == JSON_TYPE || it == GZIP_TYPE) {
                marked < stored && i64::try_from(marked).unwrap_or(i64::MAX) < updated_millis(attempt, key).await?
            } else {
                claimed < stored || oldest_millis < updated_millis(attempt, key).await?
            };
            if is_foreign {
                return Ok(Some(file.key));
            }
        }
        next = rest;
    }
    Ok(None)
}

/// Returns whether `key` may be a metadata file. Other programs also use the extension, for example for sidecar files.
fn is_metadata(key: &str) -> bool {
    METADATA_EXTENSIONS.iter().any(|extension| key.ends_with(extension))
        && (has_generated_name(key) || key.contains("/metadata/"))
}

/// Returns when the oldest marked metadata file beside the file `current` was stored, or the maximum if there is none.
async fn first_marked(attempt: &Attempt<'_>, current: &str) -> Result<u64> {
    let (mut first, mut next) = (u64::MAX, Some(String::new()));
    while let Some(after) = next {
        let (files, rest) = staged::list(attempt, current.trim_end_matches(|letter| letter != '/'), after).await?;
        for file in files {
            if file.modified.0 < first
                && is_metadata(&file.key)
                && attempt.open(&file.key).await?.is_some_and(|it| it.object.user_metadata.contains_key(WRITER))
            {
                first = file.modified.0;
            }
        }
        next = rest;
    }
    Ok(first)
}

/// Returns the time of the commit that a metadata file states.
async fn updated_millis(attempt: &Attempt<'_>, key: &str) -> Result<i64> {
    let (json, _) = metadata_file::read(attempt, key).await?;
    let metadata = attempt.memory.parse(json, |json| Ok(Metadata::parse(Kind::Table, json)?)).await;
    let history = metadata.map_err(|error| error.in_file(key))?.value.history_millis();
    Ok(history.map_or(i64::MAX, |(_, updated)| updated))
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
