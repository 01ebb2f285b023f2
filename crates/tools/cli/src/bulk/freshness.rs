//! Uses modification times to determine whether a copy of equal size is up to date.
//!
//! S3 timestamps have a resolution of one second, so two versions can have the same timestamp. A download within that
//! second therefore marks its file, and `sync` compares a marked file by content. Git treats "racily clean" files in
//! the same way.
//!
//! A restored object has its original timestamp, so a later timestamp on the copy does not prove that it is current.

use std::time::{Duration, UNIX_EPOCH};

use env::{FileStat, UnixMillis, UserFiles};
use s3_client::Description;
use s3_wire::timestamp::parse_http_date;

use crate::bulk::content::compare_content;
use crate::bulk::tree::Leaf;
use crate::services::place::Place;
use crate::{Result, Shell};

/// The millisecond part of a modification time that marks a downloaded file for comparison by content in the next
/// `sync`.
const MARK: u64 = 1;

/// The tolerance, in milliseconds, for the delay between reading an object and timestamping the response or the copy.
const MARGIN_MILLIS: u64 = 1000;

/// The result of comparing the modification times of a source and its copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    Current,
    Stale,
    /// The modification times do not show whether the copy is current, so the content must be compared.
    Ambiguous,
    /// The copy is current unless a digest differs.
    Presumed,
}

/// Judges by modification times whether `copy` is up to date with `source`, which has the same size. An entry without
/// an ETag is a local file.
pub(crate) fn by_dates(source: &Leaf, copy: &Leaf) -> Freshness {
    let millis = |leaf: &Leaf| leaf.modified.0 % 1000;
    let is_same_second = source.modified.0 / 1000 == copy.modified.0 / 1000;
    let is_certain = match (&source.etag, &copy.etag) {
        (Some(one), Some(other)) if one != other && source.modified <= copy.modified => {
            // Different ETags do not prove a change: those of equal content differ with the part size and the
            // encryption.
            let is_later = source.modified.0 + MARGIN_MILLIS < copy.modified.0;
            return if is_later { Freshness::Presumed } else { Freshness::Ambiguous };
        }
        // The file's timestamp looks like that of a download of a later version, so it does not prove that the file is
        // current.
        (Some(_), None) if !is_same_second && source.modified < copy.modified && millis(copy) <= MARK => false,
        _ if !is_same_second => true,
        (None, _) => source.modified <= copy.modified || millis(source) != MARK,
        (Some(_), None) if millis(copy) == 0 => return Freshness::Current,
        (Some(one), Some(other)) if one == other => return Freshness::Current,
        (Some(_), _) => false,
    };
    match is_certain {
        true if source.modified <= copy.modified => Freshness::Current,
        true => Freshness::Stale,
        false => Freshness::Ambiguous,
    }
}

/// Returns whether a comparison by content shows that a copy is current, or `None` if the digests are not comparable or
/// the user may not read them. After any other failure the copy does not count as current.
pub(crate) fn is_current(compared: &Result<Option<bool>>) -> Option<bool> {
    match compared {
        Ok(is_same) => *is_same,
        Err(error) if error.has_code(&["AccessDenied", "Forbidden"]) => None,
        Err(_) => Some(false),
    }
}

/// Returns the modification time for a downloaded file, given the response headers.
pub(crate) fn file_date(found: &Description) -> UnixMillis {
    let sent = found.headers.get("date").and_then(|date| parse_http_date(date.to_str().ok()?));
    let may_be_overwritten = sent.is_some_and(|sent| sent.0 <= found.modified.0 + MARGIN_MILLIS);
    UnixMillis(found.modified.0 + if may_be_overwritten { MARK } else { 0 })
}

/// Compares a source and its copy by content. A downloaded file that is marked for such comparisons loses the mark if
/// it matches and the second in which the object was written is over, so it is not read again.
pub(crate) async fn compare_and_unmark(shell: &Shell, source: &Place, copy: &Place) -> Result<Option<bool>> {
    let marked = |path| UserFiles.stat(path).ok().filter(|stat| stat.modified.0 % 1000 == MARK);
    let (Place::Remote(object), Place::Local(path)) = (source, copy) else {
        return compare_content(shell, source, copy).await;
    };
    let Some(stat) = marked(path) else { return compare_content(shell, source, copy).await };
    let date = file_date(&object.service.head(object.name()).await.map_err(object.error())?);
    let is_same = compare_content(shell, source, copy).await?;
    if is_same == Some(true)
        && date.0 + MARK == stat.modified.0
        && let Ok(file) = UserFiles.open(path)
        && FileStat::try_from(&file).is_ok_and(|now| now == stat)
    {
        // A failure to clear the timestamp's mark is ignored: the next `sync` just compares the file again.
        let _ = file.set_modified(UNIX_EPOCH + Duration::from_millis(date.0));
    }
    Ok(is_same)
}

#[cfg(test)]
mod tests {
    use super::Freshness::{Ambiguous, Current, Presumed, Stale};
    use super::*;

    #[test]
    fn dates_decide_only_where_no_overwrite_can_hide() {
        let file = |modified| Leaf { name: String::new(), size: 1, modified: UnixMillis(modified), etag: None };
        let object = |modified, etag: &str| Leaf { etag: Some(etag.to_owned()), ..file(modified) };
        for (source, copy, expected) in [
            (file(5_999), object(5_999, "a"), Current),
            (file(5_999), object(5_000, "a"), Stale),
            (file(5_001), object(5_000, "a"), Ambiguous),
            (object(5_700, "a"), file(5_000), Current),
            (object(5_700, "a"), file(5_001), Ambiguous),
            (object(5_700, "a"), file(5_900), Ambiguous),
            (object(6_000, "a"), file(5_001), Stale),
            (object(4_999, "a"), file(5_001), Ambiguous),
            (object(2_000, "a"), file(5_000), Ambiguous),
            (object(2_000, "a"), file(5_300), Current),
            (object(5_700, "a"), object(5_200, "a"), Current),
            (object(5_000, "b"), object(5_000, "a"), Ambiguous),
            (object(5_950, "b"), object(6_020, "a"), Ambiguous),
            (object(5_950, "b"), object(9_000, "a"), Presumed),
            (object(5_950, "a"), object(9_000, "a"), Current),
            (object(6_000, "a"), object(5_000, "a"), Stale),
        ] {
            assert_eq!(by_dates(&source, &copy), expected, "{source:?} and {copy:?}");
        }
    }
}
