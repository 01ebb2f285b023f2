//! [`Scope`]: evaluates expressions for one row, in three-valued logic.

use std::cmp::Ordering;

use super::Statement;
use super::expression::{Expression, Operator};
use super::function::Function;
use crate::error::Result;
use crate::input::Row;
use crate::session::Session;
use crate::value::{Timestamp, Value};

/// Intermediate strings below this size are not charged to the memory budget.
const COUNTED_SIZE_MIN: usize = 4096;

pub(crate) struct Scope<'a> {
    pub(crate) session: &'a Session<'a>,
    pub(crate) statement: &'a Statement,
    pub(crate) row: Row<'a>,
    /// The results of the aggregates, once all rows are read.
    pub(crate) totals: &'a [Value],
}

impl Scope<'_> {
    pub(crate) fn evaluate(&self, expression: &Expression) -> Result<Value> {
        self.session.check_wanted()?;
        match expression {
            Expression::Literal(value) => Ok(value.clone()),
            Expression::Column(index) => self.row.column(*index, &self.statement.columns[*index]),
            Expression::Total(index) => Ok(self.totals[*index].clone()),
            Expression::Operation { operator, operands, .. } => self.operate(*operator, operands),
        }
    }

    /// Evaluates an SQL operator on its operands. The parser has checked the number of operands.
    fn operate(&self, operator: Operator, operands: &[Expression]) -> Result<Value> {
        let values = |from: usize| operands[from..].iter().map(|operand| self.evaluate(operand));
        match operator {
            Operator::And => all(values(0).map(|value| value?.truth())).map(Value::of_truth),
            Operator::Or => any(values(0).map(|value| value?.truth())).map(Value::of_truth),
            Operator::In => self.holding(&operands[0], |subject| {
                any(values(1).map(|value| Ok(subject.equals(&value?)))).map(Value::of_truth)
            }),
            Operator::Between => self.holding(&operands[0], |subject| {
                let bounds = values(1).zip([Ordering::is_ge, Ordering::is_le]);
                all(bounds.map(|(bound, holds)| Ok(subject.compare(&bound?).map(holds)))).map(Value::of_truth)
            }),
            Operator::IsNull => Ok(Value::Bool(self.evaluate(&operands[0])?.is_unknown())),
            Operator::IsMissing => Ok(Value::Bool(matches!(self.evaluate(&operands[0])?, Value::Missing))),
            Operator::Case => self.holding(&operands[0], |subject| self.case(&subject, &operands[1..])),
            Operator::Coalesce => {
                values(0).find(|value| !value.as_ref().is_ok_and(Value::is_unknown)).unwrap_or(Ok(Value::Null))
            }
            Operator::NullIf => self.holding(&operands[0], |first| {
                Ok(if first.is_same(&self.evaluate(&operands[1])?) { Value::Null } else { first })
            }),
            Operator::Now => {
                Ok(Timestamp::from_unix(self.session.host.began().into(), 3).map_or(Value::Null, Value::Timestamp))
            }
            Operator::Strict(function) => self.call(function, operands),
        }
    }

    /// Evaluates `expression`, and reserves memory for its value while `then` runs.
    fn holding(&self, expression: &Expression, then: impl FnOnce(Value) -> Result<Value>) -> Result<Value> {
        let value = self.evaluate(expression)?;
        let _lease = self.session.memory.lease(counted_size(&value))?;
        then(value)
    }

    fn case(&self, subject: &Value, branches: &[Expression]) -> Result<Value> {
        let (pairs, otherwise) = branches.as_chunks();
        for [when, then] in pairs {
            if subject.equals(&self.evaluate(when)?) == Some(true) {
                return self.evaluate(then);
            }
        }
        self.evaluate(&otherwise[0])
    }

    fn call(&self, function: Function, operands: &[Expression]) -> Result<Value> {
        let (mut arguments, mut lease) = ([const { Value::Missing }; 3], self.session.memory.empty_lease());
        for (index, operand) in operands.iter().enumerate() {
            arguments[index] = self.evaluate(operand)?;
            if arguments[index].is_unknown() {
                return Ok(Value::Null);
            }
            lease.grow_to(arguments.iter().map(counted_size).sum())?;
        }
        function.apply(&arguments)
    }
}

fn counted_size(value: &Value) -> usize {
    match value {
        Value::Text(text) if COUNTED_SIZE_MIN <= text.len() => text.len(),
        _ => 0,
    }
}

/// Evaluates `OR`, and stops at the first true operand.
fn any(truths: impl Iterator<Item = Result<Option<bool>>>) -> Result<Option<bool>> {
    let mut result = Some(false);
    for truth in truths {
        match truth? {
            Some(true) => return Ok(Some(true)),
            Some(false) => {}
            None => result = None,
        }
    }
    Ok(result)
}

/// Evaluates `AND` with De Morgan's law.
fn all(truths: impl Iterator<Item = Result<Option<bool>>>) -> Result<Option<bool>> {
    let not = |truth: Result<Option<bool>>| Ok(truth?.map(|truth| !truth));
    not(any(truths.map(not)))
}
