//! The permissions, owner and times of a file as user metadata, in the format of `mc` and s3cmd.
//!
//! The value has the form `atime:SECONDS#NANOSECONDS/gid:N/mode:N/mtime:SECONDS#NANOSECONDS/uid:N`.

use std::fs::{File, FileTimes, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use env::UserFiles;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::{Error, Result};

const HEADER: &str = "x-amz-meta-mc-attrs";
const HEADER_OF_S3CMD: &str = "x-amz-meta-s3cmd-attrs";

/// Returns the header that records the attributes of a file.
pub(crate) fn read(path: &Path) -> Result<HeaderMap> {
    let file = UserFiles.open(path).and_then(|file| file.metadata()).map_err(Error::file("read", path))?;
    let accessed = format!("{}#{}", file.atime(), file.atime_nsec());
    let modified = format!("{}#{}", file.mtime(), file.mtime_nsec());
    let text = format!("atime:{accessed}/gid:{}/mode:{}/mtime:{modified}/uid:{}", file.gid(), file.mode(), file.uid());
    let value = HeaderValue::try_from(text).expect("the text is printable ASCII");
    Ok(HeaderMap::from_iter([(HeaderName::from_static(HEADER), value)]))
}

/// Gives `file` the valid attributes that `headers` record. The setuid, setgid and sticky bits are never set, because
/// anyone who can write the object chooses them.
pub(super) fn restore(file: &File, headers: &HeaderMap) -> io::Result<()> {
    let text = headers.get(HEADER).or_else(|| headers.get(HEADER_OF_S3CMD)).and_then(|value| value.to_str().ok());
    let Some(text) = text else { return Ok(()) };
    let field = |name: &str| text.split('/').find_map(|field| field.strip_prefix(name)?.strip_prefix(':'));
    let number = |name: &str| field(name)?.parse::<u32>().ok();
    let times = field("atime").and_then(time).into_iter().fold(FileTimes::new(), FileTimes::set_accessed);
    file.set_times(field("mtime").and_then(time).into_iter().fold(times, FileTimes::set_modified))?;
    if let Some(mode) = number("mode") {
        file.set_permissions(Permissions::from_mode(mode & 0o777))?;
    }
    // As in `cp -p`, the group and the owner are set only as far as the user may set them.
    let _ = fchown(file, None, number("gid"));
    let _ = fchown(file, number("uid"), None);
    Ok(())
}

fn time(text: &str) -> Option<SystemTime> {
    let (seconds, nanoseconds) = text.split_once('#').unwrap_or((text, "0"));
    let time = UNIX_EPOCH.checked_add(Duration::from_secs(seconds.parse().ok()?))?;
    time.checked_add(Duration::from_nanos(nanoseconds.parse().ok()?))
}
