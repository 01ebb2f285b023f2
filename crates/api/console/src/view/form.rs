//! Forms and form fields. Each submit button names an action, which `pages` dispatches.

use maud::{Html, html};

use super::text::cut;
use crate::api::Parameters;
use crate::page_request::PageRequest;

/// The name of the field for the secret key of another service. No page contains its value.
pub(crate) const SECRET_KEY: &str = "remote-secret-key";

/// Renders a form that posts to the current page, with the CSRF token.
pub(crate) fn post(request: &PageRequest, content: Html) -> Html {
    let token = request.session.as_ref().map_or("", |session| &session.token);
    html! { form method="post" { (hidden(&[("token", token)])) (content) } }
}

/// Renders a form that consists of one button, if the user may submit it.
pub(crate) fn action(request: &PageRequest, action: &str, label: &str, fields: Parameters<'_>) -> Html {
    if !request.may_submit(action) {
        return html! {};
    }
    post(request, html! { (hidden(fields)) (button(action, label)) })
}

/// Renders a button that opens a form in a dialog, if the user may submit it.
pub(crate) fn dialog(request: &PageRequest, action: &str, [title, submit]: [&str; 2], fields: Html) -> Html {
    if !request.may_submit(action) {
        return html! {};
    }
    let id = format!("dialog-{action}");
    let buttons = html! {
        button type="button" popovertarget=(id) popovertargetaction="hide" { "Cancel" }
        (primary(action, submit))
    };
    html! {
        button type="button" popovertarget=(id) { (title) }
        dialog id=(id) popover aria-label=(title) {
            (post(request, html! { h2 { (title) } (fields) .tools { (buttons) } }))
        }
    }
}

/// Renders a form that reloads the page with a new `search` parameter.
pub(crate) fn search(request: &PageRequest, label: &str, kept: Parameters<'_>) -> Html {
    html! {
        form.row role="search" {
            (hidden(kept))
            input type="search" name="search" value=(request.parameter("search")) placeholder=(label) aria-label=(label);
            button { "Find" }
        }
    }
}

pub(crate) fn hidden(fields: Parameters<'_>) -> Html {
    html! { @for (name, value) in fields { input type="hidden" name=(name) value=(value); } }
}

pub(crate) fn button(action: &str, label: &str) -> Html {
    html! { button.danger[action.starts_with("delete")] name="do" value=(action) { (label) } }
}

pub(crate) fn primary(action: &str, label: &str) -> Html {
    html! { button.primary name="do" value=(action) { (label) } }
}

pub(crate) fn input(label: &str, name: &str, value: &str) -> Html {
    html! { label { (label) input name=(name) value=(value) autocapitalize="off" spellcheck="false"; } }
}

pub(crate) fn required(label: &str, name: &str, value: &str) -> Html {
    html! { label { (label) input name=(name) value=(value) required autocapitalize="off" spellcheck="false"; } }
}

/// Renders the empty field [`SECRET_KEY`].
pub(crate) fn secret_key() -> Html {
    html! { label { "Secret key" input type="password" name=(SECRET_KEY) required autocomplete="new-password"; } }
}

/// Renders a required field that suggests `values` but accepts any value.
pub(crate) fn suggesting(label: &str, name: &str, value: &str, values: &[&str]) -> Html {
    html! {
        label { (label) input name=(name) value=(value) list={ "list-" (name) } required autocomplete="off"; }
        datalist id={ "list-" (name) } { @for value in values { option value=(value) {} } }
    }
}

pub(crate) fn number(label: &str, name: &str, value: &str) -> Html {
    html! { label { (label) input type="number" min="0" name=(name) value=(value); } }
}

pub(crate) fn checkbox(label: &str, name: &str, is_checked: bool) -> Html {
    html! { label.check { input type="checkbox" name=(name) value="true" checked[is_checked]; (label) } }
}

/// Renders a drop-down list. `options` are value-label pairs. A `chosen` value that is not among them is added, so that
/// the first option does not replace it.
pub(crate) fn select(label: &str, name: &str, chosen: &str, options: Parameters<'_>) -> Html {
    let is_listed = chosen.is_empty() || options.iter().any(|(value, _)| *value == chosen);
    html! {
        label {
            (label)
            select name=(name) {
                @if !is_listed { option value=(chosen) { (cut(chosen, 100)) } }
                @for (value, label) in options { option value=(value) selected[*value == chosen] { (label) } }
            }
        }
    }
}

/// Renders the text area for the field `document`.
pub(crate) fn editor(label: &str, text: &str) -> Html {
    html! {
        label for="document" { (label) } textarea id="document" name="document" rows="20" spellcheck="false" { (text) }
    }
}

/// Renders fields for name-value pairs, plus one empty row. [`read_pairs`] reads them.
pub(crate) fn pairs(what: &str, pairs: Parameters<'_>) -> Html {
    html! {
        @for (name, value) in pairs.iter().chain([&("", "")]) {
            .row {
                input name="name" value=(name) placeholder="Name" aria-label={ (what) " name" };
                input name="value" value=(value) placeholder="Value" aria-label={ (what) " value" };
            }
        }
        @if !pairs.is_empty() { p.hint { "Clear a name to remove its entry." } }
    }
}

pub(crate) fn read_pairs(request: &PageRequest) -> Vec<(&str, &str)> {
    request.fields("name").zip(request.fields("value")).filter(|(name, _)| !name.is_empty()).collect()
}
