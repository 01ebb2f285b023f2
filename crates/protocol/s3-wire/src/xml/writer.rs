//! Writes the XML document of a response.

use std::fmt::{Display, Write};

use crate::xml::NAMESPACE;

/// The XML declaration that starts every document.
pub const DECLARATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

/// An XML document being written. Elements appear in the order of the calls.
pub struct Writer {
    text: String,
    open: Vec<&'static str>,
}

impl Writer {
    /// Starts a document whose root is called `root`, in the S3 namespace.
    pub fn new(root: &'static str) -> Self {
        Self::start(format!("<{root} xmlns=\"{NAMESPACE}\">"), root)
    }

    /// Starts a document whose root is called `root`, in another namespace.
    pub fn in_namespace(root: &'static str, namespace: &str) -> Self {
        Self::start(format!("<{root} xmlns=\"{namespace}\">"), root)
    }

    /// Creates a document with a single element that contains `text`.
    pub fn leaf(root: &'static str, text: &str) -> Self {
        let mut document = Self::new(root);
        document.escaped(text);
        document
    }

    /// Starts a document whose root is called `root`, without a namespace: errors have none.
    pub fn without_namespace(root: &'static str) -> Self {
        Self::start(format!("<{root}>"), root)
    }

    fn start(tag: String, root: &'static str) -> Self {
        Self { text: format!("{DECLARATION}{tag}"), open: vec![root] }
    }

    /// Opens an element.
    pub fn open(&mut self, name: &'static str) {
        self.tag("<", name);
        self.open.push(name);
    }

    /// Opens an element with an `xsi:type` attribute, which gives the kind of a grantee.
    pub fn open_typed(&mut self, name: &'static str, kind: &'static str) {
        let schema = "http://www.w3.org/2001/XMLSchema-instance";
        self.raw(format_args!("<{name} xmlns:xsi=\"{schema}\" xsi:type=\"{kind}\">"));
        self.open.push(name);
    }

    /// Closes the innermost open element.
    ///
    /// # Panics
    ///
    /// Panics when none is open.
    pub fn close(&mut self) {
        let name = self.open.pop().expect("an element is open");
        self.tag("</", name);
    }

    /// Writes an element that holds text.
    pub fn text(&mut self, name: &'static str, text: &str) {
        self.tag("<", name);
        self.escaped(text);
        self.tag("</", name);
    }

    /// Like [`Writer::text`], but does not escape quotation marks, as AWS does in error messages.
    pub fn message(&mut self, name: &'static str, text: &str) {
        self.tag("<", name);
        for (index, between_quotes) in text.split('"').enumerate() {
            self.text.extend((0 < index).then_some('"'));
            self.escaped(between_quotes);
        }
        self.tag("</", name);
    }

    /// Writes an element whose name comes from a client, and starts with a letter. A character that is not safe in a
    /// name is written as `_xHHHH_`, as in SQL/XML.
    pub fn text_named_by_client(&mut self, name: &str, text: &str) {
        let escape = |character: char| match character {
            'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '_' | '.' => character.to_string(),
            _ => format!("_x{:04X}_", u32::from(character)),
        };
        let name: String = name.chars().map(escape).collect();
        self.raw(format_args!("<{name}>"));
        self.escaped(text);
        self.raw(format_args!("</{name}>"));
    }

    /// Writes an element that holds a number or another value without special characters.
    pub fn value(&mut self, name: &'static str, value: impl Display) {
        self.tag("<", name);
        self.raw(format_args!("{value}"));
        self.tag("</", name);
    }

    /// Closes all open elements and returns the document.
    pub fn finish(mut self) -> String {
        while !self.open.is_empty() {
            self.close();
        }
        self.text
    }

    fn raw(&mut self, text: std::fmt::Arguments<'_>) {
        self.text.write_fmt(text).expect("writing to a string cannot fail");
    }

    fn tag(&mut self, start: &str, name: &str) {
        self.text.push_str(start);
        self.text.push_str(name);
        self.text.push('>');
    }

    /// Escapes markup, and writes control characters as character references. XML 1.0 forbids most of those, but AWS
    /// writes such references too. Clients whose parsers reject them can use `encoding-type=url`.
    fn escaped(&mut self, text: &str) {
        let mut rest = text;
        while let Some(at) = rest.bytes().position(|byte| MAY_BEGIN_SPECIAL[usize::from(byte)]) {
            let (plain, special) = rest.split_at(at);
            self.text.push_str(plain);
            let mut characters = special.chars();
            match characters.next() {
                Some('<') => self.text.push_str("&lt;"),
                Some('>') => self.text.push_str("&gt;"),
                Some('&') => self.text.push_str("&amp;"),
                Some('"') => self.text.push_str("&quot;"),
                Some(other) if is_writable(other) => self.text.push(other),
                Some(control) => self.raw(format_args!("&#x{:x};", u32::from(control))),
                None => {}
            }
            rest = characters.as_str();
        }
        self.text.push_str(rest);
    }
}

/// The first UTF-8 bytes of markup and of the characters that XML cannot hold. A listing scans thousands of strings,
/// and a table lookup is faster than decoding each character.
const MAY_BEGIN_SPECIAL: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        // The bytes that may need escaping: `"`, `&`, `<`, `>`, the control characters, and the first byte of U+FFFE
        // and U+FFFF.
        table[byte] = matches!(byte, 0x22 | 0x26 | 0x3c | 0x3e | 0..0x20 | 0x7f | 0xef);
        byte += 1;
    }
    table
};

/// Returns whether XML 1.0 can contain the character unescaped, disregarding markup.
pub fn is_writable(character: char) -> bool {
    match character {
        '\t' | '\n' => true,
        _ => !character.is_ascii_control() && !matches!(character, '\u{fffe}' | '\u{ffff}'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Element;
    use proptest::prelude::*;

    #[test]
    fn documents_look_as_aws_writes_them() {
        let mut writer = Writer::new("ListBucketResult");
        writer.text("Name", "bucket");
        writer.open("Contents");
        writer.text("Key", "a<b>&\"c\"\u{1}\r'");
        writer.value("Size", 5);
        assert_eq!(
            writer.finish(),
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<ListBucketResult \
             xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Name>bucket</Name><Contents><Key>a&lt;b&gt;&amp;\
             &quot;c&quot;&#x1;&#xd;'</Key><Size>5</Size></Contents></ListBucketResult>"
        );
    }

    #[test]
    fn exactly_markup_and_unwritable_characters_are_escaped() {
        for character in '\0'..='\u{10100}' {
            let mut writer = Writer { text: String::new(), open: Vec::new() };
            writer.escaped(character.encode_utf8(&mut [0; 4]));
            let is_plain = is_writable(character) && !"<>&\"".contains(character);
            assert_eq!(writer.finish().chars().eq([character]), is_plain, "{character:?}");
        }
    }

    proptest! {
        #[test]
        fn text_survives_writing_and_reading(text in "[^\u{0}]{0,40}") {
            let mut writer = Writer::without_namespace("A");
            writer.text("B", &text);
            let document = writer.finish();
            let element = Element::parse(document.as_bytes(), "A").unwrap();
            prop_assert_eq!(element.child_text("B").unwrap(), Some(text.as_str()));
        }
    }
}
