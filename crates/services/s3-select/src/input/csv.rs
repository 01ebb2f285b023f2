//! The CSV reader. The delimiters, the quote and the escape may be any characters.

use std::borrow::Cow;

use super::text::Text;
use super::{Row, Scan, Sink};
use crate::error::{Code, Result, excerpt, refuse};
use crate::memory::{RecordMeter, check_record_size};
use crate::query::{CsvInput, Dialect, Header};
use crate::sql::{Name, Projection, Statement, Step};

/// The fields of one CSV record.
#[derive(Default)]
pub(crate) struct Fields {
    /// The concatenated fields of a CSV record. Each is followed by a comma, so that no UTF-8 sequence spans two
    /// fields.
    text: String,
    ends: Vec<usize>,
}

/// The names of the CSV fields, and which of the fields the SQL statement refers to.
pub(crate) struct Columns {
    header: Fields,
    /// For each column of the SQL statement, the position of its field in a CSV record.
    pub(super) positions: Vec<usize>,
}

struct Reader<'a> {
    text: Text<'a>,
    format: &'a CsvInput,
    /// For each byte value, whether it is ordinary text that cannot start a special CSV character.
    is_plain: [bool; 256],
    meter: RecordMeter<'a>,
    /// Whether the records are lines, so that other line ends would join them.
    has_lines: bool,
    /// The name of another unquoted line end in the latest record, or in the comments after it.
    other_line_end: Option<&'static str>,
}

/// The kind of delimiter that ends a CSV field.
#[derive(PartialEq, Eq)]
enum End {
    Field,
    Record,
}

pub(super) fn scan(scan: Scan<'_>, format: &CsvInput, sink: &mut Sink<'_>) -> Result<()> {
    let (mut reader, mut fields) = (Reader::new(scan, format)?, Fields::default());
    if format.header != Header::Absent {
        reader.text.skip_byte_order_mark()?;
        if !reader.find_record()? {
            return reader.refuse_other_line_ends();
        }
        reader.record(&mut fields)?;
    }
    let header = if format.header == Header::Used { std::mem::take(&mut fields) } else { Fields::default() };
    let columns = Columns::bind(scan, header)?;
    reader.text.enter_range(&format.dialect.record_delimiter)?;
    // Editors append a final LF, after which the whole text would be the header or a comment.
    if !reader.find_record()? && reader.text.range_has_start() {
        return reader.refuse_other_line_ends();
    }
    while reader.find_record()? && reader.text.is_in_range() {
        reader.other_line_end = None;
        reader.record(&mut fields)?;
        // A record that has ended with the delimiter may contain other line ends.
        reader.other_line_end = None;
        if sink(Row::Fields(&fields, &columns))?.is_break() {
            break;
        }
    }
    Ok(())
}

impl Fields {
    pub(super) fn get(&self, position: usize) -> Option<&str> {
        let end = *self.ends.get(position)?;
        Some(&self.text[position.checked_sub(1).map_or(0, |before| self.ends[before] + 1)..end])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        (0..).map_while(|position| self.get(position))
    }
}

impl Columns {
    fn bind(scan: Scan<'_>, header: Fields) -> Result<Self> {
        let Statement { columns, projection, .. } = scan.statement;
        let bind = |(index, path): (usize, &Vec<Step>)| {
            scan.session.check_wanted()?;
            match (&path[..], matches!(projection, Projection::All(all) if *all == index)) {
                ([], true) => Ok(0),
                ([Step::Field(name)], false) => position(name, &header),
                _ => Err(Code::InvalidTableAlias.into()),
            }
        };
        Ok(Self { positions: columns.iter().enumerate().map(bind).collect::<Result<_>>()?, header })
    }

    pub(super) fn name(&self, position: usize) -> Cow<'_, str> {
        self.header.get(position).map_or_else(|| format!("_{}", position + 1).into(), Cow::Borrowed)
    }
}

fn position(name: &Name, header: &Fields) -> Result<usize> {
    match (name.find(header.iter())?, name.text.strip_prefix('_').map(str::parse::<usize>)) {
        (Some(position), _) => Ok(position),
        (None, Some(Ok(number))) => Ok(number.checked_sub(1).ok_or(Code::InvalidColumnIndex)?),
        (None, _) => {
            let hint = match &header.iter().take(8).map(excerpt).collect::<Vec<_>>()[..] {
                [] => "Column names require FileHeaderInfo USE, and string literals use single quotes".to_owned(),
                names => format!("With these delimiters, the header begins with {}", names.join(", ")),
            };
            refuse(Code::MissingHeaders, format!("The column {} does not exist. {hint}.", excerpt(&name.text)))
        }
    }
}

impl<'a> Reader<'a> {
    fn new(scan: Scan<'a>, format: &'a CsvInput) -> Result<Self> {
        let Dialect { field_delimiter, record_delimiter, quote, escape } = &format.dialect;
        let mut is_plain = [true; 256];
        for first in
            [field_delimiter, record_delimiter, quote, escape, "\r", "\n"].iter().flat_map(|mark| mark.bytes().next())
        {
            is_plain[usize::from(first)] = false;
        }
        let has_lines = record_delimiter.contains(['\r', '\n']) && !field_delimiter.contains(['\r', '\n']);
        let meter = scan.session.memory.meter();
        Ok(Self { text: Text::new(scan)?, format, is_plain, meter, has_lines, other_line_end: None })
    }

    /// Skips comments and empty lines. Returns whether a record follows.
    fn find_record(&mut self) -> Result<bool> {
        loop {
            if self.text.eat(&self.format.comment)? {
                while !self.eat_record_delimiter()? && self.text.next_byte()?.is_some() {
                    self.text.skip(1);
                }
            } else if !self.eat_record_delimiter()? {
                return Ok(self.text.next_byte()?.is_some());
            }
        }
    }

    fn record(&mut self, fields: &mut Fields) -> Result<()> {
        let (mut bytes, mut end) = (std::mem::take(&mut fields.text).into_bytes(), End::Field);
        bytes.clear();
        fields.ends.clear();
        self.meter.reset();
        while end == End::Field {
            let start = bytes.len();
            end = self.field(&mut bytes)?;
            self.meter.add(bytes.len() - start)?;
            fields.ends.push(bytes.len());
            bytes.push(b',');
        }
        let invalid = |_| self.text.error(Code::InvalidTextEncoding, "the record that ends here is not UTF-8");
        fields.text = String::from_utf8(bytes).map_err(invalid)?;
        Ok(())
    }

    /// Reads one CSV field. A quote is special only at the start of a field.
    fn field(&mut self, bytes: &mut Vec<u8>) -> Result<End> {
        if self.text.eat(&self.format.dialect.quote)? {
            self.quoted(bytes)?;
        }
        while !self.eat_record_delimiter()? {
            if self.text.eat(&self.format.dialect.field_delimiter)? {
                return Ok(End::Field);
            }
            if !self.copy_run(bytes)? {
                break;
            }
        }
        Ok(End::Record)
    }

    fn quoted(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        let Dialect { record_delimiter, quote, escape, .. } = &self.format.dialect;
        loop {
            check_record_size(bytes.len())?;
            if self.text.eat(quote)? {
                if !self.text.eat(quote)? {
                    return Ok(());
                }
                bytes.extend(quote.as_bytes());
            } else if self.text.eat(escape)? {
                // Before anything but a quote or itself, the escape is an ordinary character.
                let escapes_quote = !self.text.eat(escape)? && self.text.eat(quote)?;
                bytes.extend(if escapes_quote { quote } else { escape }.as_bytes());
            } else if !self.format.allows_quoted_record_delimiter && self.text.eat(record_delimiter)? {
                let what = "a record delimiter inside quotes requires AllowQuotedRecordDelimiter";
                return Err(self.text.error(Code::CsvParsingError, what));
            } else if !self.copy_run(bytes)? {
                return Err(self.text.error(Code::CsvParsingError, "a quote is never closed"));
            }
        }
    }

    fn copy_run(&mut self, bytes: &mut Vec<u8>) -> Result<bool> {
        check_record_size(bytes.len())?;
        self.text.copy_run(bytes, |byte| self.is_plain[usize::from(byte)])
    }

    /// Consumes a record delimiter if one follows. If the delimiter is LF, CR LF is also accepted.
    fn eat_record_delimiter(&mut self) -> Result<bool> {
        let delimiter = &self.format.dialect.record_delimiter;
        let is_eaten = self.text.eat(delimiter)? || (delimiter == "\n" && self.text.eat("\r\n")?);
        if !is_eaten && self.has_lines {
            self.check_line_ends()?;
        }
        Ok(is_eaten)
    }

    /// Notes a line end that is no record delimiter. Fails if the text then ends without a record delimiter, and at
    /// once for a CR within a line that ends with LF.
    fn check_line_ends(&mut self) -> Result<()> {
        match self.text.next_byte()? {
            // Two conversions of LF to CR LF double the CR, which joins no lines.
            Some(b'\r') if self.text.peek(3)?.starts_with(b"\r\r\n") => {}
            Some(b'\r') => {
                self.other_line_end = Some("CR");
                if self.format.dialect.record_delimiter == "\n" {
                    self.refuse_other_line_ends()?;
                }
            }
            Some(b'\n') => self.other_line_end = Some("LF"),
            Some(_) => {}
            None => self.refuse_other_line_ends()?,
        }
        Ok(())
    }

    fn refuse_other_line_ends(&self) -> Result<()> {
        let Some(name) = self.other_line_end else { return Ok(()) };
        let what =
            format!("a line ends with {name}: set RecordDelimiter to {name}, or quote the field that contains it");
        Err(self.text.error(Code::CsvParsingError, &what))
    }
}
