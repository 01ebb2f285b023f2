//! [`Leaf`]: the type of a Parquet column, and the conversion of its values to SQL values (`LogicalTypes.md`).

use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parquet_file::thrift::Struct;

use super::schema::{CONVERTED_TYPE, LOGICAL_TYPE, Levels};
use crate::value::{Number, Timestamp, Value};

/// Fields of `SchemaElement`.
const TYPE: usize = 1;
const TYPE_LENGTH: usize = 2;
const SCALE: usize = 7;

/// The Julian day of 1970-01-01.
const UNIX_EPOCH_DAY: i128 = 2_440_588;

pub(super) struct Leaf {
    pub(super) name: Rc<str>,
    /// The column's index among all columns of the Parquet file.
    pub(super) position: usize,
    /// The definition and repetition levels of a value that is present in this column.
    pub(super) levels: Levels,
    pub(super) physical: Physical,
    logical: Logical,
}

/// The physical type of a Parquet column, with the size of a value in bytes.
#[derive(Clone, Copy)]
pub(super) enum Physical {
    Boolean,
    Int(usize),
    Int96,
    Float,
    Double,
    Bytes(Option<usize>),
}

/// The logical type of a Parquet column, with its number of fractional digits.
#[derive(Clone, Copy)]
enum Logical {
    Plain,
    Unsigned,
    Decimal(u8),
    Date,
    Time(u8),
    Timestamp(u8),
    Uuid,
    Unsupported,
}

impl Leaf {
    pub(super) fn read(element: &Struct<'_>, name: Rc<str>, position: usize, levels: Levels) -> Option<Self> {
        let physical = match element.int(TYPE)? {
            0 => Physical::Boolean,
            1 => Physical::Int(4),
            2 => Physical::Int(8),
            3 => Physical::Int96,
            4 => Physical::Float,
            5 => Physical::Double,
            6 => Physical::Bytes(None),
            7 => Physical::Bytes(Some(element.size(TYPE_LENGTH)?)),
            _ => return None,
        };
        Some(Self { name, position, levels, physical, logical: Logical::read(element).unwrap_or(Logical::Unsupported) })
    }

    /// Converts `bytes`, in Parquet's plain encoding, to an SQL value.
    pub(super) fn value(&self, bytes: &[u8]) -> Option<Value> {
        let float = |number| Value::Number(Number::Float(number));
        Some(match (self.physical, self.logical) {
            (_, Logical::Unsupported) => return None,
            (Physical::Boolean, _) => Value::Bool(bytes != [0]),
            (Physical::Int(_), Logical::Unsigned) => self.of_integer(integer([0].iter().chain(bytes.iter().rev()))?)?,
            (Physical::Int(_), _) => self.of_integer(integer(bytes.iter().rev())?)?,
            (Physical::Int96, _) => {
                let (nanoseconds, day) = bytes.split_at_checked(8)?;
                let midnight = (integer(day.iter().rev())? - UNIX_EPOCH_DAY) * 86_400_000_000_000;
                Value::Timestamp(Timestamp::from_unix(midnight + integer(nanoseconds.iter().rev())?, 9)?)
            }
            // Widening the 32-bit float through text keeps 1.1 from becoming 1.100000023841858.
            (Physical::Float, _) => float(f32::from_le_bytes(bytes.try_into().ok()?).to_string().parse().ok()?),
            (Physical::Double, _) => float(f64::from_le_bytes(bytes.try_into().ok()?)),
            (Physical::Bytes(_), Logical::Decimal(_)) => self.of_integer(integer(bytes.iter())?)?,
            (Physical::Bytes(_), Logical::Uuid) => {
                let digits = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
                Value::Text([0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]).join("-").into())
            }
            (Physical::Bytes(_), _) => {
                Value::Text(str::from_utf8(bytes).map_or_else(|_| STANDARD.encode(bytes).into(), Rc::from))
            }
        })
    }

    fn of_integer(&self, number: i128) -> Option<Value> {
        Some(match self.logical {
            Logical::Decimal(scale @ 1..) => {
                let digits = format!("{:01$}", number.unsigned_abs(), usize::from(scale) + 1);
                let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
                Value::Numeral(format!("{}{whole}.{fraction}", if number < 0 { "-" } else { "" }).into())
            }
            Logical::Date => Value::Timestamp(Timestamp::from_unix_days(number.try_into().ok()?)?),
            Logical::Timestamp(digits) => Value::Timestamp(Timestamp::from_unix(number, digits)?),
            Logical::Time(digits) => {
                let pattern = format!("HH:mm:ss.{}", "S".repeat(digits.into()));
                Value::Text(Timestamp::from_unix(number, digits)?.format(&pattern)?.into())
            }
            _ => i64::try_from(number).map_or_else(|_| Value::Numeral(number.to_string().into()), Value::int),
        })
    }
}

impl Physical {
    /// Returns the size of a value in bytes, or `None` if each value has its own length.
    pub(super) fn size(self) -> Option<usize> {
        match self {
            Self::Boolean => Some(1),
            Self::Int(size) => Some(size),
            Self::Int96 => Some(12),
            Self::Float => Some(4),
            Self::Double => Some(8),
            Self::Bytes(size) => size,
        }
    }
}

impl Logical {
    /// Reads the `LogicalType` of a Parquet schema element, or else the older `ConvertedType`.
    fn read(element: &Struct<'_>) -> Option<Self> {
        let digits = |time: Struct<'_>| time.variant(2).and_then(|(unit, _)| [0, 3, 6, 9].get(unit).copied());
        Some(match (element.variant(LOGICAL_TYPE), element.int(CONVERTED_TYPE)) {
            (Some((5, decimal)), _) => Self::Decimal(decimal.int(1)?.try_into().ok()?),
            (Some((6, _)), _) | (_, Some(6)) => Self::Date,
            (Some((7, time)), _) => Self::Time(digits(time)?),
            (Some((8, timestamp)), _) => Self::Timestamp(digits(timestamp)?),
            (Some((10, integer)), _) if !integer.flag(2)? => Self::Unsigned,
            (Some((14, _)), _) => Self::Uuid,
            // FLOAT16 and INTERVAL.
            (Some((15, _)), _) | (_, Some(21)) => Self::Unsupported,
            (_, Some(5)) => Self::Decimal(element.int(SCALE).unwrap_or(0).try_into().ok()?),
            (_, Some(7)) => Self::Time(3),
            (_, Some(8)) => Self::Time(6),
            (_, Some(9)) => Self::Timestamp(3),
            (_, Some(10)) => Self::Timestamp(6),
            (_, Some(11..=14)) => Self::Unsigned,
            _ => Self::Plain,
        })
    }
}

/// Decodes a big-endian two's complement integer.
fn integer<'a>(mut bytes: impl Iterator<Item = &'a u8>) -> Option<i128> {
    let first = i128::from(bytes.next()?.cast_signed());
    bytes.try_fold(first, |number, byte| Some(number.checked_mul(256)? | i128::from(*byte)))
}
