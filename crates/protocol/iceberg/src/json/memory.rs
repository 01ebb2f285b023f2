//! Predicts the memory that a JSON document needs, without allocating.

use super::LONG_ARRAYS;

const FIXED_COST: usize = 16 << 10;
/// Each byte is held in the stored text, in an extracted field such as a path, and in the output.
const BYTE_COST: usize = 3;
/// A tree holds further copies of the strings that have escapes.
const TREE_BYTE_COST: usize = 4;
/// A value in a tree, with spare capacity, and its entries in indexes.
const TREE_VALUE_COST: usize = 320;
/// The structures that remain of an element of a long array.
const ELEMENT_COST: usize = 256;
/// A string that remains of an array in such an element: a manifest path of format version 1.
const STRING_COST: usize = 64;

/// Returns an upper bound of the bytes of heap that it takes to parse, update and serialize `json`, which is metadata
/// or a request. The bound does not include `json` itself.
pub fn memory_to_parse(json: &[u8]) -> usize {
    let mut total = FIXED_COST.saturating_add(json.len().saturating_mul(BYTE_COST));
    let (mut offset, mut depth, mut in_long_array) = (0, 0_usize, false);
    let (mut element_tree, mut element_tree_max) = (0_usize, 0);
    let (mut last_string, mut previous, mut before_previous): (&[u8], _, _) = (&[], 0, 0);
    while let Some(&byte) = json.get(offset) {
        let start = offset;
        offset += 1;
        match byte {
            b' ' | b'\t' | b'\n' | b'\r' => continue,
            b'"' => {
                last_string = string_at(&json[offset..]);
                offset += last_string.len() + 1;
            }
            b'{' | b'[' => {
                depth += 1;
                if depth == 2 {
                    in_long_array = byte == b'[' && LONG_ARRAYS.iter().any(|name| name.as_bytes() == last_string);
                }
            }
            b'}' | b']' => {
                depth = depth.saturating_sub(1);
                in_long_array &= 2 <= depth;
            }
            _ => {}
        }
        let starts_value = matches!(byte, b'{' | b'[' | b',');
        let tree = (offset - start).saturating_mul(TREE_BYTE_COST) + usize::from(starts_value) * TREE_VALUE_COST;
        let retained = if !in_long_array {
            tree
        } else if depth == 2 && starts_value {
            element_tree = 0;
            ELEMENT_COST
        } else {
            element_tree = element_tree.saturating_add(tree);
            element_tree_max = element_tree_max.max(element_tree);
            let ends_listed_string = matches!((before_previous, previous, byte), (b'[' | b',', b'"', b',' | b']'));
            usize::from(ends_listed_string) * STRING_COST
        };
        total = total.saturating_add(retained);
        (before_previous, previous) = (previous, byte);
    }
    total.saturating_add(element_tree_max)
}

/// Returns the bytes before the first quote that is not escaped.
fn string_at(rest: &[u8]) -> &[u8] {
    let mut end = 0;
    loop {
        match rest.get(end) {
            Some(b'"') => return &rest[..end],
            Some(b'\\') => end += 2,
            Some(_) => end += 1,
            None => return rest,
        }
    }
}
