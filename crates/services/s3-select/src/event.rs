//! Messages of the event stream (Amazon S3 API reference, "Appendix: SelectObjectContent Response").

use s3_wire::Error;

/// The type code of an event stream header whose value is a string.
const STRING: u8 = 7;

/// Returns the message that keeps the connection open while there are no results.
pub fn keep_alive() -> Vec<u8> {
    without_payload("Cont")
}

/// Returns the final message of a failed query.
pub fn failure(error: &Error) -> Vec<u8> {
    let text = &error.message()[..error.message().floor_char_boundary(1024)];
    message(&[(":message-type", "error"), (":error-code", error.code().as_str()), (":error-message", text)], &[])
}

pub(crate) fn without_payload(name: &str) -> Vec<u8> {
    message(&[(":message-type", "event"), (":event-type", name)], &[])
}

pub(crate) fn with_payload(name: &str, content_type: &str, payload: &str) -> Vec<u8> {
    message(&[(":message-type", "event"), (":event-type", name), (":content-type", content_type)], payload.as_bytes())
}

fn message(headers: &[(&str, &str)], payload: &[u8]) -> Vec<u8> {
    let mut head = Vec::new();
    for (name, value) in headers {
        head.push(u8::try_from(name.len()).expect("names are short"));
        head.extend(name.as_bytes());
        head.push(STRING);
        head.extend(u16::try_from(value.len()).expect("values are short").to_be_bytes());
        head.extend(value.as_bytes());
    }
    // An event stream message has 16 bytes of framing: two lengths and two checksums, of four bytes each.
    let size = 16 + head.len() + payload.len();
    let mut message = Vec::with_capacity(size);
    for length in [size, head.len()] {
        message.extend(u32::try_from(length).expect("records are bounded").to_be_bytes());
    }
    message.extend(crc32fast::hash(&message).to_be_bytes());
    message.extend(head);
    message.extend(payload);
    message.extend(crc32fast::hash(&message).to_be_bytes());
    message
}
