//! [`Xml`]: path queries on the XML responses of the APIs.

use s3_wire::xml::Element;

/// A path is names between slashes. `*` is any name, and the empty path the element itself.
pub(crate) trait Xml {
    /// All elements at `path`, in order.
    fn all(&self, path: &str) -> Vec<&Element>;

    /// Their texts.
    fn texts(&self, path: &str) -> Vec<&str> {
        self.all(path).into_iter().map(Element::text).collect()
    }

    /// The text of the first; empty if there is none.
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
