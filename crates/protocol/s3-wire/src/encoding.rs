//! Decodes text files as editors save them. Some Windows editors add a byte-order mark or write UTF-16.

use std::borrow::Cow;

/// Decodes a UTF-8 or UTF-16 document that starts with an ASCII character, and strips its byte-order mark. Returns
/// `None` if the encoding is invalid.
pub fn read_text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    match bytes {
        [0xEF, 0xBB, 0xBF, text @ ..] => std::str::from_utf8(text).ok().map(Cow::Borrowed),
        [0xFF, 0xFE, text @ ..] => read_wide(text, u16::from_le_bytes),
        [0xFE, 0xFF, text @ ..] => read_wide(text, u16::from_be_bytes),
        [first, 0, ..] if *first != 0 => read_wide(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => read_wide(bytes, u16::from_be_bytes),
        text => std::str::from_utf8(text).ok().map(Cow::Borrowed),
    }
}

fn read_wide(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<Cow<'static, str>> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    text.ok().filter(|_| rest.is_empty()).map(Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_is_read() {
        let text = "<a>\u{e4}\u{1f331}</a>";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let marked = |mark: &[u8], text: &[u8]| [mark, text].concat();
        for bytes in [
            text.as_bytes().to_vec(),
            marked(b"\xEF\xBB\xBF", text.as_bytes()),
            marked(b"\xFF\xFE", &little),
            marked(b"\xFE\xFF", &big),
            little.clone(),
            big,
        ] {
            assert_eq!(read_text(&bytes).as_deref(), Some(text), "{bytes:?}");
        }
        assert_eq!(read_text(b""), Some("".into()));
        for broken in [&b"{\xff}"[..], &little[..little.len() - 1], b"\xFF\xFE\x00\xD8"] {
            assert_eq!(read_text(broken), None, "{broken:?}");
        }
    }
}
