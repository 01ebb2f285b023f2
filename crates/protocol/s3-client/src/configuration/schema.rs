//! [`Field`]: the schema of a configuration. It maps the XML of the S3 API to the JSON of the AWS CLI and of `mc`.

use serde_json::{Map, Value};

use super::Node;

/// An XML element and its JSON form.
pub(super) struct Field {
    pub(super) name: &'static str,
    /// The JSON key of the array, if the element can be repeated.
    plural: Option<&'static str>,
    kind: Kind,
}

/// The content of an element.
pub(super) enum Kind {
    Text,
    /// An integer that is not negative.
    Number,
    Boolean,
    Group(&'static [Field]),
}

impl Field {
    pub(super) const fn one(name: &'static str, kind: Kind) -> Self {
        Self { name, plural: None, kind }
    }

    pub(super) const fn many(name: &'static str, plural: &'static str, kind: Kind) -> Self {
        Self { name, plural: Some(plural), kind }
    }

    /// Converts JSON to an element. As in `mc`, keys are case-insensitive.
    pub(super) fn decode(&self, value: &Value) -> Result<Node, String> {
        match (&self.kind, value) {
            (Kind::Group(_), Value::Object(object)) => self.decode_group(object),
            // The console of Amazon S3 shows rules as an array without the enclosing object.
            (Kind::Group([rule @ Self { plural: Some(_), .. }]), Value::Array(items)) => {
                let rules: Result<Vec<_>, _> = items.iter().map(|item| rule.decode(item)).collect();
                Ok(Node::new(self.name, rules?))
            }
            (Kind::Text | Kind::Number | Kind::Boolean, Value::String(text)) => Ok(Node::leaf(self.name, text)),
            (Kind::Number, Value::Number(_)) | (Kind::Boolean, Value::Bool(_)) => Ok(Node::leaf(self.name, value)),
            _ => Err(self.wrong_type()),
        }
    }

    fn decode_group(&self, object: &Map<String, Value>) -> Result<Node, String> {
        let mut children = Vec::new();
        for (key, value) in object {
            match (self.field(key)?, value) {
                // Go encodes an empty array as null.
                (Self { plural: Some(_), .. }, Value::Null) => {}
                (field @ Self { plural: Some(_), .. }, Value::Array(items)) => {
                    for (index, item) in items.iter().enumerate() {
                        let located = |reason| format!("{} {}: {reason}", field.name, index + 1);
                        children.push(field.decode(item).map_err(located)?);
                    }
                }
                (field, value) => children.push(field.decode(value)?),
            }
        }
        Ok(Node::new(self.name, children))
    }

    /// Checks the names, counts and types in `node`. Returns it with canonical names and numbers.
    pub(super) fn validate(&self, node: Node) -> Result<Node, String> {
        let trimmed = node.text.trim();
        // Programs that have only floating-point numbers write 30 as 30.0.
        let whole = trimmed.strip_suffix(".0").unwrap_or(trimmed);
        let text = match self.kind {
            Kind::Text if node.text.contains('\0') => return Err(format!("{} contains a NUL character", self.name)),
            Kind::Text => node.text.as_str(),
            Kind::Number => &whole.parse::<u64>().map_err(|_| self.wrong_type())?.to_string(),
            Kind::Boolean if matches!(trimmed, "true" | "false") => trimmed,
            Kind::Group(_) if trimmed.is_empty() => "",
            _ => return Err(self.wrong_type()),
        };
        let mut valid = Node::leaf(self.name, text);
        for child in node.children {
            let field = self.field(&child.name)?;
            if field.plural.is_none() && valid.find(field.name).is_some() {
                return Err(format!("{} is repeated in {}", field.name, self.name));
            }
            valid.children.push(field.validate(child)?);
        }
        Ok(valid)
    }

    /// Converts an element to JSON. Unknown elements are included.
    pub(super) fn encode(&self, node: &Node) -> Value {
        const UNKNOWN: Field = Field::one("", Kind::Text);
        match self.kind {
            Kind::Number => return node.text.parse::<u64>().map_or_else(|_| node.text.clone().into(), Value::from),
            Kind::Boolean => return (node.text == "true").into(),
            Kind::Text if node.children.is_empty() => return node.text.clone().into(),
            Kind::Text | Kind::Group(_) => {}
        }
        let mut object = Map::new();
        for child in &node.children {
            let field = self.field(&child.name).unwrap_or(&UNKNOWN);
            object.entry(field.plural.unwrap_or(&child.name)).or_insert_with(|| {
                let mut values = Vec::from_iter(node.all(&child.name).map(|item| field.encode(item)));
                if field.plural.is_none() && values.len() == 1 { values.remove(0) } else { values.into() }
            });
        }
        object.into()
    }

    fn field(&self, name: &str) -> Result<&'static Self, String> {
        let Kind::Group(fields) = self.kind else { return Err(self.wrong_type()) };
        let is_name = |known: &str| known.eq_ignore_ascii_case(name);
        fields.iter().find(|field| is_name(field.name) || field.plural.is_some_and(is_name)).ok_or_else(|| {
            let known = Vec::from_iter(fields.iter().map(|field| field.plural.unwrap_or(field.name)));
            format!("unknown field `{name}` in {}: expected {}", self.name, known.join(", "))
        })
    }

    fn wrong_type(&self) -> String {
        let expected = match self.kind {
            Kind::Text => "a string",
            Kind::Number => "a whole number that is not negative",
            Kind::Boolean => "true or false",
            Kind::Group(_) => "an object with fields",
        };
        format!("{} must be {expected}", self.name)
    }
}
