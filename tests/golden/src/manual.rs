//! Generated pages of the manual: Markdown rendering, and the comparison with the page in `docs/reference/`.
//!
//! A page consists of a notice in its first line, a written part, a marker and the generated part.

use std::path::Path;

use crate::absolute;

const NOTICE: &str =
    "<!-- The part below the marker is generated from the source code. `scripts/golden pages` rewrites it. -->\n";
const MARKER: &str = "<!-- Marker: do not edit the rest of this page. -->\n";

/// Names the directory to which the pages are written, instead of being compared.
const VARIABLE: &str = "STONECROP_GOLDEN_PAGES";

/// Compares the generated part of `docs/reference/{name}` with `generated`, or writes the page if
/// `STONECROP_GOLDEN_PAGES` is set.
///
/// # Panics
///
/// Panics if the page differs, lacks the marker, or cannot be read or written.
pub fn check(name: &str, generated: &str) {
    let page = std::fs::read_to_string(absolute("../../docs/reference").join(name)).expect("the page exists");
    let (written, _) = page.split_once(MARKER).unwrap_or_else(|| panic!("{name} lacks the line {MARKER}"));
    let expected = format!("{NOTICE}{}{MARKER}\n{}\n", written.trim_start_matches(NOTICE), generated.trim_end());
    if let Some(directory) = std::env::var_os(VARIABLE) {
        return std::fs::write(Path::new(&directory).join(name), expected).expect("the directory can be written");
    }
    let same = page.lines().zip(expected.lines()).take_while(|(found, expected)| found == expected).count();
    let line = |text: &str| text.lines().nth(same).unwrap_or("(end of the page)").to_owned();
    assert!(
        page == expected,
        "docs/reference/{name}:{} is out of date.\npage: {}\ncode: {}\nRun `scripts/golden pages`. It repeats this \
         test with {VARIABLE} set to the absolute path of docs/reference, which rewrites the page.",
        same + 1,
        line(&page),
        line(&expected),
    );
}

/// Renders a table, followed by an empty line. The cells are Markdown, and their paragraphs are joined.
pub fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', "\\|").replace("\n\n", " "));
        format!("| {} |\n", cells.join(" | ")).replace("|  ", "| ")
    };
    let rows: String = rows.into_iter().map(line).collect();
    format!("{}|{}\n{rows}\n", line(header.map(str::to_owned)), "---|".repeat(N))
}

/// Converts a help text to Markdown. Code spans are kept. Flags, variables and paths become code spans, and pages of
/// the manual become links. All other markup is escaped.
pub fn markdown(text: &str) -> String {
    let prose = |part: &str| part.split_inclusive([' ', '\n']).map(word).collect::<String>();
    let is_code = [false, true].into_iter().cycle();
    text.split('`')
        .zip(is_code)
        .map(|(part, is_code)| if is_code { format!("`{part}`") } else { prose(part) })
        .collect()
}

/// Converts one word, which may end with punctuation and a space.
fn word(text: &str) -> String {
    let (word, end) = text.split_at(text.trim_end_matches([' ', '\n', '.', ',', ';', ':']).len());
    if let Some(page) = word.strip_prefix("docs/") {
        return format!("[{word}](../{page}){end}");
    }
    if word.starts_with("--") || word.contains(['/', '_', '$']) {
        return format!("`{word}`{end}");
    }
    let escaped = |letter: char| "\\*<>[]~&".contains(letter).then_some('\\').into_iter().chain([letter]);
    text.chars().flat_map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_texts_become_markdown() {
        for (text, expected) in [
            ("Requires --tls-key.", "Requires `--tls-key`."),
            ("$AWS_PROFILE, or ~/.aws/config", "`$AWS_PROFILE`, or `~/.aws/config`"),
            ("`*` and `<a>` stay; * and <a> do not", "`*` and `<a>` stay; \\* and \\<a\\> do not"),
            ("See docs/use/backup.md.", "See [docs/use/backup.md](../use/backup.md)."),
        ] {
            assert_eq!(markdown(text), expected);
        }
    }

    #[test]
    fn cells_cannot_break_their_row() {
        let rows = [["`a|b`", "", "One.\n\nTwo."].map(str::to_owned)];
        assert_eq!(table(["x", "y", "z"], rows), "| x | y | z |\n|---|---|---|\n| `a\\|b` | | One. Two. |\n\n");
    }
}
