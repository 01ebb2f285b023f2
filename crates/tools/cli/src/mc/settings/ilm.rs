//! `mc ilm`: lifecycle rules and restores. Earlier releases of `mc` omit the word `rule`.

use std::path::Path;

use clap::Subcommand;
use serde_json::json;

use super::ilm_flags::RuleFlags;
use super::ilm_output::{print_document, print_tables};
use super::target::{Objects, Target};
use crate::mc::success;
use crate::settings::lifecycle::{self, LIFECYCLE};
use crate::settings::{Node, restore};
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Ilm {
    /// Manage lifecycle rules.
    #[command(subcommand)]
    Rule(Rule),
    /// Make temporary copies of archived objects, and wait for them.
    Restore {
        #[command(flatten)]
        objects: Objects,
        /// Keep the copies for this many days.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
        days: u32,
    },
    #[command(flatten)]
    Short(Rule),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Rule {
    /// Add a rule.
    Add(RuleFlags),
    /// Change the rule that --id selects.
    Edit(RuleFlags),
    /// List the rules.
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        target: Target,
        /// List only the rules that expire objects.
        #[arg(long, conflicts_with = "transition")]
        expiry: bool,
        /// List only the rules that transition objects.
        #[arg(long)]
        transition: bool,
    },
    /// Delete one rule or all rules.
    #[command(visible_alias = "rm")]
    Remove {
        #[command(flatten)]
        target: Target,
        /// Delete the rule with this ID.
        #[arg(long, required_unless_present = "all", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        id: Option<String>,
        /// Delete all rules.
        #[arg(long, conflicts_with = "id")]
        all: bool,
        /// Confirm --all.
        #[arg(long)]
        force: bool,
    },
    /// Print the rules as JSON.
    Export(Target),
    /// Replace all rules with the JSON on standard input.
    Import(Target),
}

impl Ilm {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Rule(rule) | Self::Short(rule) => rule.run(shell).await,
            Self::Restore { objects, days } => restore_objects(shell, &objects, days).await,
        }
    }
}

impl Rule {
    async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Add(flags) => {
                let (keys, place) = (flags.target.keys(shell)?, &flags.target.place);
                let id = lifecycle::create(&shell.env, &keys.at(""), flags.id.clone(), &flags.change(&keys)).await?;
                let text = format!("Lifecycle configuration rule added with ID `{id}` to {place}.");
                success(shell, json!({ "target": place, "id": id }), &text)
            }
            Self::Edit(flags) => {
                let (keys, place) = (flags.target.keys(shell)?, &flags.target.place);
                let id = flags.id.as_deref().ok_or(Error::Usage("select the rule with --id"))?;
                lifecycle::edit(&shell.env, &keys.at(""), id, &flags.change(&keys)).await?;
                let text = format!("Lifecycle configuration rule with ID `{id}` modified  to {place}.");
                success(shell, json!({ "target": place, "id": id }), &text)
            }
            Self::List { target, expiry, transition } => {
                let mut configuration = read(shell, &target).await?;
                if expiry || transition {
                    let kind = if expiry { "Expiration" } else { "Transition" };
                    configuration.children.retain(|rule| rule.children.iter().any(|it| it.name.ends_with(kind)));
                }
                print_tables(shell, &target, &configuration)
            }
            Self::Remove { all: true, force: false, .. } => Err(Error::Usage("--all requires --force")),
            Self::Remove { target, id, .. } => remove(shell, &target, id).await,
            Self::Export(target) => print_document(shell, &target, &read(shell, &target).await?),
            Self::Import(target) => import(shell, &target).await,
        }
    }
}

/// Reads the configuration, which must exist.
async fn read(shell: &Shell, target: &Target) -> Result<Node> {
    let configuration = LIFECYCLE.read(&target.bucket(shell)?).await?;
    if configuration.find("Rule").is_none() {
        return Err(target.unset("NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist"));
    }
    Ok(configuration)
}

async fn import(shell: &Shell, target: &Target) -> Result<()> {
    let bucket = target.keys(shell)?;
    if !bucket.key.is_empty() {
        return Err(Error::Usage("imported rules apply to the whole bucket: specify a prefix in their filters"));
    }
    lifecycle::write(&bucket, lifecycle::read_file(Path::new("-"))?).await?;
    let text = format!("Lifecycle configuration imported successfully to `{}`.", target.place);
    success(shell, json!({ "target": target.place }), &text)
}

async fn remove(shell: &Shell, target: &Target, id: Option<String>) -> Result<()> {
    let (bucket, place) = (target.bucket(shell)?, &target.place);
    let text = if let Some(id) = &id {
        lifecycle::delete(&bucket, id).await?;
        format!("Rule ID `{id}` from target {place} removed.")
    } else {
        read(shell, target).await?;
        LIFECYCLE.delete(&bucket).await?;
        format!("Rules for `{place}` removed.")
    };
    success(shell, json!({ "all": id.is_none(), "id": id.unwrap_or_default(), "target": place }), &text)
}

async fn restore_objects(shell: &Shell, objects: &Objects, days: u32) -> Result<()> {
    let selection = objects.select(shell)?.of_objects()?;
    selection.for_each(shell, async |object| restore::request(object, days).await, |_, ()| Ok(())).await?;
    let mut restored = 0;
    if shell.failures() == 0 {
        let count = |_: &_, ()| {
            restored += 1;
            Ok(())
        };
        selection.for_each(shell, async |object| restore::wait(&shell.env, object).await, count).await?;
        let text = format!("{restored}/{} object(s) successfully restored", restored + shell.failures());
        success(shell, json!({ "restored": restored }), &text)?;
    }
    Ok(())
}
