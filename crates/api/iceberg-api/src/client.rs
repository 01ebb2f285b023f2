//! [`Client`]: the caller of a catalog request, with its permissions and its means of accessing files.

use std::collections::BTreeMap;

use admission::Ticket;
use iam::{Action, Permit};
use identity::delegation::{Delegator, TableScope, Tokens};
use meta::warehouse::MANAGED_PREFIX;
use s3::entrance::{Exchange, Rights, single};
use serde_json::json;
use tables::{Caller, Error, Grant, Resource, Result};

use crate::{IcebergApi, signer};

type Settings = BTreeMap<String, String>;

/// The authenticated caller of one catalog request.
pub(super) struct Client<'a> {
    pub(super) api: &'a IcebergApi,
    pub(super) exchange: &'a Exchange<'a>,
    pub(super) delegator: &'a Delegator,
    pub(super) rights: Rights<'a>,
    pub(super) ticket: &'a Ticket,
    /// The issuer of table credentials, if the request asks for access to files.
    pub(super) tokens: Option<Tokens<'a>>,
}

impl Client<'_> {
    /// Signs an S3 request for the staged table of `handle`.
    pub(super) fn sign_staged(&self, handle: &str, request: &[u8]) -> Result<Vec<u8>> {
        self.sign_within(self.staged(handle)?, request)
    }

    /// Returns a `LoadCredentialsResponse` for the staged table of `handle`.
    pub(super) fn renew_staged(&self, handle: &str) -> Result<Vec<u8>> {
        let scope = self.staged(handle)?;
        let prefix = format!("s3://{}/{}", scope.home, scope.folder);
        let config = self.vend(scope, &self.staged_path(handle))?;
        Ok(json!({ "storage-credentials": [{ "prefix": prefix, "config": config }] }).to_string().into_bytes())
    }

    /// Signs an S3 request for a table that was renamed or dropped after the caller received `handle`. Returns `None`
    /// if the handle is invalid.
    pub(super) fn sign_former(&self, handle: &str, request: &[u8]) -> Result<Option<Vec<u8>>> {
        let scope = self.find_handle(handle)?.filter(|scope| !scope.is_staged);
        scope.map(|scope| self.sign_within(scope, request)).transpose()
    }

    fn issue_handle(&self, grant: &Grant) -> Result<String> {
        Ok(self.tokens()?.issue_handle(&self.delegator.found.known, self.scope(grant)))
    }

    fn find_handle(&self, handle: &str) -> Result<Option<TableScope>> {
        let scope = self.tokens()?.find_handle(&self.delegator.found.known, handle);
        Ok(scope.filter(|scope| scope.fingerprint == self.rights.access.bucket.fingerprint()))
    }

    fn staged(&self, handle: &str) -> Result<TableScope> {
        let scope = self.find_handle(handle)?.filter(|scope| scope.is_staged);
        let scope =
            scope.ok_or_else(|| Error::Forbidden("the staged table has expired, or is not yours".to_owned()))?;
        if !scope.folder.starts_with(MANAGED_PREFIX) {
            self.authorize_folder(&scope.folder)?;
        }
        let (namespace, name) = (Some(scope.namespace.join(".")), Some(scope.name.clone()));
        self.authorize(Action::CreateTable, &Resource { namespace, name, ..Resource::default() })?;
        Ok(scope)
    }

    fn deny(&self, reason: String) -> Error {
        self.ticket.note_denial();
        Error::Forbidden(reason)
    }

    fn tokens(&self) -> Result<&Tokens<'_>> {
        self.tokens
            .as_ref()
            .ok_or_else(|| Error::Invalid("the header X-Iceberg-Access-Delegation is missing".to_owned()))
    }

    fn scope(&self, grant: &Grant) -> TableScope {
        let (bucket, Grant { home, folder, namespace, name, uuid, is_staged }) =
            (&self.rights.access.bucket, grant.clone());
        TableScope {
            bucket: bucket.name.clone(),
            fingerprint: bucket.fingerprint(),
            home,
            folder,
            namespace,
            name,
            uuid,
            is_staged,
        }
    }

    /// Returns the path below which the routes `credentials` and `sign` of a table are.
    fn path(&self, grant: &Grant, table_path: &str) -> Result<String> {
        if !grant.is_staged {
            return Ok(table_path.to_owned());
        }
        Ok(self.staged_path(&self.issue_handle(grant)?))
    }

    fn staged_path(&self, handle: &str) -> String {
        format!("v1/{}/staged/{handle}", self.rights.access.bucket.name)
    }

    fn vend(&self, scope: TableScope, path: &str) -> Result<Settings> {
        let credential = self.tokens()?.issue_table_credential(self.delegator, scope);
        Ok(settings(&[
            ("s3.access-key-id", &credential.access_key),
            ("s3.secret-access-key", &credential.secret_key),
            ("s3.session-token", &credential.token),
            ("s3.session-token-expires-at-ms", &credential.expires.0.to_string()),
            ("client.refresh-credentials-endpoint", &format!("{path}/credentials")),
        ]))
    }

    fn sign_within(&self, scope: TableScope, request: &[u8]) -> Result<Vec<u8>> {
        let credential = self.tokens()?.issue_table_credential(self.delegator, scope);
        signer::sign(request, &credential, self.api.env.clock.now())
    }
}

impl Caller for Client<'_> {
    fn authorize(&self, action: Action, resource: &Resource) -> Result<Permit> {
        let permit = self.rights.check(action, resource).map_err(|reason| self.deny(reason))?;
        self.rights.check_denials(action, resource).map_err(|reason| self.deny(reason))?;
        // The request has read its body or a record since its last check.
        self.ticket.try_charge_shared().map_err(s3::Error::from)?;
        Ok(permit)
    }

    fn authorize_folder(&self, folder: &str) -> Result<()> {
        self.rights.check_folder(folder).map_err(|reason| self.deny(reason))
    }

    fn is_deletion_denied(&self, key: &str) -> bool {
        self.rights.check_denial(Action::DeleteObject, key).is_err()
    }

    fn may_deny_deletions(&self, folder: &str) -> bool {
        self.rights.may_deny_below(Action::DeleteObject, folder)
    }

    fn account(&self) -> &str {
        self.delegator.found.known.credential.account.canonical_id()
    }

    fn client_settings(&self) -> Settings {
        let Exchange { config, head, remote, .. } = self.exchange;
        let host = head.uri.authority().map(|it| it.as_str()).or_else(|| single(&head.headers, "host").ok()?);
        let of_request = || format!("{}://{}", remote.scheme(), host.unwrap_or("localhost"));
        settings(&[
            // Without the final slash, ClickHouse doubles the path of a table.
            ("s3.endpoint", &format!("{}/", config.public_url.clone().unwrap_or_else(of_request))),
            ("s3.path-style-access", "true"),
            ("s3.region", &config.region),
            ("client.region", &config.region),
        ])
    }

    fn credentials(&self, grant: &Grant, table_path: &str) -> Result<Settings> {
        self.vend(self.scope(grant), &self.path(grant, table_path)?)
    }

    fn signer_settings(&self, grant: &Grant, table_path: &str) -> Result<Settings> {
        let mut endpoint = format!("{}/sign", self.path(grant, table_path)?);
        if !grant.is_staged {
            endpoint.extend(["?handle=", &self.issue_handle(grant)?]);
        }
        Ok(settings(&[
            ("s3.remote-signing-enabled", "true"),
            ("signer.endpoint", &endpoint),
            // PyIceberg and older Java libraries read this name.
            ("s3.signer.endpoint", &endpoint),
            ("s3.signer", "S3V4RestSigner"),
            // PyIceberg's default implementation ignores the signer.
            ("py-io-impl", "pyiceberg.io.fsspec.FsspecFileIO"),
        ]))
    }

    fn sign(&self, grant: &Grant, request: &[u8]) -> Result<Vec<u8>> {
        self.sign_within(self.scope(grant), request)
    }
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}
