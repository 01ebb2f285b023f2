//! Adds, retires and releases mirrors while the engine runs.

use std::path::Path;
use std::sync::Arc;

use env::CoveragePoint;
use tokio::sync::oneshot;

use super::worker::Job;
use super::{MetaEngine, MirrorHealth};
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// The number of complete mirrors that must remain after one is released. It keeps every entry on two disks.
const REMAINING_MIN: usize = 2;

/// The free space that one complete mirror needs for the log segment with which a new mirror joins, in bytes.
const JOINING_SPACE_MIN: u64 = 32 << 10;

impl MetaEngine {
    /// Returns the health of each mirror. A node with several disks is degraded if fewer than two mirrors are in
    /// service and complete.
    pub fn mirrors(&self) -> Vec<MirrorHealth> {
        let health = |mirror: &Arc<Mirror>| MirrorHealth {
            directory: mirror.directory().to_path_buf(),
            in_service: mirror.in_service(),
            complete: mirror.has_packs(),
            is_idle: mirror.is_idle(),
        };
        self.core.mirrors.all().iter().map(health).collect()
    }

    /// Returns whether a mirror is in service and still receives the log. Once false, it stays false until a restart.
    pub fn is_writable(&self) -> bool {
        self.core.mirrors.any_in_service() && self.core.log.is_alive()
    }

    /// Returns whether any mirror, even a retired one, is writable now, so that a restart would find a working mirror.
    /// Blocks.
    pub fn could_start(&self) -> bool {
        self.core.mirrors.all().iter().any(|mirror| mirror.takes_files())
    }

    /// Takes the mirror in `directory`, if any, out of service because its disk has failed or was removed. Writes to
    /// open files do not always detect this.
    pub fn retire_mirror(&self, directory: &Path) {
        self.core.mirrors.retire_at(directory);
    }

    /// Forgets the retired mirror in `directory` and closes its files, so that its file system can be unmounted.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if no other mirror is in service and complete.
    pub async fn close_mirror(&self, directory: &Path) -> Result<()> {
        if !self.core.mirrors.in_service().iter().any(|mirror| mirror.has_packs()) {
            return Err(Error::Unavailable);
        }
        self.core.log.stop_retired(directory).await?;
        for mirror in self.core.mirrors.all() {
            if mirror.directory() == directory && !mirror.in_service() {
                self.core.mirrors.remove(&mirror);
            }
        }
        self.core.storage.close_files();
        Ok(())
    }

    /// Empties `directory`, makes it a mirror, and waits until it is complete. It replaces the previous mirror in that
    /// directory, or otherwise one that has failed.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if no other mirror is in service and complete. Nothing is emptied in that case, because a
    /// retired mirror may be the last copy. [`Error::Io`] if the directory cannot be written, or if the disks of all
    /// complete mirrors are full.
    pub async fn replace_mirror(&self, directory: &Path) -> Result<()> {
        let roomiest = self.roomiest_source(directory)?;
        // The log would wait for the new segment, although deletions still fit into the present one.
        if roomiest.available() < JOINING_SPACE_MIN {
            let source = std::io::ErrorKind::StorageFull.into();
            return Err(Error::Io { operation: "write", path: roomiest.log_directory(), source });
        }
        self.rescue_mirror(directory).await
    }

    /// Works like [`MetaEngine::replace_mirror`], even if the disks of all complete mirrors are full. The log may then
    /// accept nothing until the new mirror is complete.
    ///
    /// # Errors
    ///
    /// As [`MetaEngine::replace_mirror`].
    pub async fn rescue_mirror(&self, directory: &Path) -> Result<()> {
        self.roomiest_source(directory)?;
        self.core.mirrors.retire_at(directory);
        // A start trusts a listed mirror, so it must not find one that is empty.
        if self.core.log.is_listed(directory) {
            self.core.log.leave_retired().await?;
        }
        let (env, directory) = (self.env.clone(), directory.to_path_buf());
        let mirror = self.env.blocking(move || Mirror::vacant(&env, directory)).await?;
        self.core.log.join(&mirror).await?;
        CoveragePoint::MirrorReplaced.note();
        self.core.mirrors.replace(mirror.clone());
        let (sender, receiver) = oneshot::channel();
        self.jobs.send(Job::Fill(mirror, sender)).await.map_err(|_| Error::Unavailable)?;
        receiver.await.unwrap_or(Err(Error::Unavailable))
    }

    /// Returns the complete mirror outside `directory` that has the most free space.
    fn roomiest_source(&self, directory: &Path) -> Result<Arc<Mirror>> {
        let mut sources = self.core.mirrors.in_service();
        sources.retain(|other| other.directory() != directory && other.has_packs() && self.core.log.is_alive());
        sources.into_iter().max_by_key(|source| source.available()).ok_or(Error::Unavailable)
    }

    /// Stops using the mirror in `directory`, if any, and empties the directory. A mirror that was retired on a full
    /// disk, or that the engine does not know, is emptied too. One that has failed otherwise is left alone.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if the mirror is being filled, or unless two other mirrors are in service and complete.
    /// Nothing is emptied in that case. [`Error::Io`] if the directory cannot be emptied; the mirror is out of service
    /// then.
    pub async fn release_mirror(&self, directory: &Path) -> Result<()> {
        let mirrors = &self.core.mirrors;
        let found = mirrors.all().into_iter().find(|mirror| mirror.directory() == directory);
        let mirror = found.unwrap_or_else(|| Mirror::unused(&self.env, directory.to_path_buf()));
        if !mirror.in_service() && !mirror.is_idle() {
            return Ok(());
        }
        let has_enough_others = || {
            let others = mirrors.in_service().into_iter().filter(|other| other.directory() != directory);
            REMAINING_MIN <= others.filter(|other| other.has_packs()).count()
        };
        if (mirror.in_service() && !mirror.has_packs()) || !has_enough_others() {
            return Err(Error::Unavailable);
        }
        mirror.withdraw();
        self.core.log.leave_retired().await?;
        // Another mirror may have failed meanwhile. The withdrawn one then remains as a retired copy.
        if !has_enough_others() {
            return Err(Error::Unavailable);
        }
        mirrors.remove(&mirror);
        self.core.storage.close_files();
        self.env.blocking(move || mirror.release()).await
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use env::{Failure, SimFiles};

    use super::*;
    use crate::engine::tests::{check_recovered, config, replay, run};
    use crate::engine::{MetaConfig, Opened};
    use crate::may_be_mirror;
    use crate::sim::{block_on, directories, env_of, new_files};

    fn open(files: &SimFiles, directories: &[PathBuf], config: MetaConfig) -> Opened {
        block_on(MetaEngine::open(&env_of(files, 1), directories, config)).unwrap()
    }

    #[test]
    fn a_mirror_is_released_only_while_two_others_remain() {
        let (files, all) = (new_files(3, 1), directories(3));
        let opened = open(&files, &all, config());
        run(&opened, 1..31);
        block_on(opened.engine.release_mirror(&all[0])).unwrap();
        assert!(matches!(block_on(opened.engine.release_mirror(&all[1])), Err(Error::Unavailable)));
        let mirrors: Vec<_> = opened.engine.mirrors().into_iter().map(|it| (it.directory, it.in_service)).collect();
        assert_eq!(mirrors, [(all[1].clone(), true), (all[2].clone(), true)]);
        assert!(!may_be_mirror(&env_of(&files, 1), &all[0]));
        assert_eq!(run(&opened, 31..61), (60, 60));
        block_on(opened.engine.replace_mirror(&all[0])).unwrap();
        assert_eq!(run(&opened, 61..70), (69, 69));
        block_on(opened.engine.close());
        let opened = open(&files, &all[..1], config());
        check_recovered(&opened, replay(&opened).unwrap(), (69, 69), "from the directory that was used again");
        block_on(opened.engine.close());
    }

    #[test]
    fn a_closed_mirror_is_marked_and_forgotten_unless_it_is_the_last() {
        let (files, all) = (new_files(2, 1), directories(2));
        let is_marked = |directory: &Path| env::Files::exists(&files, &directory.join("retired")).unwrap();
        let opened = open(&files, &all, config());
        run(&opened, 1..31);
        opened.engine.retire_mirror(&all[0]);
        block_on(opened.engine.close_mirror(&all[0])).unwrap();
        assert!(is_marked(&all[0]));
        assert_eq!(opened.engine.mirrors().into_iter().map(|it| it.directory).collect::<Vec<_>>(), all[1..]);
        assert_eq!(run(&opened, 31..61), (60, 60));
        opened.engine.retire_mirror(&all[1]);
        assert!(matches!(block_on(opened.engine.close_mirror(&all[1])), Err(Error::Unavailable)));
        block_on(opened.engine.close());
        assert!(!is_marked(&all[1]));
        let opened = open(&files, &all[1..], config());
        check_recovered(&opened, replay(&opened).unwrap(), (60, 60), "from the last mirror");
        block_on(opened.engine.close());
    }

    #[test]
    fn a_power_cut_during_a_release_and_the_loss_of_another_mirror_lose_nothing() {
        for crash_at in 0.. {
            let (files, all) = (new_files(3, crash_at), directories(3));
            let opened = open(&files, &all, config());
            assert_eq!(run(&opened, 1..16), (15, 15));
            files.fail_call(files.calls() + crash_at, Failure::Crash);
            let released = block_on(opened.engine.release_mirror(&all[0]));
            let is_finished = released.is_ok() && !files.has_crashed();
            let files = files.power_cut(crash_at);
            block_on(opened.engine.close());
            let opened = open(&files, &all[..2], config());
            check_recovered(&opened, replay(&opened).unwrap(), (15, 15), &format!("crash at call {crash_at}"));
            block_on(opened.engine.close());
            if is_finished {
                assert!(10 < crash_at, "a release makes more calls than {crash_at}");
                return;
            }
        }
    }

    #[test]
    fn a_start_keeps_surplus_mirrors_up_to_the_limit() {
        let (files, all) = (new_files(5, 1), directories(5));
        for (mirror_count, mirrors_kept, expected) in [(5, 0, 5), (3, 5, 5), (3, 4, 4), (3, 0, 3), (3, 5, 3)] {
            let opened = open(&files, &all, MetaConfig { mirror_count, mirrors_kept, ..config() });
            assert_eq!(opened.engine.mirrors().len(), expected, "{mirror_count} wanted, {mirrors_kept} kept");
            block_on(opened.engine.close());
        }
    }
}
