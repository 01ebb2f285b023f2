//! Settings for client requests: region, domains, signatures and trusted proxies.

use clap::Args;
use clap::builder::FalseyValueParser;
use iam::Network;
use s3::Version2;
use serde::Deserialize;
use tokio_rustls::rustls::pki_types::ServerName;

use super::Error;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Clients")]
#[serde(default)]
pub(super) struct ClientSettings {
    /// Allow only this region in signatures and for buckets [default: any region; buckets report us-east-1].
    #[arg(long, value_name = "NAME", env = "STONECROP_REGION")]
    region: Option<String>,

    /// Accept virtual-hosted-style requests for this domain: `bucket.DOMAIN` addresses a bucket.
    ///
    /// Repeat the flag, or separate several domains with commas.
    #[arg(long, value_name = "DOMAIN", env = "STONECROP_DOMAIN", value_delimiter = ',')]
    domain: Option<Vec<String>>,

    /// Serve static websites under this domain: `bucket.DOMAIN` serves the bucket's website.
    ///
    /// Repeat the flag, or separate several domains with commas.
    #[arg(long, value_name = "DOMAIN", env = "STONECROP_WEBSITE_DOMAIN", value_delimiter = ',')]
    website_domain: Option<Vec<String>>,

    /// Accept all Signature Version 2 requests, or none with `=false` [default: only GET and HEAD of an object].
    #[arg(long, value_name = "BOOL", env = "STONECROP_SIGNATURE_V2", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", value_parser = FalseyValueParser::new())]
    signature_v2: Option<bool>,

    /// Allow web pages of these origins to use the buckets that have no CORS rules, such as `https://*.example.com`
    /// [default: off; `*` in a store that was created with MinIO's root credentials].
    ///
    /// Each `*` matches any text, and each `?` one character. `off` allows no origin. Requests still need a signature
    /// or a public policy. Repeat the flag, or separate several origins with commas.
    #[arg(long, value_name = "ORIGIN", env = "STONECROP_CORS_ALLOW_ORIGIN", value_delimiter = ',')]
    cors_allow_origin: Option<Vec<String>>,

    /// Allow the OpenID Connect providers that are registered through IAM to use private addresses and plain HTTP.
    #[arg(long, env = "STONECROP_PRIVATE_ISSUERS")]
    private_issuers: bool,

    /// Accept logins over plain HTTP for this host name or IP address of the server, such as `nas.local`.
    ///
    /// The console, the Iceberg catalog's OAuth login and LDAP logins otherwise need TLS or a loopback address. Secrets
    /// then cross the network unencrypted. Repeat the flag, or separate several hosts with commas.
    #[arg(long, value_name = "HOST", env = "STONECROP_PLAIN_HTTP_HOST", value_delimiter = ',')]
    plain_http_host: Option<Vec<String>>,

    /// Trust the proxies at these IP addresses or ranges, such as 10.0.0.0/8.
    ///
    /// A trusted proxy can report the client's address, the host and the use of TLS in `Forwarded`, `X-Forwarded-For`
    /// and related headers. Repeat the flag, or separate several values with commas.
    #[arg(long, value_name = "IP[/BITS]", env = "STONECROP_TRUSTED_PROXIES", value_delimiter = ',')]
    trusted_proxies: Option<Vec<String>>,

    /// Start the requests of competing access keys in turns; `=false` keeps their order of arrival [default: true].
    #[arg(long, value_name = "BOOL", env = "STONECROP_FAIR_QUEUING", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", value_parser = FalseyValueParser::new())]
    fair_queuing: Option<bool>,
}

impl ClientSettings {
    pub(super) fn has_cors_origins(&self) -> bool {
        self.cors_allow_origin.is_some()
    }

    pub(super) fn check(self, s3: &mut s3::Config) -> Result<(), Error> {
        s3.any_region = self.region.is_none();
        s3.region = check_region(self.region.unwrap_or_else(|| "us-east-1".to_owned()))?;
        s3.domains = check_domains("--domain takes a DNS name such as s3.example.com", self.domain)?;
        s3.website_domains =
            check_domains("--website-domain takes a DNS name such as s3.example.com", self.website_domain)?;
        s3.version_2_signatures = match self.signature_v2 {
            None => Version2::Reads,
            Some(true) => Version2::Accepted,
            Some(false) => Version2::Refused,
        };
        s3.cors_origins = origins(&self.cors_allow_origin.unwrap_or_default());
        s3.fair_queuing = self.fair_queuing.unwrap_or(true);
        s3.private_issuers = self.private_issuers;
        let takes = "--plain-http-host takes names or IP addresses without a port or a wildcard, such as nas.local";
        let hosts = self.plain_http_host.iter().flatten().filter(|host| !host.is_empty());
        s3.plain_hosts = https::PlainHosts(hosts.map(|host| check_host(takes, host)).collect::<Result<_, _>>()?);
        s3.trusted_proxies = check_proxies(self.trusted_proxies.unwrap_or_default())?;
        Ok(())
    }
}

fn origins(values: &[String]) -> Vec<String> {
    values.iter().map(|origin| origin.trim().to_owned()).filter(|origin| !["", "off"].contains(&&**origin)).collect()
}

fn check_region(value: String) -> Result<String, Error> {
    let valid =
        (1..=64).contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if valid { Ok(value) } else { Err(Error::value("--region takes 1 to 64 letters, digits and dashes", value)) }
}

pub(super) fn check_domains(takes: &'static str, values: Option<Vec<String>>) -> Result<Vec<String>, Error> {
    values.unwrap_or_default().into_iter().map(|value| check_domain(takes, value)).collect()
}

fn check_domain(takes: &'static str, value: String) -> Result<String, Error> {
    let is_label = |label: &str| {
        !label.is_empty() && label.len() <= 63 && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let valid = value.len() <= 253 && value.split('.').all(is_label);
    if valid { Ok(value.to_ascii_lowercase()) } else { Err(Error::value(takes, value)) }
}

/// Validates a host name or an IP address. A name may have underscores, as those of Compose services do.
pub(super) fn check_host(takes: &'static str, value: &str) -> Result<String, Error> {
    let host = value.trim().trim_matches(['[', ']']).to_ascii_lowercase();
    // `true` and `off` are valid names, but show that the setting was mistaken for a switch.
    let is_switch = ["true", "false", "on", "off", "yes", "no"].contains(&host.as_str());
    if host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        return Err(Error::value("--plain-http-host and --tls-self-signed take hosts, not a listen address", value));
    }
    let is_valid = !is_switch && !host.ends_with('.') && ServerName::try_from(host.as_str()).is_ok();
    if is_valid { Ok(host) } else { Err(Error::value(takes, value)) }
}

fn check_proxies(values: Vec<String>) -> Result<Vec<Network>, Error> {
    let takes = "--trusted-proxies takes IP addresses and ranges such as 10.0.0.0/8";
    values.into_iter().map(|value| Network::parse(&value).ok_or_else(|| Error::value(takes, value))).collect()
}
