//! [`Authorities`]: the document with the cluster's CA and the state of its rotation (decision 0005). No I/O.
//!
//! Invariant: every member is at the document's step or one before it, and adjacent steps accept each other.

use std::collections::BTreeSet;

use env::Env;
use meta::level::FeatureLevel;
use placement::NodeId;
use serde::{Deserialize, Serialize};

use super::certificate_authority::CertificateAuthority;
use super::identity::{NodeCredentials, NodeKey, Trust};
use crate::documents::Document;
use crate::error::{Error, Result};
use crate::membership::nodes::Nodes;

/// Name of the document with the [`Authorities`].
pub(crate) const AUTHORITY: &str = "cluster/authority";

/// The feature level from which the certificate authority can be rotated.
pub(crate) const CA_ROTATION: FeatureLevel = 8;

/// The format from the first rotation on. Until then, the document is only the encoded CA, which has version 1.
const VERSION: u8 = 2;

const REVOKED_CONTEXT: &str = "stonecrop 2026 revoked cluster secret v1";

/// A step of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// No rotation is in progress.
    Idle,
    /// Removed disks and nodes leave, before the new key exists.
    Prepare,
    /// The old CA signs, and both are accepted.
    Trust,
    /// The new CA signs, and both are accepted.
    Switch,
    /// The last connections with old certificates are replaced.
    Drain,
    /// Only the new CA is accepted.
    Retire,
}

const STEP_COUNT: u64 = 6;

/// The part of the document that determines the credentials of a node.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stage {
    /// The number of steps that all rotations have taken.
    counter: u64,
    /// The encoded CA that signs certificates. Empty until a node has an address.
    signer: Vec<u8>,
    /// The encoded CA that is accepted besides.
    other: Option<Vec<u8>>,
}

/// The field order is part of the format (`docs/formats/cluster-documents.md`).
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Authorities {
    pub(crate) stage: Stage,
    /// The nodes that have confirmed the stage.
    confirmed: BTreeSet<u64>,
    /// The number of removed nodes when the new CA was created, or `None` after a later request. Unless it is current
    /// at the end, a discarded disk may have the new CA, and another rotation follows.
    removed_count: Option<u64>,
    /// Whether the latest rotation leaves the cluster secret valid.
    pub(crate) keeps_secret: bool,
    /// The digests of the cluster secrets that admit no more nodes.
    revoked: BTreeSet<[u8; 32]>,
}

impl Step {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Prepare => "prepare",
            Self::Trust => "trust",
            Self::Switch => "switch",
            Self::Drain => "drain",
            Self::Retire => "retire",
        }
    }
}

impl Stage {
    pub(crate) fn step(&self) -> Step {
        match self.counter % STEP_COUNT {
            0 => Step::Idle,
            1 => Step::Prepare,
            2 => Step::Trust,
            3 => Step::Switch,
            4 => Step::Drain,
            _ => Step::Retire,
        }
    }

    /// Returns the number of finished rotations.
    pub(crate) fn finished_count(&self) -> u64 {
        self.counter / STEP_COUNT
    }

    /// Returns the CA that signs certificates, or [`Error::NotJoinable`] if there is none yet.
    pub(crate) fn signer(&self) -> Result<CertificateAuthority> {
        if self.signer.is_empty() { Err(Error::NotJoinable) } else { CertificateAuthority::decode(&self.signer) }
    }

    /// Returns what a node at this stage accepts besides the signing CA.
    pub(crate) fn trust(&self) -> Result<Trust> {
        let other = self.other.as_deref().map(CertificateAuthority::decode).transpose()?;
        Ok(Trust { serial: self.counter, others: other.iter().map(|other| other.certificate().to_vec()).collect() })
    }

    /// Issues credentials for `key`.
    pub(crate) fn issue(&self, env: &Env, cluster_id: u128, node: NodeId, key: NodeKey) -> Result<NodeCredentials> {
        let signer = self.signer()?;
        let certificate = signer.sign(env, cluster_id, node, &key.public_key()?)?;
        let authority = signer.certificate().to_vec();
        Ok(NodeCredentials { cluster_id, node, key, certificate, authority, trust: self.trust()? })
    }

    /// Returns whether the metadata has gone back since `credentials` were issued.
    pub(crate) fn is_behind(&self, credentials: &NodeCredentials) -> bool {
        self.counter < credentials.trust.serial
    }

    /// Returns the credentials that replace `before` at this stage.
    ///
    /// Only the new CA comes from the document. After the metadata has gone back, its old CA may be a retired one.
    pub(crate) fn renew(&self, env: &Env, before: &NodeCredentials) -> Result<NodeCredentials> {
        if self.is_behind(before) {
            return Ok(before.clone());
        }
        let mut next = match self.step() {
            _ if self.signer()?.certificate() == before.authority => {
                self.issue(env, before.cluster_id, before.node, before.key.clone())?
            }
            Step::Prepare | Step::Trust => before.clone(),
            // Certificates are public, so the key on a discarded disk must not get one from the new CA.
            _ => self.issue(env, before.cluster_id, before.node, NodeKey::generate(env))?,
        };
        let mut others: BTreeSet<Vec<u8>> = before.authorities().map(|it| it.to_vec()).collect();
        match self.step() {
            Step::Trust => others.extend(self.trust()?.others),
            Step::Retire | Step::Idle => others.clear(),
            Step::Prepare | Step::Switch | Step::Drain => {}
        }
        others.remove(&next.authority);
        next.trust = Trust { serial: self.counter, others };
        Ok(next)
    }

    /// Binds the secret of a join token to the signing CA, so that its record matches under no other CA.
    pub(crate) fn bind(&self, secret: &[u8; 32]) -> Result<[u8; 32]> {
        if self.counter < Step::Switch as u64 {
            return Ok(*secret);
        }
        Ok(blake3::keyed_hash(secret, self.signer()?.certificate()).into())
    }
}

impl Authorities {
    /// Makes `first` the signing CA, unless there is one.
    pub(crate) fn initialize(&mut self, first: &CertificateAuthority) {
        if self.stage.signer.is_empty() {
            self.stage.signer = first.encode();
        }
    }

    /// Requests a CA that does not exist yet. Returns `false` if a rotation is in progress already.
    pub(crate) fn start(&mut self) -> bool {
        let is_idle = self.stage.step() == Step::Idle;
        self.stage.counter += u64::from(is_idle);
        self.removed_count = None;
        is_idle
    }

    /// Starts over with a rotation that is later than `credentials`, after the metadata has gone back.
    pub(crate) fn overtake(&mut self, credentials: &NodeCredentials) {
        self.keeps_secret |= self.stage.step() == Step::Idle;
        self.stage.counter = credentials.trust.serial.next_multiple_of(STEP_COUNT) + 1;
        self.stage.other = None;
        self.confirmed.clear();
    }

    /// Returns the members that the current step waits for.
    pub(crate) fn awaited(&self, nodes: &Nodes) -> Vec<u64> {
        let is_awaited = |id, leaving| match self.stage.step() {
            Step::Idle => false,
            Step::Prepare if leaving => true,
            _ => !self.confirmed.contains(id),
        };
        nodes.members.iter().filter(|(id, node)| is_awaited(*id, node.leaving)).map(|(id, _)| *id).collect()
    }

    /// Records that `node` has reached the stage. `admission` is the value with which its cluster secret admits nodes.
    pub(crate) fn confirm(&mut self, node: NodeId, admission: Option<[u8; 32]>) {
        let step = self.stage.step();
        let is_new = step != Step::Idle && self.confirmed.insert(node.0);
        let Some(admission) = admission.filter(|_| is_new && step == Step::Retire) else { return };
        let digest = blake3::derive_key(REVOKED_CONTEXT, &admission);
        if self.keeps_secret {
            self.revoked.remove(&digest);
        } else {
            self.revoked.insert(digest);
        }
    }

    /// Returns whether a rotation has revoked the cluster secret that yields `admission`.
    pub(crate) fn has_revoked(&self, admission: &[u8; 32]) -> bool {
        self.revoked.contains(&blake3::derive_key(REVOKED_CONTEXT, admission))
    }

    /// Takes the next step if no member is awaited. `nodes` must come from the same view as this document.
    pub(crate) fn advance(&mut self, env: &Env, cluster_id: u128, nodes: &Nodes) -> Result<()> {
        if self.stage.step() == Step::Idle || !self.awaited(nodes).is_empty() {
            return Ok(());
        }
        self.confirmed.clear();
        let removed_count = Some(nodes.removed.len() as u64);
        let stage = &mut self.stage;
        stage.counter += 1;
        match stage.step() {
            Step::Trust => {
                stage.other = Some(CertificateAuthority::create(env, cluster_id)?.encode());
                self.removed_count = removed_count;
            }
            Step::Switch => {
                let new = stage.other.as_mut().ok_or(Error::Damaged { what: Self::WHAT, reason: "no successor" })?;
                std::mem::swap(&mut stage.signer, new);
            }
            Step::Retire => stage.other = None,
            Step::Idle if self.removed_count != removed_count => stage.counter += 1,
            Step::Idle | Step::Prepare | Step::Drain => {}
        }
        Ok(())
    }
}

impl Document for Authorities {
    const WHAT: &'static str = "certificate authority";

    fn encode(&self) -> Vec<u8> {
        match self.stage.counter {
            0 => self.stage.signer.clone(),
            _ => postcard::to_vec(&(VERSION, self)).expect("plain values always encode"),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        match bytes.split_first() {
            None | Some((&1, _)) => {
                Ok(Self { stage: Stage { signer: bytes.to_vec(), ..Stage::default() }, ..Self::default() })
            }
            Some((&VERSION, body)) => {
                postcard::from_bytes(body).map_err(|_| Error::Damaged { what: Self::WHAT, reason: "invalid encoding" })
            }
            Some((&found, _)) => Err(Error::UnknownFormat { what: Self::WHAT, found, known: VERSION }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::nodes::NodeRecord;

    fn nodes(leaving: bool) -> Nodes {
        let record = NodeRecord { leaving, ..NodeRecord::default() };
        Nodes { members: [(1, record)].into(), removed: Vec::new() }
    }

    #[test]
    fn a_rotation_waits_for_members_and_ends_tokens_and_secrets() {
        let (env, secret) = (Env::real(), [7; 32]);
        let first = CertificateAuthority::create(&env, 7).unwrap();
        let mut document = Authorities::default();
        document.initialize(&first);
        assert_eq!(document.encode(), first.encode(), "earlier releases can read it");
        for keeps_secret in [true, false, true] {
            let token = document.stage.bind(&secret).unwrap();
            assert!(document.start());
            document.keeps_secret = keeps_secret;
            for step in [Step::Prepare, Step::Trust, Step::Switch, Step::Drain, Step::Retire] {
                document.advance(&env, 7, &nodes(false)).unwrap();
                assert_eq!(document.stage.step(), step);
                assert_eq!(document.stage.bind(&secret).unwrap() == token, matches!(step, Step::Prepare | Step::Trust));
                document.confirm(NodeId(1), Some(secret));
                assert_eq!(document.awaited(&nodes(true)).is_empty(), step != Step::Prepare);
                assert!(Authorities::decode(&document.encode()).unwrap() == document);
                document.advance(&env, 7, &nodes(false)).unwrap();
            }
            assert_eq!(document.has_revoked(&secret), !keeps_secret);
        }
        assert_eq!(document.stage.finished_count(), 3);
        assert!(matches!(Authorities::decode(&[3]), Err(Error::UnknownFormat { found: 3, .. })));
        assert!(matches!(Authorities::decode(&[2, 9]), Err(Error::Damaged { .. })));
    }

    #[test]
    fn a_request_or_a_removal_after_the_new_key_exists_causes_another_rotation() {
        let env = Env::real();
        for (moment, is_request) in (0..5).flat_map(|moment| [(moment, true), (moment, false)]) {
            let (mut document, mut nodes) = (Authorities::default(), Nodes::default());
            document.start();
            for time in 0..20 {
                if time == moment && is_request {
                    assert!(!document.start());
                } else if time == moment {
                    nodes.removed.push(2);
                }
                document.advance(&env, 7, &nodes).unwrap();
            }
            assert_eq!(document.stage.counter, if moment == 0 { 6 } else { 12 });
        }
    }

    /// Two nodes follow a rotation. The metadata goes back from any step to any earlier one.
    #[test]
    fn nodes_accept_each_other_at_every_step_even_after_the_metadata_goes_back() {
        let env = Env::real();
        let step = |document: &Authorities| {
            let mut next = document.clone();
            if next.stage.step() == Step::Idle {
                next.start();
            } else {
                next.advance(&env, 7, &Nodes::default()).unwrap();
            }
            next
        };
        let accepts =
            |one: &NodeCredentials, other: &NodeCredentials| one.authorities().any(|it| *it == *other.authority);
        let mut first = Authorities::default();
        first.initialize(&CertificateAuthority::create(&env, 7).unwrap());
        let history: Vec<_> = std::iter::successors(Some(first), |it| Some(step(it))).take(13).collect();
        let at = |index: usize| history[index].stage.issue(&env, 7, NodeId(1), NodeKey::generate(&env)).unwrap();
        for (from, to) in (1..history.len()).flat_map(|from| (0..=from).map(move |to| (from, to))) {
            let (mut pair, mut document) = ([at(from), at(from - 1)], history[to].clone());
            let discarded = pair[0].clone();
            while document.stage.counter < 18 {
                for node in [1, 0, 1, 0] {
                    pair[node] = document.stage.renew(&env, &pair[node]).unwrap();
                    if document.stage.is_behind(&pair[node]) {
                        document.overtake(&pair[node]);
                    }
                    let is_connected = accepts(&pair[0], &pair[1]) && accepts(&pair[1], &pair[0]);
                    assert!(is_connected, "from {from} to {to}, at {}", document.stage.counter);
                }
                document = step(&document);
            }
            for node in &pair {
                assert!(node.trust.others.is_empty() && !accepts(node, &discarded), "from {from} to {to}");
                assert!(node.key.pkcs8() != discarded.key.pkcs8() && discarded.trust.serial < node.trust.serial);
            }
        }
    }

    #[test]
    fn golden_rotation() {
        let stage = Stage { counter: 305, signer: vec![1, 1, 2, 1, 3], other: Some(vec![1, 1, 4, 1, 5]) };
        let mut document = Authorities { stage, removed_count: Some(2), ..Authorities::default() };
        document.confirm(NodeId(300), Some([6; 32]));
        let mut samples = golden::Samples::new("document-authority-rotation");
        samples.add(8, "authorities", document.encode());
        samples.add(8, "bound-token", document.stage.bind(&[7; 32]).unwrap());
        samples.check();
    }
}
