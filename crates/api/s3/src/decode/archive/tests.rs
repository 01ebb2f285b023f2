//! Tests the reading of archives, and their compression.

use std::io::Write;

use minio_wire::s2;
use proptest::prelude::*;

use super::*;

/// Returns an archive of entries with a type, a raw name and a content. The content of a link is its target.
fn archive_of(entries: &[(EntryType, &[u8], &[u8])]) -> Bytes {
    let mut builder = tar::Builder::new(Vec::new());
    for &(kind, name, content) in entries {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name);
        let is_link = kind.is_hard_link() || kind.is_symlink();
        let (target, content) = if is_link { (content, &[][..]) } else { (&[][..], content) };
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target);
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap().into()
}

fn outcome(archive: &Bytes) -> Vec<Result<(String, Bytes), ErrorCode>> {
    let entries = entries(archive).unwrap().into_iter();
    entries.map(|entry| entry.map(|entry| (entry.name, entry.content)).map_err(|error| error.code())).collect()
}

fn s2_stream(block: &[u8], decoded: &[u8]) -> Vec<u8> {
    let size = u32::try_from(block.len() + 4).unwrap().to_le_bytes();
    [b"\xff\x06\0\0S2sTwO\0", &size[..3], &s2::masked_checksum(decoded).to_le_bytes(), block].concat()
}

#[test]
fn entries_become_the_files_of_an_extraction() {
    let archive = archive_of(&[
        (EntryType::Directory, b"./", b""),
        (EntryType::Directory, b"./a/", b""),
        (EntryType::Regular, b"./a//b/../c", b"old"),
        (EntryType::Link, b"/hard", b"./a/c"),
        (EntryType::Regular, b"a/c", b"new"),
        (EntryType::Symlink, b"soft", b"../elsewhere"),
        (EntryType::Regular, b"../out", b""),
        (EntryType::Regular, b"\xff", b""),
        (EntryType::Link, b"dangling", b"missing"),
    ]);
    let file = |name: &str, content: &'static [u8]| Ok((name.to_owned(), Bytes::from_static(content)));
    let faults = [const { Err(ErrorCode::InvalidRequest) }; 3];
    assert_eq!(outcome(&archive), [faults, [file("a/", b""), file("a/c", b"new"), file("hard", b"old")]].concat());
}

#[test]
fn an_archive_may_lack_its_trailer_but_no_part_of_a_file() {
    let archive = archive_of(&[(EntryType::Regular, b"BZh", &[7; 600])]);
    assert_eq!(Compression::of(&archive).unwrap(), None);
    assert_eq!(outcome(&archive.slice(..1536)).len(), 1);
    for size in [100, 512, 1111] {
        assert_eq!(entries(&archive.slice(..size)).unwrap_err().code(), ErrorCode::InvalidRequest, "{size} bytes");
    }
}

#[test]
fn an_archive_with_too_many_entries_is_refused() {
    let header = archive_of(&[(EntryType::Regular, b"empty", b"")]).slice(..512);
    assert_eq!(outcome(&header.repeat(ENTRY_COUNT_MAX).into()).len(), 1);
    assert!(entries(&header.repeat(ENTRY_COUNT_MAX + 1).into()).is_err());
}

#[test]
fn an_expansion_stops_at_its_limit() {
    let zeros = vec![0; 100_000];
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    let mut bzip2 = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    gzip.write_all(&zeros).and_then(|()| bzip2.write_all(&zeros)).unwrap();
    let zstd = ruzstd::encoding::compress_to_vec(&zeros[..50_000], ruzstd::encoding::CompressionLevel::Fastest);
    // One literal, a copy of four bytes at offset 1, and a repeat of 65,540 + 34,455 bytes.
    let s2 = s2_stream(b"\xa0\x8d\x06\0\0\x01\x01\x1d\0\x97\x86\0", &zeros);
    for compressed in [gzip.finish().unwrap(), bzip2.finish().unwrap(), zstd.repeat(2), s2] {
        let compression = Compression::of(&compressed).unwrap().unwrap();
        assert_eq!(compression.expand(&compressed, 100_000).unwrap(), zeros, "{compression:?}");
        assert_eq!(compression.expand(&compressed, 99_999).unwrap_err().code(), ErrorCode::EntityTooLarge);
        let cut = compression.expand(&compressed[..compressed.len() - 1], 100_000);
        assert_eq!(cut.unwrap_err().code(), ErrorCode::InvalidRequest, "{compression:?}");
    }
}

#[test]
fn an_s2_block_is_checked() {
    let expand = |block: &[u8], decoded: &[u8]| Compression::S2.expand(&s2_stream(block, decoded), 100).ok();
    assert_eq!(expand(b"\x07\x04ab\x05\x02", b"abababa").unwrap(), b"abababa");
    assert_eq!(expand(b"\x07\x04ab\x05\x02", b"another"), None, "the checksum differs");
    assert_eq!(expand(b"\x07\x04ab\x05\x03", b"abababa"), None, "the offset precedes the block");
    assert_eq!(expand(b"\x07\x04ab\x05\x00", b"abababa"), None, "there is no offset to repeat");
    assert_eq!(expand(b"\x06\x04ab\x05\x02", b"abababa"), None, "the copy exceeds the block");
}

proptest! {
    #[test]
    fn any_s2_block_is_read_safely(size in 0..0x80_u8, block in prop::collection::vec(any::<u8>(), 0..40)) {
        fuzzing::archive(&s2_stream(&[&[size][..], &block].concat(), b""));
    }
}
