//! Maps the paths in Iceberg metadata to the keys of the bucket (decision 0067, rules 1 and 8).

use iceberg::Identifier;
use meta::warehouse::{LOCATION_HASH_LENGTH, LOCATION_LEVELS_MAX, MANAGED_PREFIX, PREFIX, generated_folder};

use crate::error::{Error, Result};
use crate::name::SEPARATOR;

const SCHEMES: [&str; 3] = ["s3", "s3a", "s3n"];
pub(crate) const KEY_SIZE_MAX: usize = 1024;

/// Leaves room in a key for the name of a file.
const FOLDER_SIZE_MAX: usize = 768;

/// The number of characters that a managed location takes from the table's name.
const NAME_LENGTH: usize = 48;

/// The location of a namespace that has none. For an entry that is requested below it, the server chooses a folder.
pub(crate) const AUTOMATIC: &str = "tables/auto";

/// The table property that stops sweeps unless it is absent, `true` or `all`. Snapshots still expire.
pub(crate) const SWEEP_PROPERTY: &str = "stonecrop.sweep.enabled";

/// The two names of a warehouse's bucket.
#[derive(Clone)]
pub(crate) struct BucketNames {
    /// The name that the bucket had when its catalog was created. All paths use it.
    pub(crate) home: String,
    pub(crate) present: String,
}

impl BucketNames {
    /// Returns whether a client with its own keys would reach another bucket through the tables' paths.
    pub(crate) fn differ(&self) -> bool {
        self.home != self.present
    }

    pub(crate) fn path(&self, key: &str) -> String {
        format!("s3://{}/{key}", self.home)
    }

    /// Returns whether `location` is below [`AUTOMATIC`].
    pub(crate) fn is_automatic(&self, location: &str) -> bool {
        location.strip_prefix(&self.path(AUTOMATIC)).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Returns the key of `path`, or `None` if it is outside the bucket. Refuses paths that clients read differently.
    pub(crate) fn key<'a>(&self, path: &'a str) -> Result<Option<&'a str>> {
        let is_s3 = |scheme: &str| SCHEMES.iter().any(|known| known.eq_ignore_ascii_case(scheme));
        let Some((_, rest)) = path.split_once("://").filter(|(scheme, _)| is_s3(scheme)) else { return Ok(None) };
        let (authority, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_ours = |host: &str| host.eq_ignore_ascii_case(&self.home) || host.eq_ignore_ascii_case(&self.present);
        if !authority.split(['@', ':']).any(is_ours) {
            return Ok(None);
        }
        if authority != self.home {
            return Err(Error::Invalid(format!("Paths in this warehouse must start with {}: {path}", self.path(""))));
        }
        let has_odd_level = key.split('/').any(|level| matches!(level, "" | "." | ".."));
        if has_odd_level || key.contains(['?', '#']) || key.contains(char::is_control) || KEY_SIZE_MAX < key.len() {
            let faults = "is too long, has an empty level, `.` or `..`, or contains `?`, `#` or a control character";
            return Err(Error::Invalid(format!("The path {faults}: {path}")));
        }
        Ok(Some(key))
    }

    /// Like [`BucketNames::key`], but refuses a key outside `folder`, where another table's purge could delete it.
    pub(crate) fn key_in<'a>(&self, folder: &str, path: &'a str) -> Result<Option<&'a str>> {
        match self.key(path)? {
            Some(key) if !key.starts_with(folder) => Err(self.outside(folder, path)),
            key => Ok(key),
        }
    }

    /// Returns the key of a file that must be in `folder`.
    pub(crate) fn required_key_in<'a>(&self, folder: &str, path: &'a str) -> Result<&'a str> {
        self.key_in(folder, path)?.ok_or_else(|| self.outside(folder, path))
    }

    /// Returns the key prefix of `location`. It ends with a slash.
    pub(crate) fn folder(&self, location: &str) -> Result<String> {
        let invalid = |rule: &str| Error::Invalid(format!("A location must {rule}: {location}"));
        if location.trim_end_matches('/').split_once("://").is_some_and(|(_, rest)| rest == self.home) {
            return Err(invalid("be a folder, not the whole bucket"));
        }
        let key = self.key(location.trim_end_matches('/'))?;
        let folder = key.ok_or_else(|| invalid(&format!("be below {}", self.path(""))))?.to_owned() + "/";
        if folder.split('/').next() == PREFIX.split('/').next() {
            return Err(invalid("not be in the catalog's own folder"));
        }
        if LOCATION_LEVELS_MAX < folder.matches('/').count() || FOLDER_SIZE_MAX < folder.len() {
            return Err(invalid(&format!("have at most {LOCATION_LEVELS_MAX} levels and {FOLDER_SIZE_MAX} bytes")));
        }
        if folder.contains(['%', '*', '\\']) {
            return Err(invalid("not contain `%`, `*` or `\\`"));
        }
        Ok(folder)
    }

    pub(crate) fn outside(&self, folder: &str, path: &str) -> Error {
        Error::Invalid(format!("The path is outside the table's location {}: {path}", self.path(folder)))
    }
}

/// Returns the folder that the server chooses for a new table. Its suffix is a hash of the identifier and the UUID, so
/// a client that commits a staged table cannot choose an existing folder.
pub(crate) fn managed_folder(identifier: &Identifier, uuid: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() || letter == '-' { letter } else { '_' };
    let name: String = identifier.name.chars().take(NAME_LENGTH).map(plain).collect();
    let identity = format!("{}\0{}\0{uuid}", identifier.namespace.join(SEPARATOR), identifier.name);
    format!("{MANAGED_PREFIX}{name}-{}/", &blake3::hash(identity.as_bytes()).to_hex()[..LOCATION_HASH_LENGTH])
}

/// Returns whether `folder` is directly below the prefix of the managed locations.
pub(crate) fn is_managed(folder: &str) -> bool {
    folder.strip_prefix(MANAGED_PREFIX).is_some_and(|rest| rest.matches('/').count() == 1)
}

/// Returns whether `folder` has the form of a result of [`managed_folder`].
pub(crate) fn is_generated(folder: &str) -> bool {
    generated_folder(folder) == Some(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fork() -> BucketNames {
        BucketNames { home: "lake".to_owned(), present: "staging".to_owned() }
    }

    #[test]
    fn a_path_is_in_the_location_or_in_another_store_or_refused() {
        for path in ["s3://lake/t/a%20b", "s3a://lake/t/a%20b", "S3N://lake/t/a%20b"] {
            assert_eq!(fork().key_in("t/", path), Ok(Some("t/a%20b")));
        }
        for path in ["s3://lake2/t/a", "/t/a", "gs://lake/t/a"] {
            assert_eq!(fork().key_in("t/", path), Ok(None));
        }
        for rest in ["lake/t2/a", "lake/t/../u/a", "lake/t//a", "lake/t/a?b", "LAKE/t/a", "u@lake/t/a", "staging/t/a"] {
            assert!(fork().key_in("t/", &format!("s3://{rest}")).is_err(), "{rest}");
        }
    }

    #[test]
    fn a_location_is_a_plain_folder_of_the_bucket() {
        assert_eq!(fork().folder("s3a://lake/a/b/").unwrap(), "a/b/");
        for key in ["", ".stonecrop", ".stonecrop/catalog/x", "a/*", &"a/".repeat(17), &"a".repeat(768)] {
            assert!(fork().folder(&format!("s3://lake/{key}")).is_err(), "{key}");
        }
    }
}
