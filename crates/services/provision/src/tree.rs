//! Parses TOML, JSON and YAML into one syntax tree with line numbers.

use std::collections::BTreeSet;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Span};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::faults::Faults;
use crate::plan::Format;

/// A value in a provisioning file, and its line number.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) line: usize,
    pub(crate) value: Value,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// An empty value or `null`.
    Empty,
    /// A number or a boolean, as it is written.
    Bare(String),
    Text(String),
    List(Vec<Node>),
    /// A table with unique keys.
    Map(Vec<(String, Node)>),
}

impl Node {
    /// Parses a file, and rejects duplicate keys.
    pub(crate) fn read(text: &str, format: Format) -> Result<Self, Faults> {
        let tree = match format {
            Format::Json => read_json(text)?,
            Format::Toml => read_toml(text)?,
            Format::Yaml => read_yaml(text)?,
        };
        let mut faults = Faults::default();
        tree.find_repeated_keys(&mut faults);
        faults.or(tree)
    }

    fn find_repeated_keys(&self, faults: &mut Faults) {
        match &self.value {
            Value::Map(members) => {
                let mut seen = BTreeSet::new();
                for (key, member) in members {
                    if !seen.insert(key) {
                        faults.add(member.line, format!("`{key}` appears twice"));
                    }
                    member.find_repeated_keys(faults);
                }
            }
            Value::List(items) => items.iter().for_each(|item| item.find_repeated_keys(faults)),
            _ => {}
        }
    }

    /// Serializes the tree as JSON, and preserves the order of the fields.
    pub(crate) fn to_json(&self) -> String {
        let quoted = |text: &String| serde_json::Value::from(text.as_str()).to_string();
        match &self.value {
            Value::Empty => "null".to_owned(),
            Value::Bare(text) => text.clone(),
            Value::Text(text) => quoted(text),
            Value::List(items) => format!("[{}]", items.iter().map(Self::to_json).collect::<Vec<_>>().join(",")),
            Value::Map(members) => {
                let members = members.iter().map(|(key, member)| format!("{}:{}", quoted(key), member.to_json()));
                format!("{{{}}}", members.collect::<Vec<_>>().join(","))
            }
        }
    }
}

/// Converts byte offsets to line numbers. It is incremental when the offsets increase.
struct Lines<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Self {
        Self { text, at: 0, line: 1 }
    }

    fn of(&mut self, place: usize) -> usize {
        if place < self.at {
            (self.at, self.line) = (0, 1);
        }
        self.line += self.text[self.at..place].matches('\n').count();
        self.at = place;
        self.line
    }
}

fn read_toml(text: &str) -> Result<Node, Faults> {
    let parsed = DeTable::parse(text).map_err(|error| {
        let place = error.span().map_or(0, |span| span.start.min(text.len()));
        Faults::one(Lines::new(text).of(place), error.message().to_owned())
    })?;
    let mut lines = Lines::new(text);
    Ok(Node { line: 1, value: toml_table(parsed.get_ref(), text, &mut lines) })
}

fn toml_table(table: &DeTable<'_>, text: &str, lines: &mut Lines<'_>) -> Value {
    let mut members: Vec<_> = table.iter().collect();
    members.sort_by_key(|(key, _)| key.span().start);
    let members = members.into_iter().map(|(key, value)| {
        let line = lines.of(key.span().start);
        (key.get_ref().to_string(), Node { line, ..toml_value(value, text, lines) })
    });
    Value::Map(members.collect())
}

fn toml_value(value: &Spanned<DeValue<'_>>, text: &str, lines: &mut Lines<'_>) -> Node {
    let line = lines.of(value.span().start);
    let value = match value.get_ref() {
        DeValue::String(value) => Value::Text(value.to_string()),
        DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_) => {
            Value::Bare(text[value.span()].replace('_', "").trim_start_matches('+').to_owned())
        }
        DeValue::Datetime(value) => Value::Text(value.to_string()),
        DeValue::Array(items) => Value::List(items.iter().map(|item| toml_value(item, text, lines)).collect()),
        DeValue::Table(table) => toml_table(table, text, lines),
    };
    Node { line, value }
}

fn read_json(text: &str) -> Result<Node, Faults> {
    // Unlike `IgnoredAny`, `Value` limits the nesting and rejects unpaired surrogates.
    if let Err(error) = serde_json::from_str::<serde_json::Value>(text) {
        let place = format!(" at line {} column {}", error.line(), error.column());
        return Err(Faults::one(error.line(), error.to_string().trim_end_matches(&place).to_owned()));
    }
    Ok(Json { text, at: 0, lines: Lines::new(text) }.value())
}

/// A parser for text that has been validated as JSON with limited nesting.
struct Json<'a> {
    text: &'a str,
    at: usize,
    lines: Lines<'a>,
}

impl Json<'_> {
    /// Skips white space, commas and colons, and returns the next byte.
    fn next(&mut self) -> u8 {
        let skipped = |letter: char| letter.is_ascii_whitespace() || letter == ',' || letter == ':';
        self.at += self.text[self.at..].find(|letter| !skipped(letter)).unwrap_or_default();
        self.text.as_bytes()[self.at]
    }

    fn value(&mut self) -> Node {
        let first = self.next();
        let line = self.lines.of(self.at);
        let value = match first {
            b'"' => Value::Text(self.string()),
            b'[' => Value::List(self.until(b']', Self::value)),
            b'{' => Value::Map(self.until(b'}', |json| (json.string(), json.value()))),
            _ => {
                let rest = &self.text[self.at..];
                let ends = |letter: char| letter.is_ascii_whitespace() || ",]}".contains(letter);
                let bare = &rest[..rest.find(ends).unwrap_or(rest.len())];
                self.at += bare.len();
                if bare == "null" { Value::Empty } else { Value::Bare(bare.to_owned()) }
            }
        };
        Node { line, value }
    }

    fn until<T>(&mut self, end: u8, mut each: impl FnMut(&mut Self) -> T) -> Vec<T> {
        let mut found = Vec::new();
        self.at += 1;
        while self.next() != end {
            found.push(each(self));
        }
        self.at += 1;
        found
    }

    fn string(&mut self) -> String {
        let rest = &self.text[self.at..];
        let mut is_escaped = false;
        let end = rest.bytes().skip(1).position(|byte| {
            let ends = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            ends
        });
        let quoted = &rest[..end.map_or(rest.len(), |end| end + 2)];
        self.at += quoted.len();
        serde_json::from_str(quoted).expect("the text was validated as JSON")
    }
}

fn read_yaml(text: &str) -> Result<Node, Faults> {
    let failed = |error: ScanError| Faults::one(error.marker().line(), error.info().to_owned());
    let mut events = Vec::new();
    for event in Parser::new_from_str(text) {
        events.push(event.map_err(failed)?);
    }
    let documents = events.iter().filter(|(event, _)| matches!(event, Event::DocumentStart(_))).count();
    if 1 < documents {
        return Err(Faults::one(1, "the file has several documents (`---`): only one is allowed"));
    }
    let is_content = |event: &Event<'_>| {
        !matches!(event, Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd)
    };
    yaml_value(&mut events.into_iter().filter(|(event, _)| is_content(event)), 0)
}

/// The maximum nesting depth of a YAML file, which is the same as for JSON.
const DEPTH_MAX: usize = 128;

fn yaml_value<'a>(events: &mut impl Iterator<Item = (Event<'a>, Span)>, depth: usize) -> Result<Node, Faults> {
    let Some((event, span)) = events.next() else { return Ok(Node { line: 1, value: Value::Empty }) };
    yaml_node(event, span, events, depth)
}

fn yaml_node<'a>(
    event: Event<'a>,
    span: Span,
    events: &mut impl Iterator<Item = (Event<'a>, Span)>,
    depth: usize,
) -> Result<Node, Faults> {
    let line = span.start.line();
    if depth == DEPTH_MAX {
        return Err(Faults::one(line, "the value is nested too deeply"));
    }
    let value = match event {
        Event::Scalar(text, ScalarStyle::Plain, _, _) => plain(&text),
        Event::Scalar(text, ..) => Value::Text(text.into_owned()),
        Event::SequenceStart(..) => {
            let mut items = Vec::new();
            while let Some((event, span)) = events.next().filter(|(event, _)| *event != Event::SequenceEnd) {
                items.push(yaml_node(event, span, events, depth + 1)?);
            }
            Value::List(items)
        }
        Event::MappingStart(..) => {
            let mut members = Vec::new();
            while let Some((event, span)) = events.next().filter(|(event, _)| *event != Event::MappingEnd) {
                let line = span.start.line();
                let Event::Scalar(key, ..) = event else { return Err(Faults::one(line, "a key must be a string")) };
                members.push((key.into_owned(), Node { line, ..yaml_value(events, depth + 1)? }));
            }
            Value::Map(members)
        }
        Event::Alias(_) => {
            return Err(Faults::one(line, "aliases (`*name`) are not supported: repeat the value instead"));
        }
        _ => Value::Empty,
    };
    Ok(Node { line, value })
}

/// Interprets an unquoted YAML scalar as null, a boolean or a number if possible, and otherwise as text.
fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Empty,
        "true" | "True" | "TRUE" => Value::Bare("true".to_owned()),
        "false" | "False" | "FALSE" => Value::Bare("false".to_owned()),
        _ if serde_json::from_str::<serde_json::Number>(text).is_ok() => Value::Bare(text.to_owned()),
        _ => Value::Text(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(node: &Node, name: &str, found: &mut Vec<String>) {
        match &node.value {
            Value::Map(members) => members.iter().for_each(|(key, member)| lines(member, key, found)),
            Value::List(items) => items.iter().for_each(|item| lines(item, name, found)),
            Value::Empty => found.push(format!("{}:{name}", node.line)),
            Value::Bare(text) => found.push(format!("{}:{name}={text}", node.line)),
            Value::Text(text) => found.push(format!("{}:{name}='{text}'", node.line)),
        }
    }

    #[test]
    fn every_format_gives_the_same_tree_with_its_lines() {
        let json = "{\n \"a\": [1, true,\n \"x\\\"]\\u00e9\"],\n\t\"b\": {\"c\": null, \"d\": [], \"e\": \"2\"}\n}";
        let yaml = "a:\n- 1\n- true\n- \"x\\\"]é\"\nb: {c: , d: [], e: '2'}\n";
        let toml = "a = [1, true,\n'x\"]é']\n[b]\nd = []\ne = '2'\n";
        for (text, format, expected) in [
            (json, Format::Json, "2:a=1 2:a=true 3:a='x\"]é' 4:c 4:e='2'"),
            (yaml, Format::Yaml, "2:a=1 3:a=true 4:a='x\"]é' 5:c 5:e='2'"),
            (toml, Format::Toml, "1:a=1 1:a=true 2:a='x\"]é' 5:e='2'"),
        ] {
            for text in [text.to_owned(), text.replace('\n', "\r\n")] {
                let mut found = Vec::new();
                lines(&Node::read(&text, format).unwrap(), "", &mut found);
                assert_eq!(found.join(" "), expected, "{text}");
            }
        }
    }

    #[test]
    fn faults_name_their_line() {
        for (text, format, expected) in [
            ("{\n\"a\": 1,\n}", Format::Json, "line 3: "),
            ("{\"a\": 1,\n\"a\": 2}", Format::Json, "line 2: `a` appears twice"),
            ("a: 1\nb: [", Format::Yaml, "line "),
            ("a: 1\na: 2", Format::Yaml, "line 2: "),
            ("a: &x 1\nb: *x", Format::Yaml, "line 2: aliases"),
            ("a: 1\n---\nb: 1", Format::Yaml, "line 1: the file has several documents"),
            ("a = 1\nb = ", Format::Toml, "line 2: "),
            ("a = 1\na = 2", Format::Toml, "line 2: "),
        ] {
            let said = Node::read(text, format).unwrap_err().to_string();
            assert!(said.starts_with(expected), "{text}: {said}");
        }
        assert!(Node::read(&"[".repeat(100_000), Format::Yaml).is_err());
        assert!(Node::read(&("[".repeat(100_000) + &"]".repeat(100_000)), Format::Json).is_err());
        assert!(Node::read(r#"{"a": "\ud800"}"#, Format::Json).is_err());
    }

    #[test]
    fn policies_stay_what_they_are() {
        let yaml = "Version: 2012-10-17\nStatement:\n- Effect: Allow\n  Action: [s3:GetObject]\n  N: 1\n";
        let json = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"N":1}]}"#;
        assert_eq!(Node::read(yaml, Format::Yaml).unwrap().to_json(), json);
        assert_eq!(Node::read(json, Format::Json).unwrap().to_json(), json);
    }
}
