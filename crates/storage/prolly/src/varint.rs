//! LEB128 of at most 64 bits in its shortest form: the only varint in our formats.

/// The reason why a varint cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The input ends within the varint.
    Truncated,
    /// The varint exceeds 64 bits, or is not in its shortest form.
    NotCanonical,
}

/// Appends `value`.
pub fn encode(mut value: u64, out: &mut Vec<u8>) {
    while 0x80 <= value {
        out.push(lowest_byte(value) | 0x80);
        value >>= 7;
    }
    out.push(lowest_byte(value));
}

fn lowest_byte(value: u64) -> u8 {
    value.to_le_bytes()[0]
}

/// Decodes a varint from the start of `bytes`, and advances past it.
///
/// # Errors
///
/// [`Malformed`]. The position of `bytes` is then unspecified.
pub fn decode(bytes: &mut &[u8]) -> Result<u64, Malformed> {
    let mut value = 0u64;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first().ok_or(Malformed::Truncated)?;
        *bytes = rest;
        let payload = u64::from(byte & 0x7f);
        let overflows = shift == 63 && 1 < payload;
        let padded = byte == 0 && 0 < shift;
        if overflows || padded {
            return Err(Malformed::NotCanonical);
        }
        value |= payload << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(Malformed::NotCanonical)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_refuses_long_forms() {
        for value in [0, 1, 127, 128, 300, 1 << 35, u64::MAX] {
            let mut bytes = Vec::new();
            encode(value, &mut bytes);
            let mut rest = &bytes[..];
            assert_eq!(decode(&mut rest), Ok(value));
            assert!(rest.is_empty());
        }
        for cut in [&[][..], &[0x80], &[0xff; 9]] {
            assert_eq!(decode(&mut &cut[..]), Err(Malformed::Truncated), "{cut:?}");
        }
        for bad in [&[0x80, 0][..], &[0xff; 10], &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2]] {
            assert_eq!(decode(&mut &bad[..]), Err(Malformed::NotCanonical), "{bad:?}");
        }
    }
}
