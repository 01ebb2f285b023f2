//! [`Expression`], an SQL expression, and its [`Parser`], which uses precedence climbing.

use std::cmp::Ordering;

use super::aggregate::Aggregate;
use super::function::Function;
use super::path::Step;
use super::statement::check_plain;
use super::tokens::Tokens;
use crate::error::{Code, Result};
use crate::memory::DEPTH_MAX;
use crate::value::{Arithmetic, Number, Timestamp, Value};

pub(crate) enum Expression {
    Literal(Value),
    /// A reference to one of the SQL statement's columns, by index.
    Column(usize),
    /// The result of one of the statement's aggregates.
    Total(usize),
    Operation {
        operator: Operator,
        operands: Vec<Expression>,
        height: usize,
    },
}

/// An operator. All except [`Operator::Strict`] have their own rules for unknown operands, or evaluate them lazily.
#[derive(Clone, Copy)]
pub(crate) enum Operator {
    And,
    Or,
    In,
    Between,
    IsNull,
    IsMissing,
    /// A `CASE` expression. Its operands are the value to compare, the pairs of `WHEN` and `THEN`, and the `ELSE`
    /// value.
    Case,
    Coalesce,
    NullIf,
    Now,
    Strict(Function),
}

/// Operator precedence, from lowest to highest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Any,
    Or,
    And,
    Equality,
    Order,
    Predicate,
    Sum,
    Product,
}

/// The SQL clause that contains an expression.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    SelectList,
    /// The expression is in `WHERE` or inside an aggregate, where aggregates are not allowed.
    Row,
}

pub(super) struct Parser<'a> {
    pub(super) tokens: Tokens<'a>,
    pub(super) columns: Vec<Vec<Step>>,
    pub(super) aggregates: Vec<(Aggregate, Expression)>,
    pub(super) place: Place,
    pub(super) projects_columns: bool,
    depth: usize,
}

impl Operator {
    /// Builds an expression from the operator and its operands, and limits the height of the expression tree. A long
    /// chain of `+` is parsed in a loop, but is evaluated and dropped recursively.
    pub(super) fn of(self, operands: Vec<Expression>) -> Result<Expression> {
        let below = |operand: &Expression| if let Expression::Operation { height, .. } = operand { *height } else { 0 };
        let height = 1 + operands.iter().map(below).max().unwrap_or(0);
        if DEPTH_MAX < height {
            return Err(Code::UnsupportedSqlStructure.into());
        }
        Ok(Expression::Operation { operator: self, operands, height })
    }
}

impl Function {
    pub(super) fn of(self, operands: Vec<Expression>) -> Result<Expression> {
        Operator::Strict(self).of(operands)
    }
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let (tokens, place) = (Tokens::new(text), Place::SelectList);
        Self { tokens, columns: Vec::new(), aggregates: Vec::new(), place, projects_columns: false, depth: 0 }
    }

    pub(super) fn expression(&mut self) -> Result<Expression> {
        self.above(Precedence::Any)
    }

    /// Parses comma-separated expressions up to the token `end`, which is not consumed.
    pub(super) fn list(&mut self, end: &str) -> Result<Vec<Expression>> {
        let mut items = Vec::new();
        while (items.is_empty() && self.tokens.next != end) || self.tokens.eat(",") {
            items.push(self.expression()?);
        }
        Ok(items)
    }

    pub(super) fn add_column(&mut self, path: Vec<Step>) -> usize {
        self.projects_columns |= self.place == Place::SelectList;
        self.columns.push(path);
        self.columns.len() - 1
    }

    /// Parses an expression whose operators have a higher precedence than `floor`.
    fn above(&mut self, floor: Precedence) -> Result<Expression> {
        self.depth += 1;
        if DEPTH_MAX < self.depth {
            return Err(Code::UnsupportedSqlStructure.into());
        }
        let mut left = self.operand()?;
        while let Some((precedence, operator)) = infix(self.tokens.next).filter(|(own, _)| floor < *own) {
            left = match operator {
                Some(operator) => self.binary(left, operator, precedence)?,
                None if self.tokens.eat("IS") => self.test(left)?,
                None if self.tokens.eat("NOT") => Function::Not.of(vec![self.predicate(left)?])?,
                None => self.predicate(left)?,
            };
        }
        self.depth -= 1;
        Ok(left)
    }

    fn binary(&mut self, left: Expression, operator: Operator, precedence: Precedence) -> Result<Expression> {
        let word = self.tokens.take();
        let mut operands = vec![left, self.above(precedence)?];
        // Generated statements may chain thousands of `AND` or `OR` operands, so they are kept in one flat node.
        while matches!(operator, Operator::And | Operator::Or) && self.tokens.eat(word) {
            operands.push(self.above(precedence)?);
        }
        operator.of(operands)
    }

    fn test(&mut self, subject: Expression) -> Result<Expression> {
        let is_negated = self.tokens.eat("NOT");
        match self.tokens.choose(&[("NULL", Operator::IsNull), ("MISSING", Operator::IsMissing)]) {
            Some(test) if is_negated => Function::Not.of(vec![test.of(vec![subject])?]),
            Some(test) => test.of(vec![subject]),
            None => self.tokens.lacks(Code::ParseUnexpectedToken, "NULL or MISSING"),
        }
    }

    fn predicate(&mut self, subject: Expression) -> Result<Expression> {
        let mut operands = vec![subject];
        if self.tokens.eat("IN") {
            let Some(end) = self.tokens.choose(&[("(", ")"), ("[", "]")]) else {
                operands.push(self.above(Precedence::Predicate)?);
                return Function::InList.of(operands);
            };
            operands.extend(self.list(end)?);
            self.tokens.expect(end)?;
            Operator::In.of(operands)
        } else if self.tokens.eat("BETWEEN") {
            operands.push(self.above(Precedence::Predicate)?);
            self.tokens.expect("AND")?;
            operands.push(self.above(Precedence::Predicate)?);
            Operator::Between.of(operands)
        } else if self.tokens.eat("LIKE") {
            operands.push(self.above(Precedence::Predicate)?);
            if self.tokens.eat("ESCAPE") {
                operands.push(self.above(Precedence::Predicate)?);
            }
            Function::Like.of(operands)
        } else {
            self.tokens.lacks(Code::ParseUnexpectedToken, "IN, BETWEEN or LIKE")
        }
    }

    fn operand(&mut self) -> Result<Expression> {
        if let Some(value) = self.literal()? {
            Ok(Expression::Literal(value))
        } else if let Some(sign) = self.tokens.choose(&[("-", Arithmetic::Subtract), ("+", Arithmetic::Add)]) {
            match self.above(Precedence::Product)? {
                Expression::Literal(Value::Number(number)) => {
                    Ok(Expression::Literal(Value::Number(sign.apply(Number::Int(0), number)?)))
                }
                operand => Function::Arithmetic(sign).of(vec![Expression::Literal(Value::int(0)), operand]),
            }
        } else if self.tokens.eat("NOT") {
            Function::Not.of(vec![self.above(Precedence::And)?])
        } else if self.tokens.eat("CASE") {
            self.case()
        } else if self.tokens.eat("(") {
            let inner = self.expression()?;
            self.tokens.expect(")").map(|()| inner)
        } else if self.tokens.is_word() && self.tokens.second() == "(" {
            self.call()
        } else {
            self.column()
        }
    }

    fn column(&mut self) -> Result<Expression> {
        let path = self.tokens.path()?;
        if path.is_empty() {
            return self.tokens.lacks(Code::ParseExpectedExpression, "an expression");
        }
        check_plain(&path)?;
        Ok(Expression::Column(self.add_column(path)))
    }

    fn literal(&mut self) -> Result<Option<Value>> {
        let start = self.tokens;
        let (value, expected) = if let Some(text) = self.tokens.quoted("`") {
            (Timestamp::parse(&text).map(Value::Timestamp), "a timestamp")
        } else if start.next.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
            (Number::parse(self.tokens.take()).map(Value::Number), "a number")
        } else if self.tokens.eat("[") {
            let constant = |item| if let Expression::Literal(value) = item { Some(value) } else { None };
            let items: Option<_> = self.list("]")?.into_iter().map(constant).collect();
            self.tokens.expect("]")?;
            (items.map(Value::List), "a list of literals")
        } else {
            let (yes, no) = (&Value::Bool(true), &Value::Bool(false));
            let words = [("TRUE", yes), ("FALSE", no), ("NULL", &Value::Null), ("MISSING", &Value::Missing)];
            let text = self.tokens.quoted("'").map(|text| Value::Text(text.into()));
            return Ok(text.or_else(|| self.tokens.choose(&words).cloned()));
        };
        if value.is_some() { Ok(value) } else { start.lacks(Code::LexerInvalidLiteral, expected) }
    }

    fn case(&mut self) -> Result<Expression> {
        let is_searched = self.tokens.is_any(&["WHEN"]);
        let mut operands = vec![if is_searched { Expression::Literal(Value::Bool(true)) } else { self.expression()? }];
        while operands.len() == 1 || self.tokens.is_any(&["WHEN"]) {
            for word in ["WHEN", "THEN"] {
                self.tokens.expect(word)?;
                operands.push(self.expression()?);
            }
        }
        operands.push(if self.tokens.eat("ELSE") { self.expression()? } else { Expression::Literal(Value::Null) });
        self.tokens.expect("END")?;
        Operator::Case.of(operands)
    }
}

/// Returns the precedence of an infix token, and its operator unless the token has its own syntax.
fn infix(token: &str) -> Option<(Precedence, Option<Operator>)> {
    let (precedence, function) = match token.to_ascii_uppercase().as_str() {
        "OR" => return Some((Precedence::Or, Some(Operator::Or))),
        "AND" => return Some((Precedence::And, Some(Operator::And))),
        "IS" => return Some((Precedence::Equality, None)),
        "NOT" | "IN" | "BETWEEN" | "LIKE" => return Some((Precedence::Predicate, None)),
        "=" => (Precedence::Equality, Function::Equal),
        "<>" | "!=" => (Precedence::Equality, Function::Unequal),
        "<" => (Precedence::Order, Function::Order(Ordering::is_lt)),
        "<=" => (Precedence::Order, Function::Order(Ordering::is_le)),
        ">" => (Precedence::Order, Function::Order(Ordering::is_gt)),
        ">=" => (Precedence::Order, Function::Order(Ordering::is_ge)),
        "||" => (Precedence::Sum, Function::Concatenate),
        "+" => (Precedence::Sum, Function::Arithmetic(Arithmetic::Add)),
        "-" => (Precedence::Sum, Function::Arithmetic(Arithmetic::Subtract)),
        "*" => (Precedence::Product, Function::Arithmetic(Arithmetic::Multiply)),
        "/" => (Precedence::Product, Function::Arithmetic(Arithmetic::Divide)),
        "%" => (Precedence::Product, Function::Arithmetic(Arithmetic::Remainder)),
        _ => return None,
    };
    Some((precedence, Some(Operator::Strict(function))))
}
