//! Decodes S2 streams, in which minio-go compresses archives and MinIO compresses objects. S2 extends Snappy by larger
//! blocks and repeated offsets.
//!
//! The formats are specified in Snappy's `framing_format.txt` and `format_description.txt`, and under "Format
//! Extensions" in the README of `github.com/klauspost/compress/s2`.

/// The maximum decoded size of a block, in bytes.
const BLOCK_SIZE_MAX: usize = 4 << 20;

/// Appends the decoded `stream` to `output`. Stops after the block with which `output` exceeds `size_max`. Returns
/// `None` if the stream is corrupt. A stream can be passed in pieces that consist of whole chunks.
pub fn append(mut stream: &[u8], output: &mut Vec<u8>, size_max: usize) -> Option<()> {
    while !stream.is_empty() && output.len() <= size_max {
        let (kind, size) = (number(&mut stream, 1)?, number(&mut stream, 3)?);
        let mut chunk = stream.split_off(..size)?;
        match kind {
            0xff if [b"S2sTwO", b"sNaPpY"].iter().any(|magic| *magic == chunk) => {}
            0 | 1 => {
                let (expected, start) = (number(&mut chunk, 4)?, output.len());
                if kind == 0 {
                    append_block(chunk, output)?;
                } else {
                    output.extend_from_slice(chunk);
                }
                (usize::try_from(masked_checksum(&output[start..])) == Ok(expected)).then_some(())?;
            }
            // Padding and indexes can be skipped.
            0x80..=0xfe => {}
            _ => return None,
        }
    }
    Some(())
}

/// Returns the size of the first chunk of `stream` with its header, or `None` if the header is incomplete.
pub fn chunk_size(stream: &[u8]) -> Option<usize> {
    Some(4 + number(&mut stream.get(1..)?, 3)?)
}

/// Returns the checksum that a chunk stores for its decoded `bytes`.
pub fn masked_checksum(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes).rotate_right(15).wrapping_add(0xa282_ead8)
}

fn append_block(mut block: &[u8], output: &mut Vec<u8>) -> Option<()> {
    let start = output.len();
    let end = start + varint(&mut block).filter(|size| *size <= BLOCK_SIZE_MAX)?;
    let mut offset = 0;
    while !block.is_empty() {
        let tag = number(&mut block, 1)?;
        let (kind, argument) = (tag & 3, tag >> 2);
        if kind == 0 {
            let length = if argument < 60 { argument } else { number(&mut block, argument - 59)? };
            output.extend_from_slice(block.split_off(..length.checked_add(1)?)?);
            continue;
        }
        let length;
        (length, offset) = match kind {
            1 => match (argument & 7, (argument >> 3) << 8 | number(&mut block, 1)?) {
                (code, 0) => (repeated_length(code, &mut block)?, offset),
                (code, distance) => (code + 4, distance),
            },
            _ => (argument + 1, number(&mut block, if kind == 2 { 2 } else { 4 })?),
        };
        let (source, copy_end) = (output.len().checked_sub(offset)?, output.len() + length);
        (0 < offset && start <= source && copy_end <= end).then_some(())?;
        // A copy that overlaps its own output repeats it, so each round can copy twice as much.
        while output.len() < copy_end {
            let count = (output.len() - source).min(copy_end - output.len());
            output.extend_from_within(source..source + count);
        }
    }
    (output.len() == end).then_some(())
}

/// Returns the length of a copy that reuses the previous offset. The larger codes announce further bytes.
fn repeated_length(code: usize, block: &mut &[u8]) -> Option<usize> {
    Some(match code {
        5 => number(block, 1)? + 8,
        6 => number(block, 2)? + 260,
        7 => number(block, 3)? + 65_540,
        _ => code + 4,
    })
}

/// Consumes a little-endian number of `size` bytes.
fn number(bytes: &mut &[u8], size: usize) -> Option<usize> {
    Some(bytes.split_off(..size)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// Consumes a number of up to four groups of seven bits, the lowest group first.
fn varint(bytes: &mut &[u8]) -> Option<usize> {
    let last = bytes.iter().take(4).position(|byte| *byte < 0x80)?;
    Some(bytes.split_off(..=last)?.iter().rfold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
}
