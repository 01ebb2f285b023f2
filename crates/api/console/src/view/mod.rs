//! The HTML components of the pages. `maud` escapes every value and checks the templates at compile time.

pub(crate) mod amount;
pub(crate) mod form;
mod icon;
mod page;
pub(crate) mod table;
pub(crate) mod text;

use maud::{Html, html};
use s3_wire::uri::encode;

use crate::api::Parameters;
pub(crate) use icon::Icon;
pub(crate) use page::Page;

/// Returns the URL of a page. Parameters with empty values are omitted.
pub(crate) fn url(page: &str, parameters: Parameters<'_>) -> String {
    let mut url = format!("/console/{page}");
    for (index, (name, value)) in parameters.iter().filter(|(_, value)| !value.is_empty()).enumerate() {
        url.push_str(&format!("{}{name}={}", if index == 0 { '?' } else { '&' }, encode(value)));
    }
    url
}

/// The meaning of a status colour. Colour is never the only signal: a label conveys the same information.
#[derive(Clone, Copy)]
pub(crate) enum Tone {
    Good,
    Fair,
    Bad,
    Plain,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Fair => "fair",
            Self::Bad => "bad",
            Self::Plain => "plain",
        }
    }

    pub(crate) fn badge(self, word: &str) -> Html {
        html! { span.badge.(self.class()) { (word) } }
    }
}

pub(crate) fn card(title: &str, body: Html) -> Html {
    html! { section.card { h2 { (title) } (body) } }
}

/// Renders a large number for a card with the class `figures`.
pub(crate) fn figure(title: &str, value: &str, below: Html) -> Html {
    html! { .figure { h2 { (title) } strong { (value) } (below) } }
}

pub(crate) fn hint(text: &str) -> Html {
    html! { p.hint { (self::text::short(text, 1000)) } }
}

/// Renders name-value pairs, or the sentence `empty` if there are none.
pub(crate) fn pairs(pairs: Parameters<'_>, empty: &str) -> Html {
    html! {
        @if pairs.is_empty() { (hint(empty)) }
        @else {
            dl { @for (name, value) in pairs { dt { (text::short(name, 100)) } dd { (text::short(value, 500)) } } }
        }
    }
}

/// Renders a text block with a copy button.
pub(crate) fn snippet(title: &str, content: &str) -> Html {
    html! {
        figure.snippet {
            figcaption { (title) button type="button" data-copy aria-label={ "Copy: " (title) } { "Copy" } }
            pre { (text::lines(content)) }
        }
    }
}
