//! `mc ls`: lists buckets, objects, versions, incomplete uploads and local files.

use clap::Args;
use env::UnixMillis;
use s3_client::{Object, Upload, printable};
use serde_json::{Value, json};

use super::paths::{Past, resolve};
use super::{success, text, with_native};
use crate::bulk::entries::{Entries, Entry, View};
use crate::commands::list::Entry as NativeEntry;
use crate::commands::uploads::for_each_upload;
use crate::services::place::{Place, Remote};
use crate::{Result, Shell};

/// `mc` prints the folders of each page of a listing after its objects. A page has this many entries.
const PAGE_SIZE: usize = 1000;

#[derive(Debug, Args)]
pub(super) struct List {
    /// Aliases, buckets, folders, key prefixes or local paths.
    #[arg(value_name = "PATH", default_value = ".")]
    paths: Vec<String>,
    /// List all objects below each path, not only the next level.
    #[arg(long, short)]
    recursive: bool,
    #[command(flatten)]
    past: Past,
    /// List incomplete multipart uploads instead of objects.
    #[arg(long, short = 'I', conflicts_with_all = ["versions", "rewind", "storage_class"])]
    incomplete: bool,
    /// Print the total size and the number of entries at the end.
    #[arg(long)]
    summarize: bool,
    /// List only the objects of this storage class.
    #[arg(long, alias = "sc", value_name = "CLASS")]
    storage_class: Option<String>,
}

/// Prints the entries of one listing, and counts them.
struct Printer<'a> {
    shell: &'a Shell,
    url: String,
    count: u64,
    size: u64,
}

impl List {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let view = View { is_recursive: self.recursive, ..self.past.view(shell) };
        for path in &self.paths {
            let place = resolve(shell, path, view).await?;
            let mut printer = Printer { shell, url: place.url(), count: 0, size: 0 };
            if self.incomplete {
                list_uploads(&mut printer, &Remote::parse(&shell.services, &place.shown())?.in_bucket()?).await?;
            } else {
                self.list(&mut printer, Entries::open(shell, &place, view).await?).await?;
            }
            if self.summarize {
                let Printer { count, size, .. } = printer;
                let text = || format!("\nTotal Size: {}\nTotal Objects: {count}", text::size(size));
                shell.output.report(&json!({ "totalObjects": count, "totalSize": size }), text)?;
            }
        }
        Ok(())
    }

    async fn list(&self, printer: &mut Printer<'_>, mut entries: Entries) -> Result<()> {
        let (mut folders, mut seen) = (Vec::new(), 0_usize);
        while let Some(entry) = entries.next(printer.shell).await? {
            let class = &entry.object.storage_class;
            if matches!(entry.place, Place::Remote(_)) && entry.object.key.is_empty() {
                folders.push(entry);
            } else if self.storage_class.as_ref().is_none_or(|wanted| wanted == "*" || wanted == class) {
                printer.print(entry)?;
            }
            seen += 1;
            if seen.is_multiple_of(PAGE_SIZE) {
                folders.drain(..).try_for_each(|folder| printer.print(folder))?;
            }
        }
        folders.into_iter().try_for_each(|folder| printer.print(folder))
    }
}

async fn list_uploads(printer: &mut Printer<'_>, prefix: &Remote) -> Result<()> {
    let folder = &prefix.key[..prefix.key.rfind('/').map_or(0, |at| at + 1)];
    let print = async |upload: Upload, modified| {
        let size = match prefix.service.parts(&upload).await {
            Err(error) if error.is_not_found() => return Ok(()),
            parts => parts.map_err(prefix.error())?.iter().map(|part| part.size).sum(),
        };
        let name = upload.key.strip_prefix(folder).unwrap_or(&upload.key).to_owned();
        printer.print(Entry::plain(Place::Remote(prefix.at(upload.key)), name, size, modified))
    };
    for_each_upload(prefix, print).await
}

impl Printer<'_> {
    fn print(&mut self, mut entry: Entry) -> Result<()> {
        if entry.object.modified == UnixMillis(0) && entry.is_folder() {
            entry.object.modified = self.shell.env.clock.now();
        }
        // Scripts count columns, so a delete marker has a class too.
        if !entry.object.key.is_empty() && entry.object.storage_class.is_empty() {
            entry.object.storage_class = "STANDARD".to_owned();
        }
        let Object { size, modified, storage_class, version, .. } = &entry.object;
        (self.count, self.size) = (self.count + 1, self.size + size);
        let name = if entry.name.is_empty() { "/" } else { &entry.name };
        let mut words = vec![format!("[{}]{:>7}", text::date(*modified), text::size_word(*size))];
        words.extend((!storage_class.is_empty()).then(|| storage_class.clone()));
        if let Some(version) = version {
            words.push(format!("{} v{} {}", version.id, entry.ordinal, if version.is_marker { "DEL" } else { "PUT" }));
        }
        let mut fields = fields(&entry, name);
        (fields["url"], fields["versionOrdinal"]) = (self.url.clone().into(), entry.ordinal.into());
        success(self.shell, fields, &format!("{} {}", words.join(" "), printable(name)))
    }
}

/// Returns the JSON fields that `ls` and `find` share.
pub(super) fn fields(entry: &Entry, key: &str) -> Value {
    let kind = if entry.is_folder() { "folder" } else { "file" };
    with_native(json!({ "type": kind, "key": key, "etag": entry.object.etag }), json!(NativeEntry::of(&entry.object)))
}
