//! Extensible string enumerations for responses.

/// Declares an enum whose variants are strings in JSON. An unlisted value is preserved, because it comes from a later
/// release.
macro_rules! words {
    ($(#[doc = $about:literal])* $name:ident { $($(#[doc = $meaning:literal])* $variant:ident = $word:literal,)* }) => {
        $(#[doc = $about])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum $name {
            $($(#[doc = $meaning])* $variant,)*
            /// A value from a later release, which this release does not know.
            Other(String),
        }

        impl $name {
            /// Returns the value as it appears in JSON.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $word,)*
                    Self::Other(word) => word,
                }
            }
        }

        impl From<String> for $name {
            fn from(word: String) -> Self {
                match word.as_str() {
                    $($word => Self::$variant,)*
                    _ => Self::Other(word),
                }
            }
        }

        impl From<$name> for String {
            fn from(word: $name) -> Self {
                word.as_str().to_owned()
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.pad(self.as_str())
            }
        }

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let about = [$($about),*];
                let meanings = [$(($word, [$($meaning),*].concat())),*];
                $crate::words::schema(&about.concat(), &meanings)
            }
        }

        impl utoipa::ToSchema for $name {}
    };
}

pub(crate) use words;

use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};

/// Builds a string schema whose description lists the known values. An `enum` in the schema would make clients reject
/// values from later releases.
pub(crate) fn schema(about: &str, meanings: &[(&str, String)]) -> RefOr<Schema> {
    let listed = meanings.iter().map(|(word, meaning)| format!("\n* `{word}`: {}", meaning.trim()));
    let description = format!("{} Later releases may add values.\n{}", about.trim(), listed.collect::<String>());
    ObjectBuilder::new().schema_type(Type::String).description(Some(description)).into()
}

#[cfg(test)]
mod tests {
    use crate::cluster::NodeState;

    #[test]
    fn words_of_later_releases_are_kept() {
        for (json, expected) in [("\"up\"", NodeState::Up), ("\"asleep\"", NodeState::Other("asleep".to_owned()))] {
            let read: NodeState = serde_json::from_str(json).unwrap();
            assert_eq!(read, expected);
            assert_eq!(serde_json::to_string(&read).unwrap(), json);
        }
        assert_eq!(format!("{:<6}|", NodeState::Up), "up    |");
    }
}
