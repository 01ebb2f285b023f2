//! The use of KMS keys. A reader must be authenticated, and no policy of the caller may deny the `kms:` action.
//!
//! No request needs an `Allow` of such an action (decision 0025).

use encryption::{KeyName, KeyUse, Method, Protection};
use iam::condition::{ConditionKey, Context, Values};
use iam::{AccessRequest, Action, Effect, Grant, Resource, authorize, partial};
use store::Object;

use super::resource_name;
use crate::authenticate::Caller;
use crate::authorize::{AdminContext, Authorizer};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;
use crate::request::{self, Request};

/// The condition key of the encryption context that S3 adds, in lower case.
const CONTEXT_ARN: &str = "kms:encryptioncontext:aws:s3:arn";

/// A caller, as the key service would see it.
pub(crate) struct KeyUser<'a> {
    caller: &'a Caller,
    region: &'a str,
    connection: &'a AdminContext,
    /// The value of `kms:ViaService`.
    service: String,
    /// The value of [`CONTEXT_ARN`], if the request concerns one object.
    context_arn: Option<String>,
}

impl<'a> KeyUser<'a> {
    pub(crate) fn new(caller: &'a Caller, connection: &'a AdminContext) -> Self {
        let region = connection.region();
        Self { caller, region, connection, service: format!("s3.{region}.amazonaws.com"), context_arn: None }
    }

    /// Fails with a human-readable reason if a policy denies `action` on the KMS key of an object.
    pub(crate) fn check(mut self, action: Action, used: &KeyUse, (bucket, key): (&str, &str)) -> Result<(), String> {
        // As at Amazon, the context of a bucket key names only the bucket.
        let resource = resource_name(bucket, (!used.bucket_key).then_some(key));
        self.context_arn = Some(Resource::S3(&resource).arn());
        // The store rejects an invalid ID.
        let Ok(name) = KeyName::parse(&used.key_id) else { return Ok(()) };
        let arn = self.arn(name.as_str());
        let effect = Effect { grant: Grant::Implicit, ..self.request(action, &arn).into() };
        authorize(&effect, &self.caller.policies(), None).map(drop).map_err(|refusal| {
            let (user, name) = (self.caller.principal.caller_arn().unwrap_or_default(), action.name());
            format!("User: {user} is not authorized to perform: {name} on resource: {arn} {}", refusal.explain())
        })
    }

    fn arn(&self, name: &str) -> String {
        format!("arn:aws:kms:{}:{}:key/{name}", self.region, self.caller.account.account_id())
    }

    fn request<'b>(&'b self, action: Action, arn: &'b str) -> AccessRequest<'b> {
        AccessRequest { principal: &self.caller.principal, action, resource: Resource::Arn(arn), context: self }
    }
}

impl Context for KeyUser<'_> {
    fn is_uniform(&self, key: &ConditionKey) -> bool {
        !matches!(key, ConditionKey::Other(name) if &**name == CONTEXT_ARN)
    }

    fn values(&self, key: &ConditionKey) -> Values<'_> {
        Values::of_text(Some(match key {
            ConditionKey::Other(name) if &**name == "kms:viaservice" => &self.service,
            ConditionKey::Other(name) if &**name == "kms:calleraccount" => self.caller.account.account_id(),
            ConditionKey::Other(name) if &**name == CONTEXT_ARN => return Values::of_text(self.context_arn.as_deref()),
            ConditionKey::AccountOfResource => self.caller.account.account_id(),
            _ => return self.connection.values(key),
        }))
    }
}

/// Authorizes the decryption of data that is encrypted with `method`. The responses are Amazon's.
///
/// # Errors
///
/// `InvalidArgument` for an anonymous caller; `AccessDenied`.
pub(crate) fn check_reader(authorizer: &Authorizer, request: &Request, method: Option<&Method>) -> Result<()> {
    check_source(authorizer, request, method, target(request))
}

/// Like [`check_reader`], for the object with the bucket and key `place`.
pub(super) fn check_source(
    authorizer: &Authorizer,
    request: &Request,
    method: Option<&Method>,
    place: (&str, &str),
) -> Result<()> {
    let Some(Method::Kms(used) | Method::Dual(used)) = method else { return Ok(()) };
    if request.caller.principal.is_anonymous() {
        let message =
            "Requests specifying Server Side Encryption with AWS KMS managed keys require AWS Signature Version 4.";
        return Err(Error::invalid_argument(message, "Authorization", "null"));
    }
    if request.operation == Operation::HeadObject && !request.headers.contains_key("x-amz-checksum-mode") {
        return Ok(());
    }
    check_key_at(authorizer, request, &[Action::KmsDecrypt], used, place)
}

/// Applies [`check_reader`] to `object`.
pub(crate) fn check_reader_of(authorizer: &Authorizer, request: &Request, object: &Object) -> Result<()> {
    check_reader(authorizer, request, object.encryption.as_ref().map(|encryption| &encryption.method))
}

/// Refuses to send all objects out of the cluster, as plaintext, if a policy may deny the decryption with any key.
pub(crate) fn check_export(authorizer: &Authorizer, request: &Request) -> Result<()> {
    let connection = AdminContext::of_headers(authorizer, &request.headers, request.remote);
    let user = KeyUser::new(&request.caller, &connection);
    let any_key = user.arn("");
    let decryption = user.request(Action::KmsDecrypt, &any_key);
    if partial::may_deny(&decryption, &request.caller.policies(), &request.access().policies()) {
        let message = "This request decrypts all objects in the bucket, but a policy may deny you kms:Decrypt.";
        return Err(Error::with_message(ErrorCode::AccessDenied, message));
    }
    Ok(())
}

/// Determines and authorizes the encryption of the object that `request` creates.
pub(crate) fn protection(authorizer: &Authorizer, request: &Request) -> Result<Option<Protection>> {
    let protection = request::protection(&request.headers, request.settings())?;
    if let Some(Protection::Kms(used) | Protection::Dual(used)) = &protection {
        check_key(authorizer, request, &[Action::KmsGenerateDataKey], used)?;
    }
    Ok(protection)
}

/// Returns the actions that a write performs with the key of an existing object or upload, if a policy restricts one.
pub(super) fn restricted_actions(request: &Request) -> Option<&'static [Action]> {
    let actions: &[Action] = match request.operation {
        Operation::UpdateObjectEncryption => &[Action::KmsDecrypt, Action::KmsReEncryptFrom],
        Operation::PutObject if request.headers.contains_key("x-amz-write-offset-bytes") => {
            &[Action::KmsGenerateDataKey]
        }
        Operation::PutObjectAnnotation | Operation::UploadPart | Operation::UploadPartCopy => {
            &[Action::KmsGenerateDataKey]
        }
        _ => &[],
    };
    actions.iter().any(|action| request.caller.policies().restricts_keys(*action)).then_some(actions)
}

/// Authorizes `actions` on the key of the object or upload that `request` addresses.
pub(super) async fn check_stored_key(authorizer: &Authorizer, request: &mut Request, actions: &[Action]) -> Result<()> {
    let method = if request.operation.continues_upload() {
        authorizer.uploaded_object(request).await?.and_then(|upload| upload.encryption)
    } else {
        // An append always extends the current version.
        let version = request.version()?.filter(|_| request.operation != Operation::PutObject);
        let object = authorizer.object_if_present(request.found(), request.key(), version).await?;
        object.and_then(|object| object.encryption).map(|encryption| encryption.method)
    };
    let Some(Method::Kms(used) | Method::Dual(used)) = method else { return Ok(()) };
    check_key(authorizer, request, actions, &used)
}

/// Returns `AccessDenied` if a policy denies one of `actions` on the KMS key of the request's object.
pub(crate) fn check_key(authorizer: &Authorizer, request: &Request, actions: &[Action], used: &KeyUse) -> Result<()> {
    check_key_at(authorizer, request, actions, used, target(request))
}

fn target(request: &Request) -> (&str, &str) {
    (request.found().plain_name(), request.target.key().unwrap_or_default())
}

fn check_key_at(
    authorizer: &Authorizer,
    request: &Request,
    actions: &[Action],
    used: &KeyUse,
    place: (&str, &str),
) -> Result<()> {
    for &action in actions.iter().filter(|action| request.caller.policies().restricts_keys(**action)) {
        let connection = AdminContext::of_headers(authorizer, &request.headers, request.remote);
        let checked = KeyUser::new(&request.caller, &connection).check(action, used, place);
        checked.map_err(|reason| Error::with_message(ErrorCode::AccessDenied, reason))?;
    }
    Ok(())
}
