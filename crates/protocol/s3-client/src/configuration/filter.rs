//! The filter of a lifecycle rule. The S3 API has three places for its conditions: `Prefix`, `Filter` and `And`.

use super::Node;

/// Returns all conditions of `rule` as the children of one `And` element. An empty prefix is omitted.
pub fn conditions(rule: &Node) -> Node {
    let direct = rule.all("Filter").flat_map(|filter| &filter.children);
    let nested = direct.flat_map(|it| if it.name == "And" { &it.children[..] } else { std::slice::from_ref(it) });
    let all = rule.all("Prefix").chain(nested);
    Node::new("And", all.filter(|condition| condition.name != "Prefix" || !condition.text.is_empty()).cloned())
}

/// Replaces the filter of `rule` with the children of the element `and`.
pub fn set_conditions(rule: &mut Node, and: Node) {
    rule.remove("Prefix");
    rule.entry("Filter").children = if and.children.len() < 2 { and.children } else { vec![and] };
}

/// Rejects conditions that MinIO would ignore. The rule would then apply to more objects than it specifies.
///
/// # Errors
///
/// Returns the reason, for display.
pub fn check(and: &Node) -> Result<(), &'static str> {
    if ["Prefix", "ObjectSizeLessThan", "ObjectSizeGreaterThan"].iter().any(|name| 1 < and.all(name).count()) {
        return Err("a rule can have only one prefix, one minimum size and one maximum size");
    }
    if and.all("Tag").any(|tag| tag.text_at("Key").is_empty()) {
        return Err("a tag in a filter must have a key");
    }
    if and.text_at("ObjectSizeLessThan") == "0" {
        return Err("no object is smaller than 0 bytes: correct or remove the size limit");
    }
    Ok(())
}

/// Rejects a `Tag` or `And` that was left empty, if ignoring it would apply `rule` to more objects than intended.
pub(super) fn check_complete(rule: &Node) -> Result<(), &'static str> {
    let Some(filter) = rule.find("Filter") else { return Ok(()) };
    let is_empty = |node: &Node| node.children.is_empty();
    // Go programs write both elements when neither is set.
    let is_incomplete = match (filter.find("And"), filter.find("Tag")) {
        (Some(and), _) if and.all("Tag").any(is_empty) => true,
        (Some(and), None) => is_empty(and) && conditions(rule).children.is_empty(),
        (None, Some(tag)) => is_empty(tag),
        _ => false,
    };
    if is_incomplete { Err("the filter has an empty Tag or And: complete or remove it") } else { Ok(()) }
}
