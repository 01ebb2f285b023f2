//! Recognizes what a sweep must keep although the table does not reference it.
//!
//! A sweep deletes a file only if Iceberg writers generate its name, and only if no other catalog commits to the
//! table. The files of such a catalog have the same names, so its metadata files are the only evidence. A metadata file
//! is foreign if all of this holds:
//!
//! * It is neither the table's current file nor in its metadata log.
//! * It lacks the content type with which this catalog writes.
//! * It was stored after the table's claim, or states a time after the start of the metadata log. Otherwise it belongs
//!   to the table's history before its registration.
//!
//! The property `stonecrop.sweep.enabled=all` skips both checks.

use std::collections::BTreeSet;

use iceberg::{Kind, Metadata};
use meta::warehouse::claim_key;

use crate::attempt::Attempt;
use crate::error::{Error, Result};
use crate::location::SWEEP_PROPERTY;
use crate::record::Entry;
use crate::{metadata_file, staged};

const METADATA_EXTENSIONS: [&str; 2] = [metadata_file::EXTENSION, ".metadata.json.gz"];
const OTHER_EXTENSIONS: [&str; 5] = [".avro", ".orc", ".parquet", ".puffin", ".stats"];

/// The form of a UUID. Each zero stands for a hexadecimal digit.
const UUID: &[u8] = b"00000000-0000-0000-0000-000000000000";

/// Returns whether the last part of `key` is a name that Iceberg writers generate.
pub(super) fn has_generated_name(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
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

/// Fails if the table's metadata folders have a file of another catalog.
pub(super) async fn refuse_other_catalog(attempt: &Attempt<'_>, entry: &Entry, metadata: &Metadata) -> Result<()> {
    let Some((oldest_millis, _)) = metadata.history_millis() else { return Ok(()) };
    let folder = attempt.names.folder(&entry.location)?;
    let current = attempt.names.required_key_in(&folder, &entry.metadata)?;
    let log = metadata.metadata_log().into_iter().filter_map(|path| attempt.names.key(path).ok().flatten());
    let known: BTreeSet<_> = log.chain([current]).collect();
    let claimed = attempt.list(&claim_key(&folder), 1).await?.objects.first().map_or(0, |claim| claim.modified.0);
    let default_folder = format!("{folder}metadata/");
    for listed in BTreeSet::from([default_folder.as_str(), current.trim_end_matches(|letter| letter != '/')]) {
        let mut next = Some(String::new());
        while let Some(after) = next {
            let (files, rest) = staged::list(attempt, listed, after).await?;
            for file in files {
                let is_metadata = METADATA_EXTENSIONS.iter().any(|extension| file.key.ends_with(extension));
                if is_metadata
                    && !known.contains(file.key.as_str())
                    && metadata_file::is_uploaded(attempt, &file.key).await?
                    && (claimed < file.modified.0 || oldest_millis < updated_millis(attempt, &file.key).await?)
                {
                    return Err(Error::Invalid(format!(
                        "Another catalog may commit to this table, because it has written {}. No file was deleted. \
                         If that catalog's changes are not needed, delete its metadata files. Otherwise set the \
                         property {SWEEP_PROPERTY}=false",
                        file.key
                    )));
                }
            }
            next = rest;
        }
    }
    Ok(())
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
