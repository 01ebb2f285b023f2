//! Settings of the audit log, of metrics and of traces.

use std::path::PathBuf;

use clap::Args;
use env::Files;
use env::units::read_size;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use telemetry::{AuditConfig, Destination, Overflow, TracesConfig};

use super::{Error, secret};

/// The default size of the audit queue: half of the space that a full disk keeps in reserve.
const QUEUE_SIZE: &str = "256MiB";
const TRACES_PATH: &str = "/v1/traces";

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Audit and traces")]
#[serde(default)]
pub(super) struct ObserverSettings {
    /// Send an audit event for each request to this webhook.
    ///
    /// Events are queued on disk until the webhook accepts them, and can arrive more than once. Clients get 503
    /// while the queue is full (--audit-queue-size).
    #[arg(long, value_name = "URL", env = "STONECROP_AUDIT_WEBHOOK", hide_env_values = true)]
    audit_webhook: Option<String>,

    /// Authenticate to the audit webhook with this bearer token, or with a full Authorization header value such as
    /// `Basic …`.
    ///
    /// Prefer the environment variable, because other users of the machine can read flags.
    #[arg(long, value_name = "TOKEN", env = "STONECROP_AUDIT_TOKEN", hide_env_values = true)]
    audit_token: Option<String>,

    /// Whether the token is sent without a scheme, as MinIO sends the token of its variable.
    #[arg(skip)]
    #[serde(skip)]
    pub(super) is_audit_token_verbatim: bool,

    /// Read the token for the audit webhook from this file, unless --audit-token is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_AUDIT_TOKEN_FILE")]
    audit_token_file: Option<PathBuf>,

    /// Limit the disk space for queued audit events, 1MiB to 64GiB [default: 256MiB].
    #[arg(long, value_name = "SIZE", env = "STONECROP_AUDIT_QUEUE_SIZE")]
    audit_queue_size: Option<String>,

    /// Drop audit events while the queue is full, and continue to serve requests.
    #[arg(long, env = "STONECROP_AUDIT_DROP_WHEN_FULL")]
    audit_drop_when_full: bool,

    /// Serve MinIO's metrics pages without a token, also at the S3 address. They show the names and sizes of buckets.
    #[arg(long, env = "STONECROP_PUBLIC_METRICS")]
    public_metrics: bool,

    /// Send OpenTelemetry traces to this collector by OTLP over HTTP, such as `http://localhost:4318`.
    #[arg(long, value_name = "URL", env = "STONECROP_OTLP_ENDPOINT")]
    otlp_endpoint: Option<String>,

    /// Send this header to the trace collector. The value is percent-encoded.
    ///
    /// Repeat the flag, or separate several headers with commas.
    #[arg(
        long,
        value_name = "NAME=VALUE",
        env = "STONECROP_OTLP_HEADER",
        value_delimiter = ',',
        hide_env_values = true
    )]
    otlp_header: Option<Vec<String>>,

    /// Send OpenTelemetry traces for this fraction of requests, from 0 to 1 [default: 1].
    ///
    /// The sampling decision in a request's `traceparent` header takes precedence.
    #[arg(long, value_name = "RATIO", env = "STONECROP_OTLP_SAMPLE")]
    otlp_sample: Option<f64>,
}

/// The configuration of the audit log and of traces.
#[derive(Clone, Debug)]
pub(crate) struct ObserversConfig {
    pub(crate) audit: Option<AuditConfig>,
    pub(crate) traces: Option<TracesConfig>,
    /// Whether MinIO's metrics pages need no token.
    pub(crate) has_public_metrics: bool,
}

impl ObserverSettings {
    pub(super) fn check(self, files: &dyn Files) -> Result<ObserversConfig, Error> {
        Ok(ObserversConfig {
            audit: self.audit(files)?,
            traces: self.traces()?,
            has_public_metrics: self.public_metrics,
        })
    }

    fn audit(&self, files: &dyn Files) -> Result<Option<AuditConfig>, Error> {
        let token = secret(files, self.audit_token.clone(), self.audit_token_file.clone())?;
        let Some(url) = &self.audit_webhook else {
            let lacking = Error::Together(
                "--audit-token, --audit-drop-when-full and --audit-queue-size need --audit-webhook URL",
            );
            return if token.is_some() || self.audit_queue_size.is_some() || self.audit_drop_when_full {
                Err(lacking)
            } else {
                Ok(None)
            };
        };
        let takes =
            "--audit-webhook takes an http:// or https:// URL without a user name: pass credentials with --audit-token";
        let url = read_url(url).ok_or(Error::Together(takes))?;
        let mut headers = HeaderMap::new();
        if let Some(token) = token {
            let scheme = if self.is_audit_token_verbatim || token.contains(' ') { "" } else { "Bearer " };
            let value = HeaderValue::try_from(format!("{scheme}{}", token.trim()).into_bytes())
                .ok()
                .filter(|_| !token.trim().is_empty());
            headers.insert(AUTHORIZATION, value.ok_or(Error::Together("--audit-token takes one line of text"))?);
        }
        let size = self.audit_queue_size.as_deref().unwrap_or(QUEUE_SIZE);
        let queue_size_max = read_size(size).ok().filter(|size| (1 << 20..=64 << 30).contains(size));
        let queue_size_max =
            queue_size_max.ok_or_else(|| Error::value("--audit-queue-size takes 1MiB to 64GiB", size))?;
        let overflow = if self.audit_drop_when_full { Overflow::Drop } else { Overflow::Refuse };
        Ok(Some(AuditConfig { webhook: Destination { url, headers }, queue_size_max, overflow }))
    }

    fn traces(&self) -> Result<Option<TracesConfig>, Error> {
        let Some(base) = &self.otlp_endpoint else {
            let lacking = Error::Together("--otlp-header and --otlp-sample need --otlp-endpoint URL");
            return if self.otlp_header.is_some() || self.otlp_sample.is_some() { Err(lacking) } else { Ok(None) };
        };
        let url = read_url(&format!("{}{TRACES_PATH}", base.trim_end_matches('/').trim_end_matches(TRACES_PATH)));
        let takes = "--otlp-endpoint takes a URL without a user name or a query, such as http://localhost:4318";
        let url = url.filter(|url| url.path().ends_with(TRACES_PATH)).ok_or(Error::Together(takes))?;
        let headers: Option<HeaderMap> = self.otlp_header.iter().flatten().map(|pair| read_header(pair)).collect();
        let headers = headers.ok_or(Error::Together("--otlp-header takes NAME=VALUE"))?;
        let sample_ratio = self.otlp_sample.unwrap_or(1.0);
        if !(0.0..=1.0).contains(&sample_ratio) {
            return Err(Error::value("--otlp-sample takes a number from 0 to 1", sample_ratio));
        }
        Ok(Some(TracesConfig { collector: Destination { url, headers }, sample_ratio }))
    }
}

/// Parses an HTTP URL without user information. Errors must not quote a rejected URL, which may contain a secret.
fn read_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let (authority, host) = (url.authority()?.as_str(), url.host()?);
    let is_server = !host.is_empty() && !authority.contains('@') && (authority == host || url.port().is_some());
    (is_server && matches!(url.scheme_str(), Some("http" | "https"))).then_some(url)
}

fn read_header(pair: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair.split_once('=')?;
    let value: Vec<u8> = percent_decode_str(value.trim()).collect();
    Some((name.trim().parse().ok()?, value.try_into().ok()?))
}
