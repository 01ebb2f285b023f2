//! Converts bucket configurations from the structure that the AWS CLI accepts to S3 XML.

use std::fmt::Write;

use crate::tree::{Node, Value};

/// Serializes `node` as an element called `name`. A list becomes one element for each item, named in the singular:
/// `Rules` becomes `Rule` elements.
pub(crate) fn element(name: &str, node: &Node) -> String {
    let mut document = String::new();
    write_element(&mut document, name, node);
    document
}

fn write_element(document: &mut String, name: &str, node: &Node) {
    // S3's element names are alphanumeric, so other characters are dropped.
    let name: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
    if let Value::List(items) = &node.value {
        let singular = name.strip_suffix('s').unwrap_or(&name);
        return items.iter().for_each(|item| write_element(document, singular, item));
    }
    write!(document, "<{name}>").expect("writing to a string cannot fail");
    match &node.value {
        Value::Map(members) => members.iter().for_each(|(name, member)| write_element(document, name, member)),
        Value::Text(text) | Value::Bare(text) => document.push_str(&escape(text)),
        Value::Empty | Value::List(_) => {}
    }
    write!(document, "</{name}>").expect("writing to a string cannot fail");
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Format;

    #[test]
    fn what_the_aws_cli_takes_becomes_what_s3_takes() {
        let text =
            r#"{"Rules": [{"ID": "a&b", "Filter": {"And": {"Tags": [{"Key": "k"}, {"Key": "l"}]}}, "Days": 3}]}"#;
        let node = Node::read(text, Format::Json).unwrap();
        let tags = "<Tag><Key>k</Key></Tag><Tag><Key>l</Key></Tag>";
        let rule = format!("<ID>a&amp;b</ID><Filter><And>{tags}</And></Filter><Days>3</Days>");
        assert_eq!(element("Root", &node), format!("<Root><Rule>{rule}</Rule></Root>"));
    }
}
