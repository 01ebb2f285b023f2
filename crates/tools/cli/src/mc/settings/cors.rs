//! `mc cors`: the CORS configuration of a bucket.

use std::path::PathBuf;

use clap::Subcommand;
use s3_wire::xml::{DECLARATION, NAMESPACE};
use serde_json::{Value, json};

use super::target::Target;
use crate::mc::success;
use crate::settings::Node;
use crate::settings::cors::{self, CORS};
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Cors {
    /// Replace the configuration.
    Set {
        #[command(flatten)]
        target: Target,
        /// Read the rules from this XML or JSON file, or from standard input for -.
        file: PathBuf,
    },
    /// Print the configuration as XML.
    Get(Target),
    /// Delete the configuration.
    Remove(Target),
}

impl Cors {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Set { target, file } => {
                cors::import(&target.bucket(shell)?, &file).await?;
                success(shell, json!({}), "Set bucket CORS config successfully.")
            }
            Self::Get(target) => print(shell, &CORS.read(&target.bucket(shell)?).await?),
            Self::Remove(target) => {
                CORS.delete(&target.bucket(shell)?).await?;
                success(shell, json!({}), "Removed bucket CORS config successfully.")
            }
        }
    }
}

fn print(shell: &Shell, configuration: &Node) -> Result<()> {
    if configuration.children.is_empty() {
        let text = "No bucket CORS configuration found.";
        return shell.output.report(&json!({ "status": "not found" }), || text.to_owned());
    }
    let rules = Vec::from_iter(configuration.all("CORSRule").map(encode));
    let name = json!({ "Space": NAMESPACE, "Local": configuration.name });
    let fields = json!({ "cors": { "XMLNS": NAMESPACE, "XMLName": name, "CORSRules": rules } });
    success(shell, fields, &format!("{DECLARATION}{}", configuration.to_xml()))
}

fn encode(rule: &Node) -> Value {
    let max_age: u64 = rule.text_at("MaxAgeSeconds").parse().unwrap_or_default();
    let mut fields = json!({ "ID": rule.text_at("ID"), "MaxAgeSeconds": max_age });
    for name in ["AllowedHeader", "AllowedMethod", "AllowedOrigin", "ExposeHeader"] {
        fields[name] = rule.find(name).map(|_| rule.texts(name)).into();
    }
    fields
}
