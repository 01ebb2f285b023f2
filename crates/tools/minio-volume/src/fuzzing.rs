//! The fuzz targets for MinIO's formats. Each takes arbitrary bytes and panics if an invariant is violated.
//!
//! `fuzz/` runs them under libFuzzer. The test below replays the saved corpus.

use std::io::Cursor;

use minio_wire::s2;
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, Nonce};
use twox_hash::XxHash64;

use crate::Key;
use crate::dare;
use crate::decoder::Decoder;
use crate::drives::Set;
use crate::plain::Sidecar;
use crate::quorum::Ballot;
use crate::shards::Shard;
use crate::static_key::Secret;
use crate::xl_meta::XlMeta;

/// Checks the S2 decoder. The input is used twice: as a stream, and as a block whose checksum the target computes.
///
/// # Panics
///
/// Panics if the result depends on the size of the pieces, or if a truncated chunk is accepted.
pub fn s2(input: &[u8]) {
    const SIZE_MAX: usize = 8 << 20;
    let chunk = |plain: &[u8]| {
        [&[0], &(input.len() + 4).to_le_bytes()[..3], &s2::masked_checksum(plain).to_le_bytes(), input].concat()
    };
    // A wrong checksum is detected only after the block is decoded.
    let mut block = Vec::new();
    let _ = s2::append(&chunk(&[]), &mut block, SIZE_MAX);
    for stream in [input, &chunk(&block)] {
        let mut whole = Vec::new();
        let is_valid = s2::append(stream, &mut whole, SIZE_MAX).is_some();
        if SIZE_MAX < whole.len() {
            continue;
        }
        let read = |stream, piece_size| decode(Decoder::default().decompressing(), stream, piece_size);
        for piece_size in [1, 61] {
            assert_eq!(read(stream, piece_size).as_ref(), is_valid.then_some(&whole));
        }
        assert!(!is_valid || stream.split_last().is_none_or(|(_, cut)| read(cut, 61).is_none()));
    }
}

/// Checks the DARE decoder. The input is a package size, a piece size, a position of two bytes and a mask. The rest is
/// used twice: as a stream, and as a plaintext that the target encrypts.
///
/// # Panics
///
/// Panics if the plaintext is not restored, or if a changed, truncated, reordered or extended stream is accepted.
pub fn dare(input: &[u8]) {
    let Some((&[size, piece_size, low, high, mask], plain @ [_, ..])) = input.split_first_chunk() else { return };
    let key = Secret::new(&[7; 32]).expect("the key has 32 bytes");
    let read = |stream: &[u8]| {
        let streamed = decode(Decoder::default().decrypting(key.clone()), stream, usize::from(piece_size) + 1);
        assert_eq!(streamed.as_ref(), dare::decrypt(key.clone(), stream).as_deref());
        streamed
    };
    assert_eq!(read(plain), None);

    let chunks = plain.chunks(usize::from(size) + 1);
    let count = chunks.len();
    let seal = |(index, chunk): (usize, &[u8])| {
        let head = [0x20, mask % 2, (chunk.len() - 1).to_le_bytes()[0], 0];
        let mut nonce = [0; 12];
        nonce[0] = if index + 1 == count { 0x80 } else { 0 };
        let mut package = [&head[..], &nonce, chunk].concat();
        nonce[8..].copy_from_slice(&index.to_le_bytes()[..4]);
        let cipher = key.cipher([&AES_256_GCM, &CHACHA20_POLY1305][usize::from(head[1])]);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = cipher.seal_in_place_separate_tag(nonce, Aad::from(head), &mut package[16..]);
        [&package, tag.expect("a package is small").as_ref()].concat()
    };
    let mut packages = Vec::from_iter(chunks.enumerate().map(seal));
    let mut stream = packages.concat();
    assert_eq!(read(&stream).as_deref(), Some(plain));
    assert_eq!(read(&stream.repeat(2)), None);
    let position = usize::from(u16::from_le_bytes([low, high])) % stream.len();
    assert_eq!(read(&stream[..position.max(1)]), None);
    stream[position] ^= mask.max(1);
    assert_eq!(read(&stream), None);
    if 1 < count {
        assert_eq!(read(&packages[..count - 1].concat()), None);
        packages.swap(0, 1);
        assert_eq!(read(&packages.concat()), None);
    }
}

/// Checks the decoders of `xl.meta` and `fs.json`. The input is used as each file, and as the records of each version
/// of `xl.meta`, whose checksum the target computes.
///
/// # Panics
///
/// Panics if a truncated file has other records, or if a record gives neither a version nor a finding.
pub fn xl_meta(input: &[u8]) {
    let read = |file: &[u8]| match XlMeta::decode(&mut Cursor::new(file)) {
        Ok(XlMeta::Valid { records, .. }) => Some(records),
        _ => None,
    };
    if let Some(sidecar) = Sidecar::decode(input) {
        let key = Key::new("bucket", "key".to_owned(), vec![sidecar.candidate(1000, 0)], &[]);
        assert!(key.ok().is_none_or(|key| key.versions.len() == 1 || !key.findings.is_empty()));
    }
    let sealed = seal(input);
    for file in [input, &sealed, &[b"XL2 \x01\0\x02\0", &sealed[8..]].concat(), &[b"XL2 1   ", input].concat()] {
        let Some(records) = read(file) else { continue };
        assert!(read(&file[..file.len() - 1]).is_none_or(|cut| cut == records));
        let mut ballot = Ballot::default();
        for (position, record) in records.iter().enumerate() {
            let shard = Shard { inline: Some(0), ..Shard::default() };
            ballot.add(position, record.clone(), shard);
        }
        let candidates = ballot.decide(&Set { drive_count: 1, present: vec![0], complete: vec![0] });
        let Ok(key) = Key::new("bucket", "key".to_owned(), candidates, &[]) else { continue };
        assert!(key.versions.is_sorted_by_key(|version| version.modified_nanos));
        for id in records.iter().map(|record| &record.write.id) {
            let count = key.versions.iter().filter(|version| version.id == *id).count();
            assert!(count == 1 || (count == 0 && key.findings.iter().any(|finding| finding.detail.contains(id))));
        }
    }
}

/// Returns an `xl.meta` without inline shards.
pub(crate) fn seal(records: &[u8]) -> Vec<u8> {
    [&b"XL2 \x01\0\x03\0"[..], &binary(records), &[0xce], &XxHash64::oneshot(0, records).to_be_bytes()[4..]].concat()
}

/// Returns a MessagePack binary.
pub(crate) fn binary(bytes: &[u8]) -> Vec<u8> {
    [&[0xc6], &(bytes.len() as u64).to_be_bytes()[4..], bytes].concat()
}

fn decode(mut decoder: Decoder, stream: &[u8], piece_size: usize) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    for piece in stream.chunks(piece_size) {
        decoder.push(piece.to_vec().into());
        while let Some(bytes) = decoder.next().ok()? {
            plain.extend_from_slice(&bytes);
        }
    }
    decoder.finish().ok().map(|()| plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
    fn what_was_kept_holds() {
        for (name, target) in [("dare", dare as fn(&[u8])), ("s2", s2), ("xl_meta", xl_meta)] {
            let folder = format!("{}/../../../fuzz/corpus/{name}", env!("CARGO_MANIFEST_DIR"));
            let paths: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
            assert!(!paths.is_empty(), "{folder} is empty");
            for path in paths {
                println!("{}", path.display());
                target(&std::fs::read(path).unwrap());
            }
        }
    }
}
