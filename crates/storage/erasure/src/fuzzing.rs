//! The fuzz target for compressed stripes. It takes arbitrary bytes and panics if an invariant is violated.
//!
//! `fuzz/` runs it under libFuzzer. The test below replays the saved corpus.

use std::ops::Range;

use crate::{FrameTable, Result, compress_stripe, compression_capacity};

/// Checks the decoder and the compressor. The input starts with three 18-bit numbers of three bytes each: a plain size
/// and the two ends of a range. The rest is used twice: as a compressed stripe, and repeated as a plain stripe.
///
/// # Panics
///
/// Panics if a range differs from the same bytes of the whole stripe, or if compression changes a stripe.
pub fn frames(input: &[u8]) {
    let Some((head, rest)) = input.split_first_chunk::<9>() else { return };
    let number = |at: usize| head[at..at + 3].iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)) % (1 << 18);
    let size = number(0);
    let [first, second] = [3, 6].map(|at| number(at) % (size + 1));
    let range = first.min(second)..first.max(second);

    let part = read(rest, size, &range);
    if let Ok(whole) = read(rest, size, &(0..size)) {
        assert_eq!(part.as_deref(), Ok(&whole[range.clone()]));
    }

    let plain: Vec<u8> = rest.iter().copied().cycle().take(size).collect();
    if let Some(stored) = compress(&plain) {
        assert!(stored.len() * 8 <= size * 7);
        assert_eq!(read(&stored, size, &range).as_deref(), Ok(&plain[range]));
    }
}

/// Returns the compressed form of a stripe, if it has one.
pub(crate) fn compress(plain: &[u8]) -> Option<Vec<u8>> {
    let mut stored = vec![0xee; compression_capacity(plain.len())];
    let size = compress_stripe(plain, &mut stored)?;
    stored.truncate(size);
    Some(stored)
}

/// Returns the plain bytes `range` of a compressed stripe.
pub(crate) fn read(stored: &[u8], plain_size: usize, range: &Range<usize>) -> Result<Vec<u8>> {
    let table = FrameTable::decode(stored, plain_size, stored.len())?.narrow(range);
    let mut plain = vec![0xee; plain_size];
    table.decompress(&stored[table.stored()], &mut plain[table.plain()])?;
    Ok(plain[range.clone()].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
    fn what_was_kept_holds() {
        let folder = format!("{}/../../../fuzz/corpus/frames", env!("CARGO_MANIFEST_DIR"));
        let paths: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert!(!paths.is_empty(), "{folder} is empty");
        for path in paths {
            println!("{}", path.display());
            frames(&std::fs::read(path).unwrap());
        }
    }
}
