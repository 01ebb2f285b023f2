//! The fuzz target for snowball archives.

use bytes::Bytes;

use super::{Compression, entries};

const SIZE_MAX: usize = 1 << 16;

/// Reads `input` as an archive. No expansion exceeds its limit, no content exceeds the archive, and no name is empty
/// or has a component that a file system would interpret.
///
/// # Panics
///
/// Panics if one of these properties is violated.
pub fn archive(input: &[u8]) {
    let expanded = match Compression::of(input) {
        Ok(None) => input.to_vec(),
        Ok(Some(compression)) => compression.expand(input, SIZE_MAX).unwrap_or_default(),
        Err(_) => return,
    };
    assert!(expanded.len() <= SIZE_MAX.max(input.len()), "the expansion exceeds its limit");
    let expanded = Bytes::from(expanded);
    for entry in entries(&expanded).into_iter().flatten().flatten() {
        let path = entry.name.strip_suffix('/').unwrap_or(&entry.name);
        assert!(path.split('/').all(|component| !["", ".", ".."].contains(&component)), "{path:?} is not normalized");
        assert!(entry.content.len() <= expanded.len(), "{path:?} is larger than its archive");
    }
}
