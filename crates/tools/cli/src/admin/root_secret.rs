//! `stonecrop admin rotate-root-secret`.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use admin_wire::request;
use admin_wire::root::{NewRootSecret, NodeRotation, Rotation};
use anyhow::{Context, bail, ensure};
use iam::SecretKey;
use serde_json::json;

use super::access_keys;
use super::iam::Iam;
use super::identities::Reply;
use super::session::Session;
use super::text;
use crate::arguments::{AdminArguments, read_text};
use crate::exit::UsageError;
use crate::terminal;

/// Maximum number of times that the root user's keys are listed for deletion. Until then, a key can create others.
const LISTINGS_MAX: usize = 8;

const REPLACED: &str = "The sealing key was replaced. A discarded disk still reveals the access keys and site \
    credentials that were stored until now.";
const NOT_REPLACED: &str = "The sealing key was not replaced by this run. That needs a new secret on all nodes, and a \
    finished upgrade to release 0.9 or later.";

/// The treatment of the root user's stored access keys, which do not depend on the root secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherKeys {
    Keep,
    Delete,
}

/// Makes the secret in `file` the root secret. Fails unless every node has confirmed it.
pub(super) async fn rotate(
    mut session: Session,
    arguments: &AdminArguments,
    file: &Path,
    others: OtherKeys,
    end_sessions: bool,
) -> anyhow::Result<ExitCode> {
    let current = session.signer.keys.clone().ok_or(UsageError("the rotation requires the root user's own keys"))?;
    let (secret, is_generated) = read_or_generate(&session, file)?;
    let proof = (session.hooks.rotation_proof)(&current.secret_key, &secret);
    let new = NewRootSecret { secret_key: secret.expose().to_owned(), proof, end_sessions };
    let response = session.request(request::rotate_root_secret(&new)).await;
    let mut response =
        response.with_context(|| format!("keep {file:?} until it is certain that no node uses its secret"))?;
    let Rotation { nodes, sealing_key_replaced, sessions_ended } = text::read(&terminal::plain_response(&response))?;
    let sessions_ended = sessions_ended || end_sessions;
    let is_new = nodes.iter().any(|node| node.changed);
    let warning = if sealing_key_replaced { REPLACED } else { NOT_REPLACED };
    session.endpoint = session.endpoint.with_keys(s3_client::Keys { secret_key: new.secret_key, ..current });
    let keys = review_keys(Iam(&session), others).await;
    if arguments.json {
        if let Ok(keys) = &keys {
            for field in ["other_keys", "deleted_keys"] {
                response[field] = keys.json[field].clone();
            }
        }
        response["generated"] = is_generated.into();
        response["sessions_ended"] = sessions_ended.into();
        response["warnings"] = json!([warning]);
        terminal::print_json(&response)?;
    } else {
        terminal::print(&if is_generated {
            format!("A new secret was generated in {file:?}.\n")
        } else {
            format!("No secret was generated, because {file:?} exists.\n")
        });
        terminal::print(&nodes.iter().map(|node| describe(node, file)).collect::<String>());
        terminal::print(if sessions_ended {
            "The sessions and catalog tokens of all users have ended.\n"
        } else if !is_new {
            "This run has ended no sessions. To end them, add --end-sessions.\n"
        } else {
            "Other users' sessions stay valid, and a discarded disk may still issue sessions of the root user. To \
             revoke both, repeat the command with --end-sessions, signed with the new secret.\n"
        });
        terminal::print(&format!("{warning}\n"));
        terminal::print(keys.as_ref().map_or("", |keys| &keys.text));
    }
    let advice = "the rotation is incomplete: repeat the command with this file, signed with the new secret";
    ensure!(nodes.iter().all(|node| node.error.is_none()), advice);
    keys.context(
        "the secret was rotated, but the root user may have other access keys: repeat the command with this file, \
         signed with the new secret",
    )?;
    if !arguments.json && !is_new {
        terminal::print("All nodes already had this secret. Specify a new file to generate a new secret.\n");
    }
    Ok(ExitCode::SUCCESS)
}

/// Lists the root user's other access keys, or deletes them until a listing is empty.
async fn review_keys(iam: Iam<'_>, others: OtherKeys) -> anyhow::Result<Reply> {
    let mut deleted = Vec::new();
    for _ in 0..LISTINGS_MAX {
        let keys = access_keys::list(iam, None).await?;
        if keys.is_empty() || others == OtherKeys::Keep {
            return Ok(describe_keys(&keys, &deleted));
        }
        for [id, ..] in &keys {
            iam.call("DeleteAccessKey", &[("AccessKeyId", id)]).await?;
        }
        deleted.extend(keys);
    }
    bail!("a client keeps creating access keys for the root user")
}

fn describe_keys(kept: &[[String; 8]], deleted: &[[String; 8]]) -> Reply {
    let [of_kept, of_deleted] = [kept, deleted].map(access_keys::table);
    let text = match (kept, deleted) {
        ([], []) => "The root user has no other access keys.\n".to_owned(),
        ([], _) => format!("These other access keys of the root user were deleted:\n{}", of_deleted.text),
        _ => format!(
            "The rotation does not revoke these other access keys of the root user:\n{}To delete them, repeat the \
             command with --delete-other-keys, signed with the new secret.\n",
            of_kept.text
        ),
    };
    Reply { json: json!({ "other_keys": of_kept.json["keys"], "deleted_keys": of_deleted.json["keys"] }), text }
}

/// Reads the new root secret from `path`, or generates it there. A generated secret is durable before any node learns
/// it, so an interrupted command cannot lock the operator out. Returns the secret, and whether this call has generated
/// it.
fn read_or_generate(session: &Session, path: &Path) -> anyhow::Result<(SecretKey, bool)> {
    let Session { env, hooks, .. } = session;
    let is_generated = match env.create_secret_file(path, (hooks.generate_root_secret)(env).expose()) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
        generated => generated.map(|()| true).with_context(|| format!("cannot write {path:?}"))?,
    };
    let text = read_text(env.files.as_ref(), path)?;
    let secret = SecretKey::parse(text.trim_start_matches('\u{feff}').trim());
    Ok((secret.with_context(|| format!("cannot use {path:?}"))?, is_generated))
}

fn describe(NodeRotation { node, configured, error, .. }: &NodeRotation, file: &Path) -> String {
    match error {
        Some(error) => format!("node {node} has not confirmed the new secret: {error}\n"),
        None if *configured => format!(
            "node {node} uses the secret in {file:?}. Its configuration sets a root secret: update that setting before \
             the node restarts\n"
        ),
        None => format!("node {node} uses the secret in {file:?}, and has stored the secret\n"),
    }
}
