//! The simulated operator of storage classes, and the faults of the tier.

use std::convert::Infallible;

use cluster::{HDD, SSD};
use placement::{DiskId, Profile};
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass, TierRequest};
use store::tier::{SweepMode, TierFault};

use super::ClassWorkload;
use crate::rng::Rng;
use crate::simulation::client::sleep;

/// The class that the operator defines on disks, besides `STANDARD`.
pub(super) const WARM: StorageClass = StorageClass::StandardIa;
/// The class that the operator defines as a tier.
pub(in crate::simulation) const COLD: StorageClass = StorageClass::GlacierIr;

/// The kinds with which the operator labels disks. Most disks get the first one.
const KINDS: [&str; 3] = [SSD, SSD, HDD];

/// Returns a random value of `x-amz-storage-class`.
pub(in crate::simulation) fn any_class(rng: &Rng) -> Option<String> {
    rng.pick(&[None, Some(WARM), Some(COLD)]).map(|class| class.name().to_owned())
}

pub(in crate::simulation) fn tier_request() -> TierRequest {
    let [url, access_key, secret_key] = ["https://tier.example.com/cold", "access", "secret"].map(str::to_owned);
    TierRequest { url, region: None, access_key, secret_key }
}

impl ClassWorkload {
    /// Labels disks, and defines, changes and removes classes at random, also while an earlier change is being
    /// rewritten.
    pub(super) async fn change_classes(&self) -> Infallible {
        loop {
            self.change_class().await;
            sleep(self.rng.millis(50, 1500)).await;
        }
    }

    /// Makes one change of [`ClassWorkload::change_classes`].
    pub(super) async fn change_class(&self) {
        if self.rng.below(2) == 0 {
            self.label_disks().await;
        }
        let (class, request) = match self.rng.below(10) {
            0..4 => (StorageClass::Standard, self.disk_request()),
            4 | 5 => (WARM, self.disk_request()),
            6..9 => (COLD, ClassRequest::Tier(tier_request())),
            _ => (self.rng.pick(&[WARM, COLD]), ClassRequest::Remove),
        };
        let what = format!("class {class} {request:?}");
        let set = self.visit(move |node| async move {
            node.store.classes().set(class, &request, Consent::LowerTolerance).await.map(drop)
        });
        let outcome = set.await;
        self.note(&format!("{what}: {outcome:?}"));
    }

    /// Labels the disks that have no kind, and a few of the others. A label is refused if a class needs the disk.
    async fn label_disks(&self) {
        let rng = Rng::new(self.rng.below(u64::MAX));
        let labelled = self.visit(move |node| async move {
            let (topology, mut outcomes) = (node.cluster.topology(), Vec::new());
            let is_chosen = |disk: &&DiskId| topology.disk_kind(**disk).is_none() || rng.below(6) == 0;
            for disk in topology.disks().keys().filter(is_chosen) {
                let kind = rng.pick(&KINDS);
                outcomes.push((kind, node.cluster.label_disk(&disk.to_string(), kind).await.is_ok()));
            }
            Ok(outcomes)
        });
        let outcomes = labelled.await;
        self.note(&format!("disk labels: {outcomes:?}"));
    }

    fn disk_request(&self) -> ClassRequest {
        let disk_kind = (self.rng.below(3) == 0).then(|| self.rng.pick(&KINDS).to_owned());
        let survives_rack = self.machines[0].rack.get().is_some() && self.rng.below(2) == 0;
        ClassRequest::Disks(DiskRequest {
            unpins: false,
            profile: Some(self.any_profile()),
            disk_kind: Some(disk_kind),
            is_compressed: Some(self.rng.below(2) == 0),
            survives_rack: Some(survives_rack),
        })
    }

    /// Returns a random profile that fits the disks. It has at least the initial parity, on which the nemesis relies.
    pub(super) fn any_profile(&self) -> Profile {
        let (initial, disks) = (self.machines[0].profile, self.disk_count());
        let parities = [initial.parity(), initial.parity() + 1].into_iter();
        let profiles = parities.flat_map(|parity| (1..=4).filter_map(move |data| Profile::new(data, parity)));
        let fitting: Vec<Profile> = profiles.filter(|profile| profile.shards() <= disks).collect();
        self.rng.pick(&fitting)
    }

    /// Makes the tier fail from time to time, and sweeps it often, so that sweeps overlap uploads.
    pub(super) async fn disturb_tier(&self) -> Infallible {
        use TierFault::{Down, Hanging, ReadOnly, ResponsesLost};
        loop {
            let fault = (self.rng.below(3) == 0).then(|| self.rng.pick(&[Down, Hanging, ReadOnly, ResponsesLost]));
            self.tier.set_fault(fault);
            self.note(&format!("tier fault {fault:?}"));
            let sweeps = async {
                loop {
                    sleep(self.rng.millis(1, 60)).await;
                    self.visit(
                        |node| async move { node.store.tiers().sweep(&tier_request(), SweepMode::Delete).await },
                    )
                    .await;
                }
            };
            let _ = tokio::time::timeout(self.rng.millis(200, 1200), sweeps).await;
        }
    }
}
