//! Expands MinIO's range notation in disk paths: `/mnt/disk{1...6}` stands for six directories.

use std::path::{Path, PathBuf};

use env::Files;

/// Maximum number of directories that one pattern expands to.
const COUNT_MAX: usize = 4096;

/// Expands the ranges in `disks`. An existing path is taken literally, because release 0.1 created such directories.
///
/// # Errors
///
/// Returns the first path whose range is invalid.
pub fn expand(disks: Vec<PathBuf>, files: &dyn Files) -> Result<Vec<PathBuf>, PathBuf> {
    let mut expanded = Vec::new();
    for disk in disks {
        match disk.to_str().filter(|text| is_notation(text) && !files.exists(&disk).unwrap_or(false)) {
            None => expanded.push(disk),
            Some(text) => {
                let names = variants(text).filter(|names| names.len() <= COUNT_MAX);
                let names = names.ok_or_else(|| disk.clone())?;
                expanded.extend(names.iter().map(|name| Path::new(name).to_owned()));
            }
        }
    }
    Ok(expanded)
}

fn is_notation(text: &str) -> bool {
    text.contains('{') && text.contains("...")
}

/// Expands every range in `text`. Returns `None` if braces contain anything else, or if there are too many results.
pub fn variants(text: &str) -> Option<Vec<String>> {
    let Some((before, rest)) = text.split_once('{') else {
        return (!text.contains('}')).then(|| vec![text.to_owned()]);
    };
    let (range, after) = rest.split_once('}')?;
    let (first, last) = range.split_once("...")?;
    let (from, to) = (first.parse::<usize>().ok()?, last.parse::<usize>().ok()?);
    if before.contains('}') || to < from || COUNT_MAX <= to - from {
        return None;
    }
    let is_padded = last.starts_with('0') || (1 < first.len() && first.starts_with('0'));
    let width = if is_padded { last.len() } else { 0 };
    let ends = variants(after)?;
    if COUNT_MAX < ends.len() * (to - from + 1) {
        return None;
    }
    Some((from..=to).flat_map(|number| ends.iter().map(move |end| format!("{before}{number:0width$}{end}"))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_stand_for_their_numbers() {
        let cases = [
            ("/mnt/disk{1...3}", Some("/mnt/disk1 /mnt/disk2 /mnt/disk3")),
            ("/mnt/{08...10}/d", Some("/mnt/08/d /mnt/09/d /mnt/10/d")),
            ("/a{0...1}/b{1...2}", Some("/a0/b1 /a0/b2 /a1/b1 /a1/b2")),
            ("/mnt/disk{3...1}", None),
            ("/mnt/disk{a...c}", None),
            ("/mnt/disk{1...3", None),
            ("/mnt/disk}{1...3}", None),
            ("/mnt/disk{1...99999999999}", None),
            ("/{1...4000}/{1...4000}", None),
        ];
        for (text, expected) in cases {
            assert_eq!(variants(text).map(|names| names.join(" ")).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn what_exists_is_no_range() {
        let (root, files) = (tempfile::tempdir().unwrap(), env::RealFiles::default());
        let named = root.path().join("disk{1...2}");
        assert_eq!(expand(vec![named.clone()], &files).unwrap().len(), 2);
        files.create_directories(&named).unwrap();
        assert_eq!(expand(vec![named.clone()], &files).unwrap(), [named]);
    }
}
