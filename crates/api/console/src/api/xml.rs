//! [`Xml`]: path queries on the XML responses of the APIs.

use s3_wire::xml::Element;

/// Path queries on an XML element. A path consists of element names separated by slashes. `*` matches any name, and the
/// empty path selects the element itself.
pub(crate) trait Xml {
    /// Returns all elements at `path`, in document order.
    fn all(&self, path: &str) -> Vec<&Element>;

    /// Returns the text of each element at `path`.
    fn texts(&self, path: &str) -> Vec<&str> {
        self.all(path).into_iter().map(Element::text).collect()
    }

    /// Returns the text of the first element at `path`, or an empty string.
    fn at(&self, path: &str) -> &str {
        self.all(path).first().map_or("", |element| element.text())
    }
}

impl Xml for Element {
    fn all(&self, path: &str) -> Vec<&Element> {
        path.split_terminator('/').fold(vec![self], |parents, step| {
            let children = parents.into_iter().flat_map(Element::all_children);
            children.filter(|child| step == "*" || step == child.name()).collect()
        })
    }
}
