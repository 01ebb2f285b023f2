//! [`BucketVisit`]: the buckets that one pass of a leader's job visits.

use crate::bucket::{Bucket, Buckets, Hlc};
use crate::error::Result;

/// Buckets that are listed in one step.
const PAGE_SIZE: usize = 256;

/// A cursor over buckets, in order of name.
pub struct BucketVisit<'a> {
    buckets: Buckets<'a>,
    is_wanted: fn(&Bucket) -> bool,
    page: std::vec::IntoIter<Bucket>,
    /// The name after which the next page starts. `None` after the last page.
    after: Option<String>,
}

impl<'a> Buckets<'a> {
    /// Returns a cursor over all buckets.
    pub fn visit_all(self) -> BucketVisit<'a> {
        BucketVisit { buckets: self, is_wanted: |_| true, page: Vec::new().into_iter(), after: Some(String::new()) }
    }

    /// Returns a cursor over the buckets that have ever had a configuration.
    pub fn visit_configured(self) -> BucketVisit<'a> {
        BucketVisit { is_wanted: |bucket| bucket.configured != Hlc::ZERO, ..self.visit_all() }
    }
}

impl BucketVisit<'_> {
    /// Returns the next bucket. Returns `None` after the last one, and when this node is not the leader.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn next(&mut self) -> Result<Option<Bucket>> {
        if !self.buckets.cluster.is_leader() {
            return Ok(None);
        }
        if self.page.len() == 0 && self.after.is_some() {
            let page = self.buckets.list_where(self.is_wanted, "", self.after.as_deref(), PAGE_SIZE).await?;
            self.after = page.get(PAGE_SIZE - 1).map(|last| last.name.clone());
            self.page = page.into_iter();
        }
        Ok(self.page.next())
    }
}
