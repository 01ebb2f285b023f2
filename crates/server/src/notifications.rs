//! Starts the delivery of events.

use std::sync::Arc;

use env::{Env, Task};
use https::Roots;
use notify::Notifier;
use store::Store;

use crate::authorities;
use crate::config::Config;

/// Starts the notifier. Its task may be aborted at any time, because unacknowledged events are sent again.
pub(crate) async fn start(
    env: &Env,
    config: &Config,
    store: &Store,
    pem: &[u8],
) -> anyhow::Result<(Arc<Notifier>, Task)> {
    let roots = if config.targets.is_empty() { Roots::none() } else { authorities::roots(env, pem).await? };
    let notifier = Arc::new(Notifier::new(env, store.clone(), config.targets.clone(), &roots, &config.s3.region));
    Ok((notifier.clone(), env.spawn.task("notifications", Box::pin(async move { notifier.run().await }))))
}
