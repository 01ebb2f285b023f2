//! [`Parameter`]: one declaration that yields both the published JSON Schema of an argument and its check.

use serde_json::{Map, Value, json};

use crate::{Error, Result};

/// The largest integer that all JSON implementations represent exactly.
pub(crate) const INTEGER_MAX: u64 = (1 << 53) - 1;

/// A parameter of a tool.
pub(crate) struct Parameter {
    name: &'static str,
    kind: Kind,
    is_required: bool,
    description: &'static str,
}

/// The values that a parameter accepts.
pub(crate) enum Kind {
    /// The name of a bucket or a snapshot. It has no character that is special in a URL.
    Bucket,
    /// A string whose number of characters is in this range.
    Text {
        min: usize,
        max: usize,
    },
    Integer {
        min: u64,
        max: u64,
        default: Option<u64>,
    },
    Boolean,
    Choice(&'static [&'static str]),
}

/// Arguments that satisfy the schema of their tool, with the defaults of integers filled in.
pub(crate) struct Arguments(Value);

pub(crate) const fn required(name: &'static str, kind: Kind, description: &'static str) -> Parameter {
    Parameter { name, kind, is_required: true, description }
}

pub(crate) const fn optional(name: &'static str, kind: Kind, description: &'static str) -> Parameter {
    Parameter { name, kind, is_required: false, description }
}

/// Returns the input schema of a tool.
pub(crate) fn input_schema(parameters: &[Parameter]) -> Value {
    let (mut properties, mut required) = (json!({}), Vec::new());
    for parameter in parameters {
        properties[parameter.name] = parameter.kind.schema();
        properties[parameter.name]["description"] = parameter.description.into();
        required.extend(parameter.is_required.then_some(parameter.name));
    }
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

impl Kind {
    fn schema(&self) -> Value {
        match self {
            Self::Bucket => json!({ "type": "string", "pattern": "^[a-z0-9][a-z0-9._-]{2,254}$" }),
            Self::Text { min, max } => json!({ "type": "string", "minLength": min, "maxLength": max }),
            Self::Integer { min, max, default } => {
                let mut schema = json!({ "type": "integer", "minimum": min, "maximum": max });
                if let Some(default) = default {
                    schema["default"] = (*default).into();
                }
                schema
            }
            Self::Boolean => json!({ "type": "boolean" }),
            Self::Choice(choices) => json!({ "type": "string", "enum": choices }),
        }
    }

    fn accepts(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Bucket, Value::String(name)) => {
                let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-');
                (3..=255).contains(&name.len()) && name.bytes().all(is_allowed) && !name.starts_with(['.', '_', '-'])
            }
            (Self::Text { min, max }, Value::String(text)) => (*min..=*max).contains(&text.chars().count()),
            (Self::Integer { min, max, .. }, _) => integer(value).is_some_and(|number| (*min..=*max).contains(&number)),
            (Self::Boolean, Value::Bool(_)) => true,
            (Self::Choice(choices), Value::String(text)) => choices.contains(&text.as_str()),
            _ => false,
        }
    }
}

impl Arguments {
    /// Rejects unknown, missing and invalid arguments.
    pub(crate) fn check(parameters: &[Parameter], mut given: Map<String, Value>) -> Result<Self> {
        let names = Vec::from_iter(parameters.iter().map(|parameter| parameter.name));
        if let Some(unknown) = given.keys().find(|name| !names.contains(&name.as_str())) {
            return Err(Error::argument(unknown, &format!("the arguments of this tool are {names:?}")));
        }
        for Parameter { name, kind, is_required, .. } in parameters {
            match (given.get(*name), kind) {
                (Some(value), _) if !kind.accepts(value) => {
                    return Err(Error::argument(name, &format!("the value must match {}", kind.schema())));
                }
                (None, _) if *is_required => return Err(Error::argument(name, "a value is required")),
                (None, Kind::Integer { default: Some(default), .. }) => {
                    given.insert((*name).to_owned(), (*default).into());
                }
                _ => {}
            }
        }
        Ok(Self(Value::Object(given)))
    }

    pub(crate) fn optional_text(&self, name: &str) -> Option<&str> {
        self.0[name].as_str()
    }

    /// Returns a string argument, which is empty if it was omitted.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.optional_text(name).unwrap_or_default()
    }

    pub(crate) fn optional_integer(&self, name: &str) -> Option<u64> {
        integer(&self.0[name])
    }

    pub(crate) fn integer(&self, name: &str) -> u64 {
        self.optional_integer(name).expect("the catalogue declares a default")
    }

    pub(crate) fn flag(&self, name: &str) -> Option<bool> {
        self.0[name].as_bool()
    }
}

/// Reads an unsigned integer. In JSON Schema, `2.0` is one too.
fn integer(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_f64()?.to_string().parse().ok())
}
