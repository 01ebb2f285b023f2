//! Parses SQL function calls. Several functions have their own syntax.

use std::ops::RangeInclusive;

use super::aggregate::Aggregate;
use super::expression::{Expression, Operator, Parser, Place};
use super::function::{Ends, Function};
use crate::error::{Code, Result, excerpt, refuse};
use crate::value::{DatePart, Type, Value};

const TYPES: [(&str, Type); 11] = [
    ("BOOL", Type::Bool),
    ("BOOLEAN", Type::Bool),
    ("INT", Type::Int),
    ("INTEGER", Type::Int),
    ("DECIMAL", Type::Decimal),
    ("NUMERIC", Type::Decimal),
    ("FLOAT", Type::Float),
    ("DOUBLE", Type::Float),
    ("STRING", Type::String),
    ("VARCHAR", Type::String),
    ("TIMESTAMP", Type::Timestamp),
];

const DATE_PARTS: [(&str, DatePart); 8] = [
    ("YEAR", DatePart::Year),
    ("MONTH", DatePart::Month),
    ("DAY", DatePart::Day),
    ("HOUR", DatePart::Hour),
    ("MINUTE", DatePart::Minute),
    ("SECOND", DatePart::Second),
    ("TIMEZONE_HOUR", DatePart::TimezoneHour),
    ("TIMEZONE_MINUTE", DatePart::TimezoneMinute),
];

impl Parser<'_> {
    pub(super) fn call(&mut self) -> Result<Expression> {
        let name = self.tokens.take().to_ascii_uppercase();
        self.tokens.expect("(")?;
        let call = match name.as_str() {
            "AVG" => self.aggregate(Aggregate::Average),
            "COUNT" => self.aggregate(Aggregate::Count),
            "MAX" => self.aggregate(Aggregate::Maximum),
            "MIN" => self.aggregate(Aggregate::Minimum),
            "SUM" => self.aggregate(Aggregate::Sum),
            "CAST" => self.cast(),
            "SUBSTRING" => self.substring(),
            "TRIM" => self.trim(),
            name => self.plain_call(name),
        }?;
        self.tokens.expect(")").map(|()| call)
    }

    fn plain_call(&mut self, name: &str) -> Result<Expression> {
        let (operator, counts) = self.signature(name)?;
        let arguments = self.list(")")?;
        if !counts.contains(&arguments.len()) {
            return refuse(Code::EvaluatorInvalidArguments, format!("{name} has the wrong number of arguments."));
        }
        operator.of(arguments)
    }

    /// Returns the operator for a function name, and the permitted number of arguments.
    fn signature(&mut self, name: &str) -> Result<(Operator, RangeInclusive<usize>)> {
        let (function, count) = match name {
            "COALESCE" => return Ok((Operator::Coalesce, 1..=usize::MAX)),
            "NULLIF" => return Ok((Operator::NullIf, 2..=2)),
            "UTCNOW" => return Ok((Operator::Now, 0..=0)),
            "CHAR_LENGTH" | "CHARACTER_LENGTH" => (Function::Length, 1),
            "LOWER" => (Function::Lower, 1),
            "UPPER" => (Function::Upper, 1),
            "DATE_ADD" => (Function::DateAdd(self.date_part(DatePart::Second, ",")?), 2),
            "DATE_DIFF" => (Function::DateDiff(self.date_part(DatePart::Second, ",")?), 2),
            "EXTRACT" => (Function::Extract(self.date_part(DatePart::TimezoneMinute, "FROM")?), 1),
            "TO_STRING" => (Function::Format, 2),
            "TO_TIMESTAMP" => (Function::Cast(Type::Timestamp), 1),
            // Ceph's short forms of CAST.
            "INT" => (Function::Cast(Type::Int), 1),
            "FLOAT" => (Function::Cast(Type::Float), 1),
            _ => return refuse(Code::UnsupportedFunction, format!("The function {} is not supported.", excerpt(name))),
        };
        Ok((Operator::Strict(function), count..=count))
    }

    fn date_part(&mut self, last: DatePart, separator: &str) -> Result<DatePart> {
        let start = self.tokens;
        match self.tokens.choose(&DATE_PARTS) {
            Some(part) if part <= last => self.tokens.expect(separator).map(|()| part),
            _ => start.lacks(Code::ParseExpectedDatePart, "a date part such as YEAR"),
        }
    }

    fn aggregate(&mut self, aggregate: Aggregate) -> Result<Expression> {
        if std::mem::replace(&mut self.place, Place::Row) == Place::Row {
            return refuse(Code::UnsupportedSqlStructure, "An aggregate cannot be in WHERE or in another aggregate.");
        }
        let counts_rows = aggregate == Aggregate::Count && self.tokens.eat("*");
        let argument = if counts_rows { Expression::Literal(Value::int(1)) } else { self.expression()? };
        self.place = Place::SelectList;
        self.aggregates.push((aggregate, argument));
        Ok(Expression::Total(self.aggregates.len() - 1))
    }

    fn cast(&mut self) -> Result<Expression> {
        let operand = self.expression()?;
        self.tokens.expect("AS")?;
        let Some(target) = self.tokens.choose(&TYPES) else {
            return self.tokens.lacks(Code::ParseExpectedTypeName, "a type");
        };
        // The precision and scale of a cast to `DECIMAL` are ignored, as on AWS.
        if target == Type::Decimal && self.tokens.eat("(") {
            for behind in [",", ")"] {
                self.tokens.count::<u32>()?;
                self.tokens.expect(behind)?;
            }
        }
        Function::Cast(target).of(vec![operand])
    }

    fn substring(&mut self) -> Result<Expression> {
        let text = self.expression()?;
        let Some(before_length) = self.tokens.choose(&[("FROM", "FOR"), (",", ",")]) else {
            return self.tokens.lacks(Code::ParseUnexpectedToken, "FROM or a comma");
        };
        let mut operands = vec![text, self.expression()?];
        if self.tokens.eat(before_length) {
            operands.push(self.expression()?);
        }
        Function::Substring.of(operands)
    }

    fn trim(&mut self) -> Result<Expression> {
        let ends =
            self.tokens.choose(&[("LEADING", Ends::Leading), ("TRAILING", Ends::Trailing), ("BOTH", Ends::Both)]);
        let space = || Expression::Literal(Value::Text(" ".into()));
        let first = if self.tokens.is_any(&["FROM"]) { space() } else { self.expression()? };
        let operands = if self.tokens.eat("FROM") { vec![self.expression()?, first] } else { vec![first, space()] };
        Function::Trim(ends.unwrap_or(Ends::Both)).of(operands)
    }
}
