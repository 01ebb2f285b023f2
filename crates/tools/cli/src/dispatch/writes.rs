//! Converts the flags for attributes and encryption into [`TransferOptions`].

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use env::UnixMillis;
use http::HeaderMap;
use s3_wire::timestamp::iso_8601_seconds;

use crate::arguments::{CustomerKeyArguments, WriteArguments};
use crate::services::place::Remote;
use crate::transfer::{PART_SIZE_MAX, TransferOptions};
use crate::{Error, Result, Shell};

const RETENTION_MAX: Duration = Duration::from_secs(100 * 366 * 86_400);
const ENCRYPTION: &str = "x-amz-server-side-encryption";

impl WriteArguments {
    /// Returns a shell whose transfers follow these flags.
    pub(crate) fn apply(&self, shell: &Shell) -> Result<Shell> {
        self.keys.apply(shell)?;
        let part_size = if self.disable_multipart { Some(PART_SIZE_MAX) } else { self.part_size };
        let usual =
            TransferOptions::clone(&shell.transfer).with_part_size(part_size.unwrap_or(shell.transfer.part_size))?;
        Ok(shell.transferring(TransferOptions {
            headers: self.headers(shell.env.clock.now())?,
            encryption: self.encryption(shell)?,
            relays_encryption: !self.allow_unencrypted,
            preserves: self.preserve,
            parts_at_once: self.parallel.map_or(usual.parts_at_once, usize::from),
            files_at_once: self.max_workers.filter(|count| 0 < *count).map(u32::from),
            ..usual
        }))
    }

    fn headers(&self, now: UnixMillis) -> Result<HeaderMap> {
        if Some(RETENTION_MAX) < self.retention_duration {
            return Err(Error::Usage("--retention-duration must be at most 100 years"));
        }
        let upper = |text: &Option<String>| text.as_ref().map(|text| text.to_ascii_uppercase());
        let until = self.retention_duration.map(|span| iso_8601_seconds(UnixMillis(now.0 + span.as_secs() * 1000)));
        let mut headers = HeaderMap::new();
        self.metadata.iter().for_each(|metadata| headers.extend(metadata.clone()));
        headers.extend(header_map([
            ("content-type", self.content_type.clone()),
            ("x-amz-tagging", self.tags.as_deref().map(escaped_tags)),
            ("x-amz-storage-class", upper(&self.storage_class)),
            ("x-amz-object-lock-mode", upper(&self.retention_mode)),
            ("x-amz-object-lock-retain-until-date", until),
            ("x-amz-object-lock-legal-hold", upper(&self.legal_hold)),
        ])?);
        Ok(headers)
    }

    fn encryption(&self, shell: &Shell) -> Result<Vec<(String, HeaderMap)>> {
        let mut rules = Vec::new();
        for path in self.enc_s3.iter().filter(|path| !path.is_empty()) {
            rules.push((prefix(shell, path)?, header_map([(ENCRYPTION, Some("AES256".to_owned()))])?));
        }
        for rule in self.enc_kms.iter().filter(|rule| !rule.is_empty()) {
            let (path, name) = rule.rsplit_once('=').ok_or(Error::Usage("--enc-kms expects PATH=NAME"))?;
            let key = ("x-amz-server-side-encryption-aws-kms-key-id", Some(name.to_owned()));
            rules.push((prefix(shell, path)?, header_map([(ENCRYPTION, Some("aws:kms".to_owned())), key])?));
        }
        Ok(rules)
    }
}

impl CustomerKeyArguments {
    /// Makes the services of `shell` use these keys. Errors do not quote a key.
    pub(crate) fn apply(&self, shell: &Shell) -> Result<()> {
        for rule in &self.enc_c {
            let wrong = || Error::Usage("--enc-c expects PATH=KEY with a key of 32 bytes in Base64 or hexadecimal");
            let (path, key) = rule.trim_end_matches('=').rsplit_once('=').ok_or_else(wrong)?;
            let key = hex::decode(key).ok().or_else(|| STANDARD_NO_PAD.decode(key).ok());
            let key: [u8; 32] = key.and_then(|key| key.try_into().ok()).ok_or_else(wrong)?;
            let place = Remote::parse_qualified(&shell.services, path)?;
            let prefix = &prefix(shell, path)?[place.start.len()..];
            shell.services.adjust(&place, |endpoint| endpoint.with_customer_key(prefix, &key));
        }
        Ok(())
    }
}

/// Returns the start of the paths that a rule for `path` covers. An unknown alias is an error, because the objects
/// would be stored without encryption.
fn prefix(shell: &Shell, path: &str) -> Result<String> {
    let place = Remote::parse_qualified(&shell.services, path)?;
    Ok(if place.bucket.is_empty() { place.start } else { place.shown_key(&place.key) })
}

/// Escapes the spaces and other characters in `NAME=VALUE&NAME=VALUE` that a query cannot contain.
fn escaped_tags(tags: &str) -> String {
    const UNSAFE: &percent_encoding::AsciiSet = &percent_encoding::CONTROLS.add(b' ');
    percent_encoding::utf8_percent_encode(tags, UNSAFE).to_string()
}

fn header_map<const N: usize>(pairs: [(&'static str, Option<String>); N]) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            headers.insert(
                name,
                value.as_bytes().try_into().map_err(|_| Error::Usage("a flag's value has a control character"))?,
            );
        }
    }
    Ok(headers)
}
