//! [`Accumulator`]: the aggregates `COUNT`, `SUM`, `AVG`, `MIN` and `MAX`. They skip `NULL` and `MISSING`.

use crate::error::Result;
use crate::value::{Arithmetic, Number, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aggregate {
    Count,
    Sum,
    Average,
    Minimum,
    Maximum,
}

pub(crate) struct Accumulator {
    aggregate: Aggregate,
    count: i64,
    sum: Number,
    extreme: Value,
}

impl Accumulator {
    pub(crate) fn new(aggregate: Aggregate) -> Self {
        // `AVG` sums in decimals: the average of integers is a decimal, and their sum need not fit an integer.
        let sum = if aggregate == Aggregate::Average { Number::Decimal(0.into()) } else { Number::Int(0) };
        Self { aggregate, count: 0, sum, extreme: Value::Null }
    }

    pub(crate) fn add(&mut self, value: Value) -> Result<()> {
        if value.is_unknown() {
            return Ok(());
        }
        self.count += 1;
        match self.aggregate {
            Aggregate::Count => {}
            Aggregate::Sum | Aggregate::Average => self.sum = Arithmetic::Add.apply(self.sum, value.to_number()?)?,
            Aggregate::Minimum | Aggregate::Maximum => {
                let value = if let Value::Timestamp(_) = value { value } else { Value::Number(value.to_number()?) };
                let is_beyond = match value.compare(&self.extreme) {
                    Some(order) if self.aggregate == Aggregate::Minimum => order.is_lt(),
                    Some(order) => order.is_gt(),
                    // Any value replaces a current minimum or maximum that is NULL or NaN.
                    None => self.extreme.compare(&self.extreme).is_none(),
                };
                if is_beyond {
                    self.extreme = value;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn total(&self) -> Result<Value> {
        Ok(match self.aggregate {
            Aggregate::Count => Value::int(self.count),
            _ if self.count == 0 => Value::Null,
            Aggregate::Sum => Value::Number(self.sum),
            Aggregate::Average => Value::Number(Arithmetic::Divide.apply(self.sum, Number::Int(self.count))?),
            Aggregate::Minimum | Aggregate::Maximum => self.extreme.clone(),
        })
    }
}
