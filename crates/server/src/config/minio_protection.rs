//! Refuses a start whose MinIO variables request protection that this server would not apply.
//!
//! Other unknown `MINIO_…` variables only cause a warning. Ignoring one of these would store plain text, lose
//! audit events, or grant access that MinIO denied.

use std::collections::BTreeMap;

use super::Error;
use super::variables::is_of_kubernetes;

struct Protection {
    /// The MinIO environment variable that requests a protection. MinIO appends `_NAME` to it for each of several
    /// targets.
    variable: &'static str,
    /// Returns whether a value of the MinIO variable requests the protection.
    is_requested: fn(&str) -> bool,
    /// The Stonecrop settings that provide the protection in place of the MinIO variable. One of them is enough.
    replaced_by: &'static [&'static str],
    remedy: &'static str,
}

const fn key_service(variable: &'static str) -> Protection {
    let remedy = "configure keys with --key-file or --kms-vault-address, and the default key with --sse-s3-key";
    // Requiring `sse_s3_key` suffices: it is rejected without named keys, so it implies them.
    Protection { variable, is_requested: |_| true, replaced_by: &["sse_s3_key"], remedy }
}

const fn policy_service(variable: &'static str) -> Protection {
    Protection { variable, is_requested: |_| true, replaced_by: &[], remedy: "express its rules as IAM policies" }
}

const fn audit(variable: &'static str) -> Protection {
    let remedy = "set the audit endpoint with --audit-webhook";
    Protection { variable, is_requested: |value| !is_off(value), replaced_by: &["audit_webhook"], remedy }
}

const PROTECTIONS: [Protection; 9] = [
    Protection {
        variable: "MINIO_CONFIG_ENV_FILE",
        is_requested: |_| true,
        replaced_by: &[],
        remedy: "the file is not read, so load it into the environment with systemd's EnvironmentFile= or \
                 Compose's env_file",
    },
    Protection {
        variable: "MINIO_KMS_AUTO_ENCRYPTION",
        is_requested: |value| !is_off(value),
        replaced_by: &[],
        remedy: "set default encryption on each bucket, with `encryption` in the --provision file or with \
                 PutBucketEncryption",
    },
    key_service("MINIO_KMS_KES_ENDPOINT"),
    key_service("MINIO_KMS_SERVER"),
    key_service("MINIO_KMS_SECRET_KEY_FILE"),
    policy_service("MINIO_POLICY_PLUGIN_URL"),
    policy_service("MINIO_POLICY_OPA_URL"),
    Protection {
        variable: "MINIO_API_ROOT_ACCESS",
        is_requested: is_off,
        replaced_by: &[],
        remedy: "the root user cannot be disabled, so give it a long random secret key",
    },
    audit("MINIO_AUDIT_KAFKA_ENABLE"),
];

/// Returns whether `value` turns a MinIO switch off.
pub(super) fn is_off(value: &str) -> bool {
    ["off", "false", "f", "0", "disabled"].iter().any(|word| value.trim().eq_ignore_ascii_case(word))
}

/// Fails for the first of MinIO's `variables` that requests a protection which no setting provides. `is_set` returns
/// whether a setting has a value.
pub(super) fn check(variables: &BTreeMap<String, String>, is_set: impl Fn(&str) -> bool) -> Result<(), Error> {
    for (name, value) in variables.iter().filter(|(name, value)| !value.is_empty() && !is_of_kubernetes(name)) {
        for Protection { variable, is_requested, replaced_by, remedy } in PROTECTIONS {
            let is_named = name.strip_prefix(variable).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'));
            if is_named && is_requested(value) && !replaced_by.iter().any(|setting| is_set(setting)) {
                return Err(Error::UnappliedProtection { name: name.clone(), remedy });
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn a_request_for_protection_is_refused_unless_one_of_our_settings_replaces_it() {
        for (name, value, own_setting, is_accepted) in [
            ("MINIO_KMS_AUTO_ENCRYPTION", "on", "", false),
            ("MINIO_KMS_AUTO_ENCRYPTION", "OFF", "", true),
            ("MINIO_KMS_AUTO_ENCRYPTION", "", "", true),
            ("MINIO_API_ROOT_ACCESS", "off", "", false),
            ("MINIO_API_ROOT_ACCESS", "on", "", true),
            ("MINIO_AUDIT_KAFKA_ENABLE_primary", "on", "", false),
            ("MINIO_AUDIT_KAFKA_ENABLE_primary", "on", "audit_webhook", true),
            ("MINIO_KMS_KES_ENDPOINT", "https://kes:7373", "key_file", false),
            ("MINIO_KMS_KES_ENDPOINT", "https://kes:7373", "sse_s3_key", true),
            ("MINIO_KMS_SECRET_KEY", "name:key", "", true),
        ] {
            let checked = check(&[(name.to_owned(), value.to_owned())].into(), |setting| setting == own_setting);
            assert_eq!(checked.is_ok(), is_accepted, "{name}={value}");
        }
    }

    #[test]
    fn each_replacement_is_a_setting() {
        let names = Settings::names();
        for setting in PROTECTIONS.iter().flat_map(|protection| protection.replaced_by) {
            assert!(names.iter().any(|name| name == setting), "{setting}");
        }
    }
}
