//! `mc tag`: the tags of buckets and objects.

use clap::Subcommand;
use s3_wire::uri::Query;
use serde_json::json;

use super::target::{Objects, url, version, version_between};
use crate::mc::success;
use crate::services::place::Remote;
use crate::settings::tags::{self, Tags};
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Tag {
    /// List the tags.
    List(Objects),
    /// Replace all tags.
    Set {
        #[command(flatten)]
        objects: Objects,
        /// Specify the tags as a URL query, such as `team=web&year=2026`.
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        tags: String,
        /// Skip the objects that are in a folder of the bucket.
        #[arg(long, requires = "recursive")]
        exclude_folders: bool,
    },
    /// Delete all tags.
    Remove(Objects),
}

impl Tag {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let (objects, tags, verb, skips_folders) = match self {
            Self::List(objects) => {
                return objects.select(shell)?.for_each(shell, tags::read, |it, tags| print(shell, it, &tags)).await;
            }
            Self::Set { objects, tags, exclude_folders } => {
                let query = Query::parse(&tags).map_err(|_| Error::Usage("the tags are not a valid URL query"))?;
                (objects, tags::collect(query.pairs())?, "set", exclude_folders)
            }
            Self::Remove(objects) => (objects, Tags::new(), "removed", false),
        };
        let is_skipped = |target: &Remote| skips_folders && target.key.contains('/');
        let write = async |target: &Remote| if is_skipped(target) { Ok(()) } else { tags::write(target, &tags).await };
        let report = |target: &Remote, ()| {
            let fields = json!({ "name": url(target), "versionID": version(target) });
            let text = format!("Tags {verb} for {}.", name(target));
            if is_skipped(target) { Ok(()) } else { success(shell, fields, &text) }
        };
        match objects.select(shell)?.for_each(shell, write, report).await {
            Err(Error::Nothing { .. }) if objects.recursive => Ok(()),
            done => done,
        }
    }
}

fn print(shell: &Shell, target: &Remote, tags: &Tags) -> Result<()> {
    let width = tags.keys().map(|key| key.chars().count()).fold("Name".len(), usize::max);
    let mut lines = vec![format!("{:width$} : {}", "Name", name(target))];
    let mut fields = json!({ "url": url(target), "versionID": version(target) });
    if !tags.is_empty() {
        lines.extend(tags.iter().map(|(key, value)| format!("{key:width$} : {value}")));
        fields["tagset"] = json!(tags);
    } else if target.key.is_empty() {
        return Err(Error::Unset { place: target.shown(), code: "NoSuchTagSet", message: "No tags found" });
    } else {
        lines.push("No tags found".to_owned());
    }
    success(shell, fields, &lines.join("\n"))
}

fn name(target: &Remote) -> String {
    url(target) + &version_between(" (", target, ")")
}
