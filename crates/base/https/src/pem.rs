//! Normalizes hand-edited PEM files.

use std::io;

use zeroize::Zeroizing;

/// Removes the byte-order mark, blank lines and surrounding whitespace that editors and web pages add, and normalizes
/// line endings, for the PEM parser. The result is zeroized on drop, because it may contain a private key.
pub(crate) fn tidy(text: &[u8]) -> io::Result<Zeroizing<Vec<u8>>> {
    if matches!(text, [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [_, 0, ..] | [0, _, ..]) {
        return Err(invalid("the file is encoded in UTF-16: save it as UTF-8"));
    }
    let text = text.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(text);
    let mut tidy = Zeroizing::new(Vec::with_capacity(text.len() + 1));
    for line in text.split(|byte| matches!(byte, b'\n' | b'\r')).map(<[u8]>::trim_ascii) {
        if !line.is_empty() {
            tidy.extend_from_slice(line);
            tidy.push(b'\n');
        }
    }
    Ok(tidy)
}

pub(crate) fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_editors_add_is_taken_away() {
        let saved = b"\xEF\xBB\xBF  -----BEGIN X-----\r\nAAAA \r\n\r\n\t-----END X-----";
        assert_eq!(**tidy(saved).unwrap(), *b"-----BEGIN X-----\nAAAA\n-----END X-----\n");
        let utf_16: Vec<u8> = "-----BEGIN".bytes().flat_map(|byte| [byte, 0]).collect();
        assert!(tidy(&utf_16).unwrap_err().to_string().contains("UTF-16"));
        assert!(tidy(b"").unwrap().is_empty());
    }
}
