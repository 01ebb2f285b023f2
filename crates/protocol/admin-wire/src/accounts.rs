//! Accounts: each owns buckets, and has a root user and users of its own.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An account that is to be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccount {
    /// Its name, which no other account has.
    pub name: String,
    /// Its mail address, by which access control lists may name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// An account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Account {
    /// Twelve digits, by which policies name it.
    pub account_id: String,
    /// 64 hexadecimal digits, by which access control lists name it.
    pub canonical_id: String,
    /// When it was made, in milliseconds since 1970.
    pub created: u64,
    /// Its mail address.
    pub email: Option<String>,
    /// Its name.
    pub name: String,
}

/// An account that was just made. Nobody can ask for its secret key again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CreatedAccount {
    /// The access key of its root user.
    pub access_key: String,
    /// The account.
    #[serde(flatten)]
    pub account: Account,
    /// The secret key of its root user.
    pub secret_key: String,
}

/// All accounts but the cluster's own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Accounts {
    /// The accounts.
    pub accounts: Vec<Account>,
}

/// The account that was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedAccount {
    /// Its name.
    pub account: String,
}
