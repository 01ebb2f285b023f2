//! [`Statement`]: `SELECT … FROM … [WHERE …] [LIMIT …]`.

use super::aggregate::Aggregate;
use super::expression::{Expression, Parser, Place};
use super::path::{Name, Step};
use super::tokens::Tokens;
use crate::error::{Code, Result, refuse};
use crate::query::InputFormat;
use crate::value::Value;

const TABLE: &str = "S3Object";

pub(crate) struct Statement {
    pub(crate) projection: Projection,
    /// The `FROM` path, which leads from each top-level JSON value to its rows.
    pub(crate) source: Vec<Step>,
    pub(crate) filter: Expression,
    pub(crate) limit: u64,
    /// The paths that the statement reads from a row. An empty path is the row itself.
    pub(crate) columns: Vec<Vec<Step>>,
    pub(crate) aggregates: Vec<(Aggregate, Expression)>,
}

pub(crate) enum Projection {
    /// Selects all fields of one of [`Statement::columns`].
    All(usize),
    Items(Vec<(String, Expression)>),
}

impl Statement {
    pub(crate) fn parse(text: &str, format: &InputFormat) -> Result<Self> {
        let mut parser = Parser::new(text);
        parser.tokens.expect("SELECT")?;
        let projection = projection(&mut parser)?;
        let (source, alias) = (source(&mut parser.tokens, format)?, parser.tokens.alias()?);
        parser.place = Place::Row;
        let filter =
            if parser.tokens.eat("WHERE") { parser.expression()? } else { Expression::Literal(Value::Bool(true)) };
        let Parser { mut tokens, mut columns, aggregates, .. } = parser;
        let limit = if tokens.eat("LIMIT") { tokens.count()? } else { u64::MAX };
        tokens.eat(";");
        tokens.check_supported()?;
        if !tokens.next.is_empty() {
            return tokens.lacks(Code::ParseUnexpectedToken, "the end of the statement");
        }
        let row_names = row_names(&source, alias.as_ref());
        for path in &mut columns {
            // In CSV a single name is always a column, even if it equals the alias of the row.
            let is_column = matches!(format, InputFormat::Csv(_)) && path.len() == 1;
            if !is_column && matches!(&path[0], Step::Field(name) if row_names.iter().any(|row| name.matches(row))) {
                path.remove(0);
            }
            path.pop_if(|step| matches!(step, Step::AllFields));
        }
        Ok(Self { projection, source, filter, limit, columns, aggregates })
    }
}

fn projection(parser: &mut Parser<'_>) -> Result<Projection> {
    let mut ahead = parser.tokens;
    let path = if ahead.eat("*") { vec![Step::AllFields] } else { ahead.path()? };
    if let [inner @ .., Step::AllFields] = &path[..] {
        if ahead.next == "," {
            return Err(Code::ParseAsteriskIsNotAloneInSelectList.into());
        }
        check_plain(inner)?;
        parser.tokens = ahead;
        return Ok(Projection::All(parser.add_column(path)));
    }
    let mut items = Vec::new();
    while items.is_empty() || parser.tokens.eat(",") {
        let item = parser.expression()?;
        let last_step = if let Expression::Column(index) = item { parser.columns[index].last() } else { None };
        let name = match (&parser.tokens.alias()?, last_step) {
            (Some(name), _) | (None, Some(Step::Field(name))) => name.text.clone(),
            _ => format!("_{}", items.len() + 1),
        };
        items.push((name, item));
    }
    if parser.projects_columns && !parser.aggregates.is_empty() {
        return refuse(
            Code::UnsupportedSqlStructure,
            "If the SELECT list has an aggregate, every column in it must be inside an aggregate.",
        );
    }
    Ok(Projection::Items(items))
}

/// Rejects a path that contains wildcards.
pub(super) fn check_plain(path: &[Step]) -> Result<()> {
    if path.iter().any(|step| matches!(step, Step::AllItems | Step::AllFields)) {
        return refuse(Code::ParseInvalidPathComponent, "A wildcard is allowed only in FROM, or alone after SELECT.");
    }
    Ok(())
}

fn source(tokens: &mut Tokens<'_>, format: &InputFormat) -> Result<Vec<Step>> {
    if !tokens.eat("FROM") {
        return tokens.lacks(Code::ParseSelectMissingFrom, "FROM");
    }
    if !tokens.is_any(&[TABLE]) {
        return tokens.lacks(Code::UnsupportedSyntax, TABLE);
    }
    match (&tokens.path()?[1..], format) {
        ([] | [Step::AllItems], _) => Ok(Vec::new()),
        ([Step::AllItems, path @ ..], InputFormat::JsonDocument | InputFormat::JsonLines) => Ok(path.to_vec()),
        _ => refuse(
            Code::ParseInvalidPathComponent,
            "A path in FROM requires JSON input and must start with S3Object[*].",
        ),
    }
}

/// Returns the names by which an SQL statement can refer to its input row.
fn row_names<'a>(source: &'a [Step], alias: Option<&'a Name>) -> Vec<&'a str> {
    match (alias, source.last()) {
        (Some(alias), _) => vec![&alias.text],
        (None, Some(Step::Field(last))) => vec![&last.text, "_1"],
        (None, _) => vec![TABLE, "_1"],
    }
}
