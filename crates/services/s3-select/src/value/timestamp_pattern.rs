//! The patterns of `TO_STRING`, a subset of those of Java's `DateTimeFormatter`.

use time::UtcOffset;

use super::Timestamp;

impl Timestamp {
    /// Formats the timestamp. Returns `None` if the pattern has an unknown letter or an unclosed quote.
    pub(crate) fn format(self, mut pattern: &str) -> Option<String> {
        let (mut text, mut is_quoted) = (String::new(), false);
        while let Some(letter) = pattern.chars().next() {
            let run;
            (run, pattern) = pattern.split_at(pattern.find(|next| next != letter).unwrap_or(pattern.len()));
            if letter == '\'' {
                text.push_str(&run[..run.len() / 2]);
                is_quoted ^= run.len() % 2 == 1;
            } else if is_quoted || !letter.is_ascii_alphabetic() {
                text.push_str(run);
            } else {
                text.push_str(&self.field(letter, run.len())?);
            }
        }
        (!is_quoted).then_some(text)
    }

    fn field(self, letter: char, count: usize) -> Option<String> {
        let (date_time, padded) = (self.date_time, |number: u8| format!("{number:0count$}"));
        Some(match (letter, count) {
            ('y', 2) => format!("{:02}", date_time.year() % 100),
            ('y', ..=4) => format!("{:0count$}", date_time.year()),
            ('M', ..=2) => padded(date_time.month().into()),
            ('M', 3) => date_time.month().to_string()[..3].to_owned(),
            ('M', 4) => date_time.month().to_string(),
            ('M', 5) => date_time.month().to_string()[..1].to_owned(),
            ('d', ..=2) => padded(date_time.day()),
            ('a', 1) => if date_time.hour() < 12 { "AM" } else { "PM" }.to_owned(),
            ('h', ..=2) => padded((date_time.hour() + 11) % 12 + 1),
            ('H', ..=2) => padded(date_time.hour()),
            ('m', ..=2) => padded(date_time.minute()),
            ('s', ..=2) => padded(date_time.second()),
            ('S', ..=9) => format!("{:09}", date_time.nanosecond())[..count].to_owned(),
            ('n', 1) => date_time.nanosecond().to_string(),
            ('X', ..=5) if date_time.offset().is_utc() => "Z".to_owned(),
            ('X' | 'x', ..=5) => offset(date_time.offset(), count),
            _ => return None,
        })
    }
}

fn offset(offset: UtcOffset, letter_count: usize) -> String {
    let sign = if offset.is_negative() { '-' } else { '+' };
    let (hours, minutes) = (offset.whole_hours().abs(), offset.minutes_past_hour().abs());
    match letter_count {
        1 if minutes == 0 => format!("{sign}{hours:02}"),
        3 | 5 => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    }
}
