//! [`Compression`]: the formats in which an archive can be compressed.

use std::io::{self, Read};

use bzip2::bufread::BzDecoder;
use flate2::bufread::GzDecoder;
use minio_wire::s2;
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

use super::{invalid, unsupported};
use crate::error::{Error, ErrorCode, Result};

/// The largest window of zstd that is accepted, in bytes, as in MinIO.
const WINDOW_SIZE_MAX: u64 = 16 << 20;
/// The maximum number of concatenated streams. Each costs the setup of a decoder, even if it is empty.
const STREAM_COUNT_MAX: usize = 4096;
/// The position of the magic text in the header of a tar archive, and that text.
const TAR_MAGIC: (usize, &[u8]) = (257, b"ustar");

/// The compression of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    Gzip,
    Zstd,
    Bzip2,
    /// The stream formats of S2 and of Snappy.
    S2,
}

impl Compression {
    /// Returns the compression that the first bytes of `archive` indicate, if any.
    ///
    /// # Errors
    ///
    /// `NotImplemented` for LZ4.
    pub(crate) fn of(archive: &[u8]) -> Result<Option<Self>> {
        Ok(match archive {
            [0x1f, 0x8b, 8, ..] => Some(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Self::Zstd),
            [0xff, 6, 0, 0, ..] => Some(Self::S2),
            [0x04, 0x22, 0x4d, 0x18, ..] => {
                return Err(unsupported("An archive cannot be compressed with LZ4: use gzip, zstd, bzip2 or S2"));
            }
            // An uncompressed archive starts with the name of a file, which may start with these letters.
            [b'B', b'Z', b'h', ..] if !archive.get(TAR_MAGIC.0..).is_some_and(|it| it.starts_with(TAR_MAGIC.1)) => {
                Some(Self::Bzip2)
            }
            _ => None,
        })
    }

    /// Decompresses `archive`. Blocks.
    ///
    /// # Errors
    ///
    /// `EntityTooLarge` if the result exceeds `size_max` bytes, and `InvalidRequest` for corrupt input.
    pub(crate) fn expand(self, archive: &[u8], size_max: usize) -> Result<Vec<u8>> {
        let mut expanded = Vec::new();
        let read = match self {
            Self::Gzip => append_streams(archive, &mut expanded, size_max, |input, output| {
                append(GzDecoder::new(input), output, size_max)
            }),
            Self::Bzip2 => append_streams(archive, &mut expanded, size_max, |input, output| {
                append(BzDecoder::new(input), output, size_max)
            }),
            Self::Zstd => {
                let mut decoder = FrameDecoder::new();
                decoder.set_max_window_size(WINDOW_SIZE_MAX);
                append_streams(archive, &mut expanded, size_max, |input, output| {
                    let frame = StreamingDecoder::new_with_decoder(input, &mut decoder).map_err(io::Error::other)?;
                    append(frame, output, size_max)
                })
            }
            Self::S2 => s2::append(archive, &mut expanded, size_max).ok_or_else(|| io::ErrorKind::InvalidData.into()),
        };
        if size_max < expanded.len() {
            let message = format!("An archive can have at most {size_max} bytes after decompression: split it");
            return Err(Error::with_message(ErrorCode::EntityTooLarge, message));
        }
        read.map(|()| expanded).map_err(|_| invalid("The archive cannot be decompressed"))
    }
}

/// Appends the bytes of `reader` to `output`. Stops as soon as `output` exceeds `size_max`.
fn append(reader: impl Read, output: &mut Vec<u8>, size_max: usize) -> io::Result<()> {
    reader.take((size_max + 1).saturating_sub(output.len()) as u64).read_to_end(output).map(drop)
}

/// Appends the concatenated streams of `archive` to `output`. `append_one` consumes one stream.
fn append_streams(
    mut archive: &[u8],
    output: &mut Vec<u8>,
    size_max: usize,
    mut append_one: impl FnMut(&mut &[u8], &mut Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    for _ in 0..STREAM_COUNT_MAX {
        append_one(&mut archive, output)?;
        // A tape blocking factor pads the last stream with zeros. No stream starts with a zero.
        if archive.iter().all(|byte| *byte == 0) || size_max < output.len() {
            return Ok(());
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}
