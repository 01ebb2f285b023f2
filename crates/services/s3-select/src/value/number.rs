//! [`Number`]: integers, decimals and floats. Mixed operands are promoted in this order.

use std::cmp::Ordering;
use std::fmt;

use rust_decimal::Decimal;
use rust_decimal::prelude::{FromPrimitive, ToPrimitive};

use crate::error::{Code, Result, refuse};

/// The maximum length of a decimal literal. The decimal parser recurses for each digit.
const DECIMAL_LENGTH_MAX: usize = 48;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Number {
    Int(i64),
    Decimal(Decimal),
    Float(f64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl Number {
    /// Parses a number. It is a float if it has an exponent or is outside the range of decimals.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Ok(number) = text.parse() {
            return Some(Self::Int(number));
        }
        let float: f64 = text.parse().ok()?;
        let is_plain = text.len() <= DECIMAL_LENGTH_MAX && !text.contains(['e', 'E']);
        // Parse a small number as a decimal only if that is exact: rounded to 28 places, it would keep fewer digits
        // than a float does.
        let read = if float.abs() < 1e-11 { Decimal::from_str_exact } else { str::parse::<Decimal> };
        Some(is_plain.then(|| read(text).ok()).flatten().map_or(Self::Float(float), Self::Decimal))
    }

    /// Rounds towards zero.
    pub(crate) fn to_int(self) -> Option<i64> {
        match self {
            Self::Int(number) => Some(number),
            Self::Decimal(number) => number.to_i64(),
            Self::Float(number) => number.to_i64(),
        }
    }

    pub(crate) fn to_decimal(self) -> Option<Decimal> {
        match self {
            Self::Int(number) => Some(number.into()),
            Self::Decimal(number) => Some(number),
            Self::Float(number) => Decimal::from_f64(number),
        }
    }

    pub(crate) fn to_float(self) -> f64 {
        match self {
            Self::Int(number) => number as f64,
            // The conversion through text yields the nearest float, so a decimal literal equals the float with the same
            // digits.
            Self::Decimal(number) => number.to_string().parse().unwrap_or(f64::NAN),
            Self::Float(number) => number,
        }
    }

    pub(crate) fn compare(self, other: Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Int(left), Self::Int(right)) => Some(left.cmp(&right)),
            (Self::Float(_), _) | (_, Self::Float(_)) => self.to_float().partial_cmp(&other.to_float()),
            _ => Some(self.to_decimal()?.cmp(&other.to_decimal()?)),
        }
    }
}

impl Arithmetic {
    pub(crate) fn apply(self, left: Number, right: Number) -> Result<Number> {
        if matches!(self, Self::Divide | Self::Remainder) && right.compare(Number::Int(0)) == Some(Ordering::Equal) {
            return refuse(Code::EvaluatorInvalidArguments, "Division by zero.");
        }
        Ok(self.checked(left, right).ok_or(Code::IntegerOverflow)?)
    }

    fn checked(self, left: Number, right: Number) -> Option<Number> {
        type Checked<T> = fn(T, T) -> Option<T>;
        let (int, decimal, float): (Checked<i64>, Checked<Decimal>, Checked<f64>) = match self {
            Self::Add => (i64::checked_add, Decimal::checked_add, |left, right| Some(left + right)),
            Self::Subtract => (i64::checked_sub, Decimal::checked_sub, |left, right| Some(left - right)),
            Self::Multiply => (i64::checked_mul, Decimal::checked_mul, |left, right| Some(left * right)),
            Self::Divide => (i64::checked_div, divide, |left, right| Some(left / right)),
            Self::Remainder => (i64::checked_rem, Decimal::checked_rem, |left, right| Some(left % right)),
        };
        match (left, right) {
            (Number::Int(left), Number::Int(right)) => int(left, right).map(Number::Int),
            (Number::Float(_), _) | (_, Number::Float(_)) => {
                float(left.to_float(), right.to_float()).map(Number::Float)
            }
            _ => decimal(left.to_decimal()?, right.to_decimal()?).map(Number::Decimal),
        }
    }
}

/// Divides, and removes trailing zeros from the result.
fn divide(left: Decimal, right: Decimal) -> Option<Decimal> {
    Some(left.checked_div(right)?.normalize())
}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => number.fmt(formatter),
            Self::Decimal(number) => number.fmt(formatter),
            // `Debug` uses an exponent where `Display` would print hundreds of zeros.
            Self::Float(number) => write!(formatter, "{number:?}"),
        }
    }
}
