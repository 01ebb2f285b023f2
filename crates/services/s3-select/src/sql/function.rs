//! [`Function`]: the strict operators and functions, which return `NULL` if any argument is `NULL` or `MISSING`.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::like::like;
use crate::error::{Code, Error, Result, refuse};
use crate::memory::check_record_size;
use crate::value::{Arithmetic, DatePart, Type, Value};

#[derive(Clone, Copy)]
pub(crate) enum Function {
    Not,
    Equal,
    Unequal,
    Order(fn(Ordering) -> bool),
    /// The SQL operator `IN`, with a list value from the row as its right operand.
    InList,
    Like,
    Arithmetic(Arithmetic),
    Cast(Type),
    Concatenate,
    Length,
    Lower,
    Upper,
    Substring,
    Trim(Ends),
    DateAdd(DatePart),
    DateDiff(DatePart),
    Extract(DatePart),
    Format,
}

#[derive(Clone, Copy)]
pub(crate) enum Ends {
    Leading,
    Trailing,
    Both,
}

impl Function {
    /// Applies the SQL function. Omitted arguments are `MISSING`. Given arguments are never `NULL` or `MISSING`.
    pub(super) fn apply(self, [first, second, third]: &[Value; 3]) -> Result<Value> {
        let third = Some(third).filter(|third| !third.is_unknown());
        let outside = || Error::with_message(Code::EvaluatorInvalidArguments, "The year must be from 1 to 9999.");
        Ok(match self {
            Self::Not => Value::of_truth(first.truth()?.map(|truth| !truth)),
            Self::Equal => Value::of_truth(first.equals(second)),
            Self::Unequal => Value::of_truth(first.equals(second).map(|truth| !truth)),
            Self::Order(holds) => Value::of_truth(first.compare(second).map(holds)),
            Self::InList => {
                Value::Bool(matches!(second, Value::List(items) if items.iter().any(|item| first.is_same(item))))
            }
            Self::Like => Value::Bool(like(string(first)?, string(second)?, third.map(string).transpose()?)?),
            Self::Arithmetic(operation) => Value::Number(operation.apply(first.to_number()?, second.to_number()?)?),
            Self::Cast(target) => first.cast(target)?,
            Self::Concatenate => text(&[string(first)?, string(second)?].concat())?,
            Self::Length => Value::int(i64::try_from(string(first)?.chars().count()).unwrap_or(i64::MAX)),
            Self::Lower => text(&string(first)?.to_lowercase())?,
            Self::Upper => text(&string(first)?.to_uppercase())?,
            Self::Substring => substring(string(first)?, second.to_int()?, third.map(Value::to_int).transpose()?)?,
            Self::Trim(ends) => text(trim(string(first)?, string(second)?, ends))?,
            Self::DateAdd(part) => {
                Value::Timestamp(second.to_timestamp()?.plus(part, first.to_int()?).ok_or_else(outside)?)
            }
            Self::DateDiff(part) => {
                Value::int(first.to_timestamp()?.until(part, second.to_timestamp()?).ok_or_else(outside)?)
            }
            Self::Extract(part) => Value::int(first.to_timestamp()?.extract(part)),
            Self::Format => {
                let formatted = first.to_timestamp()?.format(string(second)?);
                text(&formatted.ok_or(Code::EvaluatorInvalidTimestampFormatPattern)?)?
            }
        })
    }
}

fn string(value: &Value) -> Result<&str> {
    if let Value::Text(text) = value { Ok(text) } else { Err(Code::IncorrectSqlFunctionArgumentType.into()) }
}

fn text(text: &str) -> Result<Value> {
    check_record_size(text.len()).map(|()| Value::Text(text.into()))
}

/// Evaluates SQL's `SUBSTRING`. Positions start at 1, and positions before 1 count towards the length.
fn substring(whole: &str, start: i64, length: Option<i64>) -> Result<Value> {
    if length.is_some_and(i64::is_negative) {
        return refuse(Code::EvaluatorInvalidArguments, "The length of a substring cannot be negative.");
    }
    let offset = |position: i64| {
        let before = usize::try_from(position.max(1) - 1).unwrap_or(usize::MAX);
        whole.char_indices().nth(before).map_or(whole.len(), |(offset, _)| offset)
    };
    text(&whole[offset(start)..length.map_or(whole.len(), |length| offset(start.saturating_add(length)))])
}

fn trim<'a>(whole: &'a str, removed: &str, ends: Ends) -> &'a str {
    let removed: BTreeSet<char> = removed.chars().collect();
    let is_removed = |character| removed.contains(&character);
    match ends {
        Ends::Leading => whole.trim_start_matches(is_removed),
        Ends::Trailing => whole.trim_end_matches(is_removed),
        Ends::Both => whole.trim_matches(is_removed),
    }
}
