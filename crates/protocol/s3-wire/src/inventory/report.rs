//! [`Report`]: converts inventory rows into list files and manifests.

use std::io::Write;

use env::UnixMillis;
use flate2::Compression;
use flate2::write::GzEncoder;
use md5::{Digest, Md5};
use serde_json::json;

use crate::{timestamp, uri};

/// An inventory list file is closed once it has this many compressed bytes.
const LIST_SIZE: usize = 8 << 20;

/// The source, destination and columns of an inventory report.
pub struct Layout {
    /// The bucket whose objects are listed.
    pub source: String,
    /// The bucket that receives the files of the inventory report.
    pub destination: String,
    /// The key prefix in the destination bucket; may be empty.
    pub prefix: String,
    /// The id of the inventory configuration, which distinguishes the reports of one source bucket.
    pub id: String,
    /// The columns of the inventory report that follow `Bucket` and `Key`.
    pub columns: Vec<&'static str>,
}

/// A file of an inventory report, to be put into the destination bucket.
pub struct File {
    /// The object key.
    pub key: String,
    /// The `Content-Type`.
    pub content_type: &'static str,
    /// The content.
    pub body: Vec<u8>,
}

/// An inventory report that is being written.
pub struct Report {
    layout: Layout,
    began: UnixMillis,
    unique: u128,
    /// The schema of the lists if they are Parquet files.
    parquet_schema: Option<String>,
    list_size: usize,
    open: Option<GzEncoder<Vec<u8>>>,
    closed: Vec<ClosedList>,
}

struct ClosedList {
    key: String,
    size: usize,
    md5: String,
}

impl Layout {
    /// Returns the common key prefix of all files of the inventory report, with a trailing slash.
    pub fn folder(&self) -> String {
        let Self { prefix, source, id, .. } = self;
        let slash = if prefix.is_empty() || prefix.ends_with('/') { "" } else { "/" };
        format!("{prefix}{slash}{source}/{id}/")
    }
}

impl Report {
    /// Creates an empty inventory report. `unique` is a random number that keeps its list files from overwriting
    /// another report's.
    pub fn new(layout: Layout, began: UnixMillis, unique: u128) -> Self {
        Self { layout, began, unique, parquet_schema: None, list_size: LIST_SIZE, open: None, closed: Vec::new() }
    }

    /// Makes this a report in Parquet format. The caller encodes its lists, and passes them to [`Report::add_list`].
    #[must_use]
    pub fn in_parquet(self, schema: String) -> Self {
        Self { parquet_schema: Some(schema), ..self }
    }

    /// Adds an encoded list to the manifest, and returns its file.
    #[must_use]
    pub fn add_list(&mut self, body: Vec<u8>) -> File {
        let (extension, content_type) = match self.parquet_schema {
            Some(_) => ("parquet", "application/vnd.apache.parquet"),
            None => ("csv.gz", "application/gzip"),
        };
        let key = format!("{}data/{:032x}-{}.{extension}", self.layout.folder(), self.unique, self.closed.len());
        self.closed.push(ClosedList { key: key.clone(), size: body.len(), md5: hex::encode(Md5::digest(&body)) });
        File { key, content_type, body }
    }

    /// Adds the row of an object, with a value for each of [`Layout::columns`]. Returns the list file if it is now
    /// full.
    #[must_use]
    pub fn add(&mut self, key: &str, values: &[String]) -> Option<File> {
        assert_eq!(values.len(), self.layout.columns.len(), "a row has a value for each column");
        let mut line = format!("\"{}\",\"{}\"", self.layout.source, uri::encode_path(key));
        line.extend(values.iter().map(|value| format!(",\"{}\"", value.replace('"', "\"\""))));
        line.push('\n');
        let list = self.open.get_or_insert_with(|| GzEncoder::new(Vec::new(), Compression::fast()));
        list.write_all(line.as_bytes()).expect("writing to a vector cannot fail");
        if list.get_ref().len() < self.list_size { None } else { self.close_list() }
    }

    /// Returns the key of `manifest.json`.
    pub fn manifest_key(&self) -> String {
        self.dated_key("manifest.json")
    }

    /// Finishes the inventory report, and returns its last list file and its manifests.
    pub fn finish(mut self) -> Vec<File> {
        let last = self.close_list();
        let link = |list: &ClosedList| format!("s3://{}/{}\n", self.layout.destination, list.key);
        let links: String = self.closed.iter().map(link).collect();
        let links_key = format!("{}hive/dt={}/symlink.txt", self.layout.folder(), self.minute().replace('T', "-"));
        let manifest = self.manifest().into_bytes();
        let checksum = hex::encode(Md5::digest(&manifest));
        let manifests = [
            File { key: links_key, content_type: "text/plain", body: links.into_bytes() },
            File { key: self.manifest_key(), content_type: "application/json", body: manifest },
            File { key: self.dated_key("manifest.checksum"), content_type: "text/plain", body: checksum.into_bytes() },
        ];
        last.into_iter().chain(manifests).collect()
    }

    fn close_list(&mut self) -> Option<File> {
        let body = self.open.take()?.finish().expect("writing to a vector cannot fail");
        Some(self.add_list(body))
    }

    fn manifest(&self) -> String {
        let entry = |list: &ClosedList| json!({ "key": list.key, "size": list.size, "MD5checksum": list.md5 });
        let (format, schema) = match &self.parquet_schema {
            Some(schema) => ("Parquet", schema.clone()),
            None => ("CSV", [&["Bucket", "Key"], &self.layout.columns[..]].concat().join(", ")),
        };
        let manifest = json!({
            "sourceBucket": self.layout.source,
            "destinationBucket": format!("arn:aws:s3:::{}", self.layout.destination),
            "version": "2016-11-30",
            "creationTimestamp": self.began.0.to_string(),
            "fileFormat": format,
            "fileSchema": schema,
            "files": self.closed.iter().map(entry).collect::<Vec<_>>(),
        });
        format!("{manifest:#}\n")
    }

    fn dated_key(&self, name: &str) -> String {
        format!("{}{}Z/{name}", self.layout.folder(), self.minute())
    }

    fn minute(&self) -> String {
        timestamp::iso_8601(self.began)[.."2016-11-06T21:32".len()].replace(':', "-")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_names_every_list_and_the_lists_hold_every_row() {
        let [source, destination, prefix, id] = ["photos", "reports", "d", "all"].map(str::to_owned);
        let layout = Layout { source, destination, prefix, id, columns: vec!["ETag"] };
        let mut report = Report { list_size: 1000, ..Report::new(layout, UnixMillis(1_478_467_920_000), 7) };
        let tags = (0..5000_u32).map(|number| hex::encode(Md5::digest(number.to_le_bytes())));
        let mut files: Vec<File> = tags.clone().filter_map(|tag| report.add("a/\"b\" +", &[tag])).collect();
        files.extend(report.finish());

        let [lists @ .., links, manifest, checksum] = &files[..] else { panic!("three manifests") };
        assert_eq!(links.key, "d/photos/all/hive/dt=2016-11-06-21-32/symlink.txt");
        assert_eq!(checksum.key, "d/photos/all/2016-11-06T21-32Z/manifest.checksum");
        let manifest: serde_json::Value = serde_json::from_slice(&manifest.body).unwrap();
        let named = manifest["files"].as_array().unwrap().iter().map(|file| file["key"].as_str().unwrap());
        assert!(1 < lists.len() && named.eq(lists.iter().map(|list| &list.key)));
        let read = |list: &File| std::io::read_to_string(flate2::read::GzDecoder::new(&list.body[..])).unwrap();
        let expected: String = tags.map(|tag| format!("\"photos\",\"a/%22b%22%20%2B\",\"{tag}\"\n")).collect();
        assert_eq!(lists.iter().map(read).collect::<String>(), expected);
    }
}
