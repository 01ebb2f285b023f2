//! The requests that concern the console: its queries about the user, and the login of a terminal. The OpenAPI document
//! omits them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::Request;

/// The path of [`possible_actions`], which only the console's own process can reach.
pub const POSSIBLE_ACTIONS: &str = "/admin/v2/possible-actions";
/// The path of [`granted_folders`], which only the console's own process can reach.
pub const GRANTED_FOLDERS: &str = "/admin/v2/granted-folders";

/// Lists the S3 and IAM actions that may be allowed on `subject`, such as a `bucket` and a `key`.
pub fn possible_actions(subject: &BTreeMap<&str, &str>) -> Request<Vec<String>> {
    Request::new("GET", POSSIBLE_ACTIONS, &[]).with_query(subject)
}

/// Lists the folders that the caller's policies name in `bucket`, or in all buckets if the name is empty.
pub fn granted_folders(bucket: &str) -> Request<GrantedFolders> {
    let subject = BTreeMap::from([("bucket", Some(bucket).filter(|name| !name.is_empty()))]);
    Request::new("GET", GRANTED_FOLDERS, &[]).with_query(&subject)
}

/// The folders that a user's policies name.
#[derive(Deserialize)]
pub struct GrantedFolders {
    /// The folders.
    pub folders: Vec<GrantedFolder>,
    /// Whether the user's policies are limited to the bucket of the folders.
    pub is_one_bucket: bool,
}

/// A folder that a policy names.
#[derive(Deserialize)]
pub struct GrantedFolder {
    /// The bucket.
    pub bucket: String,
    /// The start of the permitted keys. It may end inside a name.
    pub prefix: String,
}

/// One run of `stonecrop login`.
pub struct TerminalLogin {
    /// A random secret known only to the terminal. It is posted to [`TerminalLogin::GRANT_PATH`] as the field `secret`.
    pub secret: String,
}

impl TerminalLogin {
    /// The path that `stonecrop login` polls. It returns 204 until the user approves, and then returns a [`Grant`]
    /// once.
    pub const GRANT_PATH: &str = "/console/terminal/grant";

    /// Returns the path and query that the user opens in a browser to approve the terminal's login.
    pub fn path(&self) -> String {
        format!("/console/terminal?request={}", self.request())
    }

    /// Returns the code that the user must enter, so that clicking another person's link does not approve a login.
    pub fn code(&self) -> String {
        Self::code_of(&self.request())
    }

    /// Returns the public identifier of the login.
    pub fn request(&self) -> String {
        hex::encode(&Sha256::digest(&self.secret)[..16])
    }

    /// Returns the code of the login with this identifier.
    pub fn code_of(request: &str) -> String {
        hex::encode_upper(&Sha256::digest(request)[..3])
    }
}

/// The endpoint and temporary credentials issued to a terminal.
#[derive(Serialize, Deserialize)]
pub struct Grant {
    /// The S3 URL.
    pub endpoint: String,
    /// The region for which the terminal must sign its requests.
    pub region: String,
    /// The temporary access key.
    pub access_key: String,
    /// The temporary secret key.
    pub secret_key: String,
    /// The session token to send with each request.
    pub session_token: String,
}
