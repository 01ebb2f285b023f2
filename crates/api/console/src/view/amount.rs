//! [`Unit`]: form fields for rates and durations. They accept fractions, so that saving a form rounds no setting.

use maud::{Html, html};

use crate::failure::{Failure, Result};

/// The unit of a field, in bytes or seconds.
#[derive(Clone, Copy)]
pub(crate) struct Unit(f64);

impl Unit {
    pub(crate) const MIB: Self = Self(1_048_576.0);
    pub(crate) const HOUR: Self = Self(3600.0);

    pub(crate) fn field(self, label: &str, name: &str, amount: Option<u64>) -> Html {
        let value = amount.map(|amount| self.text(amount));
        html! { label { (label) input type="number" min="0" step="any" name=(name) value=[value]; } }
    }

    /// Formats `amount` with the fewest decimal places that [`Unit::read`] converts back to it.
    fn text(self, amount: u64) -> String {
        let number = amount as f64 / self.0;
        let mut rounded = (0..f64::DIGITS as usize).map(|places| format!("{number:.places$}"));
        rounded.find(|text| self.read(text).ok() == Some(amount)).unwrap_or_else(|| number.to_string())
    }

    /// Converts a field to bytes or seconds. An empty field is 0, and a positive one is at least 1.
    #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
    pub(crate) fn read(self, text: &str) -> Result<u64> {
        let number = if text.is_empty() { Some(0.0) } else { text.parse::<f64>().ok() };
        let amount = number.map(|number| number * self.0).filter(|amount| (0.0..1e18).contains(amount));
        let amount = amount.ok_or_else(|| Failure::invalid(format!("“{text}” is not a number in the valid range.")))?;
        Ok((amount.round() as u64).max(u64::from(0.0 < amount)))
    }
}

#[cfg(test)]
mod tests {
    use super::Unit;

    #[test]
    fn a_field_is_short_and_keeps_its_amount() {
        assert_eq!([0, 600, 5400, 86_400].map(|seconds| Unit::HOUR.text(seconds)), ["0", "0.1667", "1.5", "24"]);
        for unit in [Unit::HOUR, Unit::MIB] {
            for amount in (0..4000).chain((8..31).map(|power| 3_u64.pow(power))) {
                assert_eq!(unit.read(&unit.text(amount)).ok(), Some(amount));
            }
        }
    }
}
