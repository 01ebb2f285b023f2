//! Parses the validity period and the common name of an X.509 certificate (RFC 5280 §4.1).

use std::time::Duration;

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Reader, SliceReader, Tag, Tagged};
use env::UnixMillis;

/// The object identifier of the common name attribute, 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The parsed fields of a certificate.
pub(crate) struct Fields {
    pub(crate) begins: UnixMillis,
    pub(crate) expires: UnixMillis,
    /// The common name of the certificate's subject. `None` unless the subject has exactly one.
    pub(crate) common_name: Option<String>,
}

/// Parses a certificate (DER). Returns `None` if it is malformed.
pub(crate) fn read(certificate: &[u8]) -> Option<Fields> {
    let signed = *parts(AnyRef::from_der(certificate).ok()?)?.first()?;
    let fields = parts(signed)?;
    // The certificate's version field is optional. The serial number, the algorithm and the issuer follow, then the
    // validity period.
    let version = usize::from(fields.first()?.tag() != Tag::Integer);
    let [begins, expires] = parts(*fields.get(version + 3)?)?[..] else { return None };
    let common_name = common_name(*fields.get(version + 4)?);
    Some(Fields { begins: parse_time(begins)?, expires: parse_time(expires)?, common_name })
}

fn parts(outer: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    let (mut reader, mut parts) = (SliceReader::new(outer.value()).ok()?, Vec::new());
    while !reader.is_finished() {
        parts.push(AnyRef::decode(&mut reader).ok()?);
    }
    Some(parts)
}

fn parse_time(time: AnyRef<'_>) -> Option<UnixMillis> {
    let since_1970: Duration = match time.tag() {
        Tag::UtcTime => time.decode_as::<UtcTime>().ok()?.to_unix_duration(),
        _ => time.decode_as::<GeneralizedTime>().ok()?.to_unix_duration(),
    };
    Some(UnixMillis(u64::try_from(since_1970.as_millis()).ok()?))
}

fn common_name(subject: AnyRef<'_>) -> Option<String> {
    let mut found = Vec::new();
    for relative in parts(subject)? {
        for attribute in parts(relative)? {
            match parts(attribute)?[..] {
                [kind, value] if kind.value() == COMMON_NAME => found.push(value),
                _ => {}
            }
        }
    }
    let [name] = found[..] else { return None };
    let is_text = matches!(name.tag(), Tag::Utf8String | Tag::PrintableString | Tag::Ia5String);
    String::from_utf8(name.value().to_vec()).ok().filter(|_| is_text)
}
