//! The life cycle of a MinIO volume (decision 0099), in seeded random histories.
//!
//! The server and `keep` advance one durable step at a time. Between steps they are killed, MinIO starts or writes, and
//! drives leave. MinIO's objects are numbered in order, so their count is the fingerprint.

const DRIVES: usize = 4;
const QUORUM: usize = 3;
const SEEDS: u64 = 3000;
const STEPS: usize = 400;

const COPIED: &str = "an object is deleted only if it has an intact copy, or was knowingly discarded";
const OWN: &str = "no drive of another deployment is freed";
const ONE_STORE: &str = "no server opens a store that is partly set aside";
const WHOLE: &str = "a partly deleted volume is never converted";
const FREED: &str = "a freed volume has no files";
const ROLLBACK: &str = "MinIO can return until `freeing` is recorded";

/// A planted violation of one rule.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    RecordBeforeFences,
    NoWait,
    NoSecondFingerprint,
    NoVerification,
    LastingConsent,
    ForgetIncomplete,
    DeleteWithoutFence,
    FreedDespiteAbsence,
    IgnoreMarks,
    NoPermanentFence,
    NoLift,
    ListOmitted,
    NoFirstReading,
    DeleteByName,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Fence {
    #[default]
    None,
    Provisional,
    Permanent,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    Converting,
    Serving,
    Freeing,
    Freed,
}

#[derive(Clone, Copy, Default)]
struct Drive {
    fence: Fence,
    is_emptied: bool,
    is_marked: bool,
    /// The index of the store in `.stonecrop`.
    store: usize,
}

#[derive(Clone, Copy, Default)]
struct Store {
    state: State,
    fingerprint: u32,
    /// The number of objects that were copied.
    copied: u32,
    is_incomplete: bool,
    is_damaged: bool,
    /// The stamp of `keep stonecrop`, and the objects that existed then.
    consent: Option<(u32, u32)>,
    /// The number of objects that the operator has given up with both commands.
    discarded: u32,
}

/// The steps of `free.rs`, `fence.rs` and `keep.rs` in the server's `minio_volume`.
#[derive(Clone, Copy)]
enum Step {
    Copy,
    Fence(usize),
    Wait,
    Compare,
    Record(State),
    Lift(usize),
    Seal(usize),
    Delete(usize),
    Mark(usize),
    Rename(usize),
    Unmark(usize),
}

#[derive(Default)]
struct World {
    bug: Option<Bug>,
    drives: [Drive; DRIVES],
    /// A drive that is unmounted. One of another deployment may be in its place.
    away: Option<usize>,
    stores: Vec<Store>,
    objects: u32,
    stamp: u32,
    /// Whether MinIO runs and has not noticed the fences.
    minio_writes: bool,
    /// The store that the running server has opened.
    server: Option<usize>,
    steps: Vec<Step>,
    has_skipped: bool,
}

type Verdict = Result<(), &'static str>;

fn require(holds: bool, property: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(property) }
}

fn on_all(steps: &[fn(usize) -> Step]) -> Vec<Step> {
    steps.iter().flat_map(|step| (0..DRIVES).map(step)).collect()
}

fn deletion() -> Vec<Step> {
    [on_all(&[Step::Seal, Step::Delete]), vec![Step::Record(State::Freed)]].concat()
}

impl World {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn present(&self) -> impl Iterator<Item = &Drive> {
        self.drives.iter().enumerate().filter(|(index, _)| self.away != Some(*index)).map(|(_, drive)| drive)
    }

    fn admits_minio(&self) -> bool {
        QUORUM <= self.present().filter(|drive| drive.fence == Fence::None).count()
    }

    fn start(&mut self) -> Verdict {
        if self.present().any(|drive| drive.is_marked) && !self.has(Bug::IgnoreMarks) {
            return Ok(());
        }
        let index = self.drives[0].store;
        require(self.drives.iter().all(|drive| drive.store == index), ONE_STORE)?;
        let mut store = self.stores[index];
        if store.state == State::Serving && store.fingerprint != self.objects {
            if !store.consent.is_some_and(|(stamp, _)| stamp == self.stamp || self.has(Bug::LastingConsent)) {
                return Ok(());
            }
            store.fingerprint = self.objects;
            store.is_incomplete = !self.has(Bug::ForgetIncomplete);
        }
        self.stores[index] = store;
        self.server = Some(index);
        self.has_skipped = false;
        let lift = if self.has(Bug::NoLift) { Vec::new() } else { on_all(&[Step::Lift]) };
        self.steps = match store.state {
            State::Converting => vec![Step::Copy, Step::Record(State::Serving)],
            State::Serving => lift,
            State::Freeing if self.has(Bug::RecordBeforeFences) => [on_all(&[Step::Fence]), deletion()].concat(),
            State::Freeing => deletion(),
            State::Freed => Vec::new(),
        };
        Ok(())
    }

    fn free(&mut self, index: usize, discards: bool) -> Verdict {
        let store = self.stores[index];
        if store.state != State::Serving || self.away.is_some() {
            return Ok(());
        }
        require(self.has_skipped || self.admits_minio(), ROLLBACK)?;
        let is_verified = !store.is_damaged || self.has(Bug::NoVerification);
        if is_verified && store.fingerprint == self.objects && (discards || !store.is_incomplete) {
            self.stores[index].discarded = store.consent.filter(|_| discards).map_or(0, |(_, objects)| objects);
            let mut parts = [on_all(&[Step::Fence]), vec![Step::Wait, Step::Compare, Step::Record(State::Freeing)]];
            if self.has(Bug::RecordBeforeFences) {
                parts.reverse();
            }
            self.steps = [parts.concat(), deletion()].concat();
            self.has_skipped = false;
        }
        Ok(())
    }

    fn keep_minio(&mut self) {
        if self.away.is_none() && self.drives.iter().all(|drive| drive.fence != Fence::Permanent) {
            if !self.drives.iter().any(|drive| drive.is_marked) {
                self.stores.push(Store::default());
            }
            self.steps = on_all(&[Step::Mark, Step::Rename, Step::Lift, Step::Unmark]);
        }
    }

    fn step(&mut self) -> Verdict {
        let index = self.server.unwrap_or_default();
        let store = self.stores[index];
        let is_away = |drive| self.away == Some(drive);
        match self.steps.remove(0) {
            Step::Mark(drive) | Step::Rename(drive) | Step::Unmark(drive) if is_away(drive) => self.steps.clear(),
            Step::Lift(drive) if is_away(drive) && self.server.is_none() => self.steps.clear(),
            Step::Fence(drive) if is_away(drive) => self.steps = on_all(&[Step::Lift]),
            Step::Delete(drive) if is_away(drive) && self.has(Bug::DeleteWithoutFence) => return Err(OWN),
            Step::Lift(drive) | Step::Seal(drive) | Step::Delete(drive) if is_away(drive) => self.has_skipped = true,
            Step::Copy => {
                require(self.drives.iter().all(|drive| !drive.is_emptied), WHOLE)?;
                self.stores[index] = Store { copied: self.objects, fingerprint: self.objects, ..store };
            }
            Step::Fence(drive) => self.drives[drive].fence = Fence::Provisional,
            Step::Wait => self.minio_writes &= self.admits_minio() || self.has(Bug::NoWait),
            Step::Compare if store.fingerprint == self.objects || self.has(Bug::NoSecondFingerprint) => {}
            Step::Compare => self.steps = on_all(&[Step::Lift]),
            Step::Record(State::Freed) if self.has_skipped && !self.has(Bug::FreedDespiteAbsence) => {}
            Step::Record(state) => {
                require(state != State::Freed || self.drives.iter().all(|drive| drive.is_emptied), FREED)?;
                self.stores[index].state = state;
            }
            Step::Lift(drive) => self.drives[drive].fence = Fence::None,
            Step::Seal(_) if self.has(Bug::NoPermanentFence) => {}
            Step::Seal(drive) => self.drives[drive].fence = Fence::Permanent,
            Step::Delete(drive) if self.drives[drive].fence == Fence::Permanent || self.has(Bug::NoPermanentFence) => {
                require(!store.is_damaged && self.objects <= store.copied.max(store.discarded), COPIED)?;
                self.drives[drive].is_emptied = true;
            }
            Step::Delete(_) => {}
            Step::Mark(drive) => self.drives[drive].is_marked = true,
            Step::Rename(drive) => self.drives[drive].store = self.stores.len() - 1,
            Step::Unmark(drive) => self.drives[drive].is_marked = false,
        }
        Ok(())
    }

    fn act(&mut self, action: usize, choice: usize) -> Verdict {
        match (action, self.server) {
            (0 | 1, _) => {
                self.server = None;
                self.steps.clear();
            }
            (2, _) => {
                self.stamp += 1;
                self.minio_writes = self.admits_minio();
            }
            (3, _) => self.minio_writes = false,
            (4 | 5, _) if self.minio_writes => {
                self.objects += 1;
                self.stamp += 1;
            }
            (6, _) => self.away = Some(choice).filter(|drive| *drive < DRIVES),
            _ if !self.steps.is_empty() => self.step()?,
            (7, Some(index)) if self.stores[index].state == State::Serving => self.stores[index].is_damaged ^= true,
            (8..=15, Some(index)) => self.free(index, choice < 6)?,
            (7, None) => self.keep_minio(),
            (8 | 9, None) => self.stores[self.drives[0].store].consent = Some((self.stamp, self.objects)),
            (10..=15, None) => self.start()?,
            _ => {}
        }
        Ok(())
    }
}

/// Returns a generator of numbers below a limit.
fn generator(mut random: u64) -> impl FnMut(usize) -> usize {
    move |limit| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (random >> 40) as usize % limit
    }
}

/// Runs one history of the format `fs`, in which a person may write or delete a file before each step. No write changes
/// the fingerprint. All other conditions of `free` count as met. Returns whether a file was deleted.
fn run_plain(seed: u64, bug: Option<Bug>) -> Result<bool, &'static str> {
    const FILES: usize = 3;
    let mut below = generator(seed);
    let omitted = below(2 * FILES);
    let mut files = [Some(0); FILES];
    let (mut before, mut copied, mut inventory) = (files, [None; FILES], [None; FILES]);
    let mut has_deleted = false;
    let mut step = 0;
    for content in 1..STEPS {
        if let Some(file) = files.get_mut(below(8 * FILES)) {
            *file = (0 < below(4)).then_some(content);
        }
        let (phase, file) = (step / FILES, step % FILES);
        step += 1;
        match phase {
            0 => before[file] = files[file],
            1 => copied[file] = files[file].filter(|_| file != omitted),
            2 => inventory[file] = files[file].filter(|_| file != omitted || bug == Some(Bug::ListOmitted)),
            3 if inventory[file].is_some() && inventory[file] != before[file] && bug != Some(Bug::NoFirstReading) => {
                step = 0
            }
            3 => {}
            _ if files[file].is_none() || inventory[file].is_none() => {}
            _ if inventory[file] == files[file] || bug == Some(Bug::DeleteByName) => {
                require(files[file].take() == copied[file], COPIED)?;
                has_deleted = true;
            }
            _ => {}
        }
    }
    Ok(has_deleted)
}

/// Runs one history, and returns whether it has freed the volume.
fn run(seed: u64, bug: Option<Bug>) -> Result<bool, &'static str> {
    let mut below = generator(seed);
    let mut world = World { bug, objects: 1, stores: vec![Store::default()], ..World::default() };
    for _ in 0..STEPS {
        world.act(below(24), below(12))?;
    }
    Ok(world.stores.iter().any(|store| store.state == State::Freed))
}

#[test]
fn no_history_loses_an_object() {
    let freed = (0..SEEDS).filter(|seed| run(*seed, None).unwrap_or_else(|broken| panic!("seed {seed}: {broken}")));
    assert!(SEEDS / 4 < freed.count() as u64, "too few histories reach the end");
}

#[test]
fn each_rule_is_needed() {
    for (bug, property) in [
        (Bug::RecordBeforeFences, COPIED),
        (Bug::NoWait, COPIED),
        (Bug::NoSecondFingerprint, COPIED),
        (Bug::NoVerification, COPIED),
        (Bug::LastingConsent, COPIED),
        (Bug::ForgetIncomplete, COPIED),
        (Bug::DeleteWithoutFence, OWN),
        (Bug::FreedDespiteAbsence, FREED),
        (Bug::IgnoreMarks, ONE_STORE),
        (Bug::NoPermanentFence, WHOLE),
        (Bug::NoLift, ROLLBACK),
    ] {
        assert!((0..SEEDS).any(|seed| run(seed, Some(bug)) == Err(property)), "{bug:?} was not detected");
    }
}

#[test]
fn no_history_loses_a_plain_file_and_each_rule_is_needed() {
    let deletes = |seed: &u64| run_plain(*seed, None).unwrap_or_else(|broken| panic!("seed {seed}: {broken}"));
    assert!(SEEDS / 4 < (0..SEEDS).filter(deletes).count() as u64, "too few histories delete a file");
    for bug in [Bug::NoFirstReading, Bug::ListOmitted, Bug::DeleteByName] {
        assert!((0..SEEDS).any(|seed| run_plain(seed, Some(bug)) == Err(COPIED)), "{bug:?} was not detected");
    }
}
