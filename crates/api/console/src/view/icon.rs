//! [`Icon`]: line icons on a 24 by 24 grid, hidden from screen readers.

use maud::{Markup, Render, html};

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
    pub(crate) const LOCK: Self = Self("M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3");
    pub(crate) const WARNING: Self = Self("M12 3l10 17H2zM12 10v4M12 17v.1");
    pub(crate) const FOLDER: Self = Self("M3 5h7l2 3h9v11H3z");
    pub(crate) const FILE: Self = Self("M6 3h8l5 5v13H6zM13 3v6h6");
}

impl Render for Icon {
    fn render(&self) -> Markup {
        html! { svg.icon viewBox="0 0 24 24" aria-hidden="true" { path d=(self.0) {} } }
    }
}
