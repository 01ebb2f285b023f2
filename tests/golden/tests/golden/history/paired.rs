//! Generates commands for paired buckets. The other generators also write to these buckets.

use env::UnixMillis;
use meta::View;
use meta::command::*;
use meta::query::{self, Bucket};
use meta::record::{FencingToken, Hlc, VersionId, VersionName, VersionRecord};

use super::writer::{Maker, Writer};

/// The weighted generators that apply from feature level 6.
pub(super) const MAKERS: [(u64, Maker); 2] = [(3, Writer::pair_bucket), (12, Writer::swap_version)];

impl Writer {
    fn paired_bucket(&mut self, view: &dyn View) -> Option<Bucket> {
        query::bucket(view, self.pick(vec!["simple", "versioned", "locked"])?).unwrap()
    }

    fn pair_bucket(&mut self, view: &dyn View) -> Option<Command> {
        let Bucket { id: bucket, record } = self.paired_bucket(view)?;
        let step = if self.once_in(3) { 1 } else { 1 << 16 };
        let binding = FencingToken { source: 7, round: record.binding.map_or(0, |binding| binding.round) + step };
        let versioning = if record.name == "simple" { PairVersioning::Never } else { PairVersioning::Enabled };
        Some(Command::PairBucket(PairBucket { bucket, expected: record.binding, binding, site: 2, versioning }))
    }

    fn swap_version(&mut self, view: &dyn View) -> Option<Command> {
        let found = self.paired_bucket(view)?;
        let (bucket, binding, is_versioned) = (found.id, found.record.binding?, found.record.versioning.is_some());
        let date = Hlc::from_millis(UnixMillis(self.time - self.below(3_600_000)));
        let (key, name) = match self.object(view, &found).filter(|_| self.once_in(2)) {
            Some((key, object)) => (key, object.version.into()),
            None if is_versioned => (self.key(), VersionName::Id(VersionId { committed: date, site: 3 })),
            None => (self.key(), VersionName::Null),
        };
        let had = query::version_without_body(view, bucket, &key, name).unwrap().and_then(VersionRecord::object);
        let received = match self.below(6) {
            0 => Received::Nothing,
            1 if name != VersionName::Null => Received::Marker(date),
            choice => self.received_object(view, had.filter(|had| choice == 2 && had.annotations == 0)),
        };
        let expected = query::version_fingerprint(view, bucket, &key, name).unwrap();
        let version = ReceiveVersion { bucket, binding, key, name, place: None, received, write_id: self.write_id() };
        Some(Command::SwapVersion(Box::new(SwapVersion { expected, version })))
    }
}
