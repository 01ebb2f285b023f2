//! [`Rights`]: evaluates the policies of one caller for one warehouse. All errors are human-readable reasons.

use bucket_config::encryption::{DUAL_NAME, KMS_NAME, S3_NAME};
use encryption::Protection;
use http::HeaderMap;
use iam::condition::{ConditionKey, Context, Values, tag_in_any_case};
use iam::partial::{Scope, may_allow, may_deny};
use iam::{AccessRequest, Action, Effect, Grant, Permit, Resource, allows_prefix, authorize};
use meta::warehouse::{PREFIX, WAREHOUSE_KEY};
use tables::MetadataTable;

use crate::authenticate::Caller;
use crate::authorize::kms::KeyUser;
use crate::authorize::{AdminContext, Authorizer};
use crate::listen::Remote;
use crate::request::BucketAccess;

/// A caller who has passed the checks that apply to a whole warehouse.
pub struct Rights<'a> {
    /// The warehouse.
    pub access: &'a BucketAccess,
    caller: &'a Caller,
    region: &'a str,
    connection: AdminContext,
    /// The encryption of the objects that the server writes for the caller. It is the bucket's default at first.
    pub(crate) protection: Option<Protection>,
}

/// The values of the condition keys for one check.
struct Conditions<'a> {
    rights: &'a Rights<'a>,
    table: Option<&'a tables::Resource>,
    protection: Option<&'a Protection>,
}

impl<'a> Rights<'a> {
    /// Refuses callers of other accounts. A snapshot has dropped tables and deleted rows, so it also requires the
    /// permissions that reveal its keys in S3.
    pub(crate) fn new(
        authorizer: &'a Authorizer,
        caller: &'a Caller,
        access: &'a BucketAccess,
        (headers, remote): (&HeaderMap, Remote),
    ) -> Result<Self, String> {
        let bucket = &access.bucket;
        if caller.account.canonical_id() != bucket.owner {
            return Err("The warehouse belongs to another account".to_owned());
        }
        let region = bucket.region.as_deref().unwrap_or(&authorizer.config.region);
        let connection = AdminContext::of_headers(authorizer, headers, remote);
        let protection = access.settings.default_protection();
        let rights = Self { access, caller, region, connection, protection };
        let of_snapshot = bucket.snapshot_of.map(|_| Action::ListBucketVersions);
        for action in of_snapshot.into_iter().chain(bucket.is_deleted().then_some(Action::ForkBucket)) {
            rights.decide(action, Resource::S3(bucket.plain_name()), None, Grant::Explicit)?;
        }
        let opens = |name: &str| {
            let is_allowed = |action| rights.decide(action, Resource::S3(name), None, Grant::Explicit).is_ok();
            super::snapshot::OPENING.into_iter().any(is_allowed)
        };
        if access.is_implicit
            && !opens(bucket.plain_name())
            && !access.settings.lineage.local_names.iter().any(|it| opens(it))
        {
            return Err(format!("Access to the warehouse is denied {}", super::snapshot::CLOSED));
        }
        Ok(rights)
    }

    /// Requires an `s3tables:` action. Only the server may create, change or rename a metadata table.
    pub fn check(&self, action: Action, table: &tables::Resource) -> Result<Permit, String> {
        use Action as A;
        let permit = self.check_policies(action, table)?;
        if matches!(action, A::CreateTable | A::PutTableData | A::UpdateTableMetadataLocation | A::RenameTable)
            && MetadataTable::is_reserved(table)
            && self.access.bucket.name == MetadataTable::warehouse(self.caller.account.account_id())
        {
            return Err("This name is reserved for a metadata table, which only the server changes".to_owned());
        }
        Ok(permit)
    }

    /// Requires that the caller's policies allow an `s3tables:` action.
    pub(crate) fn check_policies(&self, action: Action, table: &tables::Resource) -> Result<Permit, String> {
        self.decide(action, Resource::Arn(&self.arn(action, table)), Some(table), Grant::Explicit)
    }

    /// Returns whether a policy explicitly denies an `s3tables:` action.
    pub(crate) fn denies(&self, action: Action, table: &tables::Resource) -> bool {
        self.decide(action, Resource::Arn(&self.arn(action, table)), Some(table), Grant::Implicit).is_err()
    }

    fn arn(&self, action: Action, table: &tables::Resource) -> String {
        let mut arn = self.warehouse_arn();
        if table.name.is_some() && !matches!(action, Action::CreateTable | Action::ListTables) {
            arn.extend(["/table/", table.uuid.as_deref().unwrap_or_default()]);
        }
        arn
    }

    /// Fails if the caller can commit to no table of the warehouse. The tables of a commit are known only after its
    /// body has been parsed, which takes memory from other callers.
    pub fn check_may_commit(&self) -> Result<(), String> {
        let (arn, action) = (format!("{}/table/", self.warehouse_arn()), Action::PutTableData);
        let (principal, resource) = (&self.caller.principal, Resource::Arn(&arn));
        let request = AccessRequest { principal, action, resource, context: &self.connection };
        if may_allow(&request, Scope::Prefix, &self.caller.policies(), None) {
            return Ok(());
        }
        self.decide(action, resource, Some(&tables::Resource::default()), Grant::Explicit).map(drop)
    }

    /// Refuses a catalog operation if a policy explicitly denies the S3 actions that the server would perform for it.
    /// A `Deny` that closes a bucket therefore also closes its catalog.
    pub fn check_denials(&self, action: Action, table: &tables::Resource) -> Result<(), String> {
        use Action as A;
        let bucket = &self.access.bucket;
        let equivalents: &[Action] = match action {
            A::CreateBucket => return self.decide(action, Resource::S3(&bucket.name), None, Grant::Implicit).map(drop),
            A::ListNamespaces | A::ListTables => {
                return self.decide(A::ListBucket, Resource::S3(bucket.plain_name()), None, Grant::Implicit).map(drop);
            }
            A::CreateNamespace | A::CreateTable | A::RenameTable | A::UpdateTableMetadataLocation | A::PutTableData => {
                &[A::PutObject]
            }
            A::DeleteNamespace | A::DeleteTable | A::PutTableBucketMaintenanceConfiguration => &[A::DeleteObject],
            _ if bucket.snapshot_of.is_some() => &[A::GetObject, A::GetObjectVersion],
            _ => &[A::GetObject],
        };
        for key in std::iter::once(WAREHOUSE_KEY).chain(table.folder.as_deref()) {
            equivalents.iter().try_for_each(|action| self.check_denial(*action, key))?;
        }
        let Some(Protection::Kms(used) | Protection::Dual(used)) = &self.protection else { return Ok(()) };
        let of_key = match equivalents {
            [A::PutObject] => A::KmsGenerateDataKey,
            [A::GetObject, ..] => A::KmsDecrypt,
            _ => return Ok(()),
        };
        let place = (bucket.plain_name(), table.folder.as_deref().unwrap_or(WAREHOUSE_KEY));
        KeyUser::new(self.caller, &self.connection).check(of_key, used, place)
    }

    /// Fails if a policy explicitly denies the S3 `action` on `key`.
    pub fn check_denial(&self, action: Action, key: &str) -> Result<(), String> {
        self.decide(action, Resource::S3(&format!("{}/{key}", self.access.bucket.plain_name())), None, Grant::Implicit)
            .map(drop)
    }

    /// Returns whether a policy may explicitly deny the S3 `action` on a key below `folder`.
    pub fn may_deny_below(&self, action: Action, folder: &str) -> bool {
        self.may_deny(action, folder, &self.conditions(action, None))
    }

    /// Returns whether a policy may explicitly deny the S3 `action` on any object, also because of its attributes.
    pub(crate) fn may_deny_any_object(&self, action: Action) -> bool {
        self.may_deny(action, "", &self.connection)
    }

    /// Returns whether a policy may explicitly deny a change of any table or namespace.
    pub(crate) fn may_deny_changes(&self) -> bool {
        use Action as A;
        let (arn, principal, context) = (self.warehouse_arn(), &self.caller.principal, &self.connection);
        // A bucket policy cannot name tables.
        let of_bucket = self.access.policies().without_bucket_policies();
        let of_tables =
            [A::CreateTable, A::UpdateTableMetadataLocation, A::PutTableData, A::RenameTable, A::DeleteTable];
        of_tables.into_iter().chain([A::CreateNamespace, A::DeleteNamespace]).any(|action| {
            let request = AccessRequest { principal, action, resource: Resource::Arn(&arn), context };
            may_deny(&request, &self.caller.policies(), &of_bucket)
        })
    }

    fn may_deny(&self, action: Action, folder: &str, context: &dyn Context) -> bool {
        let name = format!("{}/{folder}", self.access.bucket.plain_name());
        let request =
            AccessRequest { principal: &self.caller.principal, action, resource: Resource::S3(&name), context };
        may_deny(&request, &self.caller.policies(), &self.access.policies())
    }

    /// Requires the S3 permissions to read, write and delete every key below `folder`.
    pub fn check_folder(&self, folder: &str) -> Result<(), String> {
        let name = format!("{}/{folder}", self.access.bucket.plain_name());
        let (principal, resource) = (&self.caller.principal, Resource::S3(&name));
        for action in [Action::GetObject, Action::PutObject, Action::DeleteObject] {
            let request = AccessRequest { principal, action, resource, context: &self.connection };
            if !allows_prefix(&request, &self.caller.policies(), &self.access.policies()) {
                return Err(format!("This location requires {} on every key of {}*", action.name(), resource.arn()));
            }
        }
        Ok(())
    }

    fn warehouse_arn(&self) -> String {
        let (account, bucket) = (self.caller.account.account_id(), self.access.bucket.plain_name());
        format!("arn:aws:s3tables:{}:{account}:bucket/{bucket}", self.region)
    }

    fn conditions<'b>(&'b self, action: Action, table: Option<&'b tables::Resource>) -> Conditions<'b> {
        Conditions { rights: self, table, protection: self.protection.as_ref().filter(|_| action == Action::PutObject) }
    }

    fn decide(
        &self,
        action: Action,
        resource: Resource<'_>,
        table: Option<&tables::Resource>,
        grant: Grant,
    ) -> Result<Permit, String> {
        let (principal, context) = (&self.caller.principal, &self.conditions(action, table));
        // A bucket policy cannot name tables, so its wildcards must not match them.
        let of_bucket = self.access.policies();
        let of_bucket = if table.is_some() { of_bucket.without_bucket_policies() } else { of_bucket };
        let effect = Effect { grant, ..AccessRequest { principal, action, resource, context }.into() };
        authorize(&effect, &self.caller.policies(), Some(&of_bucket)).map_err(|refusal| {
            let (user, name) = (principal.caller_arn().unwrap_or_default(), action.name());
            // The ARN of a table would reveal whether it exists.
            let place = if table.is_some() { self.access.bucket.plain_name().to_owned() } else { resource.arn() };
            format!("User: {user} is not authorized to perform: {name} in {place} {}", refusal.explain())
        })
    }
}

impl Context for Conditions<'_> {
    /// No value depends on the object.
    fn is_uniform(&self, _key: &ConditionKey) -> bool {
        true
    }

    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        Values::of_text(match (key, self.protection) {
            // These keys have no variants, because bucket policies must keep rejecting them.
            (Key::Other(name), _) => self.table.and_then(|table| match &**name {
                "s3tables:namespace" => table.namespace.as_deref(),
                "s3tables:tablename" => table.name.as_deref(),
                _ => None,
            }),
            (Key::ResourceAccount | Key::AccountOfResource, _) => Some(self.rights.caller.account.account_id()),
            (Key::ResourceTag(name) | Key::BucketTag(name), _) => {
                self.rights.access.settings.deciding_tags().and_then(|tags| tag_in_any_case(tags, name))
            }
            (Key::Prefix, _) if self.table.is_none() => Some(PREFIX),
            (Key::AuthType, _) if self.table.is_none() => Some("REST-HEADER"),
            (Key::SignatureVersion, _) if self.table.is_none() => Some("AWS4-HMAC-SHA256"),
            (Key::ServerSideEncryption, Some(Protection::S3)) => Some(S3_NAME),
            (Key::ServerSideEncryption, Some(Protection::Kms(_))) => Some(KMS_NAME),
            (Key::ServerSideEncryption, Some(Protection::Dual(_))) => Some(DUAL_NAME),
            (Key::ServerSideEncryptionKmsKeyId, Some(Protection::Kms(used) | Protection::Dual(used))) => {
                Some(&used.key_id)
            }
            _ => return self.rights.connection.values(key),
        })
    }
}
