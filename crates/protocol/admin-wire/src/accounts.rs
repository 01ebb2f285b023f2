//! Accounts. Each account owns buckets and has its own root user and users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to create an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccount {
    /// The account name, which must be unique.
    pub name: String,
    /// The email address, by which ACLs can refer to the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// An account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Account {
    /// The 12-digit id by which policies refer to the account.
    pub account_id: String,
    /// The id of 64 hexadecimal digits by which ACLs refer to the account.
    pub canonical_id: String,
    /// The creation time of the account, in milliseconds since the Unix epoch.
    pub created: u64,
    /// The email address.
    pub email: Option<String>,
    /// The account name.
    pub name: String,
}

/// A newly created account. Its secret key cannot be retrieved again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CreatedAccount {
    /// The access key of the account's root user.
    pub access_key: String,
    /// The account.
    #[serde(flatten)]
    pub account: Account,
    /// The secret key of the account's root user.
    pub secret_key: String,
}

/// All accounts except the cluster's own account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Accounts {
    /// The accounts.
    pub accounts: Vec<Account>,
}

/// The response to a change of an account, which names that account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedAccount {
    /// The account name.
    pub account: String,
}
