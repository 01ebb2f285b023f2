//! Signatures of POST forms. The signature covers the base64-encoded policy, exactly as it appears in the form.

use iam::Credential;

use super::algorithm::Algorithm;
use super::scope::{self, Scope, Service};
use super::{Authenticator, Location, version_2};
use crate::error::{Error, ErrorCode, Result};

/// The unverified signature of a form's policy, and the claimed signer.
pub(crate) enum FormClaim<'a> {
    /// A form signature of Version 4: HMAC-SHA256, with a key that is derived for one day, region and service.
    Version4 {
        /// `X-Amz-Algorithm`.
        algorithm: &'a str,
        /// `X-Amz-Credential`.
        credential: &'a str,
        /// `X-Amz-Date`.
        date: &'a str,
        /// `X-Amz-Signature`, hexadecimal.
        signature: &'a str,
    },
    /// A form signature of Version 2: HMAC-SHA1, keyed with the secret key itself. It is accepted only if the server
    /// enables Version 2.
    Version2 {
        /// `AWSAccessKeyId`.
        access_key: &'a str,
        /// `Signature`, base64.
        signature: &'a str,
    },
}

impl Authenticator {
    /// Returns the access key that the form claims to be signed with.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a malformed claim; `InvalidRequest` for a signature version that is not enabled.
    pub(crate) fn form_access_key(&self, claim: &FormClaim<'_>) -> Result<String> {
        match *claim {
            FormClaim::Version4 { algorithm, credential, date, .. } => {
                Ok(self.form_scope(algorithm, credential, date)?.access_key)
            }
            FormClaim::Version2 { access_key, .. } => {
                self.require_version_2()?;
                Ok(access_key.to_owned())
            }
        }
    }

    /// Verifies that `credential` signed `policy`, which is still base64-encoded.
    ///
    /// # Errors
    ///
    /// `SignatureDoesNotMatch`, and the errors of [`Authenticator::form_access_key`].
    pub(crate) fn verify_form(&self, policy: &str, claim: &FormClaim<'_>, credential: &Credential) -> Result<()> {
        let matches = match *claim {
            FormClaim::Version4 { algorithm, credential: claimed, date, signature } => {
                let scope = self.form_scope(algorithm, claimed, date)?;
                self.signing_keys.derive(credential, &scope).verify(policy.as_bytes(), signature)
            }
            FormClaim::Version2 { signature, .. } => {
                self.require_version_2()?;
                version_2::verify(&credential.secret_key, policy.as_bytes(), signature)
            }
        };
        if matches { Ok(()) } else { Err(ErrorCode::SignatureDoesNotMatch.into()) }
    }

    fn form_scope(&self, algorithm: &str, credential: &str, date: &str) -> Result<Scope> {
        if Algorithm::parse(algorithm) != Some(Algorithm::Hmac) {
            return Err(Error::invalid_argument(
                "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\"",
                "X-Amz-Algorithm",
                algorithm,
            ));
        }
        let malformed = || {
            scope::refuse(
                Location::Header,
                "the Credential is mal-formed; expecting \"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request\".",
            )
        };
        let scope = Scope::parse(Algorithm::Hmac, credential, None).ok_or_else(malformed)?;
        scope.check_names(self.region.as_deref(), &[Service::S3], Location::Header)?;
        if !date.starts_with(&scope.date) {
            return Err(Error::invalid_argument(
                "The date in X-Amz-Date does not match the date in X-Amz-Credential",
                "X-Amz-Date",
                date,
            ));
        }
        Ok(scope)
    }
}
