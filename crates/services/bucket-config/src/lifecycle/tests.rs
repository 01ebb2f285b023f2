//! Tests of the parsing and serialization of lifecycle rules.

use super::*;
use crate::document::check_round_trip;

fn parse(inside: &str) -> Result<Lifecycle, ErrorCode> {
    let body = format!("<LifecycleConfiguration>{inside}</LifecycleConfiguration>");
    <Lifecycle as Document>::parse(body.as_bytes(), "bucket").map_err(|error| error.code())
}

fn rule(inside: &str) -> String {
    format!("<Rule><ID>one</ID><Status>Enabled</Status>{inside}</Rule>")
}

#[test]
fn rules_are_written_as_they_were_put() {
    let tag = "<Tag><Key>k</Key><Value>v</Value></Tag>";
    let days = "<Expiration><Days>3</Days></Expiration>";
    for inside in [
        format!("<Prefix>logs/</Prefix>{days}"),
        format!("<Filter/>{days}"),
        format!("<Filter><Prefix></Prefix></Filter>{days}"),
        format!("<Filter>{tag}</Filter>{days}"),
        format!(
            "<Filter><And><Prefix>a</Prefix>{tag}<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></And></Filter>{days}"
        ),
        "<Prefix/><Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>".to_owned(),
        "<Prefix/><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>".to_owned(),
        "<Prefix/><Expiration><ExpiredObjectDeleteMarker>false</ExpiredObjectDeleteMarker></Expiration>".to_owned(),
        "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>5\
         </NewerNoncurrentVersions></NoncurrentVersionExpiration>"
            .to_owned(),
        "<Filter/><AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation>\
         </AbortIncompleteMultipartUpload>"
            .to_owned(),
    ] {
        let document = parse(&rule(&inside)).unwrap_or_else(|code| panic!("{code:?}: {inside}"));
        check_round_trip(&document);
    }
}

#[test]
fn conditions_side_by_side_hold_together() {
    let days = "<Expiration><Days>3</Days></Expiration>";
    let tag = |name: &str| format!("<Tag><Key>{name}</Key><Value>v</Value></Tag>");
    let [one, two] = ["k", "l"].map(tag);
    let mixed = format!("<Filter><Prefix>a/</Prefix>{one}<And><Prefix>a</Prefix>{two}</And></Filter>{days}");
    let and = format!("<Filter><And><Prefix>a/</Prefix>{one}{two}</And></Filter>{days}");
    assert_eq!(parse(&rule(&mixed)), parse(&rule(&and)));
}

#[test]
fn rules_without_an_id_get_one_and_disabled_ones_do_nothing() {
    let days = "<Prefix/><Expiration><Days>3</Days></Expiration>";
    let disabled = format!("<Rule><Status>Disabled</Status>{days}</Rule>");
    let mut document = parse(&format!("{}{disabled}", rule(days))).unwrap();
    document.name_rules(|| "made".to_owned());
    assert_eq!(document.rules.iter().map(|rule| rule.id.as_deref()).collect::<Vec<_>>(), [Some("one"), Some("made")]);
    assert_eq!(document.enabled().len(), 1);
    let tags = BTreeMap::new();
    let expiry = document.expires(&Facts { key: "key", size: 0, tags: &tags }, UnixMillis(5));
    assert_eq!(expiry, Some((UnixMillis(4 * DAY_MILLIS), "one")));
}

#[test]
fn what_no_rule_can_be_is_refused() {
    let (malformed, argument, request) =
        (ErrorCode::MalformedXml, ErrorCode::InvalidArgument, ErrorCode::InvalidRequest);
    let days = "<Expiration><Days>3</Days></Expiration>";
    let tag = "<Tag><Key>k</Key><Value>v</Value></Tag>";
    let abort =
        "<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>";
    for (inside, code) in [
        (String::new(), malformed),
        ("<Filter/>".to_owned(), request),
        (days.to_owned(), malformed),
        (format!("<Prefix/><Filter/>{days}"), malformed),
        (format!("<Filter><Prefix>a</Prefix><And><Prefix>b</Prefix>{tag}</And></Filter>{days}"), request),
        (format!("<Filter><And/></Filter>{days}"), malformed),
        (format!("<Filter><And>{tag}{tag}</And></Filter>{days}"), request),
        (format!("<Filter>{tag}</Filter>{abort}"), request),
        ("<Filter/><Expiration><Days>0</Days></Expiration>".to_owned(), argument),
        ("<Filter/><Expiration><Days>x</Days></Expiration>".to_owned(), malformed),
        ("<Filter/><Expiration/>".to_owned(), malformed),
        ("<Filter/><Expiration><Days>1</Days><Date>2030-01-01T00:00:00Z</Date></Expiration>".to_owned(), malformed),
        ("<Filter/><Expiration><Date>2030-01-01T00:00:01Z</Date></Expiration>".to_owned(), argument),
        (
            "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>101\
             </NewerNoncurrentVersions></NoncurrentVersionExpiration>"
                .to_owned(),
            argument,
        ),
    ] {
        assert_eq!(parse(&rule(&inside)), Err(code), "{inside}");
    }
    let long = format!("<Rule><ID>{}</ID><Status>Enabled</Status><Prefix/>{days}</Rule>", "i".repeat(256));
    assert_eq!(parse(&long), Err(argument));
    assert_eq!(parse(&rule(&format!("<Prefix/>{days}")).repeat(2)), Err(argument));
    assert_eq!(parse(&format!("<Rule><Status>enabled</Status><Prefix/>{days}</Rule>")), Err(malformed));
    assert_eq!(parse(""), Err(malformed));
}

const DATE: &str = "<Date>2030-01-01T00:00:00.000Z</Date>";

fn current(time: &str, class: &str) -> String {
    format!("<Transition>{time}<StorageClass>{class}</StorageClass></Transition>")
}

fn after(days: i64, class: &str) -> String {
    current(&format!("<Days>{days}</Days>"), class)
}

fn noncurrent(days: i64, class: &str) -> String {
    format!(
        "<NoncurrentVersionTransition><NoncurrentDays>{days}</NoncurrentDays><NewerNoncurrentVersions>2\
         </NewerNoncurrentVersions><StorageClass>{class}</StorageClass></NoncurrentVersionTransition>"
    )
}

#[test]
fn transitions_are_written_as_they_were_put() {
    for (actions, classes) in [
        (after(0, "GLACIER"), vec![StorageClass::Glacier]),
        (current(DATE, "ONEZONE_IA"), vec![StorageClass::OnezoneIa]),
        (
            after(9, "DEEP_ARCHIVE") + &after(1, "STANDARD_IA") + &noncurrent(0, "GLACIER_IR"),
            vec![StorageClass::StandardIa, StorageClass::GlacierIr, StorageClass::DeepArchive],
        ),
    ] {
        let document = parse(&rule(&format!("<Filter/>{actions}"))).unwrap();
        assert!(document.write().contains(&format!("</Status>{actions}</Rule>")), "{}", document.write());
        assert_eq!(Vec::from_iter(document.transition_classes()), classes);
        check_round_trip(&document);
    }
}

#[test]
fn a_transition_without_a_time_is_due_after_zero_days() {
    let explicit = after(0, "GLACIER") + &noncurrent(0, "GLACIER");
    let omitted = explicit.replace("<Days>0</Days>", "").replace("<NoncurrentDays>0</NoncurrentDays>", "");
    let [explicit, omitted] = [explicit, omitted].map(|actions| parse(&rule(&format!("<Filter/>{actions}"))).unwrap());
    assert_eq!(omitted, explicit);
}

#[test]
fn invalid_transitions_are_refused() {
    let (malformed, argument, request) =
        (ErrorCode::MalformedXml, ErrorCode::InvalidArgument, ErrorCode::InvalidRequest);
    let expiration = "<Expiration><Days>3</Days></Expiration>";
    let noncurrent_expiration =
        "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays></NoncurrentVersionExpiration>";
    for (actions, code) in [
        (after(1, "STANDARD"), malformed),
        (after(1, "REDUCED_REDUNDANCY"), malformed),
        (after(1, "COLD"), malformed),
        (current("<Day>30</Day>", "GLACIER"), malformed),
        (noncurrent(30, "GLACIER").replace("NoncurrentDays", "Days"), malformed),
        (current(&format!("<Days>1</Days>{DATE}"), "GLACIER"), malformed),
        (current("<Date>2030-01-01T00:00:01Z</Date>", "GLACIER"), argument),
        (after(-1, "GLACIER"), argument),
        (after(1 << 31, "GLACIER"), argument),
        (after(1, "GLACIER") + &after(2, "GLACIER"), request),
        (after(1, "STANDARD_IA") + &current(DATE, "GLACIER"), request),
        (current(DATE, "GLACIER") + expiration, request),
        (after(2, "STANDARD_IA") + &after(2, "GLACIER"), argument),
        (after(3, "GLACIER") + expiration, argument),
        (noncurrent(2, "STANDARD_IA") + &noncurrent(1, "GLACIER"), argument),
        (noncurrent(3, "GLACIER") + noncurrent_expiration, argument),
    ] {
        assert_eq!(parse(&rule(&format!("<Filter/>{actions}"))), Err(code), "{actions}");
    }
}

#[test]
fn small_objects_stay_unless_the_filter_or_the_default_admits_them() {
    let actions = after(1, "GLACIER_IR") + &after(2, "GLACIER") + &noncurrent(1, "STANDARD_IA");
    let size = 128 * 1024;
    for (filter, small_objects, expected) in [
        ("", SmallObjects::StayEverywhere, [size, size, size]),
        ("", SmallObjects::StayUnlessArchived, [size, 0, size]),
        ("<ObjectSizeGreaterThan>0</ObjectSizeGreaterThan>", SmallObjects::StayEverywhere, [0, 0, 0]),
        ("<ObjectSizeLessThan>9</ObjectSizeLessThan>", SmallObjects::StayEverywhere, [0, 0, 0]),
    ] {
        let document = parse(&rule(&format!("<Filter>{filter}</Filter>{actions}"))).unwrap();
        let rule = Lifecycle { small_objects, ..document }.enabled().remove(0);
        let sizes =
            [rule.transitions[0].size_min, rule.transitions[1].size_min, rule.noncurrent_transitions[0].size_min];
        assert_eq!(sizes, expected, "{filter} {small_objects:?}");
    }
}
