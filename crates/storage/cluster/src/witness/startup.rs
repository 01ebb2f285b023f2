//! [`Local`]: the first step of a start, a check or a recovery. It opens the disks and the metadata that are proven
//! current, and needs no consensus.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use disk::{DiskConfig, Maintenance};
use env::{Bug, Env};
use meta_engine::{MetaConfig, MetaEngine, Opened};
use placement::{DiskId, NodeId};

use super::assessment::{Assessment, Context};
use super::choice::{Choice, Takeover};
use super::count::Verdict;
use super::epoch::{Epoch, Floor};
use super::gaps::Gaps;
use super::handle::Witnesses;
use super::keeper::disks_of;
use super::passes::{Failures, Passes};
use super::preview::transient;
use super::survey::Survey;
use super::voters::{self, Poll, Position};
use crate::config::{ClusterConfig, Purpose};
use crate::disks::opening::{OpenDisks, by_free_space, close_disks, open_disks, survey_all};
use crate::disks::{Site, meta_directory};
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::bootstrap::{Identity, enter};
use crate::rpc::Method;

/// The interval between two looks for missing disks.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between two attempts to start on disks that have refused an epoch.
const FAILURE_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between two log messages of a waiting start.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);
/// How long a node waits for late disks before it asks the other voters, with half of its witnesses and with fewer.
const HALF_WAIT: Duration = Duration::from_secs(3);
const MINORITY_WAIT: Duration = Duration::from_secs(30);

/// The identity, the open disks and the open metadata of this node.
pub(crate) struct Local {
    /// The environment for all further access to the disks. Its changes stay in memory if the node must not write.
    pub(crate) env: Env,
    pub(crate) sites: Vec<Site>,
    pub(crate) identity: Identity,
    pub(crate) disk_config: DiskConfig,
    /// The open disks. Those that are no witnesses stay closed until the roster shows that they are wanted.
    pub(crate) open: OpenDisks,
    pub(crate) opened: Opened,
    pub(crate) witnesses: Witnesses,
}

/// The action of a start for the disks that it has found.
enum Plan {
    /// Creates the metadata.
    Create,
    /// Makes an epoch, and opens its mirrors.
    Write(Box<Takeover>),
    /// Opens these mirrors in memory.
    Read(Vec<std::path::PathBuf>),
    /// Writes nothing, and looks again later.
    Wait,
}

/// The progress of one start.
struct Startup<'a> {
    config: &'a ClusterConfig,
    links: &'a Links,
    context: Context,
    identity: Identity,
    began: Duration,
    /// The last survey that allowed no start, with its count and this node's Raft state.
    refused: Option<(Assessment, Position)>,
    /// The time of the next log message.
    remind_at: Duration,
    /// The voters that were last logged as silent.
    silent: Option<Vec<u64>>,
    /// Whether a disk has failed in the current attempt.
    has_failures: bool,
}

impl Local {
    /// Determines this node's identity, creating or joining a cluster as `config` specifies, and opens its disks and
    /// its metadata.
    pub(crate) async fn open(env: &Env, config: &mut ClusterConfig, links: &Links) -> Result<Self> {
        let entered = enter(env, config, links).await?;
        Self::open_as(env, config, links, entered).await
    }

    /// Opens the disks and the metadata of the node that [`enter`] has found.
    pub(crate) async fn open_as(
        env: &Env,
        config: &mut ClusterConfig,
        links: &Links,
        (mut sites, identity): (Vec<Site>, Identity),
    ) -> Result<Self> {
        config.meta.lineage_id = Some(identity.file.as_ref().map_or(identity.cluster_id, |file| file.lineage_id));
        let meta = MetaConfig {
            is_proven_current: true,
            // The target number of mirrors depends on the metadata, so the monitor releases surplus mirrors later.
            mirrors_kept: usize::MAX,
            may_restore_from_peer: identity.file.is_some() && config.node.is_some() && config.purpose == Purpose::Serve,
            ..config.meta
        };
        let context = Context { env: env.clone(), cluster_id: identity.cluster_id, node: identity.node, meta };
        let began = env.clock.monotonic();
        let mut startup = Startup {
            config,
            links,
            context,
            identity,
            began,
            refused: None,
            remind_at: began,
            silent: None,
            has_failures: false,
        };
        loop {
            if let Some(local) = Box::pin(startup.attempt(sites)).await? {
                startup.config.is_waiting.store(false, Ordering::Relaxed);
                return Ok(local);
            }
            env.clock.sleep(if startup.has_failures { FAILURE_INTERVAL } else { LOOK_INTERVAL }).await;
            sites = survey_all(env, startup.config).await?;
        }
    }
}

impl Startup<'_> {
    /// Starts on the directories `named`, or returns `None` if the node must wait.
    async fn attempt(&mut self, named: Vec<Site>) -> Result<Option<Local>> {
        let mut open = OpenDisks::new();
        let outcome = self.open_all(named, &mut open).await;
        close_disks(open.into_values()).await;
        outcome
    }

    /// As [`Startup::attempt`]. The disks that remain in `open` are not needed.
    async fn open_all(&mut self, named: Vec<Site>, open: &mut OpenDisks) -> Result<Option<Local>> {
        let env = self.context.env.clone();
        let passes = Passes::new(&env, self.context.cluster_id);
        let mut survey = self.context.survey(named).await?;
        let (look_env, found, named) = (env.clone(), survey.clone(), self.config.disks.clone());
        env.blocking(move || found.refuse_link_to_original(&look_env, &named)).await?;
        self.identity.refresh(&env, self.links, &survey.sites).await?;
        self.has_failures = false;
        loop {
            let (mut assessment, own) = match self.refused.take_if(|(refused, _)| refused.survey.is_like(&survey)) {
                Some((assessment, own)) => (assessment, Some(own)),
                None => (self.context.assess(survey).await?, None),
            };
            let is_repeated = own.is_some();
            let own = match own {
                Some(own) => own,
                None => self.position(&mut assessment).await?,
            };
            let takeover = match self.plan(&assessment, &own).await? {
                Plan::Wait => return self.wait(assessment, own, is_repeated).await.map(|()| None),
                Plan::Read(mirrors) => {
                    close_disks(std::mem::take(open).into_values()).await;
                    return self.open_transient(assessment, &mirrors).await.map(Some);
                }
                Plan::Create => None,
                Plan::Write(takeover) => Some(*takeover),
            };
            // The disks are read again under their locks, because another process may have used them meanwhile.
            survey = assessment.survey.clone();
            let is_needed = |disk: DiskId| takeover.as_ref().is_none_or(|it| it.epoch.places.contains_key(&disk));
            open_disks(&env, &mut survey.sites, &self.disk_config(), open, is_needed).await?;
            let has_changed;
            (survey, has_changed) = self.refresh(survey).await?;
            if !has_changed {
                match self.write(&assessment, takeover, &passes).await? {
                    Ok((epoch, opened)) => return self.keep(assessment, epoch, opened, passes, open).await.map(Some),
                    Err(failures) => failures.iter().for_each(|(disk, reason)| survey.exclude(*disk, reason)),
                }
                survey = self.refresh(survey).await?.0;
            }
            self.has_failures |= survey.disks.len() < assessment.survey.disks.len();
            let failed: Vec<DiskId> = open.keys().copied().filter(|disk| !survey.disks.contains_key(disk)).collect();
            close_disks(failed.iter().filter_map(|disk| open.remove(disk)).collect::<Vec<_>>()).await;
        }
    }

    async fn refresh(&self, mut survey: Survey) -> Result<(Survey, bool)> {
        let env = self.context.env.clone();
        self.context.env.blocking(move || survey.refresh(&env).map(|has_changed| (survey, has_changed))).await
    }

    /// Returns the Raft state of a cluster's node whose log may be outdated, and the empty state for any other node.
    async fn position(&self, assessment: &mut Assessment) -> Result<Position> {
        let (count, is_complete) = (&assessment.count, assessment.count.is_complete());
        if self.identity.file.is_none() {
            return Ok(Position::default());
        }
        let preview = match count.verdict.has_sources() {
            true => Some(self.context.preview(&assessment.sources()).await?),
            false => assessment.newest(&self.context).await.map(|(_, preview)| preview),
        };
        let (own, roster) = preview.map(|preview| (preview.position, preview.roster)).unwrap_or_default();
        if own.has_other_voters(self.identity.node) {
            let present = assessment.survey.disks.iter().map(|(disk, seen)| (*disk, seen.testimony.clone())).collect();
            assessment.gaps = Gaps::of(&count.base, &present, roster.as_ref(), own.floor);
        }
        Ok(if is_complete && assessment.gaps.is_empty() { Position::default() } else { own.above(assessment.floor()) })
    }

    /// Decides what to do with the disks of `assessment`, on which this node has the Raft state `own`.
    async fn plan(&mut self, assessment: &Assessment, own: &Position) -> Result<Plan> {
        let (Context { env, node, .. }, verdict) = (&self.context.clone(), assessment.count.verdict);
        if self.config.purpose == Purpose::Inspect && !(Bug::InspectionWrites.is_injected() && verdict.has_sources()) {
            return Ok(match verdict.has_sources() {
                true => Plan::Read(assessment.sources()),
                false => {
                    assessment.newest(&self.context).await.map_or(Plan::Wait, |(it, _)| Plan::Read(vec![it.directory]))
                }
            });
        }
        if assessment.is_new() && self.config.purpose == Purpose::Serve {
            return Ok(Plan::Create);
        }
        let takeover = if let Some(takeover) = self.accepted(assessment, own).await? {
            takeover
        } else if own.has_other_voters(*node) && self.config.purpose == Purpose::Serve {
            let Some(takeover) = self.ask_voters(assessment, own).await? else { return Ok(Plan::Wait) };
            takeover
        } else if own.has_other_voters(*node) && self.config.purpose == Purpose::TakeOver {
            return Ok(Plan::Wait);
        } else if verdict.may_write() || self.config.purpose == Purpose::Inspect {
            Takeover { epoch: assessment.successor(env), chosen: None }
        } else {
            // Other members would keep the entries that a read-only leader has only in memory.
            let is_alone = self.identity.file.is_none() || own.members.keys().eq([&node.0]);
            let may_read = verdict == Verdict::Half && is_alone && self.config.purpose == Purpose::Serve;
            return Ok(if may_read { Plan::Read(assessment.sources()) } else { Plan::Wait });
        };
        // The epoch gives up the missing mirrors, so the remaining ones must work.
        if takeover.chosen.is_none() && !assessment.count.base.mirrors.is_subset(&takeover.epoch.mirrors) {
            self.context.preview(&assessment.sources()).await?;
        }
        Ok(Plan::Write(Box::new(takeover)))
    }

    /// Returns the takeover of the copy that `--accept-metadata` names, unless the flag has no effect.
    async fn accepted(&self, assessment: &Assessment, own: &Position) -> Result<Option<Takeover>> {
        let (Context { env, node, .. }, Some(id)) = (&self.context, &self.config.accept_metadata) else {
            return Ok(None);
        };
        let is_unproven = assessment.count.verdict != Verdict::Majority || own.has_other_voters(*node);
        let is_needed = |choice: &Choice| choice.is_aside || is_unproven;
        let Some(choice) = assessment.choices().into_iter().find(|choice| choice.id == *id).filter(is_needed) else {
            if self.remind_at == self.began {
                tracing::warn!(id, "--accept-metadata has no effect: the ID is outdated, or the disks need no consent");
            }
            return Ok(None);
        };
        let preview = self.context.preview(std::slice::from_ref(&choice.directory)).await?;
        let own = preview.position.clone().above(assessment.floor());
        if choice.is_aside && own.has_other_voters(*node) {
            return Err(Error::AsideOfVoter { path: choice.directory });
        }
        let mut takeover = assessment.accept(env, choice, &preview);
        if takeover.chosen.is_some() || !assessment.proof().is_current() || own.has_other_voters(*node) {
            takeover.doubt(env);
        }
        if 1 < own.members.len() {
            // A leader would resume its term, and give the IDs of forgotten entries to others.
            let mut floor = Floor { vote: (own.floor.vote.0 + 1, 0), last: None };
            if own.has_other_voters(*node) && self.config.purpose == Purpose::Serve {
                // The operator's consent replaces only the responses of the silent voters.
                self.listen(&own, assessment.count.verdict).await?;
                floor = floor.and(voters::ask(self.links, *node, &own).await.floor);
            }
            takeover.epoch.floor = Some(floor);
        }
        Ok(Some(takeover))
    }

    /// Returns the takeover of the newest mirror, once the other voters have reported their positions.
    ///
    /// Even a majority of the witnesses asks, because a node with other voters may have continued without them. Any
    /// silent voter may be the only other one with an acknowledged entry, so no timer ends the wait.
    async fn ask_voters(&mut self, assessment: &Assessment, own: &Position) -> Result<Option<Takeover>> {
        let (Context { env, node, .. }, verdict) = (&self.context, assessment.count.verdict);
        self.listen(own, verdict).await?;
        if !self.has_waited(verdict) {
            return Ok(None);
        }
        let Poll { floor, silent } = voters::ask(self.links, *node, own).await;
        if !silent.is_empty() && !Bug::VoterGivesUp.is_injected() {
            if self.silent.replace(silent.clone()).as_ref() != Some(&silent) {
                match silent == [node.0] {
                    true => tracing::warn!("this node may have become the only voter, so only its disks end the wait"),
                    false => tracing::warn!(?silent, "waiting for the other voters"),
                }
            }
            return if self.links.peers.report_removal().await {
                Err(Error::Removed { node: *node })
            } else {
                Ok(None)
            };
        }
        let mut takeover = match verdict.has_sources() {
            true => Takeover { epoch: assessment.successor(env), chosen: None },
            false => match assessment.newest(&self.context).await {
                Some((choice, preview)) => assessment.accept(env, choice, &preview),
                None => return Ok(None),
            },
        };
        tracing::warn!("the other voters let this node start, although {}", assessment.proof());
        takeover.epoch.floor = Some(floor);
        Ok(Some(takeover))
    }

    /// Returns whether the time for late disks has passed.
    fn has_waited(&self, verdict: Verdict) -> bool {
        let wait = match verdict {
            Verdict::Majority | Verdict::Replaced => Duration::ZERO,
            Verdict::Half => HALF_WAIT,
            _ => MINORITY_WAIT,
        };
        self.began + wait <= self.context.env.clock.monotonic()
    }

    /// Connects to the other nodes. They can ask for the position `own` once no late disk is expected to improve it.
    /// A node without a log has no position, because its missing disks may have any entry.
    async fn listen(&self, own: &Position, verdict: Verdict) -> Result<()> {
        let Some(file) = &self.identity.file else { return Ok(()) };
        let node = self.config.node.as_ref().ok_or(Error::NeedsAddress { node: self.identity.node })?;
        let server = match self.links.server() {
            Some(server) => server,
            None => {
                self.links.refuse_twin(&file.credentials, &node.address, &own.members).await?;
                let server = self.links.open(&file.credentials, &node.address).await?;
                let members = own.members.iter().map(|(id, address)| (NodeId(*id), address.clone()));
                self.links
                    .expect(file.peers.iter().cloned().chain(members).filter(|(id, _)| *id != self.identity.node));
                server
            }
        };
        if self.has_waited(verdict) && !own.members.is_empty() {
            server.register(&[Method::Position], Arc::new(own.clone()));
        }
        Ok(())
    }

    /// Reports why the node cannot start yet. Fails unless the node waits for its disks.
    async fn wait(&mut self, assessment: Assessment, own: Position, is_repeated: bool) -> Result<()> {
        let (now, asks) = (self.context.env.clock.monotonic(), own.has_other_voters(self.identity.node));
        if self.config.purpose != Purpose::Serve || !(self.config.waits_for_disks || asks) {
            return Err(assessment.refusal(&self.context, self.config).await);
        }
        self.listen(&own, assessment.count.verdict).await?;
        self.config.is_waiting.store(true, Ordering::Relaxed);
        if !is_repeated || self.remind_at <= now {
            let refusal = assessment.refusal(&self.context, self.config).await;
            match asks {
                true => tracing::warn!("waiting for the missing disks, or until all other voters respond: {refusal}"),
                false => tracing::error!("waiting for disks: {refusal}"),
            }
            self.remind_at = now + REMINDER_INTERVAL;
        }
        self.refused = Some((assessment, own));
        Ok(())
    }

    /// Performs `takeover` and opens its mirrors, or creates the metadata. The inner error names disks that failed.
    async fn write(
        &self,
        assessment: &Assessment,
        takeover: Option<Takeover>,
        passes: &Passes,
    ) -> Result<std::result::Result<(Epoch, Opened), Failures>> {
        let (Context { env, meta, .. }, sites) = (&self.context, &assessment.survey.sites);
        let paths = sites.iter().filter(|site| site.disk().is_some()).map(|site| site.path.clone());
        let (mut epoch, candidates) = match takeover {
            Some(takeover) if takeover.chosen.is_some() || 0 < assessment.count.base.number => {
                let epoch = match takeover.perform(env, passes).await {
                    Ok(epoch) => epoch,
                    Err(failures) => return Ok(Err(failures)),
                };
                let is_listed = |site: &&Site| site.disk().is_some_and(|disk| epoch.mirrors.contains(&disk));
                let mirrors: Vec<_> = sites.iter().filter(is_listed).map(|site| meta_directory(&site.path)).collect();
                return Ok(Ok((epoch, MetaEngine::open(env, &mirrors, *meta).await?)));
            }
            Some(takeover) => (takeover.epoch, assessment.sources()),
            None => {
                let (look_env, paths): (_, Vec<_>) = (env.clone(), paths.collect());
                let paths = env.blocking(move || by_free_space(&look_env, &paths)).await;
                let change = assessment.change(env, assessment.survey.disks.keys().copied().collect(), [].into());
                (Epoch::first(change), paths.iter().map(|path| meta_directory(path)).collect())
            }
        };
        // Before the first epoch, only the opening creates the mirrors or makes them equal.
        let opened = MetaEngine::open(env, &candidates, *meta).await?;
        let copies: Vec<_> = opened.log.copies().into_iter().flatten().map(|copy| copy.directory).collect();
        epoch.mirrors = disks_of(&epoch.places, &copies);
        let written = passes.run_both(&epoch).await;
        if written.is_err() {
            opened.engine.close().await;
        }
        Ok(written.map(|()| (epoch, opened)))
    }

    /// Starts the keeper, which first unlists any mirror that has failed while it was opened.
    async fn keep(
        &self,
        assessment: Assessment,
        epoch: Epoch,
        opened: Opened,
        passes: Passes,
        open: &mut OpenDisks,
    ) -> Result<Local> {
        let mut witnesses = Witnesses::new(&self.context, self.config, assessment.proof(), epoch);
        witnesses.start_keeper(&self.links.jobs, opened.clone(), passes).await;
        Ok(Local {
            env: self.context.env.clone(),
            sites: assessment.survey.sites,
            identity: self.identity.clone(),
            disk_config: self.disk_config(),
            open: std::mem::take(open),
            opened,
            witnesses,
        })
    }

    /// Opens all disks and `mirrors` so that every change stays in memory.
    async fn open_transient(&self, assessment: Assessment, mirrors: &[std::path::PathBuf]) -> Result<Local> {
        let env = transient(&self.context.env);
        // Direct I/O cannot be tested without a write.
        let disk_config =
            DiskConfig { maintenance: Maintenance::OnDemand, allows_direct_io: false, ..self.disk_config() };
        let witnesses = Witnesses::transient(&self.context, self.config, &assessment, self.has_failures);
        let (mut sites, mut open) = (assessment.survey.sites, OpenDisks::new());
        let opened = async {
            open_disks(&env, &mut sites, &disk_config, &mut open, |_| true).await?;
            Ok(MetaEngine::open(&env, mirrors, MetaConfig { is_transient: true, ..self.context.meta }).await?)
        };
        match opened.await {
            Ok(opened) => {
                Ok(Local { env, sites, identity: self.identity.clone(), disk_config, open, opened, witnesses })
            }
            Err(error) => {
                close_disks(open.into_values()).await;
                Err(error)
            }
        }
    }

    fn disk_config(&self) -> DiskConfig {
        self.config.disk_config(self.context.cluster_id)
    }
}
