//! [`Lists`]: encodes the rows of an inventory report as CSV or Parquet files.

use bucket_config::inventory::Inventory;
use env::UnixMillis;
use parquet_file::{Column, Kind, Value, Writer};
use s3_wire::inventory::{File, Report};
use s3_wire::timestamp::iso_8601;

use super::row;

/// A Parquet list is closed once its rows have this many bytes before compression.
const PARQUET_SIZE: usize = 32 << 20;

/// A report that is being written. Its methods are CPU-bound.
pub(super) struct Lists {
    report: Report,
    bucket: String,
    /// The types of the columns that follow the bucket and the key.
    kinds: Vec<Kind>,
    parquet: Option<Writer>,
}

impl Lists {
    pub(super) fn new(mut report: Report, bucket: &str, inventory: &Inventory) -> Self {
        let (columns, mut parquet) = (row::columns(inventory), None);
        if inventory.destination.is_parquet {
            let names = [Column::required("bucket", Kind::Text), Column::required("key", Kind::Text)];
            let others =
                columns.iter().map(|&(name, kind)| Column { name: snake_case(name).into(), kind, is_required: false });
            let all = Vec::from_iter(names.into_iter().chain(others));
            report = report.in_parquet(parquet_file::schema_text("s3.inventory", &all));
            parquet = Some(Writer::new(&all));
        }
        Self { report, bucket: bucket.to_owned(), kinds: columns.iter().map(|(_, kind)| *kind).collect(), parquet }
    }

    /// Adds the row of `key`. Returns the list if it is now full.
    pub(super) fn add(&mut self, key: &str, values: Vec<Value<'_>>) -> Option<File> {
        let Some(writer) = &mut self.parquet else {
            return self.report.add(key, &Vec::from_iter(values.into_iter().zip(&self.kinds).map(csv_text)));
        };
        let names = [self.bucket.as_str(), key].map(|name| Value::Text(name.into()));
        writer.push(&Vec::from_iter(names.into_iter().chain(values)));
        (PARQUET_SIZE <= writer.size()).then(|| self.report.add_list(writer.finish().bytes))
    }

    /// Returns the last list and the manifests.
    pub(super) fn finish(mut self) -> Vec<File> {
        let rest = self.parquet.filter(|writer| 0 < writer.row_count());
        let last = rest.map(|mut writer| self.report.add_list(writer.finish().bytes));
        last.into_iter().chain(self.report.finish()).collect()
    }
}

fn csv_text((value, kind): (Value<'_>, &Kind)) -> String {
    match value {
        Value::Text(text) => text.into_owned(),
        Value::Boolean(value) => value.to_string(),
        Value::Long(millis) if *kind == Kind::InstantMillis => iso_8601(UnixMillis(millis.unsigned_abs())),
        Value::Long(number) => number.to_string(),
        Value::Null | Value::Map(_) => String::new(),
    }
}

/// Returns the name of a column in Parquet, such as `e_tag` for `ETag`.
fn snake_case(name: &str) -> String {
    let words = name.char_indices().flat_map(|(index, letter)| {
        (0 < index && letter.is_ascii_uppercase()).then_some('_').into_iter().chain([letter.to_ascii_lowercase()])
    });
    words.collect()
}
