//! The character encoding of a text preview: its detection, and the form that overrides it.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use maud::{Html, html};

use super::Head;
use crate::page_request::PageRequest;
use crate::view::form;

/// Names from the WHATWG Encoding Standard, and their labels.
const CHOICES: [(&str, &str); 18] = [
    ("UTF-8", "Unicode (UTF-8)"),
    ("UTF-16LE", "Unicode (UTF-16LE)"),
    ("UTF-16BE", "Unicode (UTF-16BE)"),
    ("windows-1252", "Western (Windows-1252)"),
    ("macintosh", "Western (Mac)"),
    ("windows-1256", "Arabic (Windows-1256)"),
    ("windows-1257", "Baltic (Windows-1257)"),
    ("windows-1250", "Central European (Windows-1250)"),
    ("Big5", "Chinese (Big5)"),
    ("gb18030", "Chinese (GB 18030)"),
    ("KOI8-R", "Cyrillic (KOI8-R)"),
    ("windows-1251", "Cyrillic (Windows-1251)"),
    ("windows-1253", "Greek (Windows-1253)"),
    ("windows-1255", "Hebrew (Windows-1255)"),
    ("EUC-JP", "Japanese (EUC-JP)"),
    ("Shift_JIS", "Japanese (Shift JIS)"),
    ("EUC-KR", "Korean (EUC-KR)"),
    ("windows-1254", "Turkish (Windows-1254)"),
];

/// Decodes the first `bytes` of an object. Returns the text and the form for its encoding, or `None` for binary data.
pub(super) fn decode(request: &PageRequest, head: &Head, bytes: &[u8]) -> Option<(String, Html)> {
    let is_whole = head.size() <= bytes.len() as u64;
    let read = |encoding: &'static Encoding| {
        let mut decoder = encoding.new_decoder_with_bom_removal();
        let mut text = String::with_capacity(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or_default());
        let (.., is_malformed) = decoder.decode_to_string(bytes, &mut text, is_whole);
        (text, is_malformed)
    };
    let chosen = named(request.parameter("encoding"));
    let known = chosen.or_else(|| announced(head, bytes)).or_else(|| (!read(UTF_8).1).then_some(UTF_8));
    let encoding = known.unwrap_or(WINDOWS_1252);
    let (text, _) = read(encoding);
    let controls = text.matches(|one: char| one.is_ascii_control() && !"\t\n\r\x0c\x1b".contains(one)).count();
    if chosen.is_none() && (text.contains('\0') || (known.is_none() && bytes.len() < 50 * controls)) {
        return None;
    }
    let label = if known.is_some() { "Text encoding" } else { "Text encoding (guessed)" };
    let choice = html! {
        form.row {
            (form::hidden(&["bucket", "key", "version"].map(|name| (name, request.parameter(name)))))
            (form::select(label, "encoding", encoding.name(), &CHOICES))
            button { "Show" }
        }
    };
    Some((text, choice))
}

fn named(label: &str) -> Option<&'static Encoding> {
    Encoding::for_label_no_replacement(label.trim_matches('"').as_bytes())
}

/// Returns the encoding that a byte-order mark, the content type, or leading ASCII characters in UTF-16 indicate.
fn announced(head: &Head, bytes: &[u8]) -> Option<&'static Encoding> {
    let content_type = head.get("content-type").to_ascii_lowercase();
    let declared = content_type.split(';').find_map(|parameter| named(parameter.trim().strip_prefix("charset=")?));
    Encoding::for_bom(bytes).map(|(encoding, _)| encoding).or(declared).or(match bytes {
        [1..=127, 0, 1..=127, 0, ..] => Some(UTF_16LE),
        [0, 1..=127, 0, 1..=127, ..] => Some(UTF_16BE),
        _ => None,
    })
}
