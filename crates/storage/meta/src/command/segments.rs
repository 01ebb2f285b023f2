//! The segments that a command commits, which the proposer updates after a placement change.

use super::{Command, Received, ReplicaWrite};
use crate::record::{Body, ObjectRecord, Segment};

impl Command {
    /// Returns the segments whose manifests the command carries and commits.
    pub fn segments_mut(&mut self) -> Vec<&mut Segment> {
        match self.uncaused_mut() {
            Self::PutObject(put) => segments_of(&mut put.object),
            Self::PutReplica(put) => match &mut put.write {
                ReplicaWrite::Put(put) => segments_of(&mut put.object),
                ReplicaWrite::Complete(_) | ReplicaWrite::Delete(_) => Vec::new(),
            },
            Self::ReceiveVersion(version) => received_segments(&mut version.received),
            Self::SwapVersion(swap) => received_segments(&mut swap.version.received),
            Self::PutPart(put) => vec![&mut put.part.segment],
            Self::StripeBody(striped) => vec![&mut striped.body.segment],
            Self::AppendObject(append) => vec![&mut append.part.segment],
            Self::PutAnnotation(put) => segments_of(&mut put.annotation.record),
            Self::PutAnnotated(put) => {
                let annotations = put.annotations.values_mut().map(|annotation| &mut annotation.record);
                std::iter::once(&mut put.put.object).chain(annotations).flat_map(segments_of).collect()
            }
            _ => Vec::new(),
        }
    }
}

fn received_segments(received: &mut Received) -> Vec<&mut Segment> {
    let Received::Object(object) = received else { return Vec::new() };
    let annotations = object.annotations.values_mut().flatten().map(|annotation| &mut annotation.record);
    std::iter::once(&mut object.record).chain(annotations).flat_map(segments_of).collect()
}

fn segments_of(record: &mut ObjectRecord) -> Vec<&mut Segment> {
    match &mut record.body {
        Body::Striped(segments) => segments.iter_mut().collect(),
        Body::Inline(_) | Body::Apart => Vec::new(),
    }
}
