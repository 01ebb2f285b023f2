//! Takes away the access that the source's bucket policy has revoked, where the target's policy cannot be replaced.

use iam::revision::{narrowed, part_texts};
use serde_json::Value;

use super::objects::Pair;
use super::switch::digest;
use super::{Import, is_lasting};
use crate::{Error, Result};

/// The entry of an import record with the digest of the source, and that of each part of its policy.
const STATEMENTS: &str = "statements";
/// The maximum number of parts whose digests fit into that entry.
const PART_COUNT_MAX: usize = 300;
/// Precedes a single digest of all parts of a larger policy. Any grant may then have come from the source.
const ANY_GRANT: &str = "*";

impl Import {
    /// Applies the revocations of the source's policy `next` to the target's edited policy `own`.
    pub(super) async fn narrow_policy(&self, pair: &Pair, own: Option<&[u8]>, next: Option<&[u8]>) -> Result<()> {
        let entry = pair.digests.lock().get(STATEMENTS).cloned().unwrap_or_default();
        let known = Vec::from_iter(entry.split(' '));
        if known[0] != self.source_digest(pair) || entry == self.entry(pair, next) {
            return Ok(());
        }
        let own = parse(own);
        let was_copied = |text: &str| match known[1..] {
            [ANY_GRANT, _] => parse(Some(text.as_bytes()))["Effect"] != "Deny",
            _ => known.contains(&digest(&[text.to_owned()]).as_str()),
        };
        let statements = narrowed(&own, &parse(next), &was_copied);
        if let Err(error) = self.set_statements(pair, own.clone(), statements).await {
            // The source's grants must not stay without its new denials.
            if matches!(&error, Error::Service { source, .. } if is_lasting(source)) {
                let statements = narrowed(&own, &Value::Null, &was_copied);
                self.set_statements(pair, own, statements).await?;
            }
            return Err(error);
        }
        self.record_statements(pair, next).await
    }

    /// Removes all grants from the target's policy `own`, which is a copy of one that the source has replaced.
    pub(super) async fn close_policy(&self, pair: &Pair, own: Option<&[u8]>) -> Result<()> {
        let own = parse(own);
        let statements = narrowed(&own, &Value::Null, &|_| true);
        self.set_statements(pair, own, statements).await
    }

    /// Records the statements of the source's `policy`, as the base of [`Self::narrow_policy`].
    pub(super) async fn record_statements(&self, pair: &Pair, policy: Option<&[u8]>) -> Result<()> {
        self.record_entry(pair, STATEMENTS, self.entry(pair, policy)).await
    }

    fn entry(&self, pair: &Pair, policy: Option<&[u8]>) -> String {
        let mut digests = Vec::from_iter(part_texts(&parse(policy)).into_iter().map(|text| digest(&[text])));
        digests.sort();
        if PART_COUNT_MAX < digests.len() {
            digests = vec![ANY_GRANT.to_owned(), digest(&digests)];
        }
        digests.insert(0, self.source_digest(pair));
        digests.join(" ")
    }

    async fn set_statements(&self, pair: &Pair, mut policy: Value, statements: Option<Vec<Value>>) -> Result<()> {
        let Some(statements) = statements.filter(|_| policy.is_object()) else { return Ok(()) };
        let document = (!statements.is_empty()).then(|| {
            policy["Statement"] = statements.into();
            policy.to_string().into()
        });
        let target = &pair.target;
        target.service.set_bucket_document(&target.bucket, "policy", document).await.map_err(target.error())?;
        self.report.notice(&format!("applied the source's revocations to {}?policy", target.shown()));
        Ok(())
    }

    fn source_digest(&self, pair: &Pair) -> String {
        digest(&[self.source.shown(&pair.target.bucket)])
    }
}

fn parse(policy: Option<&[u8]>) -> Value {
    policy.and_then(|policy| serde_json::from_slice(policy).ok()).unwrap_or_default()
}
