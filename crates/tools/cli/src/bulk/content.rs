//! Compares the content of two files or objects.

use std::io::{self, Read};
use std::path::Path;

use env::UserFiles;
use md5::{Digest, Md5};
use s3_client::{Checksum, ChecksumKind, Description, Summing, Verifier, is_md5};

use crate::services::place::{Place, Remote};
use crate::{Error, Result, Shell};

/// The size of one read when a local file is hashed, in bytes.
const PIECE_SIZE: usize = 1 << 20;

/// A digest that a service stores for an object.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Known {
    Checksum(ChecksumKind, String),
    /// An ETag that has the form of an MD5 digest.
    Md5(String),
}

impl Known {
    /// Returns the checksum algorithm, or `None` for an MD5 ETag.
    fn kind(&self) -> Option<ChecksumKind> {
        if let Self::Checksum(kind, _) = self { Some(*kind) } else { None }
    }

    /// Returns the digests of an object, the most reliable first.
    fn of(found: &Description) -> Vec<Self> {
        let sum = Checksum::in_headers(&found.headers).map(|(kind, value)| Self::Checksum(kind, value));
        let md5 = is_md5(&found.etag).then(|| Self::Md5(found.etag.clone()));
        sum.into_iter().chain(md5).collect()
    }
}

/// Returns whether two files or objects of equal size have the same content. Objects are downloaded unless their
/// digests match, because an ETag may only look like a digest.
///
/// # Errors
///
/// Fails if a file cannot be read or a request fails.
pub(crate) async fn is_same_content(shell: &Shell, first: &Place, second: &Place) -> Result<bool> {
    let is_local = |place: &Place| matches!(place, Place::Local(_));
    match compare_content(shell, first, second).await? {
        Some(is_same) if is_same || is_local(first) && is_local(second) => Ok(is_same),
        _ => Ok(read_checksum(shell, first).await? == read_checksum(shell, second).await?),
    }
}

async fn read_checksum(shell: &Shell, place: &Place) -> Result<Checksum> {
    match place {
        Place::Local(path) => {
            let path = path.clone();
            shell.env.blocking(move || checksum_of(ChecksumKind::Crc64Nvme, &path)).await
        }
        Place::Remote(remote) => Ok(read_object(remote).await?.0),
    }
}

/// Downloads an object, and returns the checksum of the received bytes.
pub(crate) async fn read_object(object: &Remote) -> Result<(Checksum, Description)> {
    let (found, mut download) = object.service.get(object.name(), None, None).await.map_err(object.error())?;
    let mut summing = Summing::new(ChecksumKind::Crc64Nvme);
    while let Some(piece) = download.next().await.map_err(object.error())? {
        summing.add(&piece);
    }
    Ok((summing.sum(), found))
}

/// Compares two files or objects like [`is_same_content`], but downloads no object. Returns `None` if there are no
/// comparable digests.
pub(crate) async fn compare_content(shell: &Shell, first: &Place, second: &Place) -> Result<Option<bool>> {
    let [(one, is_one_md5), (other, is_other_md5)] = [known(first).await?, known(second).await?];
    // An ETag that may not be a real MD5 can prove that two contents are equal, but not that they differ.
    let are_md5 = is_one_md5 && is_other_md5;
    let (known, path) = match (first, second) {
        (Place::Remote(_), Place::Remote(_)) => {
            let is_same = one.iter().any(|digest| other.contains(digest));
            let mut kinds = one.iter().map(Known::kind).filter(|kind| are_md5 || kind.is_some());
            let is_comparable = kinds.any(|kind| other.iter().any(|other| other.kind() == kind));
            return Ok((is_same || is_comparable).then_some(is_same));
        }
        (Place::Local(path), Place::Remote(_)) => (other, path),
        (Place::Remote(_), Place::Local(path)) => (one, path),
        (Place::Local(one), Place::Local(other)) => {
            let (one, other) = (one.clone(), other.clone());
            return shell.env.blocking(move || Ok(Some(md5_of(&one)? == md5_of(&other)?))).await;
        }
    };
    let Some(known) = known.into_iter().next() else { return Ok(None) };
    let path = path.clone();
    shell
        .env
        .blocking(move || match known {
            Known::Checksum(kind, expected) => Ok(Some(checksum_of(kind, &path)?.encode() == expected)),
            Known::Md5(expected) => Ok(Some(md5_of(&path)? == expected).filter(|is_same| *is_same || are_md5)),
        })
        .await
}

/// Returns the digests of an object, and whether its MD5 can be trusted. The MD5 of a local file is always trusted.
async fn known(place: &Place) -> Result<(Vec<Known>, bool)> {
    let Place::Remote(remote) = place else { return Ok((Vec::new(), true)) };
    let found = remote.service.head(remote.name()).await.map_err(remote.error())?;
    Ok((Known::of(&found), Verifier::has_md5_etag(&remote.service, &found)))
}

fn checksum_of(kind: ChecksumKind, path: &Path) -> Result<Checksum> {
    let mut summing = Summing::new(kind);
    read_pieces(path, |piece| summing.add(piece))?;
    Ok(summing.sum())
}

fn md5_of(path: &Path) -> Result<String> {
    let mut digest = Md5::new();
    read_pieces(path, |piece| digest.update(piece))?;
    Ok(digest.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
}

fn read_pieces(path: &Path, mut take: impl FnMut(&[u8])) -> Result<()> {
    let reading = || Error::file("read", path);
    let mut file = UserFiles.open(path).map_err(reading())?;
    let mut piece = vec![0; PIECE_SIZE];
    loop {
        match file.read(&mut piece) {
            Ok(0) => return Ok(()),
            Ok(size) => take(&piece[..size]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(reading()(error)),
        }
    }
}
