//! A request to create a table or a view.

use crate::json::Object;
use crate::table::Table;
use crate::view::View;
use crate::{Kind, Metadata, Result};

/// The UUID, location and creation time of a new table or view. They override the request.
#[derive(Clone, Debug)]
pub struct Fresh {
    /// The UUID, with hyphens.
    pub uuid: String,
    /// The location, as a URI.
    pub location: String,
    /// The Unix time in milliseconds.
    pub now_millis: u64,
}

/// A `CreateTableRequest` or a `CreateViewRequest`.
#[derive(Clone, Debug)]
pub struct Creation {
    kind: Kind,
    name: String,
    location: Option<String>,
    is_staged: bool,
    text: String,
}

impl Creation {
    /// Parses a request body. [`Self::metadata`] validates the definitions in it.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if the body is malformed.
    pub fn parse(kind: Kind, body: &[u8]) -> Result<Self> {
        let request = Object::decode(body)?;
        Ok(Self {
            kind,
            name: request.str("name")?.to_owned(),
            location: request.optional_str("location")?.map(str::to_owned),
            is_staged: kind == Kind::Table && request.has("stage-create") && request.bool("stage-create")?,
            text: request.to_text(),
        })
    }

    /// Returns the name of the table or view.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the requested location.
    pub fn location(&self) -> Option<&str> {
        self.location.as_deref()
    }

    /// Returns whether the table is only prepared, to be created by a later commit.
    pub fn is_staged(&self) -> bool {
        self.is_staged
    }

    /// Builds the first metadata. The columns and partition fields of a table get new IDs.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if a definition or a property is not valid.
    pub fn metadata(&self, fresh: &Fresh) -> Result<Metadata> {
        let request = Object::restore(&self.text);
        let text = match self.kind {
            Kind::Table => Table::from_request(request, fresh)?.to_text(),
            Kind::View => View::from_request(request, fresh)?.to_text(),
        };
        // Parsing validates `fresh`, and the nesting, which is one level deeper than in the request.
        Metadata::parse(self.kind, text.as_bytes())
    }
}
