//! Accepts a full command line in place of arguments. Containers are often given `minio server /data` or `stonecrop
//! server /data`, which follows the image's own `stonecrop server` entry point.

use std::ffi::OsString;
use std::path::Path;

/// The program names of Stonecrop and MinIO.
const NAMES: [&str; 2] = ["stonecrop", "minio"];

/// Removes a repeated `server` and the program names before it from `words`. The first word is the program.
pub(crate) fn without_image(words: Vec<OsString>) -> Vec<OsString> {
    // Keep a repeated `server` argument if that path exists, because it may be a storage directory.
    without_repetition(words, Path::new("server").exists())
}

fn without_repetition(mut words: Vec<OsString>, is_disk: bool) -> Vec<OsString> {
    let is_name = |word: Option<&OsString>| word.is_some_and(|word| NAMES.iter().any(|name| word == name));
    let is_server = |word: Option<&OsString>| word.is_some_and(|word| word == "server");
    if is_name(words.get(1)) {
        words.remove(1);
    }
    let second = if is_name(words.get(2)) { 3 } else { 2 };
    if is_server(words.get(1)) && is_server(words.get(second)) && !is_disk {
        words.drain(2..=second);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_containers_are_those_of_the_program() {
        for (line, expected) in [
            ("stonecrop server /data", "stonecrop server /data"),
            ("minio server /data", "minio server /data"),
            ("stonecrop minio server /data", "stonecrop server /data"),
            ("stonecrop server server /data", "stonecrop server /data"),
            ("stonecrop server minio server /data --address :9000", "stonecrop server /data --address :9000"),
            ("stonecrop server stonecrop server /data", "stonecrop server /data"),
            ("stonecrop server minio /data", "stonecrop server minio /data"),
            ("stonecrop fsck server", "stonecrop fsck server"),
            ("stonecrop", "stonecrop"),
        ] {
            let words = without_repetition(line.split(' ').map(OsString::from).collect(), false);
            assert_eq!(words.join(" ".as_ref()), expected, "{line}");
        }
        let words: Vec<OsString> = ["stonecrop", "server", "server"].map(OsString::from).to_vec();
        assert_eq!(without_repetition(words.clone(), true), words, "an existing directory named `server` is a disk");
    }
}
