//! The two signing algorithms of Signature Version 4.

/// The algorithm that computes the signature from the string to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Algorithm {
    /// Signing with HMAC-SHA256, with a key that is derived for one day, region and service.
    Hmac,
    /// Signing with ECDSA on P-256 (Version 4A), with one key for all days, regions and services. The string to sign
    /// contains the day and the service. A separate header or query parameter lists the regions.
    Ecdsa,
}

impl Algorithm {
    /// Parses the name of a signing algorithm.
    pub(super) fn parse(name: &str) -> Option<Self> {
        [Self::Hmac, Self::Ecdsa].into_iter().find(|algorithm| algorithm.name() == name)
    }

    /// Returns the algorithm's name, as it is used in requests and in the string to sign.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Hmac => "AWS4-HMAC-SHA256",
            Self::Ecdsa => "AWS4-ECDSA-P256-SHA256",
        }
    }

    /// Returns the format of a credential, for error messages.
    pub(super) const fn credential_form(self) -> &'static str {
        match self {
            Self::Hmac => "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request",
            Self::Ecdsa => "<YOUR-AKID>/YYYYMMDD/SERVICE/aws4_request",
        }
    }
}
