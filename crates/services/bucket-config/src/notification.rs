//! The notification configuration of a bucket, which routes events to targets.

use meta::record::{EventKind, NOTIFICATION_DOCUMENT, NotificationRule};
use s3_wire::events::find_target;
use s3_wire::xml::{Element, Writer};
use s3_wire::{Error, ErrorCode, Result};

use crate::Document;

const RULE_COUNT_MAX: usize = 100;
const ID_SIZE_MAX: usize = 255;
const FILTER_SIZE_MAX: usize = 1024;

/// The start of the ARNs that select MinIO's event names and records.
const MINIO_ARN: &str = "arn:minio:";

/// The XML element names of notification rules, each with the name of its ARN element. This server treats all of them
/// alike.
const ELEMENTS: [(&str, &str); 3] =
    [("TopicConfiguration", "Topic"), ("QueueConfiguration", "Queue"), ("CloudFunctionConfiguration", "CloudFunction")];

/// Events that never occur in this store. Rules may select them. An object stays readable when its restore ends, and
/// the data of a transition is moved until the move succeeds.
const IMPOSSIBLE: [&str; 7] = [
    "ReducedRedundancyLostObject",
    "IntelligentTiering",
    "ObjectRestore:Delete",
    "ObjectTransition:Failed",
    "ObjectRemoved:NoOP",
    "ObjectRemoved:DeleteAllVersions",
    "LifecycleDelMarkerExpiration:Delete",
];

/// Events that `mc mirror --watch` also requests for a single bucket. They concern only the listeners of all buckets.
const OF_ALL_BUCKETS: [&str; 2] = ["s3:BucketCreated:*", "s3:BucketRemoved:*"];

/// Events that can occur but are not sent. Rules that select them are rejected, so that no client waits for them.
const UNSENT: [&str; 2] = ["s3:Replication:", "s3:Scanner:"];

/// The notification configuration of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notifications(Vec<Rule>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Rule {
    elements: (&'static str, &'static str),
    id: String,
    arn: String,
    events: Vec<String>,
    /// The names of the filter rules in their original spelling, and their values.
    filters: Vec<(String, String)>,
}

impl Notifications {
    /// Resolves the rules against the server's `targets`, each of which is `NAME:kind`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidArgument` for unknown targets and events, and `NotImplemented` for events that are not sent.
    pub fn rules(&self, targets: &[String]) -> Result<Vec<NotificationRule>> {
        self.0.iter().map(|rule| rule.resolve(targets)).collect()
    }

    /// Returns the rule that selects the `events` of a listener. It has no id and no target.
    ///
    /// # Errors
    ///
    /// As [`Notifications::rules`].
    pub fn listener_rule(events: &[&str], prefix: &str, suffix: &str) -> Result<NotificationRule> {
        if let Some(text) = [prefix, suffix].into_iter().find(|text| FILTER_SIZE_MAX < text.len()) {
            return Err(Error::invalid_argument("A filter has at most 1024 bytes", "FilterRule.Value", text));
        }
        // A client that listens to all types of events also names those that are never sent.
        let is_sent = |event: &&&str| !OF_ALL_BUCKETS.contains(event) && !UNSENT.iter().any(|it| event.starts_with(it));
        let events = events.iter().filter(is_sent).map(ToString::to_string).collect();
        let filters = [("prefix", prefix), ("suffix", suffix)].map(|(name, text)| (name.into(), text.into())).into();
        Rule { elements: ELEMENTS[1], id: String::new(), arn: MINIO_ARN.to_owned(), events, filters }.with_target("")
    }
}

impl Document for Notifications {
    const KIND: u8 = NOTIFICATION_DOCUMENT.0.get();
    const SIZE_MAX: usize = 512 * 1024;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let document = Element::parse(body, "NotificationConfiguration")?;
        if RULE_COUNT_MAX < document.all_children().len() {
            return Err(Error::with_message(
                ErrorCode::InvalidArgument,
                "A bucket can have at most 100 notification rules",
            ));
        }
        let mut rules: Vec<Rule> = document.all_children().iter().map(Rule::parse).collect::<Result<_>>()?;
        for position in 0..rules.len() {
            let count = |id: &str| rules.iter().filter(|rule| rule.id == id).count();
            let id = &rules[position].id;
            if id.is_empty() {
                rules[position].refuse_repetition(&rules[..position])?;
                let mut ids = (1..=RULE_COUNT_MAX).map(|number| format!("rule-{number}"));
                rules[position].id = ids.find(|id| count(id) == 0).unwrap_or_default();
            } else if 1 < count(id) || ID_SIZE_MAX < id.len() {
                return Err(Error::invalid_argument("IDs must be unique, and at most 255 bytes long", "Id", id));
            }
        }
        Ok(Self(rules))
    }

    fn write(&self) -> String {
        let mut document = Writer::new("NotificationConfiguration");
        self.0.iter().for_each(|rule| rule.write(&mut document));
        document.finish()
    }
}

impl Rule {
    fn parse(element: &Element) -> Result<Self> {
        if element.name() == "EventBridgeConfiguration" {
            return Err(Error::with_message(
                ErrorCode::NotImplemented,
                "EventBridge is not supported: specify a target by ARN",
            ));
        }
        let elements = ELEMENTS.into_iter().find(|(name, _)| *name == element.name()).ok_or(ErrorCode::MalformedXml)?;
        // Reject unknown elements, because a rule with a misspelt filter would select everything.
        check_children(element, &["Id", "Event", "Filter", elements.1])?;
        let id = element.child_text("Id")?.unwrap_or_default().to_owned();
        let arn = element.child_text(elements.1)?.ok_or(ErrorCode::MalformedXml)?.trim().to_owned();
        let events: Vec<_> = element.children("Event").map(|event| event.text().trim().to_owned()).collect();
        let filters = element.child("Filter")?.map(parse_filter).transpose()?.unwrap_or_default();
        if events.is_empty() {
            Err(ErrorCode::MalformedXml.into())
        } else {
            Ok(Self { elements, id, arn, events, filters })
        }
    }

    /// Rejects a rule with a MinIO ARN that repeats an earlier one. Only rules without an ID are checked, so stored
    /// rules stay valid.
    fn refuse_repetition(&self, earlier: &[Self]) -> Result<()> {
        // `mc event add --ignore-existing` looks for this text.
        const MESSAGE: &str = "An object key name filtering rule defined with overlapping prefixes, overlapping \
                               suffixes, or overlapping combinations of prefixes and suffixes for the same event \
                               types.";
        let is_same = |it: &Self| (&it.arn, &it.events, &it.filters) == (&self.arn, &self.events, &self.filters);
        let is_repeated = self.is_minio() && earlier.iter().any(is_same);
        if is_repeated { Err(Error::with_message(ErrorCode::InvalidArgument, MESSAGE)) } else { Ok(()) }
    }

    fn write(&self, document: &mut Writer) {
        document.open(self.elements.0);
        document.text("Id", &self.id);
        document.text(self.elements.1, &self.arn);
        self.events.iter().for_each(|event| document.text("Event", event));
        if !self.filters.is_empty() {
            document.open("Filter");
            document.open("S3Key");
            for (name, value) in &self.filters {
                document.open("FilterRule");
                document.text("Name", name);
                document.text("Value", value);
                document.close();
            }
            document.close();
            document.close();
        }
        document.close();
    }

    fn resolve(&self, targets: &[String]) -> Result<NotificationRule> {
        const UNKNOWN: &str = "Unable to validate the following destination configurations: the ARN matches no target \
                               on this server. Run `stonecrop admin notify status` to list the targets.";
        let target = target_name(&self.arn).and_then(|name| find_target(targets.iter().map(String::as_str), &name));
        let target = target.ok_or_else(|| Error::invalid_argument(UNKNOWN, self.elements.1, &self.arn))?;
        self.with_target(target)
    }

    fn with_target(&self, target: &str) -> Result<NotificationRule> {
        let (id, target) = (self.id.clone(), target.to_owned());
        let kinds = self.events.iter().try_fold(0, |all, event| self.kinds(event).map(|kinds| all | kinds))?;
        let [prefix, suffix] = self.affixes()?.map(str::to_owned);
        Ok(NotificationRule { id, target, prefix, suffix, kinds, is_minio: self.is_minio() })
    }

    /// Returns the key prefix and suffix of the rule's filter. In MinIO `*` is a wildcard. It is redundant at the end
    /// of the prefix and at the start of the suffix, and is rejected elsewhere.
    fn affixes(&self) -> Result<[&str; 2]> {
        let [prefix, suffix] = ["prefix", "suffix"].map(|name| filter(&self.filters, name).unwrap_or_default());
        if !self.is_minio() {
            return Ok([prefix, suffix]);
        }
        let plain = [prefix.trim_end_matches('*'), suffix.trim_start_matches('*')];
        match plain.into_iter().find(|text| text.contains('*')) {
            Some(text) => Err(Error::invalid_argument("Filters do not support wildcards", "FilterRule.Value", text)),
            None => Ok(plain),
        }
    }

    fn is_minio(&self) -> bool {
        self.arn.starts_with(MINIO_ARN)
    }

    /// Returns the bit mask of the event kinds that an event name or a wildcard selects.
    fn kinds(&self, event: &str) -> Result<u64> {
        let pattern = event.strip_prefix("s3:").unwrap_or_default();
        let matches = |name: &str| name == pattern || name.split(':').next() == pattern.strip_suffix(":*");
        let selects = |kind: &&EventKind| matches(kind.name()) || (self.is_minio() && matches(kind.minio_name()));
        match EventKind::ALL.iter().filter(selects).map(|kind| kind.bit()).sum() {
            0 if UNSENT.iter().any(|family| event.starts_with(family)) => {
                let message = format!("Only changes and reads of objects are sent as events: remove {event}");
                Err(Error::with_message(ErrorCode::NotImplemented, message))
            }
            0 if !IMPOSSIBLE.into_iter().any(matches) => {
                Err(Error::invalid_argument("The event is not supported for notifications", "Event", event))
            }
            kinds => Ok(kinds),
        }
    }
}

fn target_name(arn: &str) -> Option<String> {
    match arn.splitn(8, ':').collect::<Vec<_>>()[..] {
        ["arn", "stonecrop" | "minio", "sqs", _, name, kind] => Some(format!("{name}:{kind}")),
        ["arn", "aws", "sqs" | "sns", _, _, name] | ["arn", "aws", "lambda", _, _, "function", name] => {
            Some(name.into())
        }
        _ => None,
    }
}

fn parse_filter(element: &Element) -> Result<Vec<(String, String)>> {
    check_children(element, &["S3Key"])?;
    let mut filters = Vec::new();
    for rule in element.child("S3Key")?.map(Element::all_children).unwrap_or_default() {
        let (name, value) = rule.child_text("Name")?.zip(rule.child_text("Value")?).ok_or(ErrorCode::MalformedXml)?;
        let is_known = ["prefix", "suffix"].iter().any(|known| name.eq_ignore_ascii_case(known));
        if !is_known || filter(&filters, name).is_some() || FILTER_SIZE_MAX < value.len() {
            let message = "A filter can have one prefix and one suffix, of at most 1024 bytes each";
            return Err(Error::invalid_argument(message, "FilterRule.Name", name));
        }
        filters.push((name.to_owned(), value.to_owned()));
    }
    Ok(filters)
}

fn filter<'a>(filters: &'a [(String, String)], name: &str) -> Option<&'a str> {
    filters.iter().find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
}

fn check_children(element: &Element, known: &[&str]) -> Result<()> {
    let are_known = element.all_children().iter().all(|child| known.contains(&child.name()));
    if are_known { Ok(()) } else { Err(ErrorCode::MalformedXml.into()) }
}
