//! Validation of bucket names.

/// Returns whether `name` follows the S3 user guide's "General purpose bucket naming rules". It also applies the DNS
/// rule that older buckets had to follow: no dash next to a dot.
pub fn is_valid_bucket_name(name: &str) -> bool {
    const RESERVED_PREFIXES: [&str; 3] = ["xn--", "sthree-", "amzn-s3-demo-"];
    const RESERVED_SUFFIXES: [&str; 5] = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];
    let length_valid = (3..=63).contains(&name.len());
    let characters_valid = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
    let labels_valid =
        name.split('.').all(|label| !label.is_empty() && !label.starts_with('-') && !label.ends_with('-'));
    let is_address = name.parse::<std::net::Ipv4Addr>().is_ok();
    let is_reserved = RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || RESERVED_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
    length_valid && characters_valid && labels_valid && !is_address && !is_reserved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_names_follow_the_rules() {
        for name in ["abc", "a-b", "a.b.c", "0bucket", &"a".repeat(63)] {
            assert!(is_valid_bucket_name(name), "{name}");
        }
        let too_long = "a".repeat(64);
        for name in [
            "ab",
            "Abc",
            "a_b",
            "-ab",
            "ab-",
            "a..b",
            "a.-b",
            "a-.b",
            ".ab",
            "ab.",
            "192.168.5.123",
            "xn--abc",
            "sthree-a",
            "a-s3alias",
            "a--ol-s3",
            "a b",
            "äbc",
            &too_long,
        ] {
            assert!(!is_valid_bucket_name(name), "{name}");
        }
    }
}
