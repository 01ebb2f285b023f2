//! [`Learned`]: the properties of a service that its responses have revealed.

use std::collections::{BTreeMap, BTreeSet};

use crate::fallback::Feature;

/// Maximum number of buckets whose region is cached. An evicted region costs one more request.
const REGIONS_MAX: usize = 10_000;

/// The regions of a service's buckets, and the features that it refuses. All clones of an endpoint share them.
#[derive(Default)]
pub(crate) struct Learned {
    /// The regions by bucket. The empty name stands for requests without a bucket.
    regions: BTreeMap<String, String>,
    pub(crate) refuses_path_style: bool,
    /// The features that requests omit.
    pub(crate) omitted: BTreeSet<Feature>,
}

impl Learned {
    pub(crate) fn region(&self, bucket: &str) -> Option<&str> {
        self.regions.get(bucket).map(String::as_str)
    }

    /// Records a region. An invalid name is ignored, because it would become a part of headers and host names.
    pub(crate) fn set_region(&mut self, bucket: &str, region: &str) {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !(1..64).contains(&region.len()) || !region.bytes().all(is_allowed) {
            return;
        }
        if REGIONS_MAX <= self.regions.len() {
            self.regions.pop_last();
        }
        self.regions.insert(bucket.to_owned(), region.to_owned());
    }
}
