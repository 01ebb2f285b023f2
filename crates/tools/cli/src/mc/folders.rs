//! `mc du` and `mc tree`: the sizes and the structure of folders.

use clap::Args;
use s3_client::printable;
use serde_json::json;

use super::paths::{Past, existing_folder};
use super::{list, success, text};
use crate::bulk::entries::{Entries, Entry, View};
use crate::commands::copy::inside;
use crate::commands::usage::FolderSizes;
use crate::services::place::Place;
use crate::{Result, Shell};

#[derive(Debug, Args)]
pub(super) struct Usage {
    /// Aliases, buckets or folders.
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<String>,
    /// Print the totals of this many levels. The given folder is the first level.
    #[arg(long, short, value_name = "N")]
    depth: Option<usize>,
    /// Print the totals of all subfolders.
    #[arg(long, short)]
    recursive: bool,
    #[command(flatten)]
    past: Past,
    /// Count only the objects that were written to a fork after its creation.
    #[arg(long, conflicts_with_all = ["versions", "rewind"])]
    own: bool,
}

#[derive(Debug, Args)]
#[command(mut_arg("versions", |flag| flag.hide(true)))]
pub(super) struct Tree {
    /// Aliases, buckets or folders.
    #[arg(value_name = "PATH", default_value = ".")]
    paths: Vec<String>,
    /// Show files too.
    #[arg(long, short)]
    files: bool,
    /// Descend into this many levels of subfolders. A negative number sets no limit.
    #[arg(long, short, value_name = "N", default_value_t = -1)]
    depth: i64,
    #[command(flatten)]
    past: Past,
}

impl Usage {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let depth = self.depth.unwrap_or(if self.recursive { usize::MAX } else { 1 }).saturating_sub(1);
        if self.own {
            return shell.snapshots().own_usage(&self.paths, self.depth.unwrap_or(depth)).await;
        }
        let view = View { is_recursive: true, ..self.past.view(shell) };
        for path in &self.paths {
            let place = match path.ends_with('/') {
                true => Place::parse(&shell.services, path)?,
                false => existing_folder(shell, path, view).await?,
            };
            let (mut entries, mut sizes) = (Entries::open(shell, &place, view).await?, FolderSizes::new(depth));
            while let Some(entry) = entries.next(shell).await? {
                if !entry.is_folder() && !entry.object.is_marker() {
                    sizes.add(&entry.name, entry.object.size);
                }
            }
            for (folder, (size, objects)) in sizes.into_totals() {
                let prefix = match inside(&place, &folder) {
                    Place::Remote(folder) => format!("{}/{}", folder.bucket, folder.key),
                    local => local.url(),
                };
                let prefix = prefix.trim_matches('/');
                let (noun, end) =
                    (if view.with_versions { "version" } else { "object" }, if objects == 1 { "" } else { "s" });
                let text = format!("{}\t{objects} {noun}{end}\t{}", text::size_word(size), printable(prefix));
                let fields =
                    json!({ "prefix": prefix, "size": size, "objects": objects, "isVersions": view.with_versions });
                success(shell, fields, &text)?;
            }
        }
        Ok(())
    }
}

impl Tree {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let view = self.past.view(shell);
        for path in &self.paths {
            let place = existing_folder(shell, path, view).await?;
            if shell.output.is_json() {
                let mut entries = Entries::open(shell, &place, View { is_recursive: true, ..view }).await?;
                while let Some(entry) = entries.next(shell).await? {
                    success(shell, list::fields(&entry, &entry.name), "")?;
                }
            } else {
                self.draw(shell, path, &place, view).await?;
            }
        }
        Ok(())
    }

    async fn draw(&self, shell: &Shell, path: &str, root: &Place, view: View) -> Result<()> {
        // Each level has its indentation and its remaining entries, with the next one at the end.
        let mut levels = vec![(String::new(), self.children(shell, root, view).await?)];
        success(shell, json!({}), &printable(path))?;
        while let Some((indent, mut entries)) = levels.pop() {
            let Some(entry) = entries.pop() else { continue };
            let (branch, stem) = if entries.is_empty() { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            success(shell, json!({}), &format!("{indent}{branch}{}", printable(entry.name.trim_end_matches('/'))))?;
            let deeper = format!("{indent}{stem}");
            levels.push((indent, entries));
            let is_link = matches!(&entry.place, Place::Local(path) if path.is_symlink());
            if entry.is_folder() && !is_link && levels.len() <= usize::try_from(self.depth).unwrap_or(usize::MAX) {
                levels.push((deeper, self.children(shell, &entry.place, view).await?));
            }
        }
        Ok(())
    }

    async fn children(&self, shell: &Shell, folder: &Place, view: View) -> Result<Vec<Entry>> {
        let (mut entries, mut children) = (Entries::open(shell, folder, view).await?, Vec::new());
        while let Some(entry) = entries.next(shell).await? {
            if !entry.name.is_empty() && (self.files || entry.is_folder()) {
                children.push(entry);
            }
        }
        children.sort_by_key(Entry::is_folder);
        children.reverse();
        Ok(children)
    }
}
