//! [`Content`]: what a client sees of a version that MinIO may have compressed and encrypted.
//!
//! The static key seals a data key, which seals the object key. The keys of the parts, the ETag and the checksum are
//! derived from the object key.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::checksum::Checksum;
use crate::dare;
use crate::decoder::Decoder;
use crate::static_key::{KeyError, SealedKey, Secret, StaticKey};

const SEAL_ALGORITHM: &[u8] = b"DAREv2-HMAC-SHA256";
const MALFORMED: Fault = Fault::Undecodable("the encryption metadata is malformed");

/// Why the content of a version cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The static key is missing, wrong or not sufficient.
    Key(KeyError),
    /// Only the client has the key (SSE-C).
    CustomerKey,
    Undecodable(&'static str),
}

/// The fields of a record that determine its content.
pub(crate) struct Stored<'a> {
    pub(crate) bucket: &'a str,
    /// The key, as the client names it.
    pub(crate) key: &'a str,
    pub(crate) etag: &'a str,
    /// The sum of `part_sizes`.
    pub(crate) size: u64,
    /// `MetaSys`, with names in lower case and without `x-minio-internal-`.
    pub(crate) system: &'a BTreeMap<String, Vec<u8>>,
    pub(crate) part_sizes: &'a [u64],
}

/// The kind of server-side encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    S3,
    Kms,
}

/// The client's view of a version, and the keys that decode its parts.
#[derive(Clone)]
pub(crate) struct Content {
    pub(crate) size: u64,
    pub(crate) etag: String,
    /// The ETag, if it can be the MD5 of the body.
    pub(crate) md5: Option<[u8; 16]>,
    pub(crate) checksum: Option<Checksum>,
    pub(crate) encryption: Option<Encryption>,
    object_key: Option<Secret>,
    has_part_keys: bool,
    pub(crate) is_compressed: bool,
}

impl Content {
    pub(crate) fn new(stored: &Stored<'_>, keys: &[StaticKey]) -> Result<Self, Fault> {
        let encryption = stored.encryption()?;
        let object_key = encryption.map(|encryption| stored.object_key(encryption, keys)).transpose()?;
        let open = |purpose: &str, bytes: &[u8]| match &object_key {
            Some(key) => dare::decrypt(key.derive(purpose.as_bytes()), bytes).map(|plain| plain.to_vec()),
            None => Some(bytes.to_vec()),
        };
        let etag = match encryption.zip(hex::decode(stored.etag).ok().filter(|sealed| 16 < sealed.len())) {
            Some((Encryption::S3, sealed)) => hex::encode(open("SSE-etag", &sealed).ok_or(MALFORMED)?),
            Some((Encryption::Kms, sealed)) => hex::encode(&sealed[sealed.len() - 16..]),
            None => stored.etag.to_owned(),
        };
        let md5 = hex::FromHex::from_hex(&etag).ok().filter(|_| encryption != Some(Encryption::Kms));
        // A copy keeps the checksum that is sealed with the key of its source. MinIO serves it without a checksum.
        let checksum = stored.system.get("crc").and_then(|bytes| Checksum::decode(&open("object-checksum", bytes)?));
        let is_compressed = stored.system.contains_key("compression");
        let size = if is_compressed {
            let size = stored.system.get("actual-size").and_then(|text| str::from_utf8(text).ok()?.parse().ok());
            size.ok_or(Fault::Undecodable("the size before compression is unknown"))?
        } else if encryption.is_some() {
            stored.part_sizes.iter().copied().map(dare::plain_size).fold(0, u64::saturating_add)
        } else {
            stored.size
        };
        let has_part_keys = stored.system.contains_key("encrypted-multipart");
        Ok(Self { size, etag, md5, checksum, encryption, object_key, has_part_keys, is_compressed })
    }

    pub(crate) fn decoder(&self, part_number: u32) -> Decoder {
        let decoder = self.decrypter(part_number);
        if self.is_compressed { decoder.decompressing() } else { decoder }
    }

    /// Returns a decoder that does not decompress.
    pub(crate) fn decrypter(&self, part_number: u32) -> Decoder {
        let decoder = Decoder::default();
        match &self.object_key {
            Some(key) if self.has_part_keys => decoder.decrypting(key.derive(&part_number.to_le_bytes())),
            Some(key) => decoder.decrypting(key.clone()),
            None => decoder,
        }
    }
}

impl Stored<'_> {
    fn entry(&self, name: &str) -> Option<&[u8]> {
        self.system.get(&format!("server-side-encryption-{name}")).map(Vec::as_slice)
    }

    fn binary(&self, name: &str) -> Result<Vec<u8>, Fault> {
        self.entry(name).and_then(|text| STANDARD.decode(text).ok()).ok_or(MALFORMED)
    }

    fn encryption(&self) -> Result<Option<Encryption>, Fault> {
        match ["s3-sealed-key", "kms-sealed-key", "sealed-key", "iv"].map(|name| self.entry(name).is_some()) {
            [true, ..] => Ok(Some(Encryption::S3)),
            [_, true, ..] => Ok(Some(Encryption::Kms)),
            [_, _, true, _] => Err(Fault::CustomerKey),
            [.., true] => Err(MALFORMED),
            _ => Ok(None),
        }
    }

    fn object_key(&self, encryption: Encryption, keys: &[StaticKey]) -> Result<Secret, Fault> {
        let path = format!("{}/{}", self.bucket, self.key.trim_end_matches('/'));
        if self.entry("seal-algorithm") != Some(SEAL_ALGORITHM) {
            return Err(Fault::Key(KeyError::Unsupported { path, form: "an algorithm other than DARE 2" }));
        }
        let (domain, sealed) = match encryption {
            Encryption::S3 => ("SSE-S3", self.binary("s3-sealed-key")?),
            Encryption::Kms => ("SSE-KMS", self.binary("kms-sealed-key")?),
        };
        let context = if encryption == Encryption::Kms && self.entry("context").is_some() {
            serde_json::from_slice(&self.binary("context")?).map_err(|_| MALFORMED)?
        } else {
            BTreeMap::new()
        };
        let name = &String::from_utf8_lossy(self.entry("s3-kms-key-id").unwrap_or_default());
        let bytes = &self.binary("s3-kms-sealed-key")?;
        let data_key = SealedKey { bucket: self.bucket, path: &path, name, context, bytes };
        let binding = [&self.binary("iv")?, domain.as_bytes(), SEAL_ALGORITHM, path.as_bytes()].concat();
        let sealing_key = data_key.unseal(keys).map_err(Fault::Key)?.derive(&binding);
        dare::decrypt(sealing_key, &sealed).and_then(|plain| Secret::new(&plain)).ok_or(MALFORMED)
    }
}
