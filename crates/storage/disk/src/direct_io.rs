//! Tests whether direct I/O works on a disk. Some file systems accept `O_DIRECT`, and then fail each transfer.

use std::io;
use std::path::Path;

use env::{DIRECT_ALIGNMENT, Files, OpenMode};

const NAME: &str = "direct.new";

/// Returns whether a file in `directory` can be written and read with direct I/O. Blocks.
///
/// Every failure selects buffered I/O, which needs no test. A full disk therefore opens too.
pub(crate) fn is_usable(files: &dyn Files, directory: &Path) -> bool {
    let path = directory.join(NAME);
    // The file usually does not exist. If a leftover cannot be removed, the test fails.
    let _ = files.remove(&path);
    let tested = write_and_read(files, &path);
    // The next test removes a leftover.
    let _ = files.remove(&path);
    if let Err(error) = &tested {
        tracing::warn!(directory = %directory.display(), %error, "the test of direct I/O failed: using buffered I/O");
    }
    tested.is_ok()
}

fn write_and_read(files: &dyn Files, path: &Path) -> io::Result<()> {
    let written: Vec<u8> = (0..251).cycle().take(DIRECT_ALIGNMENT).collect();
    files.open(path, OpenMode::CreateNewDirect)?.write_all_at(&[&written], 0)?;
    let read = files.open(path, OpenMode::ReadDirect)?.read_at(0, written.len())?;
    if read == written { Ok(()) } else { Err(io::Error::other("a read returned other bytes than were written")) }
}
