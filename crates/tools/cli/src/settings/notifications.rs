//! The notification rules of a bucket.

use std::collections::BTreeSet;

use super::{Node, Setting, refused};
use crate::services::place::Remote;
use crate::{Error, Result};

const NOTIFICATION: Setting =
    Setting { subresource: "notification", root: "NotificationConfiguration", unset_codes: &[] };

/// For each service in an ARN: the element of a rule, and the element of its ARN.
const ELEMENTS: [(&str, &str, &str); 3] = [
    ("sns", "TopicConfiguration", "Topic"),
    ("sqs", "QueueConfiguration", "Queue"),
    ("lambda", "CloudFunctionConfiguration", "CloudFunction"),
];

/// A rule that sends events to a target.
pub(crate) struct Rule {
    /// The ID, which can be empty.
    pub(crate) id: String,
    pub(crate) arn: String,
    pub(crate) events: Vec<String>,
    pub(crate) prefix: String,
    pub(crate) suffix: String,
}

impl Rule {
    /// Returns whether both rules send the same events to the same target.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        (&self.arn, &self.prefix, &self.suffix) == (&other.arn, &other.prefix, &other.suffix)
            && BTreeSet::from_iter(&self.events) == BTreeSet::from_iter(&other.events)
    }

    fn decode(node: &Node) -> Option<Self> {
        let (_, _, arn) = ELEMENTS.iter().find(|(_, element, _)| *element == node.name)?;
        let filter = |name: &str| {
            let mut filters = node.find("Filter/S3Key").into_iter().flat_map(|key| &key.children);
            let filter = filters.find(|filter| filter.text_at("Name").eq_ignore_ascii_case(name));
            filter.map_or("", |filter| filter.text_at("Value")).to_owned()
        };
        Some(Self {
            id: node.text_at("Id").to_owned(),
            arn: node.text_at(arn).to_owned(),
            events: node.all("Event").map(|event| event.text.clone()).collect(),
            prefix: filter("prefix"),
            suffix: filter("suffix"),
        })
    }

    fn encode(&self) -> Result<Node> {
        let elements = ELEMENTS.iter().find(|(service, ..)| self.arn.split(':').nth(2) == Some(service));
        let (_, element, arn) = elements.ok_or(Error::Usage("expected an ARN such as arn:minio:sqs::NAME:webhook"))?;
        let mut node = Node::new(element, (!self.id.is_empty()).then(|| Node::leaf("Id", &self.id)));
        node.set(arn, &self.arn);
        node.children.extend(self.events.iter().map(|event| Node::leaf("Event", event)));
        for (name, value) in [("prefix", &self.prefix), ("suffix", &self.suffix)] {
            if !value.is_empty() {
                let filter = Node::new("FilterRule", [Node::leaf("Name", name), Node::leaf("Value", value)]);
                node.entry("Filter/S3Key").children.push(filter);
            }
        }
        Ok(node)
    }
}

/// Expands the short names `put`, `delete` and `get`. Other names must be those of the S3 API.
pub(crate) fn event_names(words: &[impl AsRef<str>]) -> Result<Vec<String>> {
    let names = words.iter().map(|word| match word.as_ref() {
        "put" => Ok("s3:ObjectCreated:*"),
        "delete" => Ok("s3:ObjectRemoved:*"),
        "get" => Ok("s3:ObjectAccessed:*"),
        name if name.starts_with("s3:") => Ok(name),
        _ => Err(Error::Usage("unknown event: expected put, delete, get, or a name such as s3:ObjectCreated:Copy")),
    });
    names.map(|name| name.map(str::to_owned)).collect()
}

pub(crate) async fn list(bucket: &Remote) -> Result<Vec<Rule>> {
    Ok(NOTIFICATION.read(bucket).await?.children.iter().filter_map(Rule::decode).collect())
}

/// Adds a rule. If an equivalent rule exists, nothing is added and that rule is returned.
pub(crate) async fn create(bucket: &Remote, rule: &Rule) -> Result<Option<Rule>> {
    let node = rule.encode()?;
    let mut configuration = NOTIFICATION.read(bucket).await?;
    for existing in configuration.children.iter().filter_map(Rule::decode) {
        if existing.is_equivalent(rule) {
            return Ok(Some(existing));
        }
        if !rule.id.is_empty() && existing.id == rule.id {
            return Err(refused(bucket, format!("another notification rule has the ID {}", rule.id)));
        }
    }
    configuration.children.push(node);
    NOTIFICATION.write(bucket, &configuration).await.map(|()| None)
}

/// Deletes the selected rules. Fails if there are none.
pub(crate) async fn delete(bucket: &Remote, is_selected: &dyn Fn(&Rule) -> bool) -> Result<()> {
    let mut configuration = NOTIFICATION.read(bucket).await?;
    let count = configuration.children.len();
    configuration.children.retain(|node| !Rule::decode(node).is_some_and(|rule| is_selected(&rule)));
    if configuration.children.len() == count {
        return Err(refused(bucket, "no notification configuration matched"));
    }
    NOTIFICATION.write(bucket, &configuration).await
}

pub(crate) async fn delete_all(bucket: &Remote) -> Result<()> {
    NOTIFICATION.write(bucket, &Node::new(NOTIFICATION.root, [])).await
}
