//! [`Priority`]: whether the running work may be delayed in favor of other work.

tokio::task_local! {
    static PRIORITY: Priority;
}

/// A scheduling hint that follows a request through all layers. It never affects a result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Priority {
    /// The work runs as soon as possible.
    #[default]
    Normal,
    /// The work may wait briefly if that lowers the latency of normal work.
    Low,
}

impl Priority {
    /// Returns the priority of the enclosing [`Priority::scope`], or `Normal`.
    pub fn current() -> Self {
        PRIORITY.try_with(|priority| *priority).unwrap_or_default()
    }

    /// Runs `work` with this priority. Tasks that it spawns do not inherit the priority.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        PRIORITY.scope(self, work)
    }
}
