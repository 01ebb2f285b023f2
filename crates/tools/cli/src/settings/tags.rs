//! The tags of a bucket or an object.

use std::collections::BTreeMap;

use super::{Node, Setting};
use crate::services::place::Remote;
use crate::{Error, Result};

const TAGGING: Setting =
    Setting { subresource: "tagging", root: "Tagging", unset_codes: &["NoSuchTagSet", "NoSuchTagSetError"] };

/// Tag values by key.
pub(crate) type Tags = BTreeMap<String, String>;

/// Collects tags from the command line. A repeated key is an error.
pub(crate) fn collect(pairs: &[(String, String)]) -> Result<Tags> {
    let tags = Tags::from_iter(pairs.iter().cloned());
    if tags.len() == pairs.len() { Ok(tags) } else { Err(Error::Usage("a tag key can be given only once")) }
}

pub(crate) async fn read(target: &Remote) -> Result<Tags> {
    let document = TAGGING.read(target).await?;
    let tags = document.all("TagSet").flat_map(|set| set.all("Tag"));
    Ok(tags.map(|tag| (tag.text_at("Key").to_owned(), tag.text_at("Value").to_owned())).collect())
}

/// Replaces all tags.
pub(crate) async fn write(target: &Remote, tags: &Tags) -> Result<()> {
    if tags.is_empty() {
        return TAGGING.delete(target).await;
    }
    let set = Node::new("TagSet", tags.iter().map(|(key, value)| element(key, value)));
    TAGGING.write(target, &Node::new(TAGGING.root, [set])).await
}

pub(super) fn element(key: &str, value: &str) -> Node {
    Node::new("Tag", [Node::leaf("Key", key), Node::leaf("Value", value)])
}
