//! [`StatusLine`]: shows the progress of a command on a terminal.

use indicatif::{ProgressBar, ProgressStyle};

/// A status line on standard error, truncated to the terminal's width. It is cleared on drop.
pub(crate) struct StatusLine(ProgressBar);

impl StatusLine {
    pub(crate) fn new() -> Self {
        Self(ProgressBar::no_length().with_style(style("{wide_msg}")))
    }

    /// Creates a status line with a progress bar before the text.
    pub(crate) fn with_bar() -> Self {
        Self(ProgressBar::no_length().with_style(style("[{bar:10}] {wide_msg}")))
    }

    /// Returns whether the status line is hidden, as it is when standard error is a file or a pipe.
    pub(crate) fn is_hidden(&self) -> bool {
        self.0.is_hidden()
    }

    pub(crate) fn set(&self, text: String) {
        self.0.set_message(text);
    }

    /// Updates the progress bar from the remaining work. The total is the largest `left` seen so far.
    pub(crate) fn set_left(&self, left: u64) {
        let all = self.0.length().unwrap_or(0).max(left);
        self.0.set_length(all);
        self.0.set_position(all - left);
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates above are valid").progress_chars("=> ")
}
