//! The ordeal in which all metadata nodes are lost, and one is recovered from the copy of a storage node (I37).

use std::io;
use std::path::Path;
use std::time::Duration;

use cluster::DiskCommand;
use env::{Files, OpenMode, SimFiles};
use placement::Profile;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};

use super::world::World;
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::machine::{BROUGHT_COPIES, disk_path};

impl World<'_, '_> {
    /// The newest copy must find every object, although one holder keeps its copy to itself.
    pub(super) fn lose_metadata(&mut self, rng: &Rng) -> Result<(), Violation> {
        let (metadata, storage) = (self.metadata.clone(), self.storage());
        self.repeat(0, "the storage nodes make no copies", |node| async move {
            node.cluster.await_copies().await?;
            let holder_count = node.cluster.overview().await?.nodes.iter().filter(|node| node.has_copy).count();
            Ok::<_, cluster::Error>((3 <= holder_count).then_some(Ok(())))
        })?;
        let (work, before) = (rng.below(3), metadata[0].profile);
        let profile = Profile::new(before.data() - 1, before.parity());
        self.repeat(0, "the change is refused", move |node| async move {
            let disk = node.cluster.topology().slots().find_map(|slot| slot.write_target()).expect("slots are stable");
            let request = ClassRequest::Disks(DiskRequest { profile, ..DiskRequest::default() });
            if work != 0 {
                let changed = node.store.classes().set(StorageClass::Standard, &request, Consent::LowerTolerance).await;
                changed.map_err(|error| error.to_string())?;
            }
            if work != 1 {
                node.cluster.command_disk(&disk.to_string(), DiskCommand::Drain).await.map_err(|it| it.to_string())?;
            }
            Ok::<_, String>(Some(Ok(())))
        })?;
        self.write(0, "old")?;
        self.pass(Duration::from_millis(rng.below(4000)))?;
        self.stop(&metadata);

        let files = SimFiles::new(rng.below(u64::MAX));
        (0..metadata[0].disk_count).for_each(|number| files.mount(&disk_path(number)));
        files.mount(Path::new(BROUGHT_COPIES));
        let disks = storage.iter().flat_map(|it| (0..it.disk_count).map(move |number| (it.files(), disk_path(number))));
        let mut copies = Vec::from_iter(disks.map(|(source, disk)| (source, disk.join("meta-copy"))));
        copies.retain(|(source, path)| source.exists(path).unwrap_or(false));
        if copies.len() < 2 {
            return Err(Violation(format!("the storage nodes have {} copies", copies.len())));
        }
        copies.swap_remove(usize::try_from(rng.below(copies.len() as u64)).expect("an index fits"));
        for (number, (source, path)) in copies.iter().enumerate() {
            let target = Path::new(BROUGHT_COPIES).join(number.to_string());
            copy_tree((source, path), (&files, &target)).map_err(|error| Violation(error.to_string()))?;
        }
        metadata[0].replace_disks(files);
        metadata[0].take_over_at_start();
        self.start(&metadata[..1]);
        self.check(0, "old")?;
        self.write(0, "new")?;
        self.repeat(0, "the recovery raises no doubt", |node| async move {
            let doubts = cluster::Doubts::current(&node.cluster).await?;
            let ids = doubts.open.keys().copied().collect();
            cluster::Doubts::confirm(&node.cluster, &ids).await?;
            Ok::<_, cluster::Error>((!doubts.confirmed.is_empty() && doubts.open.is_empty()).then_some(Ok(())))
        })?;
        self.wait_until_whole(&storage)?;
        self.check(0, "new")
    }
}

/// Copies the directory `source` with everything below it. Nothing is synced.
pub(in crate::simulation) fn copy_tree(
    (from, source): (&SimFiles, &Path),
    (to, target): (&SimFiles, &Path),
) -> io::Result<()> {
    to.create_directories(target)?;
    for name in from.list(source)? {
        let (source, target) = (source.join(&name), target.join(&name));
        if from.list(&source).is_ok() {
            copy_tree((from, &source), (to, &target))?;
        } else {
            let file = from.open(&source, OpenMode::Read)?;
            let content = file.read_at(0, usize::try_from(file.size()?).map_err(io::Error::other)?)?;
            to.open(&target, OpenMode::CreateNew)?.write_all_at(&[&content], 0)?;
        }
    }
    Ok(())
}
