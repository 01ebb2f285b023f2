//! [`Icon`]: line icons on a 24 by 24 grid, hidden from screen readers.

use maud::{Output, ToHtml, html};

/// The extensions and the icon of images, videos, audio, archives, tables, code and documents.
const FILE_TYPES: [(&str, &str); 7] = [
    ("png jpg jpeg gif webp avif bmp svg heic tif tiff ico", "M3 5h18v14H3zM3 17l6-6 8 8M16 9v1"),
    ("mp4 m4v mov webm ogv mkv avi", "M3 5h18v14H3zM10 9l5 3-5 3z"),
    ("mp3 m4a aac wav flac ogg opus weba", "M13 17a3 3 0 1 1-3-3h3v3V4l6 3"),
    ("zip tar gz tgz bz2 xz zst 7z rar jar whl", Icon::ARCHIVE.0),
    ("csv tsv parquet orc avro xls xlsx ods", Icon::TABLE.0),
    ("json jsonl xml yaml yml toml html css js py rs go java sh sql", Icon::CODE.0),
    ("pdf txt md log doc docx odt rtf", "M6 3h13v18H6zM9 8h7M9 12h7M9 16h4"),
];

/// An icon, as SVG path data.
#[derive(Clone, Copy)]
pub(crate) struct Icon(&'static str);

impl Icon {
    pub(crate) const OVERVIEW: Self = Self("M4 4h6v9H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 17h6v3H4z");
    pub(crate) const BUCKET: Self = Self("M4 7c0-4 16-4 16 0s-16 4-16 0l2 11c1 3 11 3 12 0l2-11");
    pub(crate) const PLUG: Self = Self("M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4");
    pub(crate) const USER: Self = Self("M8 8a4 4 0 1 0 8 0 4 4 0 1 0-8 0M5 20c1-6 13-6 14 0");
    pub(crate) const GROUP: Self =
        Self("M6 9a3 3 0 1 0 6 0 3 3 0 1 0-6 0M3 19c1-5 11-5 12 0M16 6c3 1 3 5 0 6M18 15l3 4");
    pub(crate) const SHIELD: Self = Self("M12 3l8 3c0 8-3 13-8 15-5-2-8-7-8-15zM9 11l2 3 4-5");
    pub(crate) const KEY: Self = Self("M3 12a4 4 0 1 0 8 0 4 4 0 1 0-8 0M11 12h10v4M17 12v3");
    pub(crate) const HOUSE: Self = Self("M4 20V10l8-6 8 6v10zM10 20v-6h4v6");
    pub(crate) const DISKS: Self = Self("M4 4h16v6H4zM4 14h16v6H4zM7 7h1M7 17h1");
    pub(crate) const LAYERS: Self = Self("M12 4l9 4-9 4-9-4zM3 12l9 4 9-4M3 16l9 4 9-4");
    pub(crate) const CYCLE: Self = Self("M20 13a8 8 0 1 1-2-6l2 2M20 4v5h-5");
    pub(crate) const PULSE: Self = Self("M3 12h4l3-7 4 14 3-7h4");
    pub(crate) const GAUGE: Self = Self("M5 19a9 9 0 1 1 14 0zM12 14l4-5");
    pub(crate) const LOCK: Self = Self("M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3");
    pub(crate) const WARNING: Self = Self("M12 3l10 17H2zM12 10v4M12 17v.1");
    pub(crate) const ROLE: Self = Self("M3 5h18v14H3zM7 10h3v4H7zM14 10h3M14 14h3");
    pub(crate) const SITES: Self = Self("M4 8h16l-4-4M20 16H4l4 4");
    pub(crate) const BELL: Self = Self("M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 21h4");
    pub(crate) const ARCHIVE: Self = Self("M3 4h18v5H3zM5 9v11h14V9M10 13h4");
    pub(crate) const IMPORT: Self = Self("M12 4v11M8 11l4 4 4-4M4 15v5h16v-5");
    pub(crate) const FOLDER: Self = Self("M3 5h7l2 3h9v11H3z");
    pub(crate) const TABLE: Self = Self("M3 5h18v14H3zM3 10h18M9 5v14");
    pub(crate) const CODE: Self = Self("M8 7l-5 5 5 5M16 7l5 5-5 5");
    pub(crate) const FILE: Self = Self("M6 3h8l5 5v13H6zM13 3v6h6");

    /// Returns the icon for the extension of `key`. Listings do not contain content types.
    pub(crate) fn of_file(key: &str) -> Self {
        let own = key.rsplit_once('.').map_or("", |(_, extension)| extension);
        let kind = FILE_TYPES.iter().find(|(all, _)| all.split(' ').any(|one| one.eq_ignore_ascii_case(own)));
        kind.map_or(Self::FILE, |(_, path)| Self(path))
    }
}

impl ToHtml for Icon {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! { svg.icon viewBox="0 0 24 24" aria-hidden="true" { path d=(self.0) {} } });
    }
}
