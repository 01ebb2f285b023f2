//! Rotates the root secret on running nodes. Decision 0007 states the rule.

use std::sync::Arc;
use std::time::Duration;

use admin_wire::root::{NodeRotation, Rotation};
use anyhow::{Context, bail};
use cluster::Topic;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use iam::SecretKey;
use identity::{Directory, Renewal};
use jobs::{Group, Schedule};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::{KeyPair, Keyring, Origin};

/// Interval between two checks for a renewal of the sealing key that is undone, or that a node has missed.
const RENEWAL_PERIOD: Duration = Duration::from_secs(10);

/// The query whether a node has the current root secret. No secret contains a space.
const CHECK: &[u8] = b"check the seal";

/// A callback that replaces the root secret (first argument) with a new one (second argument) on all nodes. An error
/// gives the reason why the rotation was not committed.
pub type RootRotator = Arc<dyn Fn(SecretKey, SecretKey) -> BoxFuture<'static, Result<Rotation, String>> + Send + Sync>;

/// One node's role in a rotation of the root secret.
struct Participant {
    keyring: Keyring,
    directory: Arc<Directory>,
    origin: Origin,
    /// Serializes the adoption of new root secrets from concurrent rotations, so that the last committed secret is
    /// stored last.
    turn: Mutex<()>,
}

/// An operator's request to replace the root secret `verified` with `secret`.
struct Request {
    verified: SecretKey,
    secret: SecretKey,
    outcome: oneshot::Sender<anyhow::Result<Rotation>>,
}

/// Lets this node take part in rotations of the root secret until `group` is stopped, and returns the function that
/// requests one.
///
/// Rotations run in a task of `group`, so that neither a disconnecting client nor a shutdown interrupts one after its
/// commit.
pub fn rotator(group: &Group, keyring: Keyring, directory: Arc<Directory>, origin: Origin) -> RootRotator {
    let participant = Arc::new(Participant { keyring, directory, origin, turn: Mutex::default() });
    let weak = Arc::downgrade(&participant);
    participant.keyring.cluster.queries(Topic::RootSecret).respond(Arc::new(move |step: Vec<u8>| {
        let participant = weak.upgrade();
        async move {
            if step == CHECK {
                return serde_json::to_vec(&participant?.has_current_secret().await.unwrap_or(false)).ok();
            }
            let secret = if step.is_empty() { None } else { Some(SecretKey::parse(str::from_utf8(&step).ok()?).ok()?) };
            serde_json::to_vec(&participant?.take_step(secret.as_ref()).await).ok()
        }
        .boxed()
    }));
    let schedule = Schedule::every(RENEWAL_PERIOD).starting_now();
    group.periodic("sealing-key-renewal", schedule, participant.clone(), |participant, _| {
        Box::pin(async move {
            match participant.directory.renewal().await? {
                Renewal::Due => _ = participant.renew().await?,
                Renewal::Done => participant.update_late_nodes().await?,
                Renewal::NotRequested | Renewal::Deferred => {}
            }
            anyhow::Ok(())
        })
    });
    let (requests, received) = mpsc::channel(1);
    group.draining_service("root-secret-rotation", |_, stop| participant.coordinate(received, stop));
    Arc::new(move |verified, secret| {
        let (requests, (outcome, receiver)) = (requests.clone(), oneshot::channel());
        async move {
            requests.send(Request { verified, secret, outcome }).await.map_err(|error| error.to_string())?;
            receiver.await.map_err(|error| error.to_string())?.map_err(|error| format!("{error:#}"))
        }
        .boxed()
    })
}

impl Keyring {
    /// Returns another running node that has the current root secret. It finds one by sending the prepare step of a
    /// rotation, which changes nothing.
    pub(super) async fn node_with_root_secret(&self) -> Option<u64> {
        let responses = self.cluster.queries(Topic::RootSecret).query_others(&[]).await.into_values().flatten();
        let mut steps = responses.filter_map(|bytes| serde_json::from_slice::<NodeRotation>(&bytes).ok());
        steps.find(|step| step.error.is_none()).map(|step| step.node)
    }
}

impl Participant {
    /// Runs the requested rotations until `stop` is cancelled, and then finishes those in progress.
    async fn coordinate(self: Arc<Self>, mut requests: mpsc::Receiver<Request>, stop: CancellationToken) {
        let requests = stream::poll_fn(|context| requests.poll_recv(context)).take_until(stop.cancelled());
        let run = |Request { verified, secret, outcome }| {
            let coordinator = self.clone();
            // The outcome may be undeliverable, because the client may have disconnected.
            async move { drop(outcome.send(coordinator.rotate(&verified, &secret).await)) }
        };
        requests.for_each_concurrent(None, run).await;
    }

    async fn rotate(&self, verified: &SecretKey, secret: &SecretKey) -> anyhow::Result<Rotation> {
        for NodeRotation { node, error, .. } in self.take_step_everywhere(None).await {
            if let Some(error) = error {
                bail!("the root secret is unchanged, because node {node} cannot take part: {error}");
            }
        }
        self.directory.commit_rotation(verified, secret).await.context("the rotation may not have been committed")?;
        let nodes = self.take_step_everywhere(Some(secret)).await;
        let context =
            "the root secret was rotated, but not the sealing key: repeat the command, signed with the new secret";
        let renewal = self.directory.renewal().await.context(context)?;
        let is_new = nodes.iter().any(|node| node.changed);
        let sealing_key_replaced = match renewal {
            // The job of some node has been faster, unless the secret is not new.
            Renewal::Done => is_new,
            Renewal::NotRequested | Renewal::Deferred => false,
            Renewal::Due => self.renew().await.context(context)?,
        };
        // Until the renewal, a new token salt locks out a holder of the former secret and of a disk.
        let is_exposed = is_new || matches!(renewal, Renewal::Deferred | Renewal::Due);
        let sessions_ended = sealing_key_replaced || (is_exposed && self.directory.end_sessions().await.is_ok());
        let context = "the root secret was rotated, but keep the former one, which a recovery from a copy would need";
        self.keyring.cluster.await_copies().await.context(context)?;
        Ok(Rotation { nodes, sealing_key_replaced, sessions_ended })
    }

    /// Renews the sealing key. Returns `false` if it must wait for a running node that may have a former secret.
    ///
    /// A node that does not respond is not awaited, because it may be the lost one.
    async fn renew(&self) -> identity::Result<bool> {
        if self.is_any_node_late().await || !self.has_current_secret().await? {
            return Ok(false);
        }
        self.directory.renew_sealing_key().await.map(|()| true)
    }

    /// Sends the root secret again if a node has missed the rotation and the renewal.
    ///
    /// No node can request the secret, because a query does not prove that its sender is a metadata node.
    async fn update_late_nodes(&self) -> identity::Result<()> {
        if self.is_any_node_late().await && self.has_current_secret().await? {
            let secret = self.directory.root().credential.secret_key.clone();
            self.keyring.cluster.queries(Topic::RootSecret).query_others(secret.expose().as_bytes()).await;
        }
        Ok(())
    }

    /// Returns whether another node responds that it may have a former secret.
    async fn is_any_node_late(&self) -> bool {
        let responses = self.keyring.cluster.queries(Topic::RootSecret).query_others(CHECK).await;
        responses.into_values().flatten().any(|response| response == b"false")
    }

    async fn has_current_secret(&self) -> identity::Result<bool> {
        match self.directory.check_seal().await {
            Err(identity::Error::OtherRootSecret) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Runs a step of a root secret rotation on all nodes. This node goes first, so that the stored credentials follow
    /// the commit without a delay.
    async fn take_step_everywhere(&self, secret: Option<&SecretKey>) -> Vec<NodeRotation> {
        let mut nodes = vec![self.take_step(secret).await];
        for (node, response) in self
            .keyring
            .cluster
            .queries(Topic::RootSecret)
            .query_others(secret.map_or("", SecretKey::expose).as_bytes())
            .await
        {
            let response = response.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|error| error.to_string()));
            let failed = |error| NodeRotation { node: node.0, error: Some(error), ..NodeRotation::default() };
            nodes.push(response.unwrap_or_else(failed));
        }
        nodes.sort_by_key(|it| it.node);
        nodes
    }

    /// Prepares a rotation of the root secret on this node, or adopts its committed `secret`.
    async fn take_step(&self, secret: Option<&SecretKey>) -> NodeRotation {
        let result = match secret {
            Some(secret) => self.adopt(secret).await,
            None => self.directory.prepare_rotation().await.map(|()| false).map_err(Into::into),
        };
        NodeRotation {
            node: self.keyring.cluster.node().0,
            changed: matches!(result, Ok(true)),
            configured: self.origin == Origin::Configured,
            error: result.err().map(|error| format!("{error:#}")),
        }
    }

    async fn adopt(&self, secret: &SecretKey) -> anyhow::Result<bool> {
        let _turn = self.turn.lock().await;
        let is_new = self.directory.adopt_root_secret(secret).await?;
        if is_new {
            tracing::warn!("the root secret was rotated: this node no longer accepts the former secret");
        }
        let pair = KeyPair { access_key: self.directory.root_key().clone(), secret_key: secret.clone() };
        self.keyring.update_root(&pair).await.context("the new secret is in use, but it was not stored")?;
        Ok(is_new)
    }
}
