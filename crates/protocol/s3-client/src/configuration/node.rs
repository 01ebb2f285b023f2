//! [`Node`]: an XML element that can be edited.

use s3_wire::xml::{Element, NAMESPACE};

/// An XML element with either text or children.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// The name of the element.
    pub name: String,
    /// The text of an element without children.
    pub text: String,
    /// The child elements, in document order.
    pub children: Vec<Node>,
}

impl Node {
    /// Creates an element with children.
    pub fn new(name: &str, children: impl IntoIterator<Item = Self>) -> Self {
        Self { name: name.to_owned(), text: String::new(), children: children.into_iter().collect() }
    }

    /// Creates an element with text.
    pub fn leaf(name: &str, text: impl ToString) -> Self {
        Self { name: name.to_owned(), text: text.to_string(), children: Vec::new() }
    }

    /// Parses a document. Returns `None` if it is malformed or has another root element.
    pub fn parse(document: &[u8], root: &str) -> Option<Self> {
        Element::parse(document, root).ok().as_ref().map(Self::from)
    }

    /// Returns the children called `name`.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// Returns the first descendant at a path such as `Rule/Status`.
    pub fn find(&self, path: &str) -> Option<&Self> {
        path.split('/').try_fold(self, |node, name| node.all(name).next())
    }

    /// Returns the text at `path`, which is empty if the element is missing.
    pub fn text_at(&self, path: &str) -> &str {
        self.find(path).map_or("", |node| &node.text)
    }

    /// Returns the texts of the children called `name`.
    pub fn texts(&self, name: &str) -> Vec<&str> {
        self.all(name).map(|child| child.text.as_str()).collect()
    }

    /// Returns the first descendant at `path`, and creates it if it is missing.
    pub fn entry(&mut self, path: &str) -> &mut Self {
        path.split('/').fold(self, |node, name| {
            let index = node.children.iter().position(|child| child.name == name).unwrap_or(node.children.len());
            if index == node.children.len() {
                node.children.push(Self::new(name, []));
            }
            &mut node.children[index]
        })
    }

    /// Sets the text at `path`.
    pub fn set(&mut self, path: &str, text: impl ToString) {
        self.entry(path).text = text.to_string();
    }

    /// Removes the children called `name`, and returns them.
    pub fn remove(&mut self, name: &str) -> Vec<Self> {
        self.children.extract_if(.., |child| child.name == name).collect()
    }

    /// Encodes the element as a document in the S3 namespace.
    pub fn to_xml(&self) -> String {
        format!("<{0} xmlns=\"{NAMESPACE}\">{1}</{0}>", self.name, self.content())
    }

    fn content(&self) -> String {
        if self.children.is_empty() {
            // A parser would convert a literal carriage return to a line feed.
            return quick_xml::escape::escape(&self.text).into_owned();
        }
        self.children.iter().map(|child| format!("<{0}>{1}</{0}>", child.name, child.content())).collect()
    }
}

impl From<&Element> for Node {
    fn from(element: &Element) -> Self {
        let children = element.all_children().iter().map(Self::from).collect();
        Self { name: element.name().to_owned(), text: element.text().to_owned(), children }
    }
}
