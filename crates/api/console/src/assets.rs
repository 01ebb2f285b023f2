//! Static assets: the style sheet, the scripts and the icon. Their URLs contain a content hash, so browsers can cache
//! them.

use std::sync::LazyLock;

use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};

/// The name, content type and content of each static asset of the console.
const ALL: [(&str, &str, &str); 6] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("upload.js", "text/javascript; charset=utf-8", include_str!("../assets/upload.js")),
    ("transfer.js", "text/javascript; charset=utf-8", include_str!("../assets/transfer.js")),
    ("sha256.js", "text/javascript; charset=utf-8", include_str!("../assets/sha256.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

static FOLDER: LazyLock<String> = LazyLock::new(|| {
    format!("/console/assets/{:.8}/", s3_client::hex_md5(ALL.map(|(.., content)| content).concat().as_bytes()))
});

pub(crate) fn url(name: &str) -> String {
    format!("{}{name}", *FOLDER)
}

pub(crate) fn find(path: &str) -> Option<Response> {
    let wanted = path.strip_prefix(FOLDER.as_str())?;
    let (_, kind, content) = ALL.into_iter().find(|(name, ..)| *name == wanted)?;
    Some(([(CONTENT_TYPE, kind), (CACHE_CONTROL, "max-age=31536000, immutable")], content).into_response())
}
