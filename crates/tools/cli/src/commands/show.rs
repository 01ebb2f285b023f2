//! The `cat`, `head` and `put` commands, which stream objects to standard output and from standard input.

use std::io::{self, Read, stdin};
use std::path::PathBuf;

use bytes::Bytes;

use crate::bulk::entries::Revision;
use crate::bulk::run::{Job, Mode, Run, Target};
use crate::commands::content::{Content, Start};
use crate::services::place::{Place, Remote};
use crate::{Result, Shell};

impl Shell {
    /// Writes objects to standard output, in order.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails. Returns `Error::Damaged` after writing the content if it does
    /// not match its digest.
    pub(crate) async fn cat(&self, targets: &[String], revision: &Revision, start: Start) -> Result<()> {
        for target in targets {
            let mut content = content(self, target, revision, start).await?;
            while let Some(piece) = content.next(self).await? {
                self.output.write(&piece)?;
            }
        }
        Ok(())
    }

    /// Writes the first lines of objects to standard output, and stops each download after them.
    ///
    /// # Errors
    ///
    /// Fails like [`Shell::cat`].
    pub(crate) async fn head(&self, targets: &[String], line_count: u64, revision: &Revision) -> Result<()> {
        for target in targets {
            let mut content = content(self, target, revision, Start::BEGINNING).await?;
            let mut left = line_count;
            while 0 < left
                && let Some(piece) = content.next(self).await?
            {
                let (lines, seen) = first_lines(&piece, left);
                self.output.write(lines)?;
                left -= seen;
            }
        }
        Ok(())
    }

    /// Writes a file, or standard input, to an object, and returns its size.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid, the input cannot be read, or a request fails.
    pub(crate) async fn put(&self, source: Option<&str>, target: &str) -> Result<u64> {
        let target = Remote::parse(&self.services, target)?.in_bucket()?;
        let run = Run::new(self, Mode::Act);
        let size = match source.filter(|source| *source != "-") {
            Some(path) => {
                let source = Place::Local(PathBuf::from(path));
                let is_folder = target.key.is_empty() || target.key.ends_with('/');
                let name = if is_folder { crate::services::place::last_part(&source)? } else { String::new() };
                let leaf = self.look_at(&source).await?;
                let target = Target::Object(target.at(format!("{}{name}", target.key)));
                let size = leaf.size;
                run.copy(Job::new(source, leaf, target)).await;
                size
            }
            None => {
                let target = target.in_object()?;
                run.copy_stream(read_input, &target).await?
            }
        };
        run.finish().await.map(|()| size)
    }
}

async fn content(shell: &Shell, target: &str, revision: &Revision, start: Start) -> Result<Content> {
    let place = match shell.transfer.allows_local_copies {
        true => Place::parse(&shell.services, target)?,
        false => Place::Remote(Remote::parse(&shell.services, target)?),
    };
    Content::open(revision.of(shell, &place).await?, start).await
}

/// Returns at most the first `count` lines of `piece`, and the number of newlines in them.
fn first_lines(piece: &[u8], count: u64) -> (&[u8], u64) {
    let mut seen = 0;
    for (at, _) in piece.iter().enumerate().filter(|(_, byte)| **byte == b'\n') {
        seen += 1;
        if seen == count {
            return (&piece[..=at], seen);
        }
    }
    (piece, seen)
}

/// Reads `size` bytes from standard input, or fewer at its end. Blocks.
fn read_input(size: u64) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    stdin().lock().take(size).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_where_they_end() {
        assert_eq!(first_lines(b"a\nb\nc", 1), (&b"a\n"[..], 1));
        assert_eq!(first_lines(b"a\nb\nc", 3), (&b"a\nb\nc"[..], 2));
        assert_eq!(first_lines(b"", 3), (&b""[..], 0));
    }
}
