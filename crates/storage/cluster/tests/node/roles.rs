//! Tests the role `metadata` (decision 0121).

use cluster::{Cluster, Entry, Error, Role};
use meta::level::{HIGHEST, ROLES};

use crate::machines::{MEMBER, Machines, wait_for_voters, wait_until};
use crate::world::{create_bucket, has_bucket};

fn machines(roles: &[Role]) -> Machines {
    let mut machines = Machines::new(roles.len());
    machines.roles = roles.to_vec();
    machines
}

fn has_slots(node: &Cluster, owner: &Cluster) -> bool {
    let topology = node.topology();
    let mut targets = topology.slots().filter_map(|slot| slot.write_target());
    targets.any(|disk| topology.disks()[&disk].node == owner.node())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_metadata_node_votes_and_gets_no_slots() {
    let machines = machines(&[Role::All, Role::Metadata, Role::All]);
    let first = machines.found(HIGHEST).await;
    let witness = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_for_voters(&first).await;
    wait_until("the second data node has slots", async || has_slots(&first, &third)).await;
    assert!(!has_slots(&first, &witness));
    first.close().await.unwrap();
    wait_until("the others commit", async || create_bucket(&third, "later").await.is_ok()).await;
    assert!(has_bucket(&witness, "later").await);
    witness.close().await.unwrap();
    third.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_start_with_another_role_is_refused() {
    let mut machines = machines(&[Role::All, Role::Metadata]);
    let first = machines.found(HIGHEST).await;
    let witness = machines.join(&first, 1, HIGHEST).await.unwrap();
    witness.close().await.unwrap();
    machines.roles[1] = Role::All;
    let refused = machines.start(1, HIGHEST, MEMBER).await.err().unwrap();
    assert!(matches!(refused, Error::RoleChanged { existing: Role::Metadata, wanted: Role::All, .. }), "{refused}");
    machines.roles[1] = Role::Metadata;
    machines.start(1, HIGHEST, MEMBER).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_role_needs_its_feature_level() {
    let machines = machines(&[Role::All, Role::Metadata]);
    let first = machines.found(ROLES - 1).await;
    let first = machines.restart(first, 0, HIGHEST).await;
    let refused = machines.join(&first, 1, HIGHEST).await.err().unwrap();
    assert!(refused.to_string().contains("upgrade finish"), "{refused}");
    assert_eq!(first.overview().await.unwrap().nodes.len(), 1);
    first.finish_upgrade().await.unwrap();
    machines.join(&first, 1, HIGHEST).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_metadata_node_creates_a_cluster_for_later_data_nodes() {
    let machines = machines(&[Role::Metadata, Role::All, Role::All]);
    let first = machines.start(0, HIGHEST, Entry::Init).await.unwrap();
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_until("the data nodes have slots", async || has_slots(&first, &second) && has_slots(&first, &third)).await;
    assert!(!has_slots(&first, &first));
    for node in [third, second, first] {
        node.close().await.unwrap();
    }
}
