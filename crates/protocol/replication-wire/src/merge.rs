//! The three-way merge of one object version in two-way replication (decision 0033).

use std::collections::BTreeSet;

use crate::{Annotation, Object, Record, Retention};

/// The result of a three-way merge: the state that a version should have at the replication target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merged {
    /// The merged record of the version; `None` if the version is deleted.
    pub record: Option<Record>,
    /// The replication sides (source, target) that have written something that the merged record does not contain.
    pub losers: BTreeSet<Loser>,
}

/// A side of two-way replication whose change to a version is dropped by the merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loser {
    /// The merge drops a change of the side that sends the version.
    Source,
    /// The merge drops a change of the side that receives the version.
    Target,
}

/// Merges the source's and the target's changes to one version, relative to their common ancestor `base`.
pub fn merge(base: Option<&Record>, source: Option<&Record>, target: Option<&Record>) -> Merged {
    let whole = |record: Option<&Record>| Merged { record: record.cloned(), losers: BTreeSet::new() };
    // The position of a null version changes as other versions are added and removed. The merge does not count that as
    // a write.
    let is_written = |it: &&Record| base.is_none_or(|base| (base.modified, &base.object) != (it.modified, &it.object));
    let has_base_body = |it| base.is_some_and(|base| base.has_same_body(it));
    match (source, target) {
        (Some(source), Some(target)) if source.has_same_body(target) => {
            details(base.filter(|base| base.has_same_body(source)), source, target)
        }
        (Some(source), Some(target)) if has_base_body(source) => whole(Some(target)),
        (Some(source), Some(target)) if has_base_body(target) => whole(Some(source)),
        (Some(source), Some(target)) => bodies(source, target),
        (Some(only), None) | (None, Some(only)) => whole(Some(only).filter(is_written)),
        (None, None) => whole(None),
    }
}

/// Resolves two concurrent writes of different bodies. A locked version wins, then the later one, then the target's.
fn bodies(source: &Record, target: &Record) -> Merged {
    let rank = |it: &Record| (it.is_locked(), it.modified);
    let (winner, lost, loser) =
        if rank(target) < rank(source) { (source, target, Loser::Target) } else { (target, source, Loser::Source) };
    let is_loss = lost.object.is_some() && lost.object != winner.object;
    Merged { record: Some(winner.clone()), losers: is_loss.then_some(loser).into_iter().collect() }
}

/// Merges two records of a version that have the same body, field by field.
fn details(base: Option<&Record>, source: &Record, target: &Record) -> Merged {
    let mut losers = BTreeSet::new();
    let places = [source.place, target.place];
    let place = base.and_then(|base| uncontested(&base.place, places)).unwrap_or(places.into_iter().flatten().min());
    let object = source.object.as_ref().zip(target.object.as_ref()).map(|(source, target)| {
        let base = base.and_then(|base| base.object.clone()).unwrap_or_default();
        object_details(&base, [source, target], &mut losers)
    });
    Merged { record: Some(Record { place, object, ..source.clone() }), losers }
}

fn object_details(base: &Object, sides: [&Object; 2], losers: &mut BTreeSet<Loser>) -> Object {
    let strength = |it: &Option<Retention>| it.map(|retention| (retention.is_compliance, retention.until));
    let names: BTreeSet<_> = sides.iter().flat_map(|side| side.annotations.keys()).collect();
    let annotation = |name: &String| Some((name.clone(), annotation(base, sides, name, losers)?.clone()));
    let annotations = names.into_iter().filter_map(annotation).collect();
    let (tags, retentions, holds) =
        (sides.map(|side| &side.tags), sides.map(|side| side.retention), sides.map(|side| side.hold));
    Object {
        content: sides[0].content.clone(),
        tags: uncontested(&&base.tags, tags).unwrap_or_else(|| strongest(tags, |_| (), losers)).clone(),
        retention: uncontested(&base.retention, retentions).unwrap_or_else(|| strongest(retentions, strength, losers)),
        hold: uncontested(&base.hold, holds).unwrap_or(holds[0].max(holds[1])),
        annotations,
    }
}

fn annotation<'a>(
    base: &'a Object,
    sides: [&'a Object; 2],
    name: &str,
    losers: &mut BTreeSet<Loser>,
) -> Option<&'a Annotation> {
    let (old, values) = (base.annotations.get(name), sides.map(|side| side.annotations.get(name)));
    // A side that has set compliance retention can no longer replace or delete the version's annotations, so they win
    // the merge.
    let is_compliance = |object: &Object| object.retention.is_some_and(|retention| retention.is_compliance);
    let is_pinned = |side: usize| values[side].is_some() && is_compliance(sides[side]) && !is_compliance(base);
    if let Some((side, other, loser)) =
        [(0, 1, Loser::Target), (1, 0, Loser::Source)].into_iter().find(|it| is_pinned(it.0))
    {
        losers.extend((values[other].is_some() && ![old, values[side]].contains(&values[other])).then_some(loser));
        return values[side];
    }
    // As with versions, writing an annotation wins over deleting it. The deleting side is not reported as having lost a
    // change.
    let only = uncontested(&old, values).or(values[0].xor(values[1]).map(Some));
    only.unwrap_or_else(|| strongest(values, |_| (), losers))
}

/// Returns the merged value, or `None` if the source and the target have changed it in different ways.
fn uncontested<T: PartialEq>(base: &T, [source, target]: [T; 2]) -> Option<T> {
    if source == *base { Some(target) } else { (target == *base || target == source).then_some(source) }
}

/// Resolves a merge conflict: returns the value with the greater `strength`, or the target's in a tie, and records that
/// the other side's change was dropped.
fn strongest<T, K: Ord>([source, target]: [T; 2], strength: impl Fn(&T) -> K, losers: &mut BTreeSet<Loser>) -> T {
    let (winner, loser) =
        if strength(&target) < strength(&source) { (source, Loser::Target) } else { (target, Loser::Source) };
    losers.insert(loser);
    winner
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Content, Local, Name};

    /// Builds a test record from a timestamp followed by details: `t1` tags, `a1` an annotation, `g1` and `c1`
    /// retentions, `h1` a legal hold, `p1` a position.
    fn record(text: &str) -> Option<Record> {
        let mut words = text.split_whitespace();
        let (date, mut place) = (words.next()?, None);
        let mut object =
            Object { content: Content { etag: date.to_owned(), ..Content::default() }, ..Object::default() };
        for (kind, value) in words.map(|word| word.split_at(1)) {
            let number = value.parse().unwrap();
            match kind {
                "t" => object.tags = [("tag".to_owned(), value.to_owned())].into(),
                "a" | "b" => {
                    let annotation = Annotation { size: number, etag: String::new(), checksum: None };
                    object.annotations.insert(kind.to_owned(), annotation);
                }
                "g" | "c" => object.retention = Some(Retention { is_compliance: kind == "c", until: number }),
                "h" => object.hold = Some(number == 1),
                _ => place = Some(number),
            }
        }
        let name = Name { key: "key".to_owned(), id: None };
        Some(Record { name, place, modified: date.parse().unwrap(), object: Some(object), local: Local::default() })
    }

    fn merged(texts: [&str; 3]) -> Merged {
        let [base, source, target] = texts.map(record);
        merge(base.as_ref(), source.as_ref(), target.as_ref())
    }

    #[test]
    fn changes_of_both_sides_are_kept_or_their_loser_is_named() {
        for (texts, expected, loser) in [
            (["5", "", "7"], "7", None),
            (["5", "7", ""], "7", None),
            (["5", "", "5 h1"], "5 h1", None),
            (["5", "", "5 p6"], "", None),
            (["5", "5 p6", ""], "", None),
            (["5", "3", "5 t1"], "3", None),
            (["5", "5 t1", "3"], "3", None),
            (["5", "6", "7"], "7", Some(Loser::Source)),
            (["", "7", "6"], "7", Some(Loser::Target)),
            (["", "7", "6 h1"], "6 h1", Some(Loser::Source)),
            (["5 a1", "5 t1 b1", "5 a1 h1"], "5 t1 b1 h1", None),
            (["5 a1", "5 a2", "5"], "5 a2", None),
            (["5 a1", "5 a2", "5 a3"], "5 a3", Some(Loser::Source)),
            (["5 a1", "5 a2", "5 a1 c8"], "5 a1 c8", Some(Loser::Source)),
            (["5 a1", "5 a1 c8", "5 a2"], "5 a1 c8", Some(Loser::Target)),
            (["5", "5 t1", "5 t2"], "5 t2", Some(Loser::Source)),
            (["5", "5 h1", "5 h0"], "5 h1", None),
            (["5 g7", "5 g9", "5"], "5 g9", Some(Loser::Target)),
            (["5 g7", "5 g9", "5 c8"], "5 c8", Some(Loser::Source)),
            (["5", "5 p6", "5 p8"], "5 p6", None),
        ] {
            let expected = Merged { record: record(expected), losers: loser.into_iter().collect() };
            assert_eq!(merged(texts), expected, "{texts:?}");
        }
    }

    #[test]
    fn the_change_of_one_side_is_taken_whatever_its_date() {
        let all = ["", "3", "5", "5 t1", "5 h1", "5 h0", "5 g9", "5 c8", "5 c8 a3", "5 a1", "5 a2 b1", "5 p6", "7 h1"];
        for (base, changed) in all.into_iter().flat_map(|base| all.map(|changed| (base, changed))) {
            for texts in [[base, changed, base], [base, base, changed], [base, changed, changed]] {
                assert_eq!(merged(texts), Merged { record: record(changed), losers: BTreeSet::new() }, "{texts:?}");
            }
        }
    }
}
