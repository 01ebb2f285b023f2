//! The types of object that the browser displays itself. Only these content types are ever served.

use std::time::Duration;

use maud::{Html, html};

use super::{Head, share};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::hint;

/// The lifetime of a preview's URL. A player requests ranges until the end of a film.
const URL_LIFETIME: Duration = Duration::from_secs(4 * 3600);
const PDF: &str = "application/pdf";

/// File extensions and their content types.
const TYPES: [(&str, &str); 23] = [
    ("png", "image/png"),
    ("jpg", "image/jpeg"),
    ("jpeg", "image/jpeg"),
    ("gif", "image/gif"),
    ("webp", "image/webp"),
    ("avif", "image/avif"),
    ("bmp", "image/bmp"),
    ("svg", "image/svg+xml"),
    ("pdf", PDF),
    ("mp4", "video/mp4"),
    ("m4v", "video/mp4"),
    ("mov", "video/quicktime"),
    ("webm", "video/webm"),
    ("ogv", "video/ogg"),
    ("mkv", "video/x-matroska"),
    ("mp3", "audio/mpeg"),
    ("m4a", "audio/mp4"),
    ("aac", "audio/aac"),
    ("wav", "audio/wav"),
    ("flac", "audio/flac"),
    ("ogg", "audio/ogg"),
    ("opus", "audio/ogg"),
    ("weba", "audio/webm"),
];

/// Returns the type that the object declares, or else that of its extension.
pub(super) fn type_of(key: &str, head: &Head) -> Option<&'static str> {
    let declared = TYPES.into_iter().find(|(_, kind)| head.get("content-type").starts_with(kind));
    declared.or_else(|| TYPES.into_iter().find(|(extension, _)| has_extension(key, extension))).map(|(_, kind)| kind)
}

pub(super) fn has_extension(key: &str, extension: &str) -> bool {
    key.rsplit_once('.').is_some_and(|(_, own)| own.eq_ignore_ascii_case(extension))
}

/// Embeds a document, a video or audio from the S3 address. The console does not serve them itself, because Chromium
/// ignores the `sandbox` directive for PDF.
pub(super) async fn player(request: &PageRequest, kind: &str) -> Result<Html> {
    let (bucket, key, version) =
        (request.required("bucket")?, request.required("key")?, request.query.get_non_empty("version"));
    let source = share::presigner(request).await?.presign_inline(bucket, key, version, kind, URL_LIFETIME)?;
    Ok(html! {
        @if kind == PDF { iframe src={ (source) "#navpanes=0&view=FitH" } title="PDF preview of the object" {} }
        @else if kind.starts_with("video/") { video.preview src=(source) controls preload="metadata" {} }
        @else { audio src=(source) controls preload="metadata" {} }
        (hint(&format!("Your browser loads this preview from {}.", request.s3_url())))
    })
}
