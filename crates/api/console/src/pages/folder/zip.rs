//! Streams a folder or a selection as an uncompressed zip file.
//!
//! The keys are listed first, so that a folder above the limits is refused before the download starts. An object that
//! the API refuses is named in [`MISSING`]. Any other failure aborts the response, which then has no central directory.

use std::io::{self, Write};
use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use env::UnixMillis;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::{Method, StatusCode};
use parking_lot::Mutex;
use rawzip::time::UtcDateTime;
use rawzip::{DataDescriptorOutput, ZipArchiveWriter};
use s3_client::{number, printable, size};
use s3_wire::timestamp;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::selection::{Item, Keys, Selection};
use super::zip_names;
use crate::api::listing::Kind;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::object::{Head, download, file_name};

/// The memory of all zip files that a node is sending, in bytes. The largest one takes about half of it.
pub(crate) const MEMORY_MAX: usize = 64 << 20;
const OBJECTS_MAX: usize = 50_000;
const KEYS_SIZE_MAX: usize = 4 << 20;
/// An entry needs this many bytes, and this many copies of its key, until the central directory is sent.
const ENTRY_MEMORY: usize = 350;
const KEY_COPIES: usize = 4;
const CHUNK_SIZE: usize = 64 << 10;
const MISSING: &str = "MISSING OBJECTS.txt";

/// The bytes that the synchronous zip writer has produced and that are not sent yet.
#[derive(Clone, Default)]
struct Pending(Arc<Mutex<Vec<u8>>>);

struct Archive {
    writer: ZipArchiveWriter<Pending>,
    pending: Pending,
    chunks: mpsc::Sender<Bytes>,
}

pub(crate) async fn of_folder(request: &PageRequest) -> Result<Response> {
    send(request, &Selection(vec![Item { key: request.parameter("prefix").to_owned(), is_folder: true }])).await
}

pub(crate) async fn of_selection(request: &PageRequest) -> Result<Response> {
    send(request, &Selection::of(request)?).await
}

async fn send(request: &PageRequest, selection: &Selection) -> Result<Response> {
    let path = format!("{}/{}", request.required("bucket")?, super::prefix(request));
    let disposition = download::attachment(&format!("{}.zip", file_name(&path)));
    let (keys, memory) = list(request, selection).await?;
    let ((chunks, mut receiver), pending) = (mpsc::channel(1), Pending::default());
    let archive = Archive { writer: ZipArchiveWriter::new(pending.clone()), pending, chunks };
    // The body drives the writer, so a client that pauses or disconnects also pauses or ends the work.
    let failure = stream::once(archive.write(request.detached(), keys, memory)).try_filter_map(async |()| Ok(None));
    let body = stream::select(stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok), failure);
    let headers = [("content-type", "application/zip"), ("content-disposition", &disposition)];
    Ok((headers, Body::from_stream(body)).into_response())
}

/// Returns the selected keys, and the reservation of the memory for their zip file.
async fn list(request: &PageRequest, selection: &Selection) -> Result<(Vec<String>, OwnedSemaphorePermit)> {
    let reserve = |size: usize| {
        let memory = request.console.zip_memory.clone().try_acquire_many_owned(size.try_into().unwrap_or(u32::MAX));
        let message = "The server is sending too many zip files. Try again later.";
        memory.map_err(|_| Failure::new(StatusCode::SERVICE_UNAVAILABLE, message))
    };
    let (mut all, mut all_size, mut after, mut memory) = (Vec::new(), 0, String::new(), reserve(8 * CHUNK_SIZE)?);
    while let Some(Keys { keys, last }) = selection.keys_after(request, &after, Kind::Object).await? {
        let keys_size: usize = keys.iter().map(String::len).sum();
        (all_size, after) = (all_size + keys_size, last);
        if OBJECTS_MAX < all.len() + keys.len() || KEYS_SIZE_MAX < all_size {
            return Err(Failure::invalid(format!(
                "A zip file holds at most {} objects and {} of names. Select fewer, or use `stonecrop cp --recursive`.",
                number(OBJECTS_MAX as u64),
                size(KEYS_SIZE_MAX as u64)
            )));
        }
        memory.merge(reserve(ENTRY_MEMORY * keys.len() + KEY_COPIES * keys_size)?);
        all.extend(keys);
    }
    if all.is_empty() {
        return Err(Failure::new(StatusCode::NOT_FOUND, "There are no objects to download."));
    }
    Ok((all, memory))
}

impl Archive {
    async fn write(mut self, request: PageRequest, keys: Vec<String>, _memory: OwnedSemaphorePermit) -> io::Result<()> {
        let (env, prefix) = (&request.console.env, super::prefix(&request).to_owned());
        let name_all = move || {
            let relative = keys.iter().map(|key| key.strip_prefix(&prefix).unwrap_or(key));
            (zip_names::paths([MISSING].into_iter().chain(relative)), keys)
        };
        let ((paths, keys), mut missing) = (env.blocking(name_all).await, String::new());
        for (key, path) in keys.into_iter().zip(&paths[1..]) {
            match request.api().object(Method::GET, request.parameter("bucket"), &key).send().await {
                Ok(object) => self.add_object(&key, path, object).await?,
                Err(failure) if failure.status.is_client_error() && !failure.is_logged_out() => {
                    missing += &format!("{}: {}\n", failure.code, printable(&key));
                }
                Err(failure) => return Err(io::Error::other(failure.message)),
            }
        }
        if !missing.is_empty() {
            self.add_file(&paths[0], env.clock.now(), missing.into()).await?;
        }
        self.writer.finish().map_err(io::Error::other)?;
        // The copies keep the central directory within the reservation until the client has nearly all of it.
        for chunk in self.pending.take().chunks(CHUNK_SIZE) {
            self.chunks.send(Bytes::copy_from_slice(chunk)).await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    async fn add_object(&mut self, key: &str, path: &str, object: Response) -> io::Result<()> {
        let (reply, body) = object.into_parts();
        let head = Head(reply.headers);
        let modified = timestamp::parse_http_date(head.get("last-modified")).unwrap_or(UnixMillis(0));
        if !key.ends_with('/') || 0 < head.size() {
            return self.add_file(path, modified, body).await;
        }
        // An empty object with a folder's name stands for that folder.
        if path.contains('/') {
            let folder = self.writer.new_dir(super::parent(path)).last_modified(zip_time(modified));
            folder.unix_permissions(0o040_755).create().map_err(io::Error::other)?;
        }
        self.pending.send_if_full(&self.chunks).await
    }

    async fn add_file(&mut self, path: &str, modified: UnixMillis, body: Body) -> io::Result<()> {
        let file = self.writer.new_file(path).last_modified(zip_time(modified)).unix_permissions(0o100_644);
        let (mut entry, _) = file.start().map_err(io::Error::other)?;
        let (mut body, mut checksum) = (body.into_data_stream(), Digest::new(CrcAlgorithm::Crc32IsoHdlc));
        while let Some(bytes) = body.try_next().await.map_err(io::Error::other)? {
            for chunk in bytes.chunks(CHUNK_SIZE) {
                checksum.update(chunk);
                entry.write_all(chunk)?;
                self.pending.send_if_full(&self.chunks).await?;
            }
        }
        let checksum = u32::try_from(checksum.finalize()).expect("the CRC has 32 bits");
        let descriptor = DataDescriptorOutput::new(checksum, entry.compressed_bytes());
        entry.finish(descriptor).map_err(io::Error::other)?;
        self.pending.send_if_full(&self.chunks).await
    }
}

fn zip_time(time: UnixMillis) -> UtcDateTime {
    UtcDateTime::from_unix((time.0 / 1000).cast_signed())
}

impl Pending {
    fn take(&self) -> Bytes {
        std::mem::take(&mut *self.0.lock()).into()
    }

    async fn send_if_full(&self, chunks: &mpsc::Sender<Bytes>) -> io::Result<()> {
        if self.0.lock().len() < CHUNK_SIZE {
            return Ok(());
        }
        chunks.send(self.take()).await.map_err(io::Error::other)
    }
}

impl Write for Pending {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
