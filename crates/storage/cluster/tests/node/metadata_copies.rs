//! Tests the copies of the metadata on storage nodes, and the recovery from one (I37).

use std::fs;
use std::path::{Path, PathBuf};

use cluster::{Cluster, Doubts, Error, MetadataCopy, Permit, Role};
use env::Env;
use meta::level::{FeatureLevel, HIGHEST, METADATA_COPIES};

use crate::machines::{MEMBER, Machines, wait_until};
use crate::world::{create_bucket, has_bucket};

/// Starts a metadata node and a storage node. The third machine is a spare one.
async fn start(level: FeatureLevel) -> (Machines, Cluster, Cluster) {
    let mut machines = Machines::new(3);
    machines.roles = vec![Role::Metadata, Role::Storage, Role::Metadata];
    let first = machines.found(level).await;
    let storage = machines.join(&first, 1, level).await.unwrap();
    (machines, first, storage)
}

async fn wait_for_copy(node: &Cluster) {
    wait_until("a copy", async || node.overview().await.is_ok_and(|it| it.nodes.iter().any(|node| node.has_copy)))
        .await;
    node.await_copies().await.unwrap();
}

#[expect(clippy::disallowed_methods, reason = "the operator handles real directories")]
fn entries(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path()).collect()
}

async fn restore(copy: PathBuf, target: PathBuf) -> cluster::Result<()> {
    let env = Env::real();
    let copy = MetadataCopy::open(&env, copy).await?;
    let restored = copy.restore(&env, vec![target]).await;
    copy.close().await;
    restored
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_machine_continues_from_the_copy_which_then_stays_aside() {
    let (machines, first, storage) = start(HIGHEST).await;
    wait_for_copy(&first).await;
    create_bucket(&first, "copied").await.unwrap().unwrap();
    first.await_copies().await.unwrap();
    let refused = restore(machines.disk(1), machines.disk(2)).await.unwrap_err();
    assert!(matches!(refused, Error::MetadataNodeLeft { .. }) && !machines.disk(2).exists(), "{refused}");
    create_bucket(&first, "lost").await.unwrap().unwrap();
    first.close().await.unwrap();

    let refused = restore(machines.disk(1), machines.disk(0)).await.unwrap_err();
    assert!(matches!(refused, Error::NotEmpty { .. }), "{refused}");
    restore(machines.disk(1), machines.disk(2)).await.unwrap();
    let heir = machines.start(2, HIGHEST, MEMBER).await.unwrap();
    assert!(has_bucket(&heir, "copied").await && !has_bucket(&heir, "lost").await);
    wait_until("the doubt", async || Doubts::current(&heir).await.unwrap().holds_collection()).await;
    // The running storage node learns the new address and the new generation.
    storage.writable_again().await;
    let storage = machines.restart(storage, 1, HIGHEST).await;
    heir.await_copies().await.unwrap();

    let former = entries(&machines.disk(1), "meta-copy.");
    let env = Env::real();
    for (path, generation) in [(former[0].clone(), 0), (machines.disk(1), 1)] {
        let copy = MetadataCopy::open(&env, path).await.unwrap();
        assert_eq!((copy.cluster_id, copy.position.0), (heir.id(), generation));
        copy.close().await;
    }
    storage.delete_former_copies(&Permit::issue(), 0).await.unwrap();
    assert_eq!(entries(&machines.disk(1), "meta-copy").len(), 2);
    storage.delete_former_copies(&Permit::issue(), u64::MAX).await.unwrap();
    assert_eq!(entries(&machines.disk(1), "meta-copy"), [machines.disk(1).join("meta-copy")]);
    storage.close().await.unwrap();
    heir.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[expect(clippy::disallowed_methods, reason = "the test damages real files")]
async fn deletions_wait_for_a_stopped_holder_whose_damaged_copy_is_refused() {
    let (machines, first, storage) = start(HIGHEST).await;
    wait_for_copy(&first).await;
    storage.close().await.unwrap();
    create_bucket(&first, "bucket").await.unwrap().unwrap();
    let index = first.consensus().read().await.unwrap().index;
    assert!(first.copied_up_to(index).await.unwrap() < index);
    first.close().await.unwrap();

    for pack in entries(&machines.disk(1).join("meta-copy/packs"), "") {
        let mut bytes = fs::read(&pack).unwrap();
        bytes.iter_mut().skip(64).step_by(50).for_each(|byte| *byte ^= 1);
        fs::write(pack, bytes).unwrap();
    }
    assert!(restore(machines.disk(1), machines.disk(2)).await.is_err());
    assert!(!machines.disk(2).join("meta").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn copies_begin_with_their_feature_level() {
    let (machines, first, storage) = start(METADATA_COPIES - 1).await;
    assert!(!storage.await_copies().await.unwrap());
    let storage = machines.restart(storage, 1, HIGHEST).await;
    let first = machines.restart(first, 0, HIGHEST).await;
    let refused = MetadataCopy::open(&Env::real(), machines.disk(1)).await.err().unwrap();
    assert!(matches!(refused, Error::NoCopy { .. }), "{refused}");
    wait_until("the upgrade", async || first.finish_upgrade().await.is_ok()).await;
    wait_for_copy(&first).await;
    storage.close().await.unwrap();
    first.close().await.unwrap();
}
