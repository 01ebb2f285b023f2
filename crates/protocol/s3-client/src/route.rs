//! [`Route`]: the host, path and signing region of a request.
//!
//! Operations build paths in path style. This module moves the bucket into the host name where that is needed.

use std::net::IpAddr;
use std::str::FromStr;

use http::Uri;

use crate::amazon::AmazonHost;
use crate::sign::Call;
use crate::{Endpoint, Result};

/// The domains of services that refuse path-style requests: Alibaba OSS, Tencent COS and Huawei OBS.
const VIRTUAL_DOMAINS: [&str; 3] = [".aliyuncs.com", ".myqcloud.com", ".myhuaweicloud.com"];

/// Where a request names its bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Addressing {
    /// In the host name for Amazon S3 and for services that require it, otherwise in the path.
    #[default]
    Auto,
    /// In the path: `https://HOST/BUCKET/KEY`.
    Path,
    /// In the host name, if the result is a valid name: `https://BUCKET.HOST/KEY`.
    Virtual,
}

impl Addressing {
    /// Returns the value of `addressing_style` in an AWS profile.
    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Path => "path",
            Self::Virtual => "virtual",
        }
    }
}

/// Parses `addressing_style` of an AWS profile, or `path` or `lookup` of an `mc` alias.
impl FromStr for Addressing {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Self, Self::Err> {
        match text.trim().to_ascii_lowercase().as_str() {
            "" | "auto" => Ok(Self::Auto),
            "path" | "on" => Ok(Self::Path),
            "virtual" | "off" | "dns" => Ok(Self::Virtual),
            _ => Err("addressing_style must be auto, path or virtual"),
        }
    }
}

/// The destination of one attempt of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// The scheme and the authority.
    pub(crate) server: Uri,
    /// The escaped path and query.
    pub(crate) path: String,
    pub(crate) region: String,
}

impl Route {
    /// Returns the value of the `Host` header. The default port is omitted, because proxies and browsers remove it,
    /// which would invalidate the signature.
    pub(crate) fn host(&self) -> &str {
        let authority = self.server.authority().map_or("", |authority| authority.as_str());
        let default_port = if self.server.scheme_str() == Some("https") { ":443" } else { ":80" };
        authority.strip_suffix(default_port).unwrap_or(authority)
    }
}

impl Endpoint {
    /// Returns the route to the configured host, in path style.
    pub(crate) fn direct_route(&self, call: &Call) -> Route {
        Route { server: self.server.clone(), path: call.path.clone(), region: self.region_of(call.bucket()) }
    }

    /// Returns the route of `call`, according to the addressing style and the bucket's region.
    pub(crate) fn route(&self, call: &Call) -> Result<Route> {
        let (mut route, bucket) = (self.direct_route(call), call.bucket());
        let mut authority = self.amazon().and_then(|amazon| amazon.moved_to(&route.region));
        if self.is_virtual_hosted(bucket) {
            authority = Some(format!("{bucket}.{}", authority.as_deref().unwrap_or(self.authority())));
            let rest = &call.path[1 + bucket.len()..];
            route.path = if rest.starts_with('/') { rest.to_owned() } else { format!("/{rest}") };
        }
        if let Some(authority) = authority {
            let scheme = self.server.scheme_str().unwrap_or_default();
            route.server = Uri::builder().scheme(scheme).authority(authority).path_and_query("/").build()?;
        }
        Ok(route)
    }

    pub(crate) fn amazon(&self) -> Option<AmazonHost<'_>> {
        AmazonHost::parse(self.authority())
    }

    fn is_virtual_hosted(&self, bucket: &str) -> bool {
        let host = self.server.host().unwrap_or_default();
        let is_wanted = match self.addressing {
            Addressing::Path => false,
            Addressing::Virtual => true,
            Addressing::Auto => {
                let is_known = self.amazon().is_some() || VIRTUAL_DOMAINS.iter().any(|domain| host.ends_with(domain));
                is_known || self.learned.lock().refuses_path_style
            }
        };
        // A wildcard certificate covers only one label.
        let breaks_tls = self.is_encrypted() && bucket.contains('.');
        is_wanted
            && !breaks_tls
            && bucket.split('.').all(is_label)
            && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err()
    }
}

/// Returns whether `text` is one lowercase label of a host name.
pub(crate) fn is_label(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..64).contains(&text.len()) && text.bytes().all(is_allowed) && text.trim_matches('-') == text
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;

    fn url(server: &str, addressing: Addressing, path: &str) -> String {
        let endpoint = Endpoint::anonymous(server, "us-east-1").unwrap().with_addressing(addressing);
        endpoint.learned.lock().set_region("far", "eu-west-3");
        let route = endpoint.route(&Call::new(Method::GET, path)).unwrap();
        format!("{}{}", route.host(), route.path)
    }

    #[test]
    fn a_bucket_moves_only_into_a_valid_host_name() {
        for (server, path, expected) in [
            ("http://s3.test:9000", "/photos//a?acl", "photos.s3.test:9000//a?acl"),
            ("http://s3.test:80", "/a.b?prefix=/", "a.b.s3.test/?prefix=/"),
            ("https://s3.test", "/a.b/c", "s3.test/a.b/c"),
            ("http://s3.test", "/Old_Name", "s3.test/Old_Name"),
            ("http://s3.test", "/?prefix=a", "s3.test/?prefix=a"),
            ("http://[::1]:9000", "/photos", "[::1]:9000/photos"),
        ] {
            assert_eq!(url(server, Addressing::Virtual, path), expected);
        }
    }

    #[test]
    fn only_amazons_public_hosts_follow_the_region() {
        for (host, path, expected) in [
            ("s3.amazonaws.com", "/near", "near.s3.amazonaws.com/"),
            ("s3.amazonaws.com", "/far", "far.s3.eu-west-3.amazonaws.com/"),
            ("s3-us-west-2.amazonaws.com", "/near", "near.s3-us-west-2.amazonaws.com/"),
            ("s3-us-west-2.amazonaws.com", "/far", "far.s3.eu-west-3.amazonaws.com/"),
            ("s3-fips.dualstack.us-east-2.amazonaws.com", "/far", "far.s3-fips.dualstack.eu-west-3.amazonaws.com/"),
            ("s3-1.us-east-2.elb.amazonaws.com", "/far", "s3-1.us-east-2.elb.amazonaws.com/far"),
            ("s3.amazonaws.com.test", "/far", "s3.amazonaws.com.test/far"),
        ] {
            assert_eq!(url(&format!("http://{host}"), Addressing::Auto, path), expected);
        }
    }
}
