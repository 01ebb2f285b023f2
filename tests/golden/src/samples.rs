//! The samples of one kind.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{ADVICE, is_recorded_now};

/// The encoded samples of one kind, grouped by the feature level that introduced them.
pub struct Samples {
    kind: &'static str,
    levels: BTreeMap<u16, Vec<(String, Vec<u8>)>>,
}

impl Samples {
    /// Creates an empty set of samples.
    pub fn new(kind: &'static str) -> Self {
        Self { kind, levels: BTreeMap::new() }
    }

    /// Adds a sample that was introduced at feature level `level`.
    ///
    /// # Panics
    ///
    /// Panics if that level already has a sample with this name.
    pub fn add(&mut self, level: u16, name: &str, bytes: impl Into<Vec<u8>>) {
        let samples = self.levels.entry(level).or_default();
        assert!(samples.iter().all(|(other, _)| other != name), "two samples are named {name}");
        samples.push((name.to_owned(), bytes.into()));
    }

    /// Adds the postcard encoding of a value, and checks that it round-trips.
    ///
    /// # Panics
    ///
    /// Panics if the value does not round-trip.
    pub fn add_postcard<T: Serialize + DeserializeOwned>(&mut self, level: u16, name: &str, value: &T) {
        let bytes = postcard::to_vec(value).expect("it can be written");
        let read: T = postcard::from_bytes(&bytes).unwrap_or_else(|error| panic!("{name} cannot be read: {error}"));
        assert_eq!(postcard::to_vec(&read).expect("it can be written"), bytes, "{name} is read as something else");
        self.add(level, name, bytes);
    }

    /// Compares all samples with the golden files. In record mode, writes the unpublished files first.
    ///
    /// # Panics
    ///
    /// Panics with [`ADVICE`] if they differ.
    pub fn check(self) {
        for (path, written) in self.files() {
            let golden = golden(&path, &written);
            let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
            let (golden, written) = (lines(&golden), lines(&written));
            let lost = golden.iter().find(|line| !written.contains(line));
            let new = written.iter().find(|line| !golden.contains(line));
            let same = golden == written;
            assert!(same, "{path} says\n  {}\nand this code writes\n  {}{ADVICE}", or_nothing(lost), or_nothing(new));
        }
    }

    /// Returns the stored samples without comparing them. In record mode, writes the unpublished files first.
    ///
    /// This is for partly random formats, which cannot be reproduced but must stay readable.
    ///
    /// # Panics
    ///
    /// Panics with [`ADVICE`] if a sample is missing.
    pub fn keep(self) -> BTreeMap<String, Vec<u8>> {
        let files = self.files().into_iter().map(|(path, written)| golden(&path, &written));
        let kept: BTreeMap<_, _> = files.flat_map(|file| file.lines().map(parse).collect::<Vec<_>>()).collect();
        for (name, _) in self.levels.values().flatten() {
            assert!(kept.contains_key(name), "{} has no sample {name}. {ADVICE}", self.kind);
        }
        kept
    }

    /// Returns the path and the expected content of each golden file.
    fn files(&self) -> Vec<(String, String)> {
        let line = |(name, bytes): &(String, Vec<u8>)| format!("{name} {}\n", shown(bytes));
        let file = |(level, samples): (&u16, &Vec<_>)| {
            (format!("samples/level-{level}/{}.txt", self.kind), samples.iter().map(line).collect())
        };
        self.levels.iter().map(file).collect()
    }
}

/// Returns the content of a golden file. In record mode, writes an unpublished file first.
fn golden(path: &str, written: &str) -> String {
    if is_recorded_now(path) {
        crate::write(path, written.as_bytes());
    }
    String::from_utf8(crate::read(path)).expect("samples are text")
}

/// The name and the bytes of a line.
fn parse(line: &str) -> (String, Vec<u8>) {
    let (name, shown) = line.split_once(' ').expect("a name and bytes");
    let (digits, text) = shown.strip_suffix('\'').and_then(|shown| shown.split_once('\'')).unwrap_or((shown, ""));
    let mut bytes = hex::decode(digits).expect("digits");
    bytes.extend_from_slice(text.as_bytes());
    (name.to_owned(), bytes)
}

fn or_nothing(line: Option<&String>) -> &str {
    line.map_or("nothing else", String::as_str)
}

/// Formats bytes as quoted text if they are printable after an optional version byte, and otherwise in hexadecimal.
fn shown(bytes: &[u8]) -> String {
    let start = bytes.iter().take_while(|byte| byte.is_ascii_control()).count().min(1);
    let (version, text) = bytes.split_at(start);
    let is_text = !text.is_empty() && text.iter().all(|byte| (b' '..=b'~').contains(byte));
    let text = str::from_utf8(text).ok().filter(|_| is_text);
    text.map_or_else(|| hex::encode(bytes), |text| format!("{}'{text}'", hex::encode(version)))
}

/// One sample or more of each variant of an enum, by name.
///
/// ```
/// enum Answer { Yes, No { why: u8 } }
/// let answers = golden::variants!(Answer { Yes: [Answer::Yes], No: [Answer::No { why: 1 }, Answer::No { why: 2 }] });
/// let names: Vec<_> = answers.iter().map(|(name, _)| name.as_str()).collect();
/// assert_eq!(names, ["Answer::Yes", "Answer::No", "Answer::No.2"]);
/// ```
///
/// It does not compile while a variant has none:
///
/// ```compile_fail,E0004
/// enum Answer { Yes, No { why: u8 } }
/// golden::variants!(Answer { Yes: [Answer::Yes] });
/// ```
#[macro_export]
macro_rules! variants {
    ($kind:ident { $($variant:ident: [$($value:expr),+ $(,)?]),+ $(,)? }) => {{
        let name = |value: &$kind| match value {
            $($kind::$variant { .. } => stringify!($variant)),+
        };
        let mut samples: Vec<(String, $kind)> = Vec::new();
        $(
            let values: Vec<$kind> = vec![$($value),+];
            for (number, value) in values.into_iter().enumerate() {
                assert_eq!(name(&value), stringify!($variant), "a sample is listed as another variant");
                let number = if number == 0 { String::new() } else { format!(".{}", number + 1) };
                samples.push((format!("{}::{}{number}", stringify!($kind), stringify!($variant)), value));
            }
        )+
        samples
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "append a variant")]
    fn changed_bytes_fail_with_advice() {
        let mut samples = Samples::new("effects");
        samples.add(1, "effects", [0; 32]);
        samples.check();
    }

    #[test]
    fn lines_are_read_as_written() {
        for bytes in [&b""[..], b"text", b"\x01{}", b"\x01\x02text", b"ab\xff", b"'", b"\x01it's 'so'"] {
            assert_eq!(parse(&format!("name {}", shown(bytes))), ("name".to_owned(), bytes.to_vec()));
        }
    }
}
