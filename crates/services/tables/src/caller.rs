//! [`Caller`]: the permissions and credentials of a request's sender.

use std::collections::BTreeMap;

use iam::{Action, Permit, Principal, authorize_exempt};
use iceberg::Identifier;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// The part of a warehouse that an action applies to. The default is the whole warehouse.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resource {
    /// The levels of the namespace, joined by periods.
    pub namespace: Option<String>,
    /// The name of the table or view.
    pub name: Option<String>,
    /// The UUID of the table or view. `None` if it does not exist.
    pub uuid: Option<String>,
    /// The key prefix of the location, for an existing table or view that a request names.
    pub folder: Option<String>,
}

impl Resource {
    pub(crate) fn of_namespace(namespace: &[String]) -> Self {
        Self { namespace: (!namespace.is_empty()).then(|| namespace.join(".")), ..Self::default() }
    }

    pub(crate) fn of_entry(identifier: &Identifier, uuid: Option<&str>) -> Self {
        let (name, uuid) = (Some(identifier.name.clone()), uuid.map(str::to_owned));
        Self { name, uuid, ..Self::of_namespace(&identifier.namespace) }
    }
}

/// The scope of table credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The bucket name in the table's paths.
    pub home: String,
    /// The key prefix of the table's location. It ends with a slash.
    pub folder: String,
    /// The table's namespace at the time of the grant.
    pub namespace: Vec<String>,
    /// The table's name at the time of the grant.
    pub name: String,
    /// The table's UUID.
    pub uuid: String,
    /// Whether the table had not been committed yet.
    pub is_staged: bool,
}

/// The authenticated sender of a request. `table_path` is a route such as `v1/lake/namespaces/db/tables/t`.
pub trait Caller: Sync {
    /// Authorizes an `s3tables:` action on `resource`. Views use the actions of tables.
    ///
    /// # Errors
    ///
    /// `Forbidden`.
    fn authorize(&self, action: Action, resource: &Resource) -> Result<Permit>;

    /// Checks that the caller may read, write and delete every key below `folder` through S3.
    ///
    /// # Errors
    ///
    /// `Forbidden`.
    fn authorize_folder(&self, folder: &str) -> Result<()>;

    /// Returns whether a policy explicitly denies the caller `s3:DeleteObject` on `key`.
    fn is_deletion_denied(&self, key: &str) -> bool;

    /// Returns whether [`Caller::is_deletion_denied`] may be true for a key below `folder`.
    fn may_deny_deletions(&self, folder: &str) -> bool;

    /// Returns the account that is charged for the memory of the request. It is empty for the server itself.
    fn account(&self) -> &str {
        ""
    }

    /// Returns whether the caller's commits to existing tables may exceed the bucket's quota.
    fn ignores_quota(&self) -> bool {
        false
    }

    /// Returns the settings with which a client reaches this store: endpoint, region and addressing style.
    fn client_settings(&self) -> BTreeMap<String, String>;

    /// Issues table credentials, as client settings.
    ///
    /// # Errors
    ///
    /// Fails if no token can be issued.
    fn credentials(&self, grant: &Grant, table_path: &str) -> Result<BTreeMap<String, String>>;

    /// Returns the client settings for remote signing.
    ///
    /// # Errors
    ///
    /// Fails if no token can be issued.
    fn signer_settings(&self, grant: &Grant, table_path: &str) -> Result<BTreeMap<String, String>>;

    /// Signs an S3 request with table credentials. The request and the result are the protocol's JSON.
    ///
    /// # Errors
    ///
    /// `Invalid`.
    fn sign(&self, grant: &Grant, request: &[u8]) -> Result<Vec<u8>>;
}

/// The server as a caller. It has all permissions, and needs no credentials.
pub struct Server;

impl Caller for Server {
    fn authorize(&self, action: Action, _: &Resource) -> Result<Permit> {
        Ok(authorize_exempt(&Principal::service("metadata.s3.amazonaws.com"), action))
    }

    fn authorize_folder(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn is_deletion_denied(&self, _: &str) -> bool {
        false
    }

    fn may_deny_deletions(&self, _: &str) -> bool {
        false
    }

    /// The quota limits the server's data files instead, so that it can still expire rows and snapshots.
    fn ignores_quota(&self) -> bool {
        true
    }

    fn client_settings(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn credentials(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }

    fn signer_settings(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }

    fn sign(&self, _: &Grant, _: &[u8]) -> Result<Vec<u8>> {
        Err(Error::Unsupported("The server signs no request for itself".to_owned()))
    }
}
