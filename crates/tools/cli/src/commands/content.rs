//! [`Content`]: reads an object, a file or standard input in order, for `cat` and `head`.

use std::io::{self, Read, Seek, SeekFrom, stdin};
use std::path::Path;

use bytes::Bytes;
use env::UserFiles;
use s3_client::{Download, Verifier};

use crate::services::place::{Place, Remote};
use crate::{Error, Result, Shell};

const READ_SIZE: usize = 64 << 10;

/// The first byte to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Offset(u64),
    /// This many bytes before the end, or the first byte of shorter content.
    Tail(u64),
}

impl Start {
    pub(crate) const BEGINNING: Self = Self::Offset(0);

    fn offset(self, size: u64) -> Result<u64> {
        match self {
            Self::Offset(offset) if size < offset => Err(Error::Usage("the offset is beyond the end")),
            Self::Offset(offset) => Ok(offset),
            Self::Tail(count) => Ok(size.saturating_sub(count)),
        }
    }
}

pub(super) enum Content {
    Object { object: Remote, download: Box<Download>, verifier: Option<Box<Verifier>> },
    File(Box<dyn Read>),
}

impl Content {
    /// Opens `place`. The path `-` is standard input.
    pub(super) async fn open(place: Place, start: Start) -> Result<Self> {
        match place {
            Place::Remote(object) => Self::of_object(object.in_bucket()?.in_object()?, start).await,
            Place::Local(path) if path == Path::new("-") && start == Start::BEGINNING => {
                Ok(Self::File(Box::new(stdin())))
            }
            Place::Local(path) => {
                let mut file = UserFiles.open(&path).map_err(Error::file("read", &path))?;
                if start != Start::BEGINNING {
                    let size = file.seek(SeekFrom::End(0)).map_err(Error::file("read", &path))?;
                    file.seek(SeekFrom::Start(start.offset(size)?)).map_err(Error::file("read", &path))?;
                }
                Ok(Self::File(Box::new(file)))
            }
        }
    }

    async fn of_object(object: Remote, start: Start) -> Result<Self> {
        let (service, name) = (&object.service, object.name());
        if start == Start::BEGINNING {
            let (found, download) = service.get(name, None, None).await.map_err(object.error())?;
            let verifier = Verifier::of(service, name, &found).await.map_err(object.error())?.map(Box::new);
            return Ok(Self::Object { object, download: Box::new(download), verifier });
        }
        let found = service.head_explained(name).await.map_err(object.error())?;
        let offset = start.offset(found.size)?;
        if offset == found.size {
            return Ok(Self::File(Box::new(io::empty())));
        }
        let range = service.get(name, Some(offset..found.size), Some(&found.etag)).await;
        let (range, download) = range.map_err(object.error())?;
        if range.size != found.size - offset {
            return Err(Error::Damaged { name: object.shown() });
        }
        Ok(Self::Object { object, download: Box::new(download), verifier: None })
    }

    /// Returns the next bytes, or `None` at the end.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] at the end of a whole object that does not match its digest.
    pub(super) async fn next(&mut self, shell: &Shell) -> Result<Option<Bytes>> {
        match self {
            Self::File(file) => {
                let mut piece = vec![0; READ_SIZE];
                let size = file.read(&mut piece).map_err(Error::Pipe)?;
                Ok((0 < size).then(|| Bytes::from(piece).slice(..size)))
            }
            Self::Object { object, download, verifier } => {
                let Some(piece) = download.next().await.map_err(object.error())? else {
                    let is_intact = verifier.take().is_none_or(|verifier| verifier.matches());
                    return if is_intact { Ok(None) } else { Err(Error::Damaged { name: object.shown() }) };
                };
                verifier.iter_mut().for_each(|verifier| verifier.add(&piece));
                shell.transfer.download_limit.pass(piece.len() as u64).await;
                Ok(Some(piece))
            }
        }
    }
}
