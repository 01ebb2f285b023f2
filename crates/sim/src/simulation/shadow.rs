//! A slow and unreliable migration source, which the bucket shadows from the start.
//!
//! Its objects enter the history as writes that precede all others, so both stores together must be linearizable.
//! Clients keep moving to new keys, in the opposite direction to the background copy, because most bugs appear on the
//! first access to a key. At the end, the migration must be complete and its markers removed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::UnixMillis;
use futures_util::future::BoxFuture;
use futures_util::stream;
use md5::{Digest, Md5};
use meta::query;
use store::bucket::{Bucket, Versioning};
use store::list::{ListPage, ListRequest, ListedObject};
use store::read::get::ObjectBody;
use store::shadow::{self, Connector, HistoryPage, Source, SourceBucket, SourceVersion};
use store::{Error, Etag, PutRequest, Result, Store};

use super::client::{BUCKET, SIZES, key_name, sleep};
use super::history::History;
use super::linear::{Condition, Effect};
use super::machine::Machine;
use crate::oracle::{Violation, Written};
use crate::rng::Rng;

/// The numbers of the keys in the migration source. They have two digits, so they sort like their names.
const KEYS: Range<u64> = 10..40;
/// Interval at which clients move on to the next key of the migration source.
const KEY_PERIOD: Duration = Duration::from_millis(200);
/// Maximum keys per page of the migration source's object listing, and per page of its version listing.
const PAGE_SIZES: (usize, usize) = (12, 2);
/// The writer number in the bodies of the migration source. No client has this number.
const WRITER: u64 = 99;
/// The initial period in which the migration source fails intermittently.
const FAILING_SPAN: Duration = Duration::from_secs(6);
const INTERVAL: Duration = Duration::from_millis(200);

/// An object version in the migration source, and its content.
type Stored = (SourceVersion, Bytes);

/// The simulated migration source of a shadow bucket. It is immutable, and clones share all state.
#[derive(Clone)]
pub(super) struct MigrationSource {
    keys: Arc<BTreeMap<String, Vec<Stored>>>,
    is_versioned: bool,
    rng: Arc<Rng>,
}

impl MigrationSource {
    pub(super) fn new(history: &mut History, seed: u64) -> Self {
        let rng = Arc::new(Rng::new(seed));
        let (is_versioned, mut keys) = (rng.below(3) == 0, BTreeMap::<_, Vec<_>>::new());
        for (number, key) in KEYS.map(|number| (number, key_name(number, 0))) {
            for rank in 0..if is_versioned { rng.below(4) } else { rng.below(6).min(1) } {
                // Few objects are large, because all of them are scrubbed repeatedly.
                let written = Written {
                    writer: WRITER,
                    sequence: number * 10 + rank,
                    size: rng.pick(&SIZES).min(rng.pick(&SIZES)),
                };
                let is_marker = is_versioned && rng.below(4) == 0;
                let content = if is_marker { Bytes::new() } else { written.content() };
                let etag = (!is_marker).then(|| Etag::Md5(Md5::digest(&content).into()));
                let version = etag.clone().map(|etag| history.add_version(&key, written, etag));
                let effect = Effect::Write { version, condition: Condition::Always };
                let begun = history.begin(&key, effect);
                history.end(&begun, effect);
                // Give some versions of a key the same timestamp, so that it does not determine their order.
                let (id, modified) = (Some(rank.to_string()), UnixMillis(1000 + rank / 2));
                let version = SourceVersion { id, modified, size: content.len() as u64, etag };
                keys.entry(key.clone()).or_default().push((version, content));
            }
        }
        Self { keys: Arc::new(keys), is_versioned, rng }
    }

    /// Connects a node to this migration source, and runs the background copy until its machine stops.
    pub(super) fn serve(&self, group: &jobs::Group, store: &Store) {
        store.shadows().connect_by(Arc::new(self.clone()));
        store.shadows().start_sweep(group);
    }

    async fn respond(&self, millis_max: u64) -> Result<()> {
        sleep(self.rng.millis(1, millis_max)).await;
        if self.rng.below(60) == 0 && turmoil::sim_elapsed().is_some_and(|elapsed| elapsed < FAILING_SPAN) {
            Err(Error::MigrationSource("simulated outage".to_owned()))
        } else {
            Ok(())
        }
    }

    /// Returns one page of the requested keys mapped by `show`, and its last key if more follow.
    fn page<T>(
        &self,
        request: &ListRequest,
        size: usize,
        show: impl Fn(String, &[Stored]) -> Option<T>,
    ) -> (Vec<T>, Option<String>) {
        let asked = self.keys.iter().filter(|(key, _)| key.starts_with(&request.prefix) && request.after < **key);
        let mut shown = asked.filter_map(|(key, versions)| Some((key.clone(), show(key.clone(), versions)?)));
        let (mut keys, page): (Vec<_>, _) = shown.by_ref().take(size.min(request.limit)).unzip();
        (page, shown.next().and(keys.pop()))
    }
}

impl Connector for MigrationSource {
    fn connect<'a>(
        &'a self,
        _: &'a Store,
        _: &'a Bucket,
        _: &'a Source,
    ) -> BoxFuture<'a, Result<Arc<dyn SourceBucket>>> {
        Box::pin(async { Ok(Arc::new(self.clone()) as Arc<dyn SourceBucket>) })
    }
}

impl SourceBucket for MigrationSource {
    fn list<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<ListPage>> {
        let (objects, next) = self.page(request, PAGE_SIZES.0, |key, versions| {
            let SourceVersion { size, modified, etag, .. } = versions.last()?.0.clone();
            Some(ListedObject { key, size, modified, etag: etag?, checksum: None, storage_class: None })
        });
        Box::pin(async { self.respond(30).await.map(|()| ListPage { objects, next, ..ListPage::default() }) })
    }

    fn histories<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<HistoryPage>> {
        let (histories, next) = self.page(request, PAGE_SIZES.1, |key, versions| {
            Some(shadow::History { key, versions: versions.iter().map(|(version, _)| version.clone()).collect() })
        });
        Box::pin(async { self.respond(30).await.map(|()| HistoryPage { histories, next, ..HistoryPage::default() }) })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        version: &'a SourceVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<(PutRequest, ObjectBody)>> {
        let (_, content) = self.keys[key].iter().find(|(own, _)| own.id == version.id).expect("it was listed");
        let [start, end] = [range.start, range.end].map(|at| usize::try_from(at).expect("bodies are small"));
        let body: ObjectBody = Box::pin(stream::iter([Ok(content.slice(start..end))]));
        Box::pin(async { self.respond(300).await.map(|()| (PutRequest::default(), body)) })
    }
}

/// Returns the lowest key number that clients use at `elapsed` after their start.
pub(super) fn first_key(elapsed: Duration) -> u64 {
    let passed = u64::try_from(elapsed.as_millis() / KEY_PERIOD.as_millis()).expect("simulations are short");
    (KEYS.end - 4).saturating_sub(passed)
}

/// Makes the bucket shadow the migration source, in runs that have one.
pub(super) async fn begin(machines: Arc<Vec<Arc<Machine>>>) {
    let Some(&MigrationSource { is_versioned, .. }) = machines[0].migration_source.get() else { return };
    let set = move |store: Store| async move {
        let bucket = store.buckets().find(BUCKET).await?;
        if is_versioned {
            store.buckets().set_versioning(&bucket, Versioning::Enabled).await?;
        }
        store.shadows().set(&bucket, &Source::default()).await
    };
    while !matches!(machines[0].door.visit(move |node| set(node.store)).await, Ok(Ok(()))) {
        sleep(INTERVAL).await;
    }
}

/// Waits until the shadow bucket has copied its migration source, and the shadow is removed.
pub(super) async fn end(machines: Arc<Vec<Arc<Machine>>>, deadline: Duration) -> Result<(), Violation> {
    while machines[0].migration_source.get().is_some() {
        let left = machines[0].door.visit(async |node| query::shadows(&*node.cluster.consensus().read().await?.view));
        if matches!(left.await, Ok(Ok(left)) if left.is_empty()) {
            break;
        }
        if deadline < turmoil::elapsed() {
            return Err(Violation("the migration has not finished after all faults have ended".to_owned()));
        }
        sleep(INTERVAL).await;
    }
    Ok(())
}
