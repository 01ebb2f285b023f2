//! Applies one form field to a rule.

use s3_client::configuration::Node;
use s3_client::printable;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::cut;

/// Returns the form field `name` if the user has edited it. The form has shown `stored` through [`printable`].
pub(super) fn edited<'a>(request: &'a PageRequest, name: &str, stored: &str) -> Result<Option<&'a str>> {
    let shown = printable(stored);
    match request.form.get(name).filter(|given| *given != shown) {
        Some(given) if !given.is_empty() && shown != stored => {
            Err(Failure::invalid(format!("“{}” contains invisible characters. Edit it as JSON.", cut(stored, 200))))
        }
        given => Ok(given),
    }
}

/// Replaces the child `name` of `parent`. An empty text removes it.
pub(super) fn replace(parent: &mut Node, name: &str, text: &str) {
    parent.remove(name);
    if !text.is_empty() {
        parent.set(name, text);
    }
}
