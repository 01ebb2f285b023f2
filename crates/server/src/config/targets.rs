//! The targets of event notifications.

use clap::Args;
use notify::Target;
use serde::Deserialize;

use super::Error;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Notifications")]
#[serde(default)]
pub(super) struct TargetSettings {
    /// A target for the events of buckets: an http(s), kafka, nats, amqp, mqtt, redis, postgresql or elasticsearch
    /// URL. May be repeated, or separated by spaces. For URLs with passwords prefer the environment variable.
    #[arg(long, value_name = "NAME=URL", env = "STONECROP_NOTIFY", hide_env_values = true)]
    notify: Option<Vec<String>>,
}

impl TargetSettings {
    pub(super) fn check(self, s3: &mut s3::Config) -> Result<Vec<Target>, Error> {
        let given = self.notify.iter().flatten().flat_map(|text| text.split_whitespace());
        let targets: Vec<Target> = given.map(Target::parse).collect::<Result<_, _>>().map_err(Error::Target)?;
        for id in targets.iter().map(|target| target.id().to_owned()) {
            if s3.notification_targets.contains(&id) {
                return Err(Error::value("--notify takes each name once for a kind of target", id));
            }
            s3.notification_targets.push(id);
        }
        Ok(targets)
    }
}
