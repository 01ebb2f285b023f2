//! Formats the sizes of files, disks and memory for messages.

/// Formats a size in bytes with one decimal and a binary unit, such as `1.5 GiB`.
pub fn size_text(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut unit = 0;
    #[expect(clippy::cast_precision_loss, reason = "three digits are printed")]
    let mut value = bytes as f64;
    while 1000.0 <= value && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{bytes} bytes") } else { format!("{value:.1} {}", UNITS[unit]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_at_most_three_digits_before_the_point() {
        let texts = [0, 999, 1000, 1536, 5 << 40, u64::MAX].map(size_text);
        assert_eq!(texts, ["0 bytes", "999 bytes", "1.0 KiB", "1.5 KiB", "5.0 TiB", "16.0 EiB"]);
    }
}
