//! The calls of storage nodes (`docs/formats/node-calls.md`).
//!
//! The head of a request is the caller's generation, and the head of a response is a [`Reply`]. The arguments and the
//! results are postcard values in the bodies.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The head of a response.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The body has the result. The state from which it was read includes the log entry `index`.
    Done { index: u64 },
    /// The callee has this generation, and the caller another one. Nothing was changed.
    OtherGeneration(u64),
    /// The callee cannot read the current metadata, or is busy. Nothing was changed.
    Unavailable,
    /// The metadata disks are full. Nothing was changed.
    Full,
    /// The command may still take effect.
    OutcomeUnknown,
    /// The query has failed for this reason.
    Failed(String),
}

pub(super) fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_vec(value).expect("plain values always encode").into()
}

pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> meta::Result<T> {
    postcard::from_bytes(body).map_err(|_| meta::Error::Inconsistent("a call between nodes has a malformed body"))
}

#[cfg(test)]
mod tests {
    use meta::excerpt::{Changes, Digests, DocumentNames};
    use meta::query::{
        GroupSelection, LayoutState, LookUpLayouts, Question, QuestionKind, ScanHandoffs, ScanManifests, ScanPosition,
        ScanRepairs,
    };
    use meta::record::{IntentEpoch, WriteId};
    use meta::testing::MemoryView;

    use super::*;

    #[test]
    fn golden_calls_of_storage_nodes() {
        let mut samples = golden::Samples::new("calls-storage");
        let replies = golden::variants!(Reply {
            Done: [Reply::Done { index: 300 }],
            OtherGeneration: [Reply::OtherGeneration(300)],
            Unavailable: [Reply::Unavailable],
            Full: [Reply::Full],
            OutcomeUnknown: [Reply::OutcomeUnknown],
            Failed: [Reply::Failed("reason".to_owned())],
        });
        replies.into_iter().for_each(|(name, reply)| samples.add_postcard(8, &name, &reply));
        let (view, names) = (MemoryView::new(), DocumentNames { shared: vec!["a".into()], own: vec!["b".into()] });
        samples.add_postcard(8, "cluster-state", &Changes::read(&view, &names, Digests::default()).unwrap());
        let mut add = |kind: QuestionKind, question: Bytes, answer: Bytes| {
            samples.add(
                8,
                &format!("query-{kind:?}"),
                [encode(&(kind, GroupSelection::all().marks())), question].concat(),
            );
            samples.add(8, &format!("answer-{kind:?}"), answer.to_vec());
        };
        let states = [
            (WriteId(1), LayoutState::Pinned),
            (WriteId(2), LayoutState::Absent { epoch_min: IntentEpoch(300) }),
            (WriteId(3), LayoutState::Undecodable("reason".to_owned())),
        ];
        add(LookUpLayouts::KIND, encode(&LookUpLayouts(vec![WriteId(1 << 100)])), encode(&states.as_slice()));
        let all = GroupSelection::all();
        let scan = ScanManifests { position: ScanPosition::After(WriteId(300)), entries: 301, stripes: 302 };
        add(ScanManifests::KIND, encode(&scan), encode(&scan.answer(&view, &all).unwrap()));
        let scan = ScanRepairs { after: None, spare_max: 3 };
        add(ScanRepairs::KIND, encode(&scan), encode(&scan.answer(&view, &all).unwrap()));
        add(ScanHandoffs::KIND, encode(&ScanHandoffs(None)), encode(&ScanHandoffs(None).answer(&view, &all).unwrap()));
        samples.check();
    }
}
