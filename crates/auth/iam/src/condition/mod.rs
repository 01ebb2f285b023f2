//! Policy conditions. Each has a key, an operator and expected values. It is compiled once and evaluated per request.

mod key;
mod operator;
mod test;
mod value;

pub use crate::policy::jwt_claims;
pub use key::ConditionKey;
pub use value::{Value, Values, tag_in_any_case};

pub(crate) use operator::Operator;
pub(crate) use value::parse_date;

use crate::Action;
use crate::policy::{Pattern, PolicyError, Version};
use operator::Quantifier;
use test::Test;

/// Supplies the values of condition keys. Values are requested lazily, only for the keys that a statement uses.
pub trait Context {
    /// Returns the values of `key` in this request.
    fn values(&self, key: &ConditionKey) -> Values<'_>;

    /// Returns whether all requests of a partial evaluation have the same values of a key.
    fn is_uniform(&self, _key: &ConditionKey) -> bool {
        false
    }

    /// Returns the values of `key` for a policy in MinIO's dialect.
    fn minio_values(&self, key: &ConditionKey) -> Values<'_> {
        self.values(key)
    }

    /// Returns the action that a MinIO policy must allow in place of an action, if it depends on the operation.
    fn minio_action(&self, _: Action) -> Option<&'static str> {
        None
    }

    /// Returns the keys of the object's stored tags. Only MinIO's dialect can test them.
    fn object_tag_keys(&self) -> Values<'_> {
        Values::Missing
    }
}

/// A request context in which every condition key is missing.
pub struct NoContext;

impl Context for NoContext {
    fn values(&self, _: &ConditionKey) -> Values<'_> {
        Values::Missing
    }
}

/// One condition of a policy statement. The statement applies only if all its conditions hold.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Condition {
    key: ConditionKey,
    operator: Operator,
    test: Test,
}

impl Condition {
    /// Compiles the condition that compares `key` with the `expected` values under `operator`.
    ///
    /// # Errors
    ///
    /// [`PolicyError::BadConditionValue`] if an expected value is invalid for the operator.
    pub(crate) fn compile(
        operator: Operator,
        key: &str,
        expected: &[String],
        version: Version,
    ) -> Result<Self, PolicyError> {
        let test = Test::compile(operator.comparison, expected, version)
            .ok_or_else(|| PolicyError::BadConditionValue(key.to_owned()))?;
        Ok(Self { key: ConditionKey::parse(key), operator, test })
    }

    /// Returns the key that the condition tests.
    pub(crate) fn key(&self) -> &ConditionKey {
        &self.key
    }

    /// Returns all condition keys that evaluating this condition needs, including those of policy variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &ConditionKey> {
        std::iter::once(&self.key).chain(self.test.patterns().flat_map(|pattern| pattern.keys()))
    }

    /// Returns the expected values that are strings.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        self.test.patterns()
    }

    /// Evaluates the condition for a request.
    pub(crate) fn holds(&self, context: &dyn Context) -> bool {
        let values = context.values(&self.key);
        let values = values.as_slice();
        if let Test::Null(expected) = self.test {
            return values.is_empty() == expected;
        }
        let Operator { negated, if_exists, quantifier, .. } = self.operator;
        if values.is_empty() {
            return if_exists
                || match quantifier {
                    Quantifier::Whole => negated,
                    Quantifier::All => true,
                    Quantifier::Any => false,
                };
        }
        let mut each = values.iter().map(|value| self.test.matches(value, context) != negated);
        match quantifier {
            Quantifier::All => each.all(|holds| holds),
            Quantifier::Any => each.any(|holds| holds),
            // For a multivalued key, a negated operator holds only if no value matches.
            Quantifier::Whole if negated => each.all(|holds| holds),
            Quantifier::Whole => each.any(|holds| holds),
        }
    }

    /// Returns whether the condition is restrictive enough to make its statement non-public (S3 user guide, "The
    /// meaning of public").
    pub(crate) fn confines(&self) -> bool {
        let Operator { negated, if_exists, quantifier, .. } = self.operator;
        let definite = !negated && !if_exists && quantifier != Quantifier::All;
        definite && self.key.confines() && self.test.is_narrow(&self.key)
    }
}

#[cfg(test)]
mod tests;
