//! `stonecrop cors`.

use serde_json::json;

use super::{bucket, export, report, report_deleted, report_rules};
use crate::arguments::With;
use crate::arguments::settings::{CorsCommand, NewCorsRule};
use crate::services::place::Remote;
use crate::settings::cors::{self, CORS};
use crate::settings::{Node, refused};
use crate::{Result, Shell};

const LISTS: [&str; 4] = ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"];

pub(crate) async fn run(shell: &Shell, command: CorsCommand) -> Result<()> {
    match command {
        CorsCommand::List(With { own, .. }) => list(shell, &bucket(shell, &own.bucket)?).await,
        CorsCommand::Create(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            cors::create(&bucket, encode(&own)).await?;
            report(shell, &bucket, json!({ "action": "create", "id": own.id }), "the rule is set")
        }
        CorsCommand::Delete(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            match &own.id {
                Some(id) => cors::delete(&bucket, id).await?,
                None => CORS.delete(&bucket).await?,
            }
            report_deleted(shell, &bucket, own.id.as_deref())
        }
        CorsCommand::Export(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let configuration = CORS.read(&bucket).await?;
            configuration.find("CORSRule").ok_or_else(|| refused(&bucket, "the bucket has no CORS rules"))?;
            export(shell, &cors::to_json(&configuration))
        }
        CorsCommand::Import(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            cors::import(&bucket, &own.file).await?;
            report(shell, &bucket, json!({ "action": "import" }), "replaced the CORS rules")
        }
    }
}

async fn list(shell: &Shell, bucket: &Remote) -> Result<()> {
    let configuration = CORS.read(bucket).await?;
    let rows = configuration.children.iter().enumerate().map(|(index, rule)| {
        let [origins, methods, headers, exposed] = LISTS.map(|name| rule.texts(name).join(","));
        let (id, max_age) = (cors::rule_name(index, rule), rule.text_at("MaxAgeSeconds").to_owned());
        (json!({ "id": id, "rule": cors::rule_to_json(rule) }), [id, origins, methods, headers, exposed, max_age])
    });
    report_rules(shell, bucket, ["ID", "ORIGINS", "METHODS", "HEADERS", "EXPOSED", "MAX AGE"], rows.collect())
}

fn encode(flags: &NewCorsRule) -> Node {
    let mut rule = Node::new("CORSRule", flags.id.iter().map(|id| Node::leaf("ID", id)));
    for (name, values) in LISTS.iter().zip([&flags.origin, &flags.method, &flags.header, &flags.expose]) {
        rule.children.extend(values.iter().map(|value| Node::leaf(name, value)));
    }
    rule.children.extend(flags.max_age.map(|seconds| Node::leaf("MaxAgeSeconds", seconds)));
    rule
}
