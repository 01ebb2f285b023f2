//! [`Observers`]: starts and stops the audit log and the trace exporter.

use std::path::PathBuf;
use std::sync::Arc;

use cluster::Cluster;
use env::{Env, Task};
use https::{Client, Reach};
use s3::Observer;
use telemetry::{Audit, Origin, Traces};
use tokio_util::sync::CancellationToken;

use crate::config::ObserversConfig;

/// The configured observers and their tasks.
#[derive(Default)]
pub(crate) struct Observers {
    pub(crate) all: Vec<Arc<dyn Observer>>,
    tasks: Vec<Task>,
    stop: CancellationToken,
}

impl Observers {
    /// Starts the configured observers. The CAs in `authorities` (PEM) are trusted in addition to the system's.
    pub(crate) async fn start(
        env: &Env,
        config: &ObserversConfig,
        cluster: &Cluster,
        directories: &[PathBuf],
        authorities: &[u8],
    ) -> anyhow::Result<Self> {
        let mut observers = Self::default();
        if config.audit.is_none() && config.traces.is_none() {
            return Ok(observers);
        }
        let roots = crate::authorities::roots(env, authorities).await?;
        let client = Client::new(env, Reach::Everywhere, &roots);
        let origin = Origin { cluster: cluster.id(), node: cluster.node().0 };
        if let Some(config) = config.audit.clone() {
            let audit = Arc::new(Audit::open(env, client.clone(), origin, config, directories.to_vec()).await);
            observers.all.push(audit.clone());
            observers.tasks.push(env.spawn.task("audit", Box::pin(audit.run(observers.stop.clone()))));
        }
        if let Some(config) = config.traces.clone() {
            let traces = Arc::new(Traces::new(env, client, origin, config));
            observers.all.push(traces.clone());
            observers.tasks.push(env.spawn.task("traces", Box::pin(traces.run(observers.stop.clone()))));
        }
        Ok(observers)
    }

    /// Flushes the remaining records and joins the tasks. Call it after the last request has completed.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        self.stop.cancel();
        for task in self.tasks {
            task.join().await?;
        }
        Ok(())
    }
}
