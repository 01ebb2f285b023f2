//! [`AmazonHost`]: the public host names of Amazon S3, which differ by region.

use crate::route::is_label;

/// The parts of a host name such as `s3.dualstack.eu-west-1.amazonaws.com`.
pub(crate) struct AmazonHost<'a> {
    service: &'static str,
    /// The region, or `None` for the global host `s3.amazonaws.com`.
    pub(crate) region: Option<&'a str>,
    domain: &'static str,
}

impl<'a> AmazonHost<'a> {
    /// Returns `None` for any other host, including VPC endpoints and access points.
    pub(crate) fn parse(authority: &'a str) -> Option<Self> {
        let host = authority.strip_suffix(":443").unwrap_or(authority);
        let mut domains = [".amazonaws.com", ".amazonaws.com.cn"].into_iter();
        let (name, domain) = domains.find_map(|domain| Some((host.strip_suffix(domain)?, domain)))?;
        if name == "s3" || name == "s3-external-1" {
            return Some(Self { service: "s3", region: None, domain });
        }
        let mut services = ["s3-fips.dualstack", "s3.dualstack", "s3-fips", "s3"].into_iter();
        let (service, rest) = services.find_map(|service| Some((service, name.strip_prefix(service)?)))?;
        let region = rest.strip_prefix(['.', '-'])?;
        let is_region = is_label(region) && region.ends_with(|last: char| last.is_ascii_digit());
        is_region.then_some(Self { service, region: Some(region), domain })
    }

    /// Returns the host of the same kind in `region`, or `None` if this host serves that region.
    pub(crate) fn moved_to(&self, region: &str) -> Option<String> {
        let is_elsewhere = self.region.unwrap_or("us-east-1") != region && is_label(region);
        is_elsewhere.then(|| format!("{}.{region}{}", self.service, self.domain))
    }

    /// Returns the URL of STS in `region`.
    pub(crate) fn sts_url(&self, region: &str) -> String {
        format!("https://sts.{region}{}", self.domain)
    }
}
