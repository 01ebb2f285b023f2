//! Reads the JSON objects below `.minio.sys/config`, and finds the omissions in `config.json`.
//!
//! An object that MinIO wrote while it had a key is the byte 1, the size of a header as a little-endian `u32`, the
//! header in JSON, and encrypted chunks. Until spring 2021, it is a payload of the admin protocol under the root
//! credentials.

use std::collections::BTreeMap;
use std::fmt;

use ring::aead::{AES_256_GCM, CHACHA20_POLY1305};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::static_key::{KeyError, SealedKey, Secret, StaticKey, binary};
use crate::{Error, Finding, FindingKind, Result, SYSTEM_DIRECTORY, Volume};

/// The prefixes of the subsystems that connect MinIO to another service, and what they configure.
const SERVICES: [(&str, &str); 7] = [
    ("audit_", "audit target"),
    ("etcd", "external identity store"),
    ("identity_", "identity provider"),
    ("lambda_", "object transformation"),
    ("logger_", "log target"),
    ("notify_", "notification target"),
    ("policy_", "authorization service"),
];
/// The settings that enable a service whose `enable` is empty.
const ADDRESSES: [&str; 5] = ["config_url", "endpoint", "endpoints", "server_addr", "url"];
/// MinIO's default parity for sets of eight or more drives.
const DEFAULT_PARITY_MAX: usize = 4;

/// The root credentials, as `ACCESS_KEY:SECRET_KEY`.
#[derive(Clone)]
pub(crate) struct RootPassword(Zeroizing<String>);

impl RootPassword {
    pub(crate) fn new(access_key: &str, secret_key: &str) -> Self {
        Self([access_key, secret_key].join(":").into())
    }
}

impl fmt::Debug for RootPassword {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("RootPassword").finish_non_exhaustive()
    }
}

impl Volume {
    /// Reads a JSON object of `.minio.sys`. Returns `None` if it is absent, and null if it is unreadable.
    pub(crate) fn system_json(&self, name: &str) -> Result<Option<Value>> {
        match self.system_object(name) {
            Err(Error::Unreadable { .. }) => Ok(Some(Value::Null)),
            read => Ok(read?.map(|bytes| decode(name, &bytes, &self.static_keys, self.root.as_ref())).transpose()?),
        }
    }

    /// Returns the parity of the class `STANDARD` in `config.json`, or else MinIO's default for the smallest set.
    pub(crate) fn default_parity(&self) -> Result<usize> {
        let configuration = self.system_json("config/config.json")?.unwrap_or_default();
        let mut settings = configuration["storage_class"]["_"].as_array().into_iter().flatten();
        let standard = settings.find(|pair| pair["key"] == "standard");
        let stored = standard.and_then(|pair| pair["value"].as_str()?.strip_prefix("EC:")?.parse().ok());
        let highest = self.drives.sets.iter().map(|set| set.drive_count / 2).min().unwrap_or_default();
        Ok(stored.unwrap_or(DEFAULT_PARITY_MAX).min(highest))
    }
}

/// Returns the settings of `config.json` that affect clients or deliver events. No finding contains their values.
pub(crate) fn findings(configuration: &Value) -> Vec<Finding> {
    let Some(subsystems) = configuration.as_object() else {
        return vec![Finding::new(FindingKind::Setting, "config.json", "the server configuration is unreadable")];
    };
    let mut findings = Vec::new();
    for (subsystem, targets) in subsystems {
        for (target, settings) in targets.as_object().into_iter().flatten() {
            let suffix = if target == "_" { String::new() } else { format!(":{target}") };
            let finding = |(kind, text)| Finding::new(kind, format!("config.json {subsystem}{suffix}"), text);
            findings.extend(unconverted(subsystem, settings.as_array().map_or(&[], Vec::as_slice)).map(finding));
        }
    }
    findings
}

fn unconverted(subsystem: &str, settings: &[Value]) -> impl Iterator<Item = (FindingKind, String)> {
    let value = |key: &str| settings.iter().find(|pair| pair["key"] == key)?["value"].as_str();
    let is_set = |key: &str| value(key).is_some_and(|value| !value.is_empty());
    let is_off =
        |key| value(key).is_some_and(|it| ["off", "false", "f", "0", "disabled"].contains(&&*it.to_lowercase()));
    let has_origins = is_set("cors_allow_origin") && value("cors_allow_origin") != Some("*");
    let has_region = subsystem == "site" && is_set("region") || subsystem == "region" && is_set("name");
    let own = [
        (
            is_off("root_access"),
            FindingKind::Setting,
            "the root user cannot be disabled: give it a long random secret key",
        ),
        (has_origins, FindingKind::Setting, "all origins are allowed unless MINIO_API_CORS_ALLOW_ORIGIN is set"),
        (has_region, FindingKind::Region, "the stored region is not converted: set MINIO_SITE_REGION"),
    ];
    let is_enabled = !is_off("enable") && (is_set("enable") || ADDRESSES.into_iter().any(is_set));
    let service = SERVICES.iter().find(|(prefix, _)| is_enabled && subsystem.starts_with(prefix));
    let service = service.map(|(_, service)| format!("the {service} in MinIO's stored configuration is not converted"));
    let own = own.into_iter().filter(|(applies, ..)| *applies).map(|(_, kind, text)| (kind, text.to_owned()));
    own.chain(service.map(|text| (FindingKind::Setting, text)))
}

/// Decrypts and parses the object `name`. Returns null if it is malformed.
fn decode(
    name: &str,
    bytes: &[u8],
    keys: &[StaticKey],
    root: Option<&RootPassword>,
) -> std::result::Result<Value, KeyError> {
    let path = format!("{SYSTEM_DIRECTORY}/{name}");
    let Some((header, sealed, chunks)) = split(bytes) else {
        // A payload of the admin protocol has its algorithm here. JSON cannot contain these bytes.
        if matches!(bytes.get(32), Some(0..=2)) {
            let plain = root.and_then(|RootPassword(password)| minio_wire::decrypt(password, bytes).ok());
            return Ok(serde_json::from_slice(&plain.ok_or(KeyError::Root { path })?).unwrap_or_default());
        }
        return Ok(serde_json::from_slice(bytes).unwrap_or_default());
    };
    let unseal = |path| {
        let name = header["keyid"].as_str().unwrap_or_default();
        SealedKey { bucket: SYSTEM_DIRECTORY, path, name, context: BTreeMap::new(), bytes: &sealed }.unseal(keys)
    };
    match unseal(&path) {
        Err(_) if unseal(name).is_ok() => {
            Err(KeyError::Unsupported { path, form: "the key context of early releases of MinIO" })
        }
        data_key => Ok(open(&data_key?, &header, chunks).unwrap_or_default()),
    }
}

/// Returns the header, the sealed data key and the chunks of an encrypted object.
fn split(bytes: &[u8]) -> Option<(Value, Vec<u8>, &[u8])> {
    let (size, rest) = bytes.strip_prefix(&[1])?.split_first_chunk()?;
    let (header, chunks) = rest.split_at_checked(u32::from_le_bytes(*size).try_into().ok()?)?;
    let header: Value = serde_json::from_slice(header).ok()?;
    let sealed = binary(&header["kmskey"])?;
    Some((header, sealed, chunks))
}

fn open(data_key: &Secret, header: &Value, chunks: &[u8]) -> Option<Value> {
    let cipher = data_key.cipher(match header["algorithm"].as_str()? {
        "AES-256-GCM" => &AES_256_GCM,
        "ChaCha20-Poly1305" => &CHACHA20_POLY1305,
        _ => return None,
    });
    serde_json::from_slice(&minio_wire::decrypt_chunks(cipher, binary(&header["nonce"])?, chunks).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_enabled_services_and_a_disabled_root_user_are_omissions() {
        let service = |enable, key, value| json!([{"key": "enable", "value": enable}, {"key": key, "value": value}]);
        let found = findings(&json!({
            "api": {"_": [{"key": "root_access", "value": "off"}]},
            "cache": {"_": null},
            "compression": {"_": service("on", "extensions", ".txt")},
            "identity_ldap": {"_": service("", "server_addr", "")},
            "identity_openid": {"_": service("", "config_url", "private")},
            "notify_amqp": {"one": service("on", "url", "private"), "two": service("off", "url", "private")},
        }));
        let subjects = Vec::from_iter(found.iter().map(|finding| &finding.subject));
        assert_eq!(subjects, ["config.json api", "config.json identity_openid", "config.json notify_amqp:one"]);
        assert!(found.iter().all(|finding| finding.kind.is_omission() && !finding.detail.contains("private")));
        assert_eq!(findings(&Value::Null).len(), 1);
    }

    #[test]
    fn restricted_origins_are_an_omission_and_a_region_is_a_note() {
        for (subsystem, key, value, kind) in [
            ("api", "cors_allow_origin", "https://a.example", Some(FindingKind::Setting)),
            ("api", "cors_allow_origin", "*", None),
            ("site", "region", "north", Some(FindingKind::Region)),
            ("region", "name", "north", Some(FindingKind::Region)),
            ("site", "name", "north", None),
        ] {
            let found = findings(&json!({subsystem: {"_": [{"key": key, "value": value}]}}));
            assert!(found.iter().map(|finding| finding.kind).eq(kind), "{subsystem} {key}={value}");
        }
    }

    #[test]
    fn other_forms_of_encryption_are_refused_by_name() {
        let refusal = |bytes: &[u8]| decode("config/config.json", bytes, &[], None).unwrap_err().to_string();
        assert!(refusal(&[0; 80]).contains("the root credentials"));
        assert!(refusal(b"\x01\x11\0\0\0{\"kmskey\":\"AAAA\"}").contains("a key of KES"));
        assert_eq!(decode("config/config.json", b"{\"cut", &[], None), Ok(Value::Null));
    }
}
