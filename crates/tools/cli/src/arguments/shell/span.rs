//! Parses durations such as `7d` and `1h30m`.

use std::time::Duration;

/// Parses a sequence of integers with the units `d`, `h`, `m` and `s`.
///
/// # Errors
///
/// Returns a message that describes the valid values.
pub fn read_span(text: &str) -> Result<Duration, String> {
    let wrong = || "expected a duration with the units d, h, m or s, such as 7d, 12h or 1h30m".to_owned();
    let (mut seconds, mut rest) = (0_u64, text);
    while !rest.is_empty() {
        let end = rest.find(|letter: char| !letter.is_ascii_digit()).ok_or_else(wrong)?;
        let unit = match rest.as_bytes()[end] {
            b'd' => 86_400,
            b'h' => 3600,
            b'm' => 60,
            b's' => 1,
            _ => return Err(wrong()),
        };
        let number = rest[..end].parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
        seconds = number.and_then(|number| seconds.checked_add(number)).ok_or_else(wrong)?;
        rest = &rest[end + 1..];
    }
    if text.is_empty() { Err(wrong()) } else { Ok(Duration::from_secs(seconds)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_units() {
        for (text, expected) in [
            ("7d", Some(604_800)),
            ("1h30m", Some(5400)),
            ("0s", Some(0)),
            ("", None),
            ("7", None),
            ("d", None),
            ("-1d", None),
            ("1ü", None),
            ("999999999999999999999d", None),
            ("999999999999999999d", None),
        ] {
            assert_eq!(read_span(text).ok(), expected.map(Duration::from_secs), "{text}");
        }
    }
}
