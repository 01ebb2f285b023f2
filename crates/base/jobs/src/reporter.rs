//! [`Reporter`]: connects a worker thread to a job that starts after it.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::handle::{JobHandle, panic_message};

/// Reports the rounds and the panic of a worker as a part of a job. Clones share their state.
///
/// Rounds before the connection are not reported. A panic is reported when the connection is made.
#[derive(Clone, Default)]
pub struct Reporter(Arc<Mutex<Link>>);

#[derive(Default)]
struct Link {
    part: Option<JobHandle>,
    early_panic: Option<String>,
}

impl Reporter {
    /// Makes the worker a part of `job`. Only the first call has an effect.
    pub fn connect(&self, job: &JobHandle) {
        let mut link = self.0.lock();
        link.part.get_or_insert_with(|| job.part());
        if let Some(message) = link.early_panic.take() {
            job.note_panic(&message);
        }
    }

    /// Records the result of a round, as [`JobHandle::record`] does.
    pub fn record<T, E: Display>(&self, result: &Result<T, E>) {
        let part = self.0.lock().part.clone();
        part.inspect(|part| part.record(result));
    }

    /// Returns `work`, whose panic now marks the job as dead.
    pub fn supervise(&self, work: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        let reporter = self.clone();
        Box::pin(AssertUnwindSafe(work).catch_unwind().map(move |outcome| {
            if let Err(panic) = outcome {
                reporter.note_panic(panic.as_ref());
                resume_unwind(panic);
            }
        }))
    }

    fn note_panic(&self, panic: &(dyn Any + Send)) {
        let Link { part, early_panic } = &mut *self.0.lock();
        match part {
            Some(part) => part.note_panic(panic_message(panic)),
            None => *early_panic = Some(panic_message(panic).to_owned()),
        }
    }
}
