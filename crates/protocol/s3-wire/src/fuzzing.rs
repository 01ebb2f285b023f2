//! The fuzz target for the XML parser: a function that panics if an input violates the parser's invariants.
//!
//! `fuzz/` runs it under libFuzzer. The test below replays the saved corpus.

use crate::xml::{DEPTH_MAX, ELEMENTS_MAX, Element, Writer};

/// Checks that a parsed document has no more text than its input, stays within the limits on depth and element count,
/// and that its text survives writing and parsing again.
pub fn xml(input: &[u8]) {
    if let Some(element) = root(input).and_then(|root| Element::parse(input, root).ok()) {
        check(&element, input.len());
    }
}

/// Guesses the name of the root element of an XML document.
fn root(body: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(body).ok()?;
    let tag = text.split('<').skip(1).find(|tag| !tag.starts_with(['?', '!']))?;
    let name = tag.split(|letter: char| letter.is_ascii_whitespace() || "/>".contains(letter)).next()?;
    Some(name.split_once(':').map_or(name, |(_, name)| name))
}

fn check(element: &Element, size: usize) {
    let (mut count, mut text_size) = (0, 0);
    element.visit(1, &mut |depth, element| {
        count += 1;
        text_size += element.text().len();
        assert!(depth <= DEPTH_MAX);
        let written = Writer::leaf("Text", element.text()).finish();
        let read = Element::parse(written.as_bytes(), "Text").expect("the writer's output parses");
        assert_eq!(read.text(), element.text());
    });
    assert!(count <= ELEMENTS_MAX && text_size <= size);
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
    fn what_was_kept_holds() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/xml");
        for entry in std::fs::read_dir(folder).expect("the target has a corpus") {
            let path = entry.unwrap().path();
            println!("{}", path.display());
            super::xml(&std::fs::read(path).unwrap());
        }
    }
}
