//! Pins the properties of every command. Logs are replayed, so the properties that apply reads must never change.

use meta::command::*;
use meta::record::EventKind;

use crate::commands::{commands, new_annotation};
use crate::event_commands::{cause, queue_commands};
use crate::values::{WRITE, object};

/// One line per sample: its name, and the output of [`describe`]. `+` marks the result of [`vary`].
const EXPECTED: &str = "
Command::CreateBucket level=1 adds
Command::DeleteBucket level=1 complete=300
Command::PutObject level=1 adds replayable quota cause keys=key segments=1
Command::PutObject.2 level=1 adds replayable quota cause keys=key
Command::DeleteObject level=1 replayable cause deletion keys=key
Command::CreateUpload level=1 adds bound=Refused
Command::PutPart level=1 adds cause segments=1
Command::CompleteUpload level=1 replayable quota cause keys=key events=Complete
Command::AbortUpload level=1 cause
Command::DrainUploads level=1 replayable
Command::PinWrite level=1 replayable
Command::UnpinWrite level=1 replayable
Command::AdvanceIntentEpoch level=1 replayable
Command::SetTable level=1 document
Command::SetDocument level=1 document
Command::ReportMissing level=1 replayable
Command::RepairDone level=1 replayable
Command::FreeRetired level=1 replayable
Command::SetBucketConfiguration level=1 adds
Command::SetBucketConfiguration.2 level=1
Command::SetBucketVersioning level=1
Command::SetBucketVersioning.2 level=1
Command::DeleteVersion level=1 replayable cause keys=key
Command::SetObjectDetail level=1 adds cause
Command::SetDocuments level=1
Command::SetBucketLock level=1
Command::SetBucketLock.2 level=1
Command::SetLifecycle level=1 adds bound=Refused
Command::SetLifecycle.2 level=1 bound=Allowed
Command::StepLifecycle level=1 replayable
Command::Expire level=1 replayable events=Expire,ExpireMarker
Command::SetBucketQuota level=1
Command::SetBucketQuota.2 level=1
Command::StripeBody level=1 adds segments=1
Command::AppendObject level=1 adds replayable quota cause keys=key segments=1
Command::RenameObject level=1 adds replayable cause keys=key,target events=Copy
Command::ChangeBucketConfiguration level=1 adds
Command::PutAnnotation level=1 adds replayable quota cause
Command::DeleteAnnotation level=1 replayable cause
Command::PutAnnotated level=1 adds replayable quota cause keys=key segments=1
Command::RaiseLevel level=2 replayable
Command::RaiseLevel.2 level=300 replayable
Command::TakeSnapshot level=3 adds complete=300
Command::TakeSnapshot.2 level=3 adds complete=300
Command::TakeSnapshot.3 level=3 adds complete=300
Command::TakeSnapshot.4 level=3 adds complete=300
Command::DropSnapshot level=3
Command::DropSnapshot.2 level=3
Command::DropSnapshot.3 level=3
Command::GatherManifests level=3 replayable
Command::RetireUnnamed level=3 replayable
Command::EndWalk level=3 replayable
Command::SetSnapshot level=3
Command::SetSnapshot.2 level=3
Command::RestoreBucket level=3 cause complete=300
Command::ForkBucket level=3 adds complete=301
Command::RemoveBucket level=3 complete=300
Command::CopyObject level=3 adds replayable quota cause keys=key events=Copy
Command::CopyPart level=4 adds cause events=CopyPart
Command::CopyKey level=3 adds replayable quota cause complete=301,300 events=Copy
Command::BindBucket level=5 complete=300
Command::ReceiveVersion level=5 replayable quota bound=Allowed
Command::ReceiveVersion.2 level=5 replayable quota bound=Allowed
Command::ReceiveVersion.3 level=5 adds replayable quota bound=Allowed
Command::PairBucket level=6 complete=300
Command::PairBucket.2 level=6 complete=300
Command::PairBucket.3 level=6 complete=300
Command::SwapVersion level=6 replayable quota
Command::PutReplica level=4 adds replayable quota cause
Command::PutReplica.2 level=4 replayable quota cause events=Complete
Command::PutReplica.3 level=4 replayable quota cause deletion
Command::SetShadow level=4 bound=Refused
Command::DrainShadow level=4 replayable
Command::Queue level=5 replayable
Command::SetClass level=7 document
Command::SetPoolTable level=7 document
Command::SealPool level=7 replayable document
Command::DropPool level=7 replayable document
Command::SwitchLayout level=7 segments=1
Command::FreeLayouts level=7 replayable
Command::Transition level=7 replayable
Command::RestoreObject level=7 cause
Command::BeginBundling level=7 replayable
Command::PackBundle level=7 segments=1
Command::RetireMembers level=7 replayable
Command::BundleBodies level=7 replayable bound=Allowed
Command::RestoreMember level=7 adds replayable
Command::Imported level=7 adds replayable quota cause
Command::Imported.2 level=7 replayable quota bound=Allowed
Command::Imported.3 level=7 replayable quota
Command::ChangeObjects level=7 adds replayable quota cause complete=300 segments=1
Command::ChangeObjects.2 level=7 replayable cause complete=300 segments=1
Command::PromoteBucket level=7 bound=Allowed
Command::CopySnapshot level=7 adds
Command::IndexHandoffs level=8 replayable
Command::TransitionWrites level=8 replayable
ObjectDetail::Tags level=1 adds cause
ObjectDetail::Acl level=1 adds cause
ObjectDetail::Retention level=1 adds cause
ObjectDetail::Retention.2 level=1 adds cause
ObjectDetail::LegalHold level=1 adds cause
ObjectDetail::LegalHold.2 level=1 adds cause
ObjectDetail::Envelope level=1 adds cause
Command::ChangeBucketConfiguration+ level=1
Command::PutAnnotation+ level=1 adds replayable quota cause segments=1
Command::PutAnnotated+ level=1 adds replayable quota cause keys=key segments=2
Command::CopyKey+ level=3 replayable quota cause complete=301,300 events=Copy
Command::ReceiveVersion.3+ level=5 adds replayable quota bound=Allowed segments=2
Command::SwapVersion+ level=6 adds replayable quota segments=2
Command::PutReplica+ level=4 adds replayable quota cause keys=key segments=1
Command::PutReplica.2+ level=4 replayable quota cause keys=key events=Complete
Command::PutReplica.3+ level=4 replayable quota cause deletion keys=key
QueueCommand::SetRules level=5
QueueCommand::OpenFeed level=5 replayable
QueueCommand::CloseFeed level=5 replayable
QueueCommand::Trim level=5 replayable
QueueCommand::Trim.2 level=5 replayable
QueueCommand::Trim.3 level=7 replayable
QueueCommand::SetError level=5
QueueCommand::ExpandRestore level=5 adds replayable
QueueCommand::Listen level=7 replayable
QueueCommand::StopListening level=7 replayable
QueueCommand::ReportReads level=7 adds
QueueCommand::Remove level=8 replayable
QueueCommand::Limit level=8 replayable
QueueCommand::ForgetDropped level=8
";

/// Returns the golden samples without a wrapper, and further samples for properties that depend on a command's fields.
fn samples() -> Vec<(String, Command)> {
    let mut samples = commands();
    samples.retain(|(_, command)| !matches!(command, Command::Caused(_) | Command::Counted(_) | Command::Guarded(_)));
    let varied = samples.iter().filter_map(|(name, command)| Some((format!("{name}+"), vary(command.clone())?)));
    samples.extend(varied.collect::<Vec<_>>());
    samples.extend(queue_commands().into_iter().map(|(name, command)| (name, Command::Queue(command))));
    samples
}

/// Changes the fields of a sample to cover a case that no golden sample has.
fn vary(mut command: Command) -> Option<Command> {
    let annotation = NewAnnotation { record: object(), ..new_annotation() };
    let annotations = [("name".to_owned(), Some(annotation.clone()))].into();
    let received = Received::Object(Box::new(ReceivedObject { record: object(), intent_epochs: vec![], annotations }));
    match &mut command {
        Command::ChangeBucketConfiguration(it) => it.change.value = None,
        Command::PutAnnotation(it) => it.annotation = annotation,
        Command::PutAnnotated(it) => it.annotations = [("name".to_owned(), annotation)].into(),
        Command::CopyKey(it) => it.source = None,
        Command::ReceiveVersion(it) if matches!(it.received, Received::Object(_)) => it.received = received,
        Command::SwapVersion(it) => it.version.received = received,
        Command::PutReplica(it) => {
            it.replica.fill = None;
            if let ReplicaWrite::Put(put) = &mut it.write {
                put.object = object();
            }
        }
        _ => return None,
    }
    Some(command)
}

/// Returns the properties that `command` has. `events` lists the event kinds that it substitutes for generic ones.
fn describe(command: &Command) -> String {
    let flag = |has: bool, word: &str| has.then(|| word.to_owned());
    let list = |name: &str, items: Vec<String>| (!items.is_empty()).then(|| format!("{name}={}", items.join(",")));
    let renamed = |noted| Some(command.exact_kind(noted, Transfer::Body)).filter(|kind| *kind != noted);
    let events = [EventKind::Put, EventKind::Delete, EventKind::Marker, EventKind::PutPart].map(renamed);
    let (bound, segment_count) = (command.bound_rule(), command.clone().segments_mut().len());
    let words = [
        Some(format!("level={}", command.level())),
        flag(command.adds(), "adds"),
        flag(command.is_replayable(), "replayable"),
        flag(command.sets_document(), "document"),
        flag(command.is_limited_by_quota(), "quota"),
        flag(with_cause(command) != *command, "cause"),
        flag(command.deletion() == Some(WRITE), "deletion"),
        flag(bound != BoundRule::Guarded, &format!("bound={bound:?}")),
        list("complete", command.needed_complete().iter().map(|bucket| bucket.0.to_string()).collect()),
        list("keys", command.written_keys().into_iter().map(str::to_owned).collect()),
        list("events", events.iter().flatten().map(|kind| format!("{kind:?}")).collect()),
        flag(0 < segment_count, &format!("segments={segment_count}")),
    ];
    words.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn with_cause(command: &Command) -> Command {
    command.clone().caused_by(Some(&cause(Transfer::Body)))
}

#[test]
fn every_command_has_the_expected_properties() {
    let mut expected = EXPECTED.trim().lines();
    for (name, command) in samples() {
        assert_eq!(Some(format!("{name} {}", describe(&command)).as_str()), expected.next());
    }
    assert_eq!(expected.next(), None);
}

/// Apply unwraps the command before it reads a property, so only the properties that proposers read are compared.
#[test]
fn a_command_with_a_cause_can_be_encoded_and_keeps_its_properties() {
    for (name, mut plain) in samples() {
        let mut caused @ Command::Caused(_) = with_cause(&plain) else { continue };
        let encoded = postcard::to_vec(&caused).unwrap();
        assert_eq!(postcard::to_vec(&with_cause(&caused)).unwrap(), encoded, "{name} gets a second cause");
        assert_eq!(caused.level(), plain.level().max(meta::level::EVENTS), "{name}");
        let properties = |command: &Command| (command.adds(), command.is_replayable(), command.sets_document());
        assert_eq!(properties(&caused), properties(&plain), "{name}");
        assert_eq!(caused.segments_mut(), plain.segments_mut(), "{name}");
    }
}
