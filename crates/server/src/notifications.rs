//! Starts the delivery of bucket event notifications.

use std::sync::Arc;

use env::Env;
use https::Roots;
use notify::Notifier;
use store::Store;

use crate::authorities;
use crate::config::Config;
use crate::tasks::Tasks;

/// Starts the notifier. Its task may be stopped at any time, because unacknowledged events are sent again.
pub(crate) async fn start(
    env: &Env,
    tasks: &mut Tasks,
    config: &Config,
    store: &Store,
    pem: &[u8],
) -> anyhow::Result<Arc<Notifier>> {
    let roots = if config.targets.is_empty() { Roots::none() } else { authorities::roots(env, pem).await? };
    let notifier = Arc::new(Notifier::new(env, store.clone(), config.targets.clone(), &roots, &config.s3.region));
    let running = notifier.clone();
    tasks.service("notifications", |job| async move { running.run(job).await });
    Ok(notifier)
}
