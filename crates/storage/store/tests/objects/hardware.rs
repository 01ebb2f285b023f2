//! The erasure code follows the hardware (I35), and no rebuild fills the disks (I36).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Drain, HardwareCommand};
use env::{Env, Files, SimFiles};
use store::bucket::NewBucket;
use store::class::{ClassRequest, Consent, DiskRequest, Effect, StorageClass};
use store::{Background, Error, Freshness, StoreConfig};

use crate::members::{get, put};
use crate::node::{Node, bytes, disk_path};

/// An intent epoch. The hardware must be unchanged for a sixtieth of it.
const EPOCH: Duration = Duration::from_secs(30);

pub async fn eventually(what: &str, is_met: impl AsyncFn() -> bool) {
    let waiting = async {
        while !is_met().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(90), waiting).await.expect(what);
}

/// A single node that runs its background work.
struct Running {
    store: store::Store,
    maintenance: store::Maintenance,
    cluster: Arc<Cluster>,
    files: SimFiles,
    background: Background,
}

impl Running {
    /// Starts a new store on the first `count` of eight separate file systems.
    async fn start(count: usize, capacity: u64, profile: Option<&str>) -> Self {
        let files = SimFiles::new(1);
        for disk in (0..8).map(disk_path) {
            files.mount(&disk);
            files.set_capacity(&disk, capacity);
        }
        let running = Self::open(files, count, profile).await;
        running.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        put(&running.store, "key", bytes(1, 300_000)).await.unwrap();
        running
    }

    async fn open(files: SimFiles, count: usize, profile: Option<&str>) -> Self {
        let config = ClusterConfig {
            profile: profile.map(|profile| profile.parse().unwrap()),
            absence_max: Duration::from_millis(300),
            ..Node::cluster_config(count, "1+0")
        };
        let pause = Duration::from_millis(50);
        let settings = StoreConfig { epoch_period: EPOCH, rewrite_pause_min: pause, ..Node::config() };
        let Node { store, maintenance, cluster, queues, files, .. } =
            Node::open_configured(Env::real(), files, config, settings).await;
        Self { background: Background::start(&maintenance, queues), store, maintenance, cluster, files }
    }

    async fn stop(self) -> SimFiles {
        self.background.stop().await;
        drop((self.store, self.maintenance));
        self.cluster.close().await.unwrap();
        self.files
    }

    async fn add(&self, disk: usize) -> String {
        self.cluster.add_disk(1, &disk_path(disk), None).await.unwrap()
    }

    fn code(&self) -> String {
        self.cluster.topology().standard_table().profile().to_string()
    }

    async fn reach(&self, code: &str) {
        let is_finished = async || self.maintenance.rewriter().report(Freshness::Now).await.unwrap().is_finished;
        eventually(code, async || self.code() == code && is_finished().await).await;
        assert!(get(&self.store, "key").await.unwrap() == bytes(1, 300_000));
    }

    /// Checks that the code stays for several times the quiet time and the interval of the job.
    async fn keep(&self, code: &str) {
        tokio::time::sleep(Duration::from_millis(3500)).await;
        assert_eq!(self.code(), code);
    }

    async fn set(&self, request: DiskRequest) {
        self.store.classes().set(StorageClass::Standard, &ClassRequest::Disks(request), Consent::Absent).await.unwrap();
    }

    async fn drain(&self, disk: &str, consent: Option<Consent>) -> store::Result<Option<String>> {
        Ok(self.store.classes().drain(Drain::Disk(disk), consent).await?.unwrap().map(|code| code.to_string()))
    }

    async fn preview(&self, command: HardwareCommand<'_>) -> cluster::Result<Effect> {
        Ok(self.store.classes().preview(command).await.unwrap()?.swap_remove(0))
    }

    fn id_of(&self, disk: usize) -> String {
        self.cluster.topology().disks().iter().find(|(_, it)| it.path == disk_path(disk)).unwrap().0.to_string()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_gains_parity_by_itself_and_gives_it_up_only_with_a_drain() {
    let node = Running::start(1, 1 << 30, None).await;
    let second = node.add(1).await;
    node.reach("1+1").await;
    let third = node.add(2).await;
    node.reach("1+2").await;
    assert!(matches!(node.drain(&third, Some(Consent::Absent)).await, Err(Error::ConsentNeeded { .. })));
    assert_eq!(node.drain(&third, None).await.unwrap().unwrap(), "1+1", "a code of the last week");
    node.reach("1+1").await;
    assert_eq!(node.drain(&second, None).await.unwrap().unwrap(), "1+0");
    node.reach("1+0").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn six_disks_shrink_to_three_after_consent() {
    let node = Running::start(6, 1 << 30, None).await;
    let refused = node.drain(&node.id_of(5), None).await;
    assert!(matches!(refused, Err(Error::ConsentNeeded { .. })) && node.code() == "4+2", "{refused:?}");
    for (disk, code) in [(5, Some("2+2")), (4, None), (3, Some("1+2"))] {
        assert_eq!(node.drain(&node.id_of(disk), Some(Consent::LowerTolerance)).await.unwrap().as_deref(), code);
    }
    node.reach("1+2").await;
    eventually("three disks have all slots", async || node.cluster.topology().emptied().len() == 3).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preview_changes_nothing_and_tells_what_the_command_then_does() {
    let node = Running::start(1, 8 << 30, None).await;
    for (disk, code) in [(1, "1+1"), (2, "1+2"), (3, "2+2")] {
        let effect = node.preview(HardwareCommand::Add(1, &disk_path(disk), None)).await.unwrap();
        assert!(node.files.list(&disk_path(disk)).unwrap().is_empty() && node.cluster.topology().disks().len() == disk);
        assert_eq!(
            [effect.before.profile.to_string(), effect.after.profile.to_string()],
            [node.code(), code.to_owned()]
        );
        assert_eq!(
            effect.move_bytes,
            300_000 * effect.after.profile.shards() as u64 / u64::from(effect.after.profile.data())
        );
        node.add(disk).await;
        if disk == 3 {
            assert!(effect.note.unwrap().contains("after a day"));
            break;
        }
        node.reach(code).await;
        let tolerance = || node.cluster.health_status().tolerance.reads;
        eventually("the previewed tolerance", async || tolerance() == effect.after.tolerance).await;
        let label = node.preview(HardwareCommand::Label(&node.id_of(disk), "ssd")).await.unwrap();
        assert_eq!((label.before, label.move_bytes), (label.after, 0));
    }
    let (first, last) = (node.id_of(0), node.id_of(3));
    assert!(node.preview(HardwareCommand::Remove(&first)).await.is_err());
    assert!(node.preview(HardwareCommand::Add(1, &disk_path(0), None)).await.is_err());
    node.drain(&last, None).await.unwrap();
    let drain = node.preview(HardwareCommand::Drain(Drain::Disk(&first))).await.unwrap();
    assert_eq!((drain.after.profile.to_string(), node.code()), ("1+1".to_owned(), "1+2".to_owned()));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_small_disk_does_not_limit_the_space_of_all() {
    let node = Running::start(2, 64 << 30, None).await;
    node.files.set_capacity(&disk_path(2), 1 << 30);
    let effect = node.preview(HardwareCommand::Add(1, &disk_path(2), None)).await.unwrap();
    assert!(effect.after.profile == effect.before.profile && effect.note.unwrap().contains("less than 30%"));
    node.add(2).await;
    node.keep("1+1").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_usable_space_of_a_preview_covers_the_reported_capacity() {
    let node = Running::start(3, 8 << 30, Some("1+2")).await;
    node.files.set_capacity(&disk_path(2), 1 << 30);
    let usable = node.preview(HardwareCommand::Label(&node.id_of(0), "ssd")).await.unwrap().before.usable_bytes;
    let available = node.cluster.capacity().await.available;
    assert!(4 << 30 < available && available / 100 * 99 < usable, "{usable} of {available}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pinned_code_stays_until_it_is_unpinned() {
    let node = Running::start(1, 1 << 30, None).await;
    node.set(DiskRequest { profile: "1+0".parse().ok(), ..DiskRequest::default() }).await;
    let node = Running::open(node.stop().await, 2, None).await;
    node.keep("1+0").await;
    node.set(DiskRequest { unpins: true, ..DiskRequest::default() }).await;
    let node = Running::open(node.stop().await, 2, Some("1+0")).await;
    node.reach("1+1").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_code_at_any_start_pins() {
    for (first, later) in [(Some("1+0"), None), (None, Some("1+0"))] {
        let node = Running::open(Running::start(1, 1 << 30, first).await.stop().await, 1, later).await;
        let node = Running::open(node.stop().await, 1, None).await;
        assert!(!node.store.classes().follows_hardware());
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_code_waits_for_a_missing_disk_and_for_the_end_of_a_doubt() {
    let node = Running::start(2, 1 << 30, None).await;
    let doubt = cluster::Doubt { reason: String::new(), holds_collection: true };
    cluster::Doubts::raise(&node.cluster, cluster::DoubtId(1), doubt).await.unwrap();
    for disk in 2..5 {
        node.add(disk).await;
    }
    node.keep("1+1").await;
    node.files.vanish(&disk_path(4));
    eventually("the disk is absent", async || node.cluster.topology().local_disks().count() == 4).await;
    cluster::Doubts::confirm(&node.cluster, &[cluster::DoubtId(1)].into()).await.unwrap();
    node.keep("1+1").await;
    node.files.reattach(&disk_path(4));
    node.reach("2+2").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drive_gets_at_most_two_directories_beside_another_drive() {
    let files = SimFiles::new(1);
    ["/large", "/small"].iter().for_each(|drive| files.mount(drive.as_ref()));
    let paths = ["/small/1", "/large/1", "/large/2", "/large/3"].map(PathBuf::from);
    let env = Env { files: Arc::new(files.clone()), ..Env::real() };
    let open = async |count: usize| Cluster::open(&env, ClusterConfig::new(paths[..count].to_vec())).await;
    let is_refusal = |error: cluster::Error| error.to_string().contains("/large/3 are on one drive");

    assert!(open(4).await.err().is_some_and(is_refusal), "a first start");
    let cluster = open(3).await.unwrap();
    assert!(cluster.add_disk(1, &paths[3], None).await.is_err_and(is_refusal));
    cluster.close().await.unwrap();
    drop(cluster);
    assert!(open(4).await.err().is_some_and(is_refusal), "a later start");
    let declared = ClusterConfig { has_redundant_volumes: true, ..ClusterConfig::new(paths.to_vec()) };
    Cluster::open(&env, declared).await.unwrap().close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_disk_is_rebuilt_only_once_its_shards_fit() {
    let node = Running::start(3, 96 << 20, Some("1+1")).await;
    for number in 0.. {
        let spaces = node.cluster.file_system_space().await;
        if spaces.iter().map(|space| 2 * space.free).sum::<u64>() < spaces.iter().map(|space| space.live).sum() {
            break;
        }
        put(&node.store, &format!("key-{number}"), vec![1; 1 << 20]).await.unwrap();
    }
    let dead = *node.cluster.topology().disks().iter().find(|(_, it)| it.path == disk_path(2)).unwrap().0;
    node.files.vanish(&disk_path(2));
    let is_reported = |job: &jobs::JobStatus| format!("{job:?}").contains("because the other disks lack");
    eventually("the rebuild waits", async || node.cluster.jobs().statuses().iter().any(is_reported)).await;
    assert!(node.cluster.topology().has_slot(dead));
    put(&node.store, "more", vec![1; 1 << 20]).await.unwrap();

    node.add(3).await;
    eventually("the disk is replaced", async || !node.cluster.topology().has_slot(dead)).await;
    node.stop().await;
}
