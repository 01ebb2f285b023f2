//! Converts keys to the paths of a zip file. A path stays below the extraction folder on Linux, macOS and Windows, and
//! no file replaces another.

use std::collections::BTreeSet;

use s3_client::printable;
use unicode_normalization::UnicodeNormalization;

/// File systems allow 255 bytes. The rest is for the suffix that makes a name unique.
const NAME_SIZE_MAX: usize = 240;
const EXTENSION_SIZE_MAX: usize = 16;

/// Returns one file path for each of `keys`. A key that ends with a slash yields the file `_` in that folder.
pub(super) fn paths<'a>(keys: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut paths: Vec<String> = keys.map(|key| key.split('/').map(name).collect::<Vec<_>>().join("/")).collect();
    let wanted: BTreeSet<String> = paths.iter().map(|path| folded(path)).collect();
    let is_folder = |path: &str| {
        let prefix = format!("{path}/");
        wanted.range(prefix.clone()..).next().is_some_and(|next| next.starts_with(&prefix))
    };
    // One counter for all paths keeps the work linear when many keys have the same path.
    let (mut used, mut numbers) = (BTreeSet::new(), 2_u64..);
    for path in &mut paths {
        if wanted.get(&folded(path)).is_some_and(|own| !is_folder(own) && used.insert(own)) {
            continue;
        }
        let (stem, extension) = split_extension(path);
        let is_free = |other: &String| !wanted.contains(&folded(other)) && !is_folder(&folded(other));
        let mut others = numbers.by_ref().map(|number| format!("{stem} ({number}){extension}"));
        *path = others.find(is_free).expect("there are more numbers than paths");
    }
    paths
}

/// Returns the form in which file systems that ignore case and Unicode composition compare `path`.
fn folded(path: &str) -> String {
    path.to_uppercase().nfc().collect()
}

/// Replaces whatever has a special meaning in a file name, or is invisible, by underscores.
fn name(text: &str) -> String {
    let is_visible = |one: char| printable(one.encode_utf8(&mut [0; 4])).chars().eq([one]);
    let plain = text.replace(|one| r#"\:*?"<>|"#.contains(one) || !is_visible(one), "_");
    let (stem, extension) = split_extension(&plain);
    let mut name = format!("{}{extension}", &stem[..stem.floor_char_boundary(NAME_SIZE_MAX - extension.len())]);
    if is_windows_device(&name) {
        name.insert(0, '_');
    }
    // Windows drops trailing dots and spaces. This also covers `.` and `..`.
    // Info-ZIP drops a trailing `;1` as a version number.
    if name.is_empty() || name.trim_end_matches(char::is_numeric).ends_with(';') || name.ends_with(['.', ' ']) {
        name.push('_');
    }
    name
}

fn split_extension(path: &str) -> (&str, &str) {
    let dot =
        path.rfind('.').filter(|dot| path.len() - dot <= EXTENSION_SIZE_MAX && !path[*dot..].contains(['/', ')']));
    path.split_at(dot.unwrap_or(path.len()))
}

fn is_windows_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().trim_end().to_ascii_uppercase();
    matches!(stem.as_str(), "CON" | "PRN" | "AUX" | "NUL" | "CONIN$" | "CONOUT$")
        || matches!(stem.strip_suffix(char::is_numeric), Some("COM" | "LPT"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ordinary_names_stay_and_special_ones_are_replaced() {
        let cases = [
            ("trip/ü +%.tar.gz", "trip/ü +%.tar.gz"),
            ("/../C:\\x", "_/.._/C__x"),
            ("a\u{202e}gpj.exe", "a_gpj.exe"),
            ("nul.txt", "_nul.txt"),
            ("trip", "trip (2)"),
            ("A.txt", "A.txt"),
            ("a.txt", "a (3).txt"),
            ("é", "é"),
            ("e\u{301}", "e\u{301} (4)"),
            ("x;1", "x;1_"),
        ];
        assert_eq!(paths(cases.iter().map(|case| case.0)), cases.map(|case| case.1));
    }

    proptest! {
        #[test]
        fn paths_are_safe_and_distinct(keys in prop::collection::vec(r"([aA./\\: ]| \([23]\)|é{130}){0,5}", 0..30)) {
            let paths = paths(keys.iter().map(String::as_str));
            for (index, path) in paths.iter().enumerate() {
                prop_assert!(!path.contains(['\\', ':']));
                prop_assert!(path.split('/').all(|name| (1..256).contains(&name.len()) && !name.ends_with(['.', ' '])));
                let as_folder = |path: &str| path.to_lowercase() + "/";
                let clashes = (0..paths.len()).filter(|other| as_folder(&paths[*other]).starts_with(&as_folder(path)));
                prop_assert_eq!(Vec::from_iter(clashes), [index]);
            }
        }
    }
}
