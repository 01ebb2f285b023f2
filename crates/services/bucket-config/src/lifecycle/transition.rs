//! The `Transition` and `NoncurrentVersionTransition` actions of a lifecycle rule.
//!
//! The checks are those of Amazon S3, except for its minimum of 30 days in a class, which exists for billing.

use meta::lifecycle::{Expiration, LifecycleRule, Noncurrent, TransitionRule, TransitionTime};
use meta::record::StorageClass;
use s3_wire::timestamp;
use s3_wire::xml::{Element, Writer};
use s3_wire::{Error, ErrorCode, Result};

use super::{SmallObjects, invalid, parse_date, parse_keep, parse_number, refuse, write_noncurrent};

/// The size in bytes below which objects do not move by default.
const SIZE_MIN_DEFAULT: u64 = 128 * 1024;

const CURRENT: &str = "Transition";
const NONCURRENT: &str = "NoncurrentVersionTransition";

/// The transitions of current versions, and those of noncurrent versions.
type Transitions = (Vec<TransitionRule<TransitionTime>>, Vec<TransitionRule<Noncurrent>>);

/// Parses the transitions of a rule, without their minimum object sizes.
pub(super) fn parse_all(rule: &Element) -> Result<Transitions> {
    Ok((parse_list(rule, CURRENT, parse_time)?, parse_list(rule, NONCURRENT, parse_noncurrent)?))
}

fn parse_list<Time>(
    rule: &Element,
    name: &'static str,
    parse_time: fn(&Element) -> Result<Time>,
) -> Result<Vec<TransitionRule<Time>>> {
    let mut transitions: Vec<TransitionRule<Time>> = Vec::new();
    for element in rule.children(name) {
        let time = parse_time(element)?;
        let class = element.child_text("StorageClass")?.map(str::trim).and_then(StorageClass::from_name);
        let class = class.filter(|class| is_target(*class)).ok_or_else(invalid_target)?;
        if transitions.iter().any(|earlier| earlier.class == class) {
            return Err(refuse("'StorageClass' must be different for the transitions of one kind in the same rule"));
        }
        transitions.push(TransitionRule { time, class, size_min: 0 });
    }
    Ok(transitions)
}

fn is_target(class: StorageClass) -> bool {
    StorageClass::Standard.rank() < class.rank()
}

/// Returns the error for a transition to any other name, such as that of a MinIO tier. Its code is that of Amazon S3.
fn invalid_target() -> Error {
    let targets = StorageClass::ALL.into_iter().filter(|class| is_target(*class));
    let names = targets.map(StorageClass::name).collect::<Vec<_>>().join(", ");
    Error::with_message(ErrorCode::MalformedXml, format!("The 'StorageClass' of a transition must be one of {names}"))
}

fn parse_time(element: &Element) -> Result<TransitionTime> {
    match (element.child_text("Days")?, element.child_text("Date")?) {
        (Some(days), None) => Ok(TransitionTime::Days(parse_delay(days, "Days")?)),
        (None, Some(date)) => Ok(TransitionTime::Date(parse_date(date)?)),
        (None, None) => omitted_delay(element).map(TransitionTime::Days),
        (Some(_), Some(_)) => Err(ErrorCode::MalformedXml.into()),
    }
}

/// Returns 0 days for a transition without a time, because MinIO's clients omit that value. A transition with an
/// unknown element is refused instead: the element may be a misspelled time, and the data would move at once.
fn omitted_delay(element: &Element) -> Result<u32> {
    let is_known = |child: &Element| matches!(child.name(), "StorageClass" | "NewerNoncurrentVersions");
    if element.all_children().iter().all(is_known) { Ok(0) } else { Err(ErrorCode::MalformedXml.into()) }
}

fn parse_noncurrent(element: &Element) -> Result<Noncurrent> {
    let days = match element.child_text("NoncurrentDays")? {
        Some(days) => parse_delay(days, "NoncurrentDays")?,
        None => omitted_delay(element)?,
    };
    Ok(Noncurrent { days, keep: parse_keep(element)? })
}

/// Parses the number of days before a transition. Unlike that of an expiration, it may be 0.
fn parse_delay(text: &str, name: &'static str) -> Result<u32> {
    let days = i32::try_from(parse_number(text, name)?).map(i32::unsigned_abs);
    days.map_err(|_| invalid(format!("'{name}' must not exceed {}", i32::MAX), name, text))
}

/// Rejects a rule that mixes dates and days, or whose actions are not in the order of colder classes and expiration.
pub(super) fn check_order(rule: &LifecycleRule) -> Result<()> {
    let expiration = match rule.expiration {
        Some(Expiration::Days(days)) => Some(TransitionTime::Days(days)),
        Some(Expiration::Date(date)) => Some(TransitionTime::Date(date)),
        Some(Expiration::Markers) | None => None,
    };
    let is_date = |time: &TransitionTime| matches!(time, TransitionTime::Date(_));
    let times = || rule.transitions.iter().map(|transition| &transition.time).chain(&expiration);
    let has_dates = times().any(is_date);
    if has_dates && !times().all(is_date) {
        return Err(refuse(
            "Found mixed 'Date' and 'Days' based Expiration and Transition actions in a lifecycle rule",
        ));
    }
    let position = |time| match time {
        TransitionTime::Days(days) => u64::from(days),
        TransitionTime::Date(date) => date.0,
    };
    check_ascending(&rule.transitions, expiration, position, if has_dates { "Date" } else { "Days" })?;
    check_ascending(&rule.noncurrent_transitions, rule.noncurrent, |time| u64::from(time.days), "NoncurrentDays")
}

/// Rejects transitions to colder classes, or an expiration, that are not later than a transition to a warmer class.
fn check_ascending<Time: Copy>(
    transitions: &[TransitionRule<Time>],
    expiration: Option<Time>,
    position: impl Fn(Time) -> u64,
    field: &'static str,
) -> Result<()> {
    for TransitionRule { time, class, .. } in transitions {
        let is_early = |later: Time| position(later) <= position(*time);
        let early = match transitions.iter().find(|other| class.rank() < other.class.rank() && is_early(other.time)) {
            Some(colder) => format!("transition to {}", colder.class),
            None if expiration.is_some_and(is_early) => "expiration".to_owned(),
            None => continue,
        };
        let message = format!("'{field}' of the {early} must be greater than '{field}' of the transition to {class}");
        return Err(invalid(message, "StorageClass", class.name()));
    }
    Ok(())
}

/// Gives the transitions of a rule their default minimum object size, unless its filter has a condition on the size.
pub(super) fn with_minimum_sizes(mut rule: LifecycleRule, small_objects: SmallObjects) -> LifecycleRule {
    if rule.filter.size_above.is_some() || rule.filter.size_below.is_some() {
        return rule;
    }
    let size_min = |class: StorageClass| match small_objects {
        SmallObjects::StayUnlessArchived if class.is_archive() => 0,
        SmallObjects::StayUnlessArchived | SmallObjects::StayEverywhere => SIZE_MIN_DEFAULT,
    };
    rule.transitions.iter_mut().for_each(|transition| transition.size_min = size_min(transition.class));
    rule.noncurrent_transitions.iter_mut().for_each(|transition| transition.size_min = size_min(transition.class));
    rule
}

/// Writes the transitions of a rule.
pub(super) fn write_all(rule: &LifecycleRule, document: &mut Writer) {
    for TransitionRule { time, class, .. } in &rule.transitions {
        document.open(CURRENT);
        match time {
            TransitionTime::Days(days) => document.value("Days", days),
            TransitionTime::Date(date) => document.text("Date", &timestamp::iso_8601(*date)),
        }
        document.text("StorageClass", class.name());
        document.close();
    }
    for TransitionRule { time, class, .. } in &rule.noncurrent_transitions {
        document.open(NONCURRENT);
        write_noncurrent(*time, document);
        document.text("StorageClass", class.name());
        document.close();
    }
}
