//! The test fixture: an S3 frontend with its store, and a client that signs requests as the SDKs do.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SignatureLocation, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4::SigningParams;
use axum::body::{Body, Bytes, to_bytes};
use cluster::{Cluster, ClusterConfig};
use env::Env;
use http::{HeaderMap, Request, StatusCode};
use iam::{AccessKey, Account, Credential, SecretKey};
use identity::{Directory, TemporaryCredential};
use parking_lot::Mutex;
use replication::Sites;
use s3::{Config, Frontend, ObservedRequest, Observer};
use store::{Maintenance, Store, StoreConfig};
use tempfile::TempDir;

pub const ACCESS_KEY: &str = "front-door";
pub const SECRET_KEY: &str = "front-door-secret";
/// The keys of a second account, which owns nothing in the test store.
pub const OTHER_ACCESS_KEY: &str = "back-door";
pub const OTHER_SECRET_KEY: &str = "back-door-secret";
pub const HOST: &str = "localhost:9000";
pub const DOMAIN: &str = "s3.example.com";

/// An S3 frontend on new directories, with the bucket `bucket`.
pub struct Door {
    pub env: Env,
    pub frontend: Arc<Frontend>,
    pub cluster: Arc<Cluster>,
    pub store: Store,
    /// Responds to the queries of other nodes.
    _maintenance: Maintenance,
    pub observed: Arc<Observed>,
    pub identities: Arc<Directory>,
    /// The second account, which owns nothing in the test store.
    other: Account,
    pub directory: TempDir,
}

/// The finished requests of a node that has an address.
#[derive(Default)]
pub struct Observed(pub Mutex<Vec<ObservedRequest>>);

impl Observer for Observed {
    fn observe(&self, request: &ObservedRequest) {
        self.0.lock().push(request.clone());
    }
}

/// A buffered response.
#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// Returns the text of the response's first XML element called `name`.
    pub fn element(&self, name: &str) -> Option<&str> {
        self.elements(name).first().copied()
    }

    /// Returns the texts of all XML elements called `name` in the response.
    pub fn elements(&self, name: &str) -> Vec<&str> {
        let (start, end) = (format!("<{name}>"), format!("</{name}>"));
        self.text().split(&start).skip(1).map(|rest| rest.split(&end).next().unwrap()).collect()
    }

    /// The status and the S3 error code.
    pub fn error(&self) -> (u16, &str) {
        (self.status.as_u16(), self.element("Code").unwrap_or_default())
    }
}

/// The authentication method of a request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Proof {
    Header,
    Presigned,
    None,
}

/// A request to be sent.
pub struct Call<'a> {
    door: &'a Door,
    method: &'static str,
    uri: String,
    headers: Vec<(String, String)>,
    body: Bytes,
    proof: Proof,
    access_key: &'a str,
    secret_key: &'a str,
}

impl Door {
    pub async fn open() -> Self {
        Self::open_with(Env::real(), |_| ()).await
    }

    /// Opens a node, which may join a cluster that already has the bucket and the second account.
    pub async fn open_with(env: Env, configure: impl FnOnce(&mut ClusterConfig)) -> Self {
        Self::open_in(env, TempDir::new().unwrap(), configure).await
    }

    /// Restarts the node, and finishes its upgrade to the highest feature level. It gets a new master key.
    pub async fn upgraded(self) -> Self {
        let Self { env, frontend, cluster, store, _maintenance, identities, directory, .. } = self;
        drop((frontend, store, _maintenance, identities));
        cluster.close().await.unwrap();
        drop(cluster);
        let door = Box::pin(Self::open_in(env, directory, |_| ())).await;
        door.cluster.finish_upgrade().await.unwrap();
        crate::kms::unlock(&door, &[]);
        door
    }

    async fn open_in(env: Env, folder: TempDir, configure: impl FnOnce(&mut ClusterConfig)) -> Self {
        let disks = (1..=2).map(|number| folder.path().join(format!("disk{number}"))).collect();
        let mut config = ClusterConfig::new(disks);
        configure(&mut config);
        let observed = Arc::<Observed>::default();
        let observers = config.node.iter().map(|_| observed.clone() as Arc<dyn Observer>).collect();
        let cluster = Arc::new(Cluster::open(&env, config).await.unwrap());
        let (store, _maintenance, _) = Store::open(env.clone(), cluster.clone(), StoreConfig::default()).await.unwrap();
        let pair =
            |access_key, secret_key| (AccessKey::parse(access_key).unwrap(), SecretKey::parse(secret_key).unwrap());
        let (access_key, secret_key) = pair(ACCESS_KEY, SECRET_KEY);
        let root = Credential { access_key, secret_key, account: Account::root() };
        let directory = Directory::open(env.clone(), cluster.consensus(), root, None).await.unwrap();
        let keys = pair(OTHER_ACCESS_KEY, OTHER_SECRET_KEY);
        let other = match directory.find(OTHER_ACCESS_KEY, None).await {
            Ok(found) => found.known.credential.account.clone(),
            Err(_) => directory.accounts().create("other".to_owned(), None, Some(keys)).await.unwrap().entry.account,
        };
        let config = Config {
            domains: vec![DOMAIN.to_owned()],
            notification_targets: vec!["hook:webhook".to_owned()],
            ..Config::default()
        };
        let identities = Arc::new(directory);
        let sites =
            Arc::new(Sites::new(env.clone(), store.clone(), identities.clone(), &[], s3::check_replicated_record));
        let backend = s3::Backend {
            store: store.clone(),
            directory: identities.clone(),
            sites,
            #[cfg(feature = "tables")]
            catalog: Arc::new(tables::Catalog::new(env.clone(), store.clone())),
            working_memory: None,
        };
        let frontend = Arc::new(Frontend::new(env.clone(), backend, config).observed_by(observers));
        let door = Self { env, frontend, cluster, store, _maintenance, observed, identities, other, directory: folder };
        door.put("/bucket").send().await;
        door
    }

    pub fn other_account(&self) -> &Account {
        &self.other
    }

    fn call(&self, method: &'static str, uri: &str) -> Call<'_> {
        let headers = vec![("host".to_owned(), HOST.to_owned())];
        let (uri, body) = (uri.to_owned(), Bytes::new());
        Call {
            door: self,
            method,
            uri,
            headers,
            body,
            proof: Proof::Header,
            access_key: ACCESS_KEY,
            secret_key: SECRET_KEY,
        }
    }

    pub fn get(&self, uri: &str) -> Call<'_> {
        self.call("GET", uri)
    }

    pub fn head(&self, uri: &str) -> Call<'_> {
        self.call("HEAD", uri)
    }

    pub fn put(&self, uri: &str) -> Call<'_> {
        self.call("PUT", uri)
    }

    pub fn post(&self, uri: &str) -> Call<'_> {
        self.call("POST", uri)
    }

    pub fn delete(&self, uri: &str) -> Call<'_> {
        self.call("DELETE", uri)
    }

    pub fn options(&self, uri: &str) -> Call<'_> {
        self.call("OPTIONS", uri)
    }

    /// Stores `content` under `key` of the bucket `bucket`.
    pub async fn store(&self, key: &str, content: &str) {
        let stored = self.put(&format!("/bucket/{key}")).body(content.to_owned()).send().await;
        assert_eq!(stored.status, StatusCode::OK, "{}", stored.text());
    }

    /// Returns the object keys in the bucket `bucket`.
    pub async fn keys(&self) -> Vec<String> {
        let listed = self.get("/bucket?list-type=2").send().await;
        listed.elements("Key").into_iter().map(str::to_owned).collect()
    }
}

impl<'a> Call<'a> {
    pub fn header(mut self, name: &str, value: &str) -> Self {
        if name == "host" {
            self.headers.clear();
        }
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    pub fn proof(mut self, proof: Proof) -> Self {
        self.proof = proof;
        self
    }

    pub fn secret_key(mut self, secret_key: &'static str) -> Self {
        self.secret_key = secret_key;
        self
    }

    /// Makes the second account, instead of root, sign the request.
    pub fn by_other(mut self) -> Self {
        (self.access_key, self.secret_key) = (OTHER_ACCESS_KEY, OTHER_SECRET_KEY);
        self
    }

    /// Signs with temporary credentials.
    pub fn by_session(mut self, session: &'a TemporaryCredential) -> Self {
        (self.access_key, self.secret_key) = (session.access_key.as_str(), session.secret_key.as_str());
        self.header("x-amz-security-token", &session.token)
    }

    /// Does not sign.
    pub fn anonymously(self) -> Self {
        self.proof(Proof::None)
    }

    /// Builds and signs the request.
    pub fn sign(self) -> Request<Body> {
        let url = format!("http://{HOST}{}", self.uri);
        let mut request = Request::builder().method(self.method).uri(&url);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let mut request = request.header("content-length", self.body.len()).body(()).unwrap();
        if self.proof != Proof::None {
            self.apply_signature(&url, &mut request);
        }
        // Remove the host from the URI, because servers see only the path and the query.
        *request.uri_mut() = request.uri().path_and_query().unwrap().as_str().parse().unwrap();
        request.map(|()| Body::from(self.body))
    }

    fn apply_signature(&self, url: &str, request: &mut Request<()>) {
        let identity = Credentials::new(self.access_key, self.secret_key, None, None, "test").into();
        let mut settings = SigningSettings::default();
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        let presigned = self.proof == Proof::Presigned;
        settings.expires_in = presigned.then_some(Duration::from_secs(60));
        settings.signature_location =
            if presigned { SignatureLocation::QueryParams } else { SignatureLocation::Headers };
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region("us-east-1")
            .name("s3")
            .time(UNIX_EPOCH + Duration::from_millis(self.door.env.clock.now().0))
            .settings(settings)
            .build()
            .unwrap();
        let declared = self.headers.iter().find(|(name, _)| name == "x-amz-content-sha256");
        let body = match declared {
            Some((_, declared)) => SignableBody::Precomputed(declared.clone()),
            None if presigned => SignableBody::UnsignedPayload,
            None => SignableBody::Bytes(&self.body),
        };
        let headers = self.headers.iter().filter(|(name, _)| name != "x-amz-content-sha256");
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
        let signable = SignableRequest::new(self.method, url, headers, body).unwrap();
        let (instructions, _) = sign(signable, &parameters.into()).unwrap().into_parts();
        instructions.apply_to_request_http1x(request);
    }

    pub async fn send(self) -> Response {
        let door = self.door;
        door.respond(self.sign()).await
    }
}

impl Door {
    /// Handles a request without changing or signing it.
    pub async fn respond(&self, request: Request<Body>) -> Response {
        // The future is boxed, because a test with many requests would overflow the stack in an unoptimized build.
        let (head, body) = Box::pin(self.frontend.handle(None, request)).await.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        Response { status: head.status, headers: head.headers, body }
    }
}
