//! [`GuardedAttempt`]: an attempt that an operation can use only with a permit (decision 0025).

use iam::{Action, Permit};
use iceberg::{Identifier, Kind};

use super::{Request, namespace};
use crate::attempt::Attempt;
use crate::caller::Resource;
use crate::error::{Error, Result};
use crate::memory::Memory;
use crate::name::entry_key;
use crate::record::Entry;

/// An attempt before authorization. It offers only the lookups that determine the resource to authorize.
pub(crate) struct GuardedAttempt<'a, 'b>(&'a mut Attempt<'b>);

impl<'a, 'b> GuardedAttempt<'a, 'b> {
    pub(crate) fn new(attempt: &'a mut Attempt<'b>) -> Self {
        Self(attempt)
    }

    /// Returns the attempt to the holder of a permit.
    pub(super) fn open(&mut self, _proof: &Permit) -> &mut Attempt<'b> {
        self.0
    }

    /// Returns the memory in which the request's body is parsed.
    pub(super) fn memory(&self) -> &'b Memory {
        self.0.memory
    }

    /// Returns whether `levels` is certainly not the name of a namespace.
    pub(super) async fn lacks_namespace(&mut self, levels: &[String]) -> bool {
        matches!(namespace::require(self.0, levels).await, Err(Error::NoSuchNamespace(_) | Error::Invalid(_)))
    }

    /// Reads an entry and authorizes `actions` on it. A caller without them does not learn whether it exists.
    pub(super) async fn authorize_entry(
        &mut self,
        request: &Request<'_>,
        (kind, identifier): (Kind, &Identifier),
        actions: &[Action],
    ) -> Result<(Entry, Permit)> {
        let found = match self.0.read::<Entry>(&entry_key(kind, identifier)?).await {
            found @ (Ok(_) | Err(Error::Invalid(_))) => found,
            Err(error) => return Err(error),
        };
        let entry = found.iter().flatten().next();
        let resource = Resource::of_entry(identifier, entry.map(|entry| entry.uuid.as_str()));
        let folder = entry.and_then(|entry| self.0.names.folder(&entry.location).ok());
        let permit = request.authorize(actions, &Resource { folder, ..resource })?;
        Ok((found?.ok_or_else(|| Error::NoSuchEntry(kind, identifier.clone()))?, permit))
    }
}
