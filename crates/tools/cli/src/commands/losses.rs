//! Describes the data that a deletion would destroy, for its confirmation prompt.

use s3_client::{Scope, count, size};

use crate::bulk::run::Mode;
use crate::commands::remove::{Removal, RemoveOptions};
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::{Result, Shell};

/// The number of listing pages after which counting stops, so that the prompt for a large bucket appears quickly.
const PAGES_MAX: usize = 20;

/// Asks once before `rm` destroys data at any of `targets`.
pub(super) async fn confirm_removal(shell: &Shell, targets: &[Remote], options: &RemoveOptions) -> Result<()> {
    if shell.consent == Consent::Given || options.mode == Mode::DryRun {
        return Ok(());
    }
    let mut losses = Vec::new();
    for target in targets {
        let loss = match &options.removal {
            Removal::Version(id) => Some(format!("the version {id}")),
            Removal::Uploads => Some("the selected incomplete uploads".to_owned()),
            Removal::Current if keeps_versions(target).await => None,
            _ => selected(shell, target, options).await,
        };
        losses.extend(loss.map(|loss| format!("{loss} at {}", target.shown())));
    }
    if losses.is_empty() {
        Ok(())
    } else {
        shell.consent.confirm(&format!("Permanently delete {}?", losses.join(" and ")))
    }
}

/// Describes the number and size of the objects or versions that `options` selects, if there are any.
async fn selected(shell: &Shell, target: &Remote, options: &RemoveOptions) -> Option<String> {
    let start = if options.is_recursive { target.as_folder() } else { target.clone() };
    let (scope, now) = (Scope { prefix: &start.key, is_folded: false }, shell.env.clock.now());
    let noun = if options.removal == Removal::Current { "object" } else { "object version" };
    let (mut next, mut found, mut bytes) = (None, 0, 0);
    for _ in 0..PAGES_MAX {
        let page = match options.removal {
            Removal::Current => start.service.list(&start.bucket, scope, next.as_ref()).await,
            _ => start.service.list_versions(&start.bucket, scope, next.as_ref()).await,
        };
        let page = match page {
            Ok(page) => page,
            Err(error) if error.has_code(&["NoSuchBucket"]) => return None,
            // A user may be allowed to delete but not to list.
            Err(_) => break,
        };
        for object in page.objects.iter().filter(|object| options.selects_version(&start, object, now)) {
            (found, bytes) = (found + 1, object.size.saturating_add(bytes));
        }
        next = page.next;
        if next.is_none() || page.objects.last().is_some_and(|object| options.ends_before(&start, &object.key)) {
            return (0 < found).then(|| format!("{} ({})", count(found, noun), size(bytes)));
        }
    }
    Some(match found {
        0 => format!("the selected {noun}s"),
        _ => format!("at least {} ({})", count(found, noun), size(bytes)),
    })
}

/// Returns whether a deletion in the bucket is known to add only a delete marker.
async fn keeps_versions(bucket: &Remote) -> bool {
    let document = bucket.service.bucket_document(&bucket.bucket, "versioning").await.ok().flatten();
    document.is_some_and(|document| String::from_utf8_lossy(&document).contains("<Status>Enabled</Status>"))
}
