//! ETags: the MD5 of a body, or the MD5 of the MD5s of its parts.

use md5::{Digest, Md5};
pub use meta::record::Etag;

/// Computes the ETag of a multipart object from the ETags of its parts, in order. Returns `None` if there are no parts
/// or more than 65,535, or if a part's ETag is not an MD5.
pub(crate) fn of_parts<'a>(parts: impl IntoIterator<Item = &'a Etag>) -> Option<Etag> {
    let mut hasher = Md5::new();
    let mut part_count = 0u16;
    for part in parts {
        let Etag::Md5(md5) = part else { return None };
        hasher.update(md5);
        part_count = part_count.checked_add(1)?;
    }
    (0 < part_count).then(|| Etag::Multipart { md5: hasher.finalize().into(), part_count })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_of_parts_is_the_digest_of_their_digests() {
        let digest = Md5::digest(b"abc").into();
        let part = Etag::Md5(digest);
        let expected = Md5::digest([digest, digest].concat()).into();
        assert_eq!(of_parts([&part, &part]), Some(Etag::Multipart { md5: expected, part_count: 2 }));
        assert_eq!(of_parts([]), None);
    }
}
