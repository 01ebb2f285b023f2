//! Obtains certificates from an ACME server (RFC 8555), such as Let's Encrypt.
//!
//! Domain control is validated with TLS-ALPN-01 (RFC 8737), which uses the port that clients already use. HTTP-01 would
//! also need port 80, and DNS-01 would need write access to the zone.
//!
//! This module relies on two properties of instant-acme 0.8.5. Calls set no timeout of their own, so each request uses
//! that of [`LIMITS`]. The account is looked up by its key, and is created again if the ACME server no longer has it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use env::{Env, read_text};
use http::Request;
use https::{Certificate, Certificates, Client, Limits, Reach, Roots};
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, Error, HttpClient,
    Identifier, Key, NewOrder, Order, OrderStatus, RetryPolicy,
};
use jobs::JobHandle;
use keyring::{Keyring, replace_file};
use zeroize::Zeroizing;

use crate::config::AcmeConfig;
use crate::kept::report_expiry;

/// The files in each storage directory for the ACME account and the TLS certificate. Each includes its private key.
const ACCOUNT: &str = "acme-account.json";
const CERTIFICATE: &str = "acme-certificate.pem";

/// Limits for one request to the ACME server.
const LIMITS: Limits = Limits { time: Duration::from_secs(60), size: 1024 * 1024 };

/// Polling policy while the ACME server validates the domains and issues the certificate.
const RETRIES: RetryPolicy = RetryPolicy::new().timeout(Duration::from_secs(300));

/// The initial backoff between certificate orders. It quadruples after each failure, because Let's Encrypt allows five
/// failures per hour.
const BACKOFF_MIN: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_secs(6 * 3600);

/// Maximum sleep before the certificate's renewal time is checked again, because the clock may be changed.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

/// The delay between attempts to store a certificate.
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// The field of the account file that identifies its ACME server.
#[derive(serde::Deserialize)]
struct AccountOrigin {
    directory: String,
}

/// The names and contents of the files that no disk has yet, in the order in which they must be written.
type Unsaved = Vec<(&'static str, Zeroizing<String>)>;

/// Obtains and renews the server's certificate.
pub(crate) struct AcmeCertificate {
    pub(crate) env: Env,
    pub(crate) config: AcmeConfig,
    pub(crate) shown: Arc<Certificates>,
    /// The source of the storage directories, which hold the ACME account and the TLS certificate.
    pub(crate) keyring: Keyring,
}

impl AcmeCertificate {
    /// Serves the stored certificate, and renews it whenever that is due. Never returns.
    pub(crate) async fn follow(self, job: JobHandle) {
        let roots = self.env.blocking(Roots::of_system).await;
        let client = Client::new(&self.env, Reach::Everywhere, &roots);
        let mut current = self.kept().await;
        if let Some(certificate) = &current {
            self.show(certificate);
        }
        // A certificate from a different ACME server is served only until the configured one has issued its own.
        if current.is_some() && !self.is_account_current().await {
            tracing::info!(directory = self.config.directory, "the ACME directory has changed: ordering a certificate");
            current = None;
        }
        let mut backoff = BACKOFF_MIN;
        let mut unsaved = Unsaved::new();
        loop {
            let due = current.as_ref().map_or(0, |certificate| certificate.renewal_due().0);
            let left = Duration::from_millis(due.saturating_sub(self.env.clock.now().0));
            if !left.is_zero() {
                // Without a stored copy, each restart would order a certificate, until the ACME server refuses.
                let pause = job.report(self.save(&mut unsaved).await).map_or(SAVE_RETRY_DELAY, |()| SLEEP_MAX);
                self.env.clock.sleep(left.min(pause)).await;
                continue;
            }
            match self.order(&client).await {
                Ok((fresh, files)) => {
                    unsaved = files;
                    // The next round reports a failure.
                    drop(self.save(&mut unsaved).await);
                    self.show(&fresh);
                    let left = fresh.renewal_due().0.saturating_sub(self.env.clock.now().0);
                    current = Some(fresh);
                    if BACKOFF_MIN < Duration::from_millis(left) {
                        tracing::info!(domains = self.config.domains.join(" "), "serving a new certificate");
                        backoff = BACKOFF_MIN;
                        continue;
                    }
                    tracing::error!(
                        "the new certificate is already due for renewal: the clock of this machine must be wrong"
                    );
                    job.fail(&"the new certificate is already due for renewal");
                }
                Err(error) => {
                    job.fail(&error);
                    let (error, retry_seconds) = (format!("{error:#}"), backoff.as_secs());
                    tracing::warn!(
                        error,
                        retry_seconds,
                        "cannot obtain a new certificate: still serving the previous certificate"
                    );
                }
            }
            self.env.clock.sleep(backoff).await;
            backoff = (backoff * 4).min(BACKOFF_MAX);
        }
    }

    fn show(&self, certificate: &Certificate) {
        report_expiry(std::slice::from_ref(certificate));
        self.shown.replace(vec![certificate.clone()]);
    }

    /// Returns the stored certificate, if it covers all configured domains.
    async fn kept(&self) -> Option<Certificate> {
        let texts = self.read(CERTIFICATE).await;
        let mut certificates = texts.iter().filter_map(|text| Certificate::read(text.as_bytes(), text.as_bytes()).ok());
        certificates.find(|certificate| self.config.domains.iter().all(|domain| certificate.is_for(domain)))
    }

    /// Returns whether the stored account, and therefore the stored certificate, is of the configured ACME server.
    async fn is_account_current(&self) -> bool {
        let texts = self.read(ACCOUNT).await;
        let mut accounts = texts.iter().filter_map(|text| serde_json::from_str::<AccountOrigin>(text).ok());
        accounts.all(|account| account.directory == self.config.directory)
    }

    /// Orders a certificate, and returns it with the files to store.
    async fn order(&self, client: &Client) -> anyhow::Result<(Certificate, Unsaved)> {
        let (account, credentials) = self.account(client).await?;
        let names: Vec<Identifier> = self.config.domains.iter().cloned().map(Identifier::Dns).collect();
        let mut order = account.new_order(&NewOrder::new(&names)).await.context("the certificate order was refused")?;
        let proved = self.prove(&mut order).await;
        self.shown.set_acme_challenges(BTreeMap::new());
        proved?;
        let key = Zeroizing::new(order.finalize().await.context("no certificate was issued")?);
        let chain = order.poll_certificate(&RETRIES).await.context("no certificate was issued")?;
        let text = Zeroizing::new(format!("{chain}\n{}", key.as_str()));
        let certificate = Certificate::read(text.as_bytes(), text.as_bytes())?;
        let mut unsaved = vec![(CERTIFICATE, text)];
        // The stored account of another ACME server is replaced last, so a restart before this point orders the
        // certificate again.
        if !self.is_account_current().await || self.read(ACCOUNT).await.is_empty() {
            unsaved.push((ACCOUNT, credentials));
        }
        Ok((certificate, unsaved))
    }

    /// Responds to the challenges of `order`, and waits until the ACME server has validated them.
    async fn prove(&self, order: &mut Order) -> anyhow::Result<()> {
        let (mut challenges, mut authorizations) = (BTreeMap::new(), order.authorizations());
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let name = authorization.identifier().to_string();
            let challenge = authorization.challenge(ChallengeType::TlsAlpn01);
            let mut challenge =
                challenge.with_context(|| format!("the ACME server offers no TLS-ALPN-01 challenge for {name}"))?;
            let certificate = Certificate::acme_challenge(&name, challenge.key_authorization().digest().as_ref())?;
            challenges.insert(name, certificate);
            self.shown.set_acme_challenges(challenges.clone());
            challenge.set_ready().await?;
        }
        match order.poll_ready(&RETRIES).await {
            Ok(OrderStatus::Ready) => Ok(()),
            outcome => {
                let reasons = refusals(order).await;
                outcome.with_context(|| format!("the ACME server could not validate the domains: {reasons}"))?;
                bail!("the ACME server could not validate the domains: {reasons}")
            }
        }
    }

    /// Returns the ACME account for the stored key, or for a new key, and the content of its file.
    async fn account(&self, client: &Client) -> anyhow::Result<(Account, Zeroizing<String>)> {
        let texts = self.read(ACCOUNT).await;
        let kept = texts.iter().find_map(|text| serde_json::from_str::<AccountCredentials>(text).ok());
        let key = match &kept {
            Some(credentials) => credentials.private_key().clone_key(),
            None => Key::generate_pkcs8()?.1,
        };
        let pair = (Key::from_pkcs8_der(key.clone_key())?, key.into());
        let directory = &self.config.directory;
        let builder = Account::builder_with_http(Box::new(AcmeClient(client.clone())));
        let found = builder.create_from_key(pair, directory.clone()).await;
        let (account, credentials) =
            found.with_context(|| format!("cannot obtain an ACME account from {directory}"))?;
        let credentials = Zeroizing::new(serde_json::to_string(&credentials)?);
        if kept.is_none() {
            // After a failure, the account is stored with the certificate.
            drop(self.write(ACCOUNT, credentials.clone()).await);
        }
        if let Some(email) = &self.config.email {
            let contact = format!("mailto:{email}");
            account
                .update_contacts(&[&contact])
                .await
                .with_context(|| format!("cannot set the ACME contact address {email}"))?;
        }
        Ok((account, credentials))
    }

    /// Reads the file `name` from each storage directory that has it.
    async fn read(&self, name: &'static str) -> Vec<Zeroizing<String>> {
        let (files, directories) = (self.env.files.clone(), self.keyring.directories());
        let read = move || {
            let paths = directories.iter().map(|directory| directory.join(name));
            paths.filter_map(|path| read_text(files.as_ref(), &path).ok()).collect()
        };
        self.env.blocking(read).await
    }

    async fn save(&self, unsaved: &mut Unsaved) -> anyhow::Result<()> {
        while let Some((name, text)) = unsaved.first() {
            self.write(name, text.clone()).await?;
            unsaved.remove(0);
        }
        Ok(())
    }

    /// Writes `text` to each storage directory. Fails if no copy was written.
    async fn write(&self, name: &'static str, text: Zeroizing<String>) -> anyhow::Result<()> {
        let (files, directories) = (self.env.files.clone(), self.keyring.directories());
        let write = move || {
            let write_one = |directory: &PathBuf| {
                replace_file(files.as_ref(), directory, name, text.as_bytes()).inspect_err(
                    |error| tracing::warn!(%error, directory = %directory.display(), "cannot store {name}"),
                )
            };
            let written = directories.iter().map(write_one).reduce(Result::or).context("no disk is in service")?;
            written.with_context(|| format!("cannot store {name}"))
        };
        self.env.blocking(write).await
    }
}

/// Returns the ACME server's validation errors for each domain.
async fn refusals(order: &mut Order) -> String {
    let (mut reasons, mut authorizations) = (Vec::new(), order.authorizations());
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let name = authorization.identifier().to_string();
        if let Ok(state) = authorization.refresh().await {
            let problems = state.challenges.iter().filter_map(|challenge| challenge.error.as_ref());
            reasons.extend(problems.map(|problem| format!("{name}: {problem}")));
        }
    }
    reasons.join("; ")
}

/// Adapts the project's HTTP client to the interface of instant-acme.
struct AcmeClient(Client);

impl HttpClient for AcmeClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let client = self.0.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = to_bytes(Body::new(body), LIMITS.size).await.map_err(|error| Error::Other(error.into()))?;
            let response = client.fetch(Request::from_parts(head, body), LIMITS).await;
            Ok(response.map_err(|error| Error::Other(error.into()))?.map(Body::from).into())
        })
    }
}
