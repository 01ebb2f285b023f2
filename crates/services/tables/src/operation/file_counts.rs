//! Counts the files of a table's current snapshot, which shows whether the table needs compaction.

use iam::Action;
use iceberg::{Kind, Metadata};
use s3_wire::table_maintenance::FileCounts;
use serde_json::json;

use super::{GuardedAttempt, Request, reply};
use crate::attempt::Attempt;
use crate::error::Result;
use crate::memory::BUDGET;
use crate::metadata_file;
use crate::references::{Role, Visited, read_paths};
use crate::reply::Reply;

const TARGET_SIZE_DEFAULT: u64 = 512 << 20;

pub(super) async fn count(request: &Request<'_>, guarded: &mut GuardedAttempt<'_, '_>) -> Result<Reply> {
    let (entry, permit) =
        guarded.authorize_entry(request, (Kind::Table, &request.route.target), &[Action::GetTableData]).await?;
    let attempt = guarded.open(&permit);
    let (folder, json) = (attempt.names.folder(&entry.location)?, metadata_file::read_current(attempt, &entry).await?);
    let metadata = attempt.memory.parse(json, |json| Ok(Metadata::parse(Kind::Table, json)?)).await?;
    let target_size = metadata.value.property("write.target-file-size-bytes").and_then(|size| size.parse().ok());
    // By default, Spark's `rewrite_data_files` selects the same files as too small.
    let small_below_bytes = target_size.unwrap_or(TARGET_SIZE_DEFAULT) / 4 * 3;
    let mut counts = FileCounts { small_below_bytes, data_bytes: Some(0), ..FileCounts::default() };
    if let Some(snapshot) = metadata.value.current_snapshot() {
        add(attempt, &folder, snapshot.manifests, &mut counts).await?;
        if let Some(list) = snapshot.manifest_list {
            add(attempt, &folder, &read_paths(attempt, &folder, Role::List, list).await?.value, &mut counts).await?;
        }
    }
    reply(attempt, &json!(counts))
}

async fn add(attempt: &Attempt<'_>, folder: &str, manifests: &[String], counts: &mut FileCounts) -> Result<()> {
    let mut visited = Visited::default();
    for path in manifests {
        if !visited.insert(attempt.memory, Role::Manifest, path)? {
            continue;
        }
        let key = attempt.names.required_key_in(folder, path)?;
        let manifest = attempt.read_file(key, BUDGET).await?;
        let files = attempt.memory.decode(manifest, iceberg::file_sizes).await.map_err(|error| error.in_file(key))?;
        for file in &files.value {
            counts.data_files += u64::from(file.is_data);
            counts.data_bytes = counts.data_bytes.map(|sum| sum.saturating_add(file.size * u64::from(file.is_data)));
            counts.small_files += u64::from(file.is_data && file.size < counts.small_below_bytes);
            counts.delete_files += u64::from(!file.is_data);
        }
    }
    Ok(())
}
