//! `mc event`: the notification rules of a bucket.

use clap::{Args, Subcommand};
use serde_json::json;

use super::target::Target;
use crate::mc::success;
use crate::settings::notifications::{self, Rule};
use crate::settings::refused;
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Event {
    /// Add a rule.
    Add {
        #[command(flatten)]
        target: Target,
        /// Send the events to this target, such as arn:minio:sqs::NAME:webhook.
        arn: String,
        #[command(flatten)]
        filter: Filter,
        /// Succeed if the rule exists.
        #[arg(short = 'p', long)]
        ignore_existing: bool,
    },
    /// List the rules.
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        target: Target,
        /// List only the rules for this target.
        arn: Option<String>,
    },
    /// Delete the rule that has exactly this ARN, these events and this filter.
    #[command(visible_alias = "rm")]
    Remove {
        #[command(flatten)]
        target: Target,
        /// Specify the target of the rule.
        arn: Option<String>,
        #[command(flatten)]
        filter: Filter,
        /// Delete all rules if no ARN is given.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Filter {
    /// Select these events, separated by commas: put, delete, get or ilm.
    #[arg(long, alias = "events", default_value = "put,delete,get", requires = "arn")]
    event: String,
    /// Select only keys that start with this prefix.
    #[arg(long, requires = "arn")]
    prefix: Option<String>,
    /// Select only keys that end with this suffix.
    #[arg(long, requires = "arn")]
    suffix: Option<String>,
}

impl Filter {
    fn rule(&self, arn: &str) -> Result<Rule> {
        let (prefix, suffix) = (self.prefix.clone().unwrap_or_default(), self.suffix.clone().unwrap_or_default());
        Ok(Rule { id: String::new(), arn: arn.to_owned(), events: event_names(&self.event)?, prefix, suffix })
    }
}

impl Event {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Add { target, arn, filter, ignore_existing } => {
                let (bucket, rule) = (target.bucket(shell)?, filter.rule(&arn)?);
                if notifications::create(&bucket, &rule).await?.is_some() && !ignore_existing {
                    return Err(refused(&bucket, "an overlapping rule already exists: pass --ignore-existing"));
                }
                let events = Vec::from_iter(filter.event.split(','));
                let fields = json!({ "arn": arn, "event": events, "prefix": rule.prefix, "suffix": rule.suffix });
                success(shell, fields, &format!("Successfully added {arn}"))
            }
            Self::List { target, arn } => {
                let mut rules = notifications::list(&target.bucket(shell)?).await?;
                rules.retain(|rule| arn.as_ref().is_none_or(|arn| rule.arn == *arn));
                rules.iter().try_for_each(|rule| print(shell, rule))
            }
            Self::Remove { target, arn: Some(arn), filter, .. } => {
                let selected = filter.rule(&arn)?;
                notifications::delete(&target.bucket(shell)?, &|rule| rule.is_equivalent(&selected)).await?;
                success(shell, json!({ "arn": arn }), &format!("Successfully removed {arn}"))
            }
            Self::Remove { target, force: true, .. } => {
                notifications::delete_all(&target.bucket(shell)?).await?;
                success(shell, json!({ "arn": "" }), "Successfully removed ")
            }
            Self::Remove { .. } => Err(Error::Usage("specify an ARN, or pass --force to delete all rules")),
        }
    }
}

/// Converts a list of the event names of `mc` to the names of the S3 API.
pub(super) fn event_names(list: &str) -> Result<Vec<String>> {
    notifications::event_names(&Vec::from_iter(list.split(',').flat_map(|word| match word {
        "ilm" => vec!["s3:ObjectRestore:*", "s3:ObjectTransition:*"],
        "replica" => vec!["s3:Replication:*"],
        "scanner" => vec!["s3:Scanner:ManyVersions", "s3:Scanner:BigPrefix"],
        "bucket-creation" => vec!["s3:BucketCreated:*"],
        "bucket-removal" => vec!["s3:BucketRemoved:*"],
        other => vec![other],
    })))
}

fn print(shell: &Shell, Rule { id, arn, events, prefix, suffix }: &Rule) -> Result<()> {
    let filters = [("prefix", prefix), ("suffix", suffix)].into_iter().filter(|(_, value)| !value.is_empty());
    let filters: String = filters.map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    let fields = json!({ "id": id, "event": events, "prefix": prefix, "suffix": suffix, "arn": arn });
    success(shell, fields, &format!("{arn}   {}   Filter: {filters}", events.join(",")))
}
