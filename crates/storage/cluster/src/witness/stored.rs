//! Reads the metadata in storage directories whose node is not known yet. It writes nothing.

use env::Env;
use meta_engine::{MetaConfig, MetaEngine, Opened};

use super::assessment::Context;
use super::preview::transient;
use crate::disks::Site;
use crate::error::{Error, Result};
use crate::membership::bootstrap::BOOTSTRAP_NODE;
use crate::raft::offline::replay;

/// The metadata in the storage directories, with its whole log applied in memory. The caller closes the engine.
pub(crate) struct Stored {
    pub(crate) opened: Opened,
    /// Whether all witnesses are among the directories, and no mirror was set aside. The metadata is then current, and
    /// the only one.
    pub(crate) is_complete: bool,
}

impl Stored {
    /// Opens the newest metadata of the cluster `cluster_id` on `sites`. Returns `None` if they have never had any.
    ///
    /// # Errors
    ///
    /// [`Error::MetadataMissing`]; the errors of the opening.
    pub(crate) async fn open(env: &Env, meta: MetaConfig, cluster_id: u128, sites: &[Site]) -> Result<Option<Self>> {
        let meta = MetaConfig { is_proven_current: true, mirrors_kept: usize::MAX, ..meta };
        let context = Context { env: env.clone(), cluster_id, node: BOOTSTRAP_NODE, meta };
        let assessment = context.assess(context.survey(sites.to_vec()).await?).await?;
        let survey = &assessment.survey;
        let has_all = survey.disks.len() == sites.iter().filter_map(Site::disk).count();
        if assessment.is_new() && has_all {
            return Ok(None);
        }
        let mirrors = match assessment.count.verdict.has_sources() {
            true => assessment.sources(),
            false => Vec::from_iter(assessment.newest(&context).await.map(|(choice, _)| choice.directory)),
        };
        if mirrors.is_empty() {
            let missing = survey.sites.iter().filter(|site| site.disk().is_none()).map(|site| site.path.clone());
            return Err(Error::MetadataMissing { present: survey.disks.len(), missing: missing.collect() });
        }
        let opened = MetaEngine::open(&transient(env), &mirrors, MetaConfig { is_transient: true, ..meta }).await?;
        let log = opened.clone();
        if let Err(error) = env.blocking(move || replay(&log)).await {
            opened.engine.close().await;
            return Err(error);
        }
        let has_asides = survey.disks.values().any(|seen| !seen.asides.is_empty());
        Ok(Some(Self { opened, is_complete: assessment.count.is_complete() && has_all && !has_asides }))
    }
}
