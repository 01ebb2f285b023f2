//! The serving side of tree synchronization.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::wire::{Fingerprint, Kind, Message, Part, Piece, Wanted, fingerprint};
use crate::error::Result;
use crate::page::Page;
use crate::store::PageStore;

/// Builds the response to a request from a [`Walk`](super::Walk), reading from `pages`. No further part is added once
/// the response has `bytes_max` bytes. An unreadable page or blob is reported as gone.
///
/// # Errors
///
/// [`Malformed`](crate::Error::Malformed) if the request cannot be decoded.
pub fn respond(pages: &dyn PageStore, request: &[u8], bytes_max: usize) -> Result<Vec<u8>> {
    let mut request = Message::new(Bytes::copy_from_slice(request));
    let mut out = Vec::new();
    while !request.is_empty() && out.len() < bytes_max {
        let wanted = request.wanted()?;
        let part = match wanted.kind {
            Kind::Page => pages.page(&wanted.hash, wanted.location).map(|page| part_of(&page, &wanted)),
            Kind::Blob => pages.blob(&wanted.hash, wanted.location).map(Part::Blob),
        };
        part.unwrap_or(Part::Gone).encode(&mut out);
    }
    Ok(out)
}

/// Returns the shorter of two encodings: the whole page, or the page without the records that the requester has.
fn part_of(page: &Page, wanted: &Wanted) -> Part {
    let whole = Part::Page(page.slice(page.with_trailer()));
    if wanted.have.is_empty() {
        return whole;
    }
    let records = Part::Records { level: page.level(), flags: page.flags(), pieces: pieces_of(page, &wanted.have) };
    let size = |part: &Part| {
        let mut encoded = Vec::new();
        part.encode(&mut encoded);
        encoded.len()
    };
    if size(&records) < size(&whole) { records } else { whole }
}

fn pieces_of(page: &Page, have: &[Fingerprint]) -> Vec<Piece> {
    let positions: BTreeMap<Fingerprint, usize> =
        have.iter().enumerate().map(|(position, fingerprint)| (*fingerprint, position)).collect();
    let mut pieces: Vec<Piece> = Vec::new();
    let mut previous = Vec::new();
    for index in 0..page.count() {
        let key = page.key(index);
        let record = page.raw(index);
        match positions.get(&fingerprint(&key, record.payload, record.spilled)) {
            Some(&position) => match pieces.last_mut() {
                Some(Piece::Known { first, count }) if *first + *count == position => *count += 1,
                _ => pieces.push(Piece::Known { first: position, count: 1 }),
            },
            None => {
                let shared = key.iter().zip(&previous).take_while(|(a, b)| a == b).count();
                pieces.push(Piece::New {
                    shared,
                    suffix: Bytes::copy_from_slice(&key[shared..]),
                    payload: page.slice(record.payload),
                    is_spilled: record.spilled,
                    location: record.place.map(|place| place.location),
                });
            }
        }
        previous = key;
    }
    pieces
}
