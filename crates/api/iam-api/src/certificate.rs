//! AssumeRoleWithCertificate: a session with the permissions of the policy that a TLS client certificate names. This
//! action is a MinIO extension and does not exist in AWS.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{SessionRequest, SessionSubject};
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::{CallError, Result};
use crate::session::{check_duration, token_size_min, write_credential};

/// The default and the maximum duration of a session from a client certificate, as in MinIO.
const SECONDS: u32 = 3600;
const SECONDS_MAX: u32 = 7 * 86_400;

/// Handles AssumeRoleWithCertificate. The request is unsigned, and the certificate authenticates the caller. Its common
/// name is the name of a policy in the cluster's own account.
pub(crate) async fn assume_role(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let missing = || CallError::denied("The client did not present a certificate that this server can verify.");
    let certificate = call.client_certificate.as_ref().ok_or_else(missing)?;
    // Check the certificate's expiry again, because a resumed TLS session can outlive the certificate.
    if certificate.expires <= call.api.env.clock.now() {
        return Err(CallError::denied("The client certificate has expired."));
    }
    let parameters = &call.parameters;
    parameters.refuse(&["PolicyArns"])?;
    let seconds = check_duration(parameters.number("DurationSeconds")?.unwrap_or(SECONDS), SECONDS_MAX)?;
    let account = call.directory().root().credential.account.account_id().to_owned();
    let request = SessionRequest {
        subject: SessionSubject::Policy { account, name: certificate.name.clone() },
        duration: Duration::from_secs(seconds.into()),
        ends_by: Some(certificate.expires),
        parent: identity::Parent::default(),
        policy: parameters.owned("Policy"),
        policy_arns: Vec::new(),
        tags: BTreeMap::new(),
        transitive: Vec::new(),
        source_identity: None,
        provider: None,
        token_size_min: token_size_min(call)?,
    };
    write_credential(call, document, &call.directory().begin_session(request).await?);
    Ok(())
}
