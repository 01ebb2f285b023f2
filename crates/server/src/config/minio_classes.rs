//! Reads MinIO's variables for storage classes and compression. They define the classes of a new store.

use super::Error;
use super::minio_protection::is_off;

/// The variables that turn compression on, in MinIO's order of precedence, each with its error message. The last two
/// are former names.
const COMPRESSION: [(&str, &str); 3] = [
    ("MINIO_COMPRESSION_ENABLE", "MINIO_COMPRESSION_ENABLE takes on or off"),
    ("MINIO_COMPRESS_ENABLE", "MINIO_COMPRESS_ENABLE takes on or off"),
    ("MINIO_COMPRESS", "MINIO_COMPRESS takes on or off"),
];

/// The storage classes that MinIO's variables request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MinioClasses {
    /// The number of parity shards of `STANDARD`.
    pub(crate) standard_parity: Option<u8>,
    /// The number of parity shards of `REDUCED_REDUNDANCY`.
    pub(crate) reduced_parity: Option<u8>,
    /// The first variable for compression that is set, as its position in `COMPRESSION`, and its value.
    compression: Option<(usize, bool)>,
}

impl MinioClasses {
    /// Reads the variable `name`. Returns whether it is one for storage classes or compression.
    pub(super) fn read(&mut self, name: &str, value: &str) -> Result<bool, Error> {
        if name == "MINIO_STORAGE_CLASS_STANDARD" {
            let takes = "MINIO_STORAGE_CLASS_STANDARD takes 0 to 15 parity shards, such as EC:4";
            self.standard_parity = Some(parity(value).ok_or_else(|| Error::value(takes, value))?);
        } else if name == "MINIO_STORAGE_CLASS_RRS" {
            let takes = "MINIO_STORAGE_CLASS_RRS takes 0 to 15 parity shards, such as EC:1";
            self.reduced_parity = Some(parity(value).ok_or_else(|| Error::value(takes, value))?);
        } else if let Some(position) = COMPRESSION.iter().position(|(known, _)| *known == name) {
            let (_, takes) = COMPRESSION[position];
            let given = (position, switch(value).ok_or_else(|| Error::value(takes, value))?);
            self.compression = Some(self.compression.map_or(given, |earlier| earlier.min(given)));
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns whether the classes are to be compressed.
    pub(crate) fn is_compressed(self) -> bool {
        self.compression.is_some_and(|(_, is_on)| is_on)
    }
}

/// Parses `EC:n`. The parity must leave a data shard in the widest stripe.
fn parity(value: &str) -> Option<u8> {
    let parity = value.trim().strip_prefix("EC:")?.parse().ok()?;
    cluster::profile_with_parity(parity, usize::MAX, 1).map(|_| parity)
}

/// Parses a MinIO switch.
fn switch(value: &str) -> Option<bool> {
    let is_on = ["on", "true", "t", "1", "enabled"].iter().any(|word| value.trim().eq_ignore_ascii_case(word));
    (is_on || is_off(value)).then_some(is_on)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<MinioClasses, Error> {
        let mut classes = MinioClasses::default();
        for (name, value) in variables {
            assert!(classes.read(name, value)?, "{name}");
        }
        Ok(classes)
    }

    #[test]
    fn parities_are_read_as_minio_writes_them() {
        let classes =
            read(&[("MINIO_STORAGE_CLASS_STANDARD", "EC:4"), ("MINIO_STORAGE_CLASS_RRS", " EC:0\r")]).unwrap();
        assert_eq!((classes.standard_parity, classes.reduced_parity), (Some(4), Some(0)));
        for value in ["4", "EC:", "EC:-1", "EC:16", "EC:4:2", "RS:4"] {
            let message = read(&[("MINIO_STORAGE_CLASS_RRS", value)]).unwrap_err().to_string();
            assert!(message.contains("MINIO_STORAGE_CLASS_RRS takes") && message.contains(value), "{message}");
        }
    }

    #[test]
    fn the_current_variable_for_compression_takes_precedence() {
        let is_compressed = |variables| read(variables).unwrap().is_compressed();
        assert!(!is_compressed(&[]));
        assert!(is_compressed(&[("MINIO_COMPRESS", "On")]));
        assert!(!is_compressed(&[("MINIO_COMPRESS", "on"), ("MINIO_COMPRESSION_ENABLE", "off")]));
        assert!(is_compressed(&[("MINIO_COMPRESSION_ENABLE", "true"), ("MINIO_COMPRESS_ENABLE", "off")]));
    }

    #[test]
    fn a_malformed_switch_is_reported_under_its_own_name() {
        for (name, _) in COMPRESSION {
            let message = read(&[(name, "lz4")]).unwrap_err().to_string();
            assert!(message.starts_with(&format!("{name} takes on or off")), "{message}");
        }
    }
}
