//! Condition operators and the parsing of their names.

/// A parsed condition operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operator {
    pub(crate) comparison: Comparison,
    /// Whether the operator is a negation, that is, its name contains `Not`.
    pub(super) negated: bool,
    /// Whether the operator has the suffix `IfExists`, with which the condition holds when its key is missing.
    pub(super) if_exists: bool,
    pub(super) quantifier: Quantifier,
}

/// The comparison that a condition operator applies to each value of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equals,
    EqualsIgnoreCase,
    Like,
    Numeric(Order),
    Date(Order),
    Bool,
    Binary,
    IpAddress,
    Arn,
    Null,
}

/// The relation that a numeric or date condition requires between the request's value and the expected value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The set operator of a condition, which determines how many values of its key must satisfy the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantifier {
    /// The condition has no set operator, so the values of its key are treated as a whole.
    Whole,
    /// The set operator `ForAllValues:`, which is true if the condition key has no values.
    All,
    /// The set operator `ForAnyValue:`, which is false if the condition key has no values.
    Any,
}

/// Every condition operator without its set operator and `IfExists`, with its comparison and whether it is a negation.
const OPERATORS: [(&str, Comparison, bool); 27] = [
    ("StringEquals", Comparison::Equals, false),
    ("StringNotEquals", Comparison::Equals, true),
    ("StringEqualsIgnoreCase", Comparison::EqualsIgnoreCase, false),
    ("StringNotEqualsIgnoreCase", Comparison::EqualsIgnoreCase, true),
    ("StringLike", Comparison::Like, false),
    ("StringNotLike", Comparison::Like, true),
    ("NumericEquals", Comparison::Numeric(Order::Equal), false),
    ("NumericNotEquals", Comparison::Numeric(Order::Equal), true),
    ("NumericLessThan", Comparison::Numeric(Order::Less), false),
    ("NumericLessThanEquals", Comparison::Numeric(Order::LessOrEqual), false),
    ("NumericGreaterThan", Comparison::Numeric(Order::Greater), false),
    ("NumericGreaterThanEquals", Comparison::Numeric(Order::GreaterOrEqual), false),
    ("DateEquals", Comparison::Date(Order::Equal), false),
    ("DateNotEquals", Comparison::Date(Order::Equal), true),
    ("DateLessThan", Comparison::Date(Order::Less), false),
    ("DateLessThanEquals", Comparison::Date(Order::LessOrEqual), false),
    ("DateGreaterThan", Comparison::Date(Order::Greater), false),
    ("DateGreaterThanEquals", Comparison::Date(Order::GreaterOrEqual), false),
    ("Bool", Comparison::Bool, false),
    ("BinaryEquals", Comparison::Binary, false),
    ("IpAddress", Comparison::IpAddress, false),
    ("NotIpAddress", Comparison::IpAddress, true),
    ("ArnEquals", Comparison::Arn, false),
    ("ArnNotEquals", Comparison::Arn, true),
    ("ArnLike", Comparison::Arn, false),
    ("ArnNotLike", Comparison::Arn, true),
    ("Null", Comparison::Null, false),
];

impl Operator {
    /// Parses the name of a condition operator, such as `ForAnyValue:StringLikeIfExists`, ignoring case.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (quantifier, rest) = match name.split_once(':') {
            None => (Quantifier::Whole, name),
            Some((prefix, rest)) if prefix.eq_ignore_ascii_case("ForAllValues") => (Quantifier::All, rest),
            Some((prefix, rest)) if prefix.eq_ignore_ascii_case("ForAnyValue") => (Quantifier::Any, rest),
            Some(_) => return None,
        };
        const SUFFIX: &str = "IfExists";
        let cut = rest.len().saturating_sub(SUFFIX.len());
        let if_exists = rest.get(cut..).is_some_and(|end| end.eq_ignore_ascii_case(SUFFIX));
        let base = if if_exists { &rest[..cut] } else { rest };
        let (_, comparison, negated) = *OPERATORS.iter().find(|(known, ..)| known.eq_ignore_ascii_case(base))?;
        let decorated = if_exists || quantifier != Quantifier::Whole;
        // `Null` tests for existence, so it accepts neither `IfExists` nor a set operator.
        (comparison != Comparison::Null || !decorated).then_some(Self { comparison, negated, if_exists, quantifier })
    }
}

impl Order {
    /// Returns whether `found` has this relation to `expected`.
    pub(super) fn holds<T: PartialOrd>(self, found: &T, expected: &T) -> bool {
        match self {
            Self::Equal => found == expected,
            Self::Less => found < expected,
            Self::LessOrEqual => found <= expected,
            Self::Greater => expected < found,
            Self::GreaterOrEqual => expected <= found,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_with_prefix_and_suffix() {
        for (name, _, _) in OPERATORS {
            assert!(Operator::parse(name).is_some(), "{name}");
            let decorated = Operator::parse(&format!("ForAllValues:{name}IfExists"));
            assert_eq!(decorated.is_some(), name != "Null", "{name}");
        }
        let found = Operator::parse("foranyvalue:stringnotlikeifexists").unwrap();
        assert_eq!((found.comparison, found.negated, found.if_exists), (Comparison::Like, true, true));
        assert_eq!(found.quantifier, Quantifier::Any);
        for name in
            ["", "IfExists", "StringEqual", "ForNoValue:StringLike", "NumericLike", "BoolIfExist", "ä", "NotNull"]
        {
            assert!(Operator::parse(name).is_none(), "{name}");
        }
    }
}
