//! Resolves the credentials of an AWS profile: its keys, its `credential_process`, or its `role_arn`.

use std::path::PathBuf;
use std::sync::Arc;

use s3_client::{Endpoint, Issued, Service, printable};

use super::aws_profile::{self, Profile};
use super::credential_process::CredentialProcess;
use super::{Alias, Services, read_text};
use crate::Result;

/// Maximum number of roles in a chain of `source_profile` settings.
const CHAIN_LENGTH_MAX: usize = 8;

const NO_CREDENTIALS: &str = "expected aws_access_key_id and aws_secret_access_key, credential_process or role_arn; \
    for single sign-on, use another profile with credential_process = aws configure export-credentials --profile NAME";

/// A role, and the STS that issues its sessions.
struct Role {
    sts: Service,
    arn: String,
    parameters: Vec<(&'static str, String)>,
    /// The file of a web identity token. It is read for each session, because Kubernetes rotates the token.
    token_file: Option<PathBuf>,
}

impl Services {
    /// Makes `endpoint` sign with the credentials of `profile`. Its roles are assumed at the STS of `alias`.
    pub(super) fn sign_as(&self, endpoint: Endpoint, profile: &Profile, alias: &Alias) -> Result<Endpoint> {
        let url = self.client_config.variable("AWS_ENDPOINT_URL_STS").map(str::to_owned);
        let url = match url.or_else(|| profile.get("services.sts.endpoint_url")) {
            Some(url) => url,
            None => self.anonymous_endpoint(alias)?.sts_url(),
        };
        let sts = Alias { url, region: Some(endpoint.region_of("")), ..Alias::default() };
        self.sign_in_chain(endpoint, profile, &sts, 0)
    }

    fn sign_in_chain(&self, endpoint: Endpoint, profile: &Profile, sts: &Alias, depth: usize) -> Result<Endpoint> {
        // As in botocore, the keys of a source profile take precedence over its role, so it can be its own source.
        if let Some(arn) = profile.get("role_arn").filter(|_| depth == 0 || profile.keys().is_none()) {
            let role = Arc::new(Role {
                sts: Service::new(&self.env, self.role_caller(profile, sts, depth)?),
                parameters: self.role_parameters(profile, &arn)?,
                token_file: profile.get("web_identity_token_file").map(PathBuf::from),
                arn,
            });
            return Ok(endpoint.with_provider(move || Box::pin(role.clone().assume())));
        }
        if let Some(keys) = profile.keys() {
            return Ok(endpoint.with_keys(keys));
        }
        let command = profile.get("credential_process").ok_or_else(|| profile.error(NO_CREDENTIALS))?;
        let process = CredentialProcess::parse(&command);
        let process = process.ok_or_else(|| profile.error("credential_process is empty or has an unclosed quote"))?;
        let env = self.env.clone();
        Ok(endpoint.with_provider(move || Box::pin(process.clone().run(env.clone()))))
    }

    /// Returns the endpoint of STS with the credentials that assume the role of `profile`.
    fn role_caller(&self, profile: &Profile, sts: &Alias, depth: usize) -> Result<Endpoint> {
        if depth == CHAIN_LENGTH_MAX {
            return Err(profile.error("source_profile forms a loop, or a chain that is too long"));
        }
        let endpoint = self.anonymous_endpoint(sts)?;
        match ["source_profile", "credential_source", "web_identity_token_file"].map(|name| profile.get(name)) {
            [Some(source), None, None] => {
                self.sign_in_chain(endpoint, &aws_profile::read(&self.client_config, Some(&source))?, sts, depth + 1)
            }
            [None, Some(source), None] if source.eq_ignore_ascii_case("Environment") => {
                let missing = || profile.error("credential_source needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
                Ok(endpoint.with_keys(self.client_config.keys().ok_or_else(missing)?))
            }
            [None, Some(_), None] => Err(profile.error("the only supported credential_source is Environment")),
            [None, None, Some(_)] => Ok(endpoint),
            _ => Err(profile
                .error("role_arn needs exactly one of source_profile, credential_source and web_identity_token_file")),
        }
    }

    fn role_parameters(&self, profile: &Profile, arn: &str) -> Result<Vec<(&'static str, String)>> {
        if profile.get("mfa_serial").is_some() {
            return Err(
                profile.error("mfa_serial is not supported: use a credential_process that prompts for the code")
            );
        }
        let duration = profile.get("duration_seconds");
        if duration.as_ref().is_some_and(|seconds| seconds.parse::<u32>().is_err()) {
            return Err(profile.error("duration_seconds must be a number of seconds"));
        }
        let name = profile.get("role_session_name").unwrap_or_else(|| format!("stonecrop-{}", self.env.clock.now().0));
        let mut parameters = vec![("RoleArn", arn.to_owned()), ("RoleSessionName", name)];
        parameters.extend(duration.map(|seconds| ("DurationSeconds", seconds)));
        parameters.extend(profile.get("external_id").map(|id| ("ExternalId", id)));
        Ok(parameters)
    }
}

impl Role {
    async fn assume(self: Arc<Self>) -> Issued {
        let (mut action, mut parameters) = ("AssumeRole", self.parameters.clone());
        if let Some(path) = &self.token_file {
            let token = read_text(path).map_err(|error| error.to_string())?;
            let token = token.ok_or_else(|| format!("web_identity_token_file {path:?} does not exist"))?;
            parameters.push(("WebIdentityToken", token.trim().to_owned()));
            action = "AssumeRoleWithWebIdentity";
        }
        match self.sts.start_session(action, &parameters).await {
            Ok((keys, expires)) => Ok((keys, Some(expires))),
            Err(error) => Err(format!("{action} of {} failed: {}", self.arn, printable(&error.summary()))),
        }
    }
}
