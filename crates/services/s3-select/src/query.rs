//! [`Query`]: the body of a SelectObjectContent request.

use std::ops::Range;

use s3_wire::xml::Element;

use crate::error::{Code, Error, Result, excerpt, refuse};

/// The maximum size of an SQL statement, as on AWS.
const EXPRESSION_SIZE_MAX: usize = 256 << 10;

/// A parsed SelectObjectContent request.
#[derive(Clone, Debug)]
pub struct Query {
    pub(crate) expression: String,
    pub(crate) input: InputFormat,
    pub(crate) compression: Option<Compression>,
    pub(crate) output: OutputFormat,
    pub(crate) reports_progress: bool,
    pub(crate) scan_range: ScanRange,
}

#[derive(Clone, Debug)]
pub(crate) enum InputFormat {
    Csv(CsvInput),
    JsonLines,
    JsonDocument,
    Parquet,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Compression {
    Gzip,
    Bzip2,
}

#[derive(Clone, Debug)]
pub(crate) struct CsvInput {
    pub(crate) dialect: Dialect,
    pub(crate) header: Header,
    /// The comment character. If it is empty, no line is a comment.
    pub(crate) comment: String,
    pub(crate) allows_quoted_record_delimiter: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Header {
    Absent,
    Ignored,
    Used,
}

/// The special characters of a CSV file.
#[derive(Clone, Debug)]
pub(crate) struct Dialect {
    pub(crate) field_delimiter: String,
    pub(crate) record_delimiter: String,
    /// The quote character. If it is empty, nothing is quoted.
    pub(crate) quote: String,
    pub(crate) escape: String,
}

#[derive(Clone, Debug)]
pub(crate) enum OutputFormat {
    Csv { dialect: Dialect, always_quotes: bool },
    Json { record_delimiter: String },
}

/// The scan range as given in the request. `end` is inclusive. Without `start`, `end` is the number of bytes to
/// scan at the end of the object.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScanRange {
    pub(crate) start: Option<u64>,
    pub(crate) end: Option<u64>,
}

impl Query {
    /// The maximum size of a request. It allows for a statement with many escaped characters.
    pub const SIZE_MAX: usize = 4 * EXPRESSION_SIZE_MAX;

    /// Parses the body of a request. The statement is parsed later, when the query runs.
    ///
    /// # Errors
    ///
    /// Fails if the document is invalid.
    pub fn parse(body: &[u8]) -> Result<Self> {
        let body = keep_carriage_returns(&s3_wire::read_text(body).ok_or(Code::MalformedXml)?);
        let parse = |root| Element::parse(body.as_bytes(), root);
        let root = parse("SelectObjectContentRequest").or_else(|_| parse("SelectRequest"))?;
        let expression = required(&root, "Expression")?.text().to_owned();
        if EXPRESSION_SIZE_MAX < expression.len() {
            return Err(Code::ExpressionTooLong.into());
        }
        if !required(&root, "ExpressionType")?.text().trim().eq_ignore_ascii_case("SQL") {
            return Err(Code::InvalidExpressionType.into());
        }
        let input = required(&root, "InputSerialization")?;
        let compressions = [("NONE", None), ("GZIP", Some(Compression::Gzip)), ("BZIP2", Some(Compression::Bzip2))];
        let query = Self {
            expression,
            input: read_input(input)?,
            compression: choice(input, "CompressionType", &compressions, Code::InvalidCompressionFormat)?,
            output: read_output(required(&root, "OutputSerialization")?)?,
            reports_progress: root.child("RequestProgress")?.map_or(Ok(false), |progress| flag(progress, "Enabled"))?,
            scan_range: root.child("ScanRange")?.map(ScanRange::read).transpose()?.unwrap_or_default(),
        };
        query.check().map(|()| query)
    }

    fn check(&self) -> Result<()> {
        let can_split = match (&self.input, self.compression) {
            (InputFormat::Parquet, Some(_)) => {
                return refuse(Code::InvalidRequestParameter, "CompressionType must be NONE for Parquet.");
            }
            (InputFormat::JsonDocument, _) | (_, Some(_)) => false,
            (InputFormat::Csv(csv), None) => !csv.allows_quoted_record_delimiter,
            (InputFormat::JsonLines | InputFormat::Parquet, None) => true,
        };
        let is_whole = self.scan_range.start.or(self.scan_range.end).is_none();
        if can_split || is_whole { Ok(()) } else { Err(Code::UnsupportedScanRangeInput.into()) }
    }
}

impl ScanRange {
    fn read(range: &Element) -> Result<Self> {
        let invalid = || Error::with_message(Code::InvalidRequestParameter, "ScanRange requires 0 <= Start <= End.");
        let bound = |name| range.child_text(name)?.map(|text| text.trim().parse().map_err(|_| invalid())).transpose();
        match (bound("Start")?, bound("End")?) {
            (None, None) => Err(invalid()),
            (Some(start), Some(end)) if end < start => Err(invalid()),
            (start, end) => Ok(Self { start, end }),
        }
    }

    /// Returns the byte range in which the selected records of an object of `size` bytes start.
    pub(crate) fn resolve(self, size: u64) -> Range<u64> {
        match (self.start, self.end) {
            (None, Some(count)) => size.saturating_sub(count)..size,
            (start, end) => start.unwrap_or(0).min(size)..end.unwrap_or(u64::MAX).saturating_add(1),
        }
    }
}

/// Escapes carriage returns in delimiters. Some SDKs send CR LF unescaped, which XML would normalize to LF.
fn keep_carriage_returns(document: &str) -> String {
    let keep = |piece: &str| {
        let is_delimiter = piece.ends_with("</RecordDelimiter>") || piece.ends_with("</FieldDelimiter>");
        if is_delimiter { piece.replace('\r', "&#13;") } else { piece.to_owned() }
    };
    document.split_inclusive('>').map(keep).collect()
}

fn read_input(input: &Element) -> Result<InputFormat> {
    match (input.child("CSV")?, input.child("JSON")?, input.child("Parquet")?) {
        (Some(csv), None, None) => {
            let headers = [("NONE", Header::Absent), ("IGNORE", Header::Ignored), ("USE", Header::Used)];
            Ok(InputFormat::Csv(CsvInput {
                dialect: read_dialect(csv)?,
                header: choice(csv, "FileHeaderInfo", &headers, Code::InvalidFileHeaderInfo)?,
                comment: characters(csv, "Comments", 1)?.unwrap_or("#").to_owned(),
                allows_quoted_record_delimiter: flag(csv, "AllowQuotedRecordDelimiter")?,
            }))
        }
        (None, Some(json), None) => {
            let types = [("DOCUMENT", InputFormat::JsonDocument), ("LINES", InputFormat::JsonLines)];
            choice(json, "Type", &types, Code::InvalidJsonType)
        }
        (None, None, Some(_)) => Ok(InputFormat::Parquet),
        (None, None, None) => {
            refuse(Code::MissingRequiredParameter, "InputSerialization requires CSV, JSON or Parquet.")
        }
        _ => Err(Code::ObjectSerializationConflict.into()),
    }
}

fn read_output(output: &Element) -> Result<OutputFormat> {
    match (output.child("CSV")?, output.child("JSON")?) {
        (Some(csv), None) => {
            let quoting = [("ASNEEDED", false), ("ALWAYS", true)];
            let always_quotes = choice(csv, "QuoteFields", &quoting, Code::InvalidQuoteFields)?;
            Ok(OutputFormat::Csv { dialect: read_dialect(csv)?, always_quotes })
        }
        (None, Some(json)) => Ok(OutputFormat::Json { record_delimiter: delimiter(json, "RecordDelimiter", "\n")? }),
        (None, None) => refuse(Code::MissingRequiredParameter, "OutputSerialization requires CSV or JSON."),
        _ => Err(Code::ObjectSerializationConflict.into()),
    }
}

fn read_dialect(csv: &Element) -> Result<Dialect> {
    let quote = characters(csv, "QuoteCharacter", 1)?.unwrap_or("\"");
    let escape = characters(csv, "QuoteEscapeCharacter", 1)?.filter(|escape| !escape.is_empty()).unwrap_or(quote);
    Ok(Dialect {
        field_delimiter: delimiter(csv, "FieldDelimiter", ",")?,
        record_delimiter: delimiter(csv, "RecordDelimiter", "\n")?,
        quote: quote.to_owned(),
        escape: escape.to_owned(),
    })
}

fn delimiter(parent: &Element, name: &'static str, default: &str) -> Result<String> {
    Ok(characters(parent, name, 2)?.filter(|text| !text.is_empty()).unwrap_or(default).to_owned())
}

fn characters<'a>(parent: &'a Element, name: &'static str, count_max: usize) -> Result<Option<&'a str>> {
    match parent.child_text(name)? {
        Some(text) if count_max < text.chars().count() => {
            refuse(Code::InvalidRequestParameter, format!("{name} is too long: {}.", excerpt(text)))
        }
        text => Ok(text),
    }
}

fn required<'a>(parent: &'a Element, name: &'static str) -> Result<&'a Element> {
    parent.child(name)?.map_or_else(|| refuse(Code::MissingRequiredParameter, format!("{name} is required.")), Ok)
}

fn flag(parent: &Element, name: &str) -> Result<bool> {
    choice(parent, name, &[("FALSE", false), ("TRUE", true)], Code::MalformedXml)
}

/// Parses a child element that contains one of `choices`. The first choice is the default.
fn choice<T: Clone>(parent: &Element, name: &str, choices: &[(&str, T)], unknown: Code) -> Result<T> {
    let text = parent.child_text(name)?.unwrap_or_default().trim();
    let found = choices.iter().find(|(word, _)| text.is_empty() || word.eq_ignore_ascii_case(text));
    Ok(found.ok_or(unknown)?.1.clone())
}
