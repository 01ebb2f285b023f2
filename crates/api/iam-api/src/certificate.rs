//! AssumeRoleWithCertificate: what a policy permits, for whom a certificate names. AWS does not have it; MinIO does.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{SessionOrder, SessionSubject};
use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::{CallError, Result};
use crate::session::{check_duration, token_size_min, write_credential};

/// How long a session lasts if nothing is said, and how long one may, as in MinIO.
const SECONDS: u32 = 3600;
const SECONDS_MAX: u32 = 7 * 86_400;

/// AssumeRoleWithCertificate. Nobody has signed the call: the certificate is the proof, and its common name names a
/// policy of the cluster's own account.
pub(crate) async fn assume_role(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let missing = || CallError::denied("The client has shown no certificate that this server knows how to verify.");
    let certificate = call.client_certificate.as_ref().ok_or_else(missing)?;
    // A resumed TLS session may be older than that.
    if certificate.expires <= call.api.env.clock.now() {
        return Err(CallError::denied("The certificate of the client has expired."));
    }
    let parameters = &call.parameters;
    parameters.refuse(&["PolicyArns"])?;
    let seconds = check_duration(parameters.number("DurationSeconds")?.unwrap_or(SECONDS), SECONDS_MAX)?;
    let account = call.directory().root().credential.account.account_id().to_owned();
    let order = SessionOrder {
        subject: SessionSubject::Policy { account, name: certificate.name.clone() },
        duration: Duration::from_secs(seconds.into()),
        ends_by: Some(certificate.expires),
        policy: parameters.owned("Policy"),
        policy_arns: Vec::new(),
        tags: BTreeMap::new(),
        transitive: Vec::new(),
        source_identity: None,
        provider: None,
        token_size_min: token_size_min(call)?,
    };
    write_credential(document, &call.directory().begin_session(order).await?);
    Ok(())
}
