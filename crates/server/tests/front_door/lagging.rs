//! Tests of writes through a node that lacks acknowledged changes (decision 0092).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use admission::{Measure, RateLimits, Rates, Scope, Subject};
use axum::body::{Body, Bytes};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use encryption::{DataKey, EnvelopeConfig, Envelopes, KeyFuture, KeyName, KeyService, MasterKey};
use futures_util::future::join;
use futures_util::stream;
use http::Request;
use identity::SessionRequest;
use md5::{Digest, Md5};
use meta::level::{GUARDS, HIGHEST};
use metrics::{Counter, Gauge, Histogram, Key, KeyName as MetricName, Metadata, Recorder, SharedString, Unit};
use tokio::sync::oneshot;

use crate::door::{Call, OTHER_ACCESS_KEY, Response};
use crate::kms;
use crate::pair::Pair;

const SSE: &str = "x-amz-server-side-encryption";
const VERSIONING: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const ENCRYPTION: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>\
    AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
const RETENTION: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
    <DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";

/// Counts the read rounds and the repetitions of one request.
#[derive(Default)]
struct Counts {
    rounds: Arc<AtomicU64>,
    repetitions: Arc<AtomicU64>,
}

impl Recorder for Counts {
    fn describe_counter(&self, _: MetricName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: MetricName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: MetricName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        match key.name() {
            "stonecrop_metadata_reads_total" => Counter::from_arc(self.rounds.clone()),
            "stonecrop_s3_repeated_requests_total" => Counter::from_arc(self.repetitions.clone()),
            _ => Counter::noop(),
        }
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

/// Sends `request` to the follower, which lags until the request starts a read round. Also returns the numbers of read
/// rounds and of repetitions.
async fn send(pair: &Pair, request: Request<Body>) -> (Response, [u64; 2]) {
    let (counts, mut responding) = (Counts::default(), Box::pin(pair.follower.respond(request)));
    pair.follower.observed.0.lock().clear();
    let response = std::future::poll_fn(|context| {
        let polled = metrics::with_local_recorder(&counts, || responding.as_mut().poll(context));
        if 0 < counts.rounds.load(Ordering::Relaxed) {
            pair.resume();
        }
        polled
    });
    let response = tokio::time::timeout(Duration::from_secs(60), response).await.unwrap();
    assert_eq!(pair.follower.observed.0.lock().len(), 1, "a request has one audit event");
    (response, [counts.rounds, counts.repetitions].map(|count| count.load(Ordering::Relaxed)))
}

/// Like [`send`], for a request whose first attempt must be stale.
async fn send_stale(pair: &Pair, request: Request<Body>) -> Response {
    let (response, [_, repetitions]) = send(pair, request).await;
    assert_eq!(repetitions, 1, "{response:?}");
    response
}

async fn succeed(call: Call<'_>) {
    let response = call.send().await;
    assert!(response.status.is_success(), "{response:?}");
}

/// Makes the follower lag, and then allows or denies all actions on the objects of `bucket`.
async fn set_policy_unseen(pair: &Pair, effect: &str) {
    let scope = r#""Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/*""#;
    let policy = format!(r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "{effect}", {scope}}}}}"#);
    pair.lag().await;
    succeed(pair.leader.put("/bucket?policy").body(policy)).await;
}

/// Uploads 4,096 zeros as current SDKs do: without `Content-Length`, in chunks of `size`, and with a trailer.
fn streamed(call: Call<'_>, size: usize) -> Request<Body> {
    let mut frames = vec![format!("{size:x}\r\n{}\r\n", "\0".repeat(size)); 4096 / size];
    frames.push("0\r\nx-amz-checksum-crc32:xxwAEQ==\r\n\r\n".to_owned());
    with_frames(call, frames.into_iter().map(Ok).collect())
}

/// Sends `frames` as the `aws-chunked` encoding of 4,096 bytes.
fn with_frames(call: Call<'_>, frames: Vec<std::io::Result<String>>) -> Request<Body> {
    let call = call
        .header("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
        .header("content-encoding", "aws-chunked")
        .header("x-amz-decoded-content-length", "4096")
        .header("x-amz-trailer", "x-amz-checksum-crc32");
    let mut request = call.sign().map(|_| Body::from_stream(stream::iter(frames)));
    request.headers_mut().remove("content-length");
    request.headers_mut().insert("transfer-encoding", "chunked".parse().unwrap());
    request
}

#[tokio::test]
async fn a_small_write_needs_no_read_round_despite_unrelated_changes() {
    let pair = Pair::open(HIGHEST).await;
    let Pair { leader, follower, .. } = &pair;
    assert!(leader.store.speculate().is_none(), "the only voter has no round trip to save");
    kms::unlock(follower, &[]);
    set_policy_unseen(&pair, "Allow").await;
    succeed(leader.put("/bucket?versioning").body(VERSIONING)).await;
    let put = || follower.put("/bucket/key").by_other();
    let cases = [
        (put().body(vec![0; 16 << 10]).sign(), 200, 0),
        (streamed(put(), 1024), 200, 0),
        (put().header(SSE, "AES256").sign(), 200, 0),
        (put().anonymously().sign(), 200, 0),
        (put().header("if-none-match", "*").sign(), 412, 0),
        (follower.delete("/bucket/key").sign(), 204, 0),
        (follower.delete("/bucket/key?versionId=null").sign(), 204, 0),
        (follower.delete("/bucket/key?tagging").sign(), 204, 1),
        (follower.put("/missing/key").sign(), 404, 1),
        (streamed(put(), 1), 200, 1),
        (put().body(vec![0; 32 << 10]).sign(), 200, 1),
        (put().header("x-amz-storage-class", "GLACIER").sign(), 400, 1),
    ];
    for (number, (request, status, rounds)) in cases.into_iter().enumerate() {
        pair.lag().await;
        leader.identities.accounts().create(format!("unrelated-{number}"), None, None).await.unwrap();
        succeed(leader.put(&format!("/unrelated-{number}"))).await;
        leader.store("key", "concurrent").await;
        let (response, counts) = send(&pair, request).await;
        assert_eq!((response.status.as_u16(), counts), (status, [rounds, 0]), "case {number}: {response:?}");
    }
}

#[tokio::test]
async fn a_write_needs_a_read_round_below_the_feature_level() {
    let pair = Pair::open(GUARDS - 1).await;
    set_policy_unseen(&pair, "Allow").await;
    let (response, counts) = send(&pair, pair.follower.put("/bucket/key").by_other().sign()).await;
    assert_eq!((response.status.as_u16(), counts), (200, [1, 0]));
}

#[tokio::test]
async fn a_revoked_key_is_refused_and_a_restored_key_is_accepted() {
    let pair = Pair::open(HIGHEST).await;
    set_policy_unseen(&pair, "Allow").await;
    let (users, id) = (pair.leader.identities.users(), || OTHER_ACCESS_KEY.to_owned());
    // The follower has the key in its cache at the second revocation, but not at the first.
    for (number, is_active) in [false, true, false].into_iter().enumerate() {
        pair.resume();
        let last_use = pair.follower.identities.last_use(OTHER_ACCESS_KEY).await.unwrap();
        pair.lag().await;
        users.set_access_key_active(users.find_key_holder(id()).await.unwrap(), id(), is_active).await.unwrap();
        let response = send_stale(&pair, pair.follower.put(&format!("/bucket/{number}")).by_other().sign()).await;
        assert_eq!(response.error(), if is_active { (200, "") } else { (403, "InvalidAccessKeyId") });
        assert_eq!(pair.follower.identities.last_use(OTHER_ACCESS_KEY).await.unwrap() != last_use, is_active);
        let event = pair.follower.observed.0.lock().remove(0);
        assert_eq!((event.requester.is_some(), event.audit.effects.len()), (is_active, usize::from(is_active)));
    }
    assert_eq!(pair.leader.keys().await, ["1"]);
}

#[tokio::test]
async fn a_large_plain_body_runs_once_despite_a_small_decoded_length() {
    let pair = Pair::open(HIGHEST).await;
    set_policy_unseen(&pair, "Deny").await;
    let put = pair.follower.put("/bucket/key").by_other().header("x-amz-decoded-content-length", "1");
    let (response, counts) = send(&pair, put.body(vec![0; 32 << 10]).sign()).await;
    assert_eq!((response.status.as_u16(), counts), (403, [1, 0]));
}

#[tokio::test]
async fn an_ended_session_is_refused_and_a_new_session_is_accepted() {
    let pair = Pair::open(HIGHEST).await;
    let identities = &pair.leader.identities;
    let known = identities.find(OTHER_ACCESS_KEY, None).await.unwrap().known;
    set_policy_unseen(&pair, "Allow").await;
    pair.lag().await;
    identities.end_sessions().await.unwrap();
    let session = identities.begin_session(SessionRequest::own(&known, Duration::from_secs(900))).await.unwrap();
    assert_eq!(send_stale(&pair, pair.follower.put("/bucket/key").by_session(&session).sign()).await.status, 200);

    pair.lag().await;
    identities.end_sessions().await.unwrap();
    let refused = send_stale(&pair, pair.follower.delete("/bucket/key").by_session(&session).sign()).await;
    assert_eq!(refused.element("Code"), Some("InvalidToken"));
    assert_eq!(pair.leader.keys().await, ["key"]);
}

#[tokio::test]
async fn a_response_follows_the_current_cors_rules() {
    let pair = Pair::open(HIGHEST).await;
    for (allowed, expected) in [("http://a.example", Some("http://a.example")), ("http://b.example", None)] {
        let rule = format!("<AllowedMethod>PUT</AllowedMethod><AllowedOrigin>{allowed}</AllowedOrigin>");
        let rules = format!("<CORSConfiguration><CORSRule>{rule}</CORSRule></CORSConfiguration>");
        pair.lag().await;
        succeed(pair.leader.put("/bucket?cors").body(rules)).await;
        let put = pair.follower.put("/bucket/key").header("origin", "http://a.example");
        let response = send_stale(&pair, put.sign()).await;
        assert_eq!((response.status.as_u16(), response.header("access-control-allow-origin")), (200, expected));
    }
}

#[tokio::test]
async fn a_repeated_request_is_charged_once() {
    let pair = Pair::open(HIGHEST).await;
    let rates =
        Rates::from([Measure::ReadRequests, Measure::WriteRequests, Measure::WriteBytes].map(|it| (it, 1 << 30)));
    let limit = |scope: Scope, name: &str| (Subject { scope, name: name.to_owned() }, rates.clone());
    let limiter = pair.follower.frontend.gate.limiter();
    limiter.enforce(&RateLimits::from([limit(Scope::Key, OTHER_ACCESS_KEY), limit(Scope::Bucket, "bucket")]), 1);
    succeed(pair.follower.get("/").by_other()).await;
    let put = |size: usize| pair.follower.put("/bucket/key").by_other().body(vec![0; size]).sign();
    // Only the second run is authorized, then both runs, and then only the first.
    set_policy_unseen(&pair, "Allow").await;
    assert_eq!(send_stale(&pair, put(100)).await.status, 200);
    pair.lag().await;
    succeed(pair.leader.put("/bucket?versioning").body(VERSIONING)).await;
    assert_eq!(send_stale(&pair, put(10)).await.status, 200);
    set_policy_unseen(&pair, "Deny").await;
    assert_eq!(send_stale(&pair, put(0)).await.status, 403);

    // Demands are proportional to charges. The first demand is that of the one read.
    let demands = serde_json::to_value(limiter.divide(1).unwrap()).unwrap();
    let demands: Vec<(Scope, String, Measure, f64)> = serde_json::from_value(demands).unwrap();
    let charges = Vec::from_iter(demands.iter().map(|it| (it.0, it.2, (it.3 / demands[0].3).round())));
    let expected = [
        (Scope::Key, Measure::ReadRequests, 1.0),
        (Scope::Key, Measure::WriteRequests, 3.0),
        (Scope::Key, Measure::WriteBytes, 110.0),
        (Scope::Bucket, Measure::WriteRequests, 2.0),
        (Scope::Bucket, Measure::WriteBytes, 110.0),
    ];
    assert_eq!(charges, expected);
}

/// A remote key service that no request may reach.
struct UnusedService;

impl KeyService for UnusedService {
    fn wrap<'a>(&'a self, _: &'a KeyName, _: &'a DataKey, _: &'a [u8]) -> KeyFuture<'a, Vec<u8>> {
        panic!("a denied request has called the key service");
    }

    fn unwrap<'a>(&'a self, _: &'a KeyName, _: &'a [u8], _: &'a [u8]) -> KeyFuture<'a, DataKey> {
        panic!("a denied request has called the key service");
    }

    fn is_remote(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn a_new_grant_and_a_new_denial_apply_at_once() {
    let pair = Pair::open(HIGHEST).await;
    let Pair { leader, follower, .. } = &pair;
    let master = MasterKey::generate(follower.env.entropy.as_ref());
    let config = EnvelopeConfig { master, service: Some(Arc::new(UnusedService)), s3_key: KeyName::parse("key").ok() };
    follower.store.keys().unlock(Arc::new(Envelopes::new(&follower.env, config)));
    let put = || follower.put("/bucket/key").by_other().body("denied");
    let delete = follower.delete("/bucket/key").by_other();
    for denied in [put(), put().header("if-none-match", "*"), put().header(SSE, "AES256"), delete] {
        set_policy_unseen(&pair, "Allow").await;
        assert_eq!(send_stale(&pair, put().body("granted").sign()).await.status, 200);
        let listed = leader.get("/bucket").send().await;
        set_policy_unseen(&pair, "Deny").await;
        assert_eq!(send_stale(&pair, denied.sign()).await.error(), (403, "AccessDenied"));
        assert_eq!(leader.get("/bucket").send().await.text(), listed.text());
    }
    let unread = stream::poll_fn(|_| -> Poll<Option<std::io::Result<Bytes>>> { panic!("`100 Continue` was sent") });
    let (response, counts) = send(&pair, put().sign().map(|_| Body::from_stream(unread))).await;
    assert_eq!((response.status.as_u16(), counts), (403, [1, 0]));
}

#[tokio::test]
async fn new_defaults_apply_to_the_replayed_body() {
    let pair = Pair::open(HIGHEST).await;
    let Pair { leader, follower, .. } = &pair;
    kms::unlock(follower, &[]);
    succeed(leader.put("/bucket?versioning").body(VERSIONING)).await;
    // With chunks of one byte, the first attempt ends in the middle of the body.
    for size in [1024, 1] {
        succeed(leader.delete("/bucket?encryption")).await;
        pair.lag().await;
        succeed(leader.put("/bucket?encryption").body(ENCRYPTION)).await;
        assert_eq!(send_stale(&pair, streamed(follower.put("/bucket/key"), size)).await.status, 200);
        let stored = follower.get("/bucket/key").send().await;
        assert_eq!((stored.header(SSE), &stored.body[..]), (Some("AES256"), &[0; 4096][..]));
    }
    assert_eq!(leader.get("/bucket?versions").send().await.elements("VersionId").len(), 2);

    pair.lag().await;
    succeed(leader.delete("/bucket?encryption")).await;
    let broken = vec![Ok("1000\r\nhalf".to_owned()), Err(std::io::ErrorKind::ConnectionReset.into())];
    let broken = with_frames(follower.put("/bucket/key"), broken);
    assert_eq!(send_stale(&pair, broken).await.error(), (400, "IncompleteBody"));

    pair.lag().await;
    let digest = STANDARD.encode(Md5::digest(RETENTION));
    succeed(leader.put("/bucket?object-lock").header("content-md5", &digest).body(RETENTION)).await;
    let without_digest = send_stale(&pair, follower.put("/bucket/key").body("text").sign()).await;
    assert_eq!(without_digest.error(), (400, "InvalidRequest"));
    assert_eq!(send(&pair, streamed(follower.put("/bucket/key"), 4096)).await.0.status, 200);
    assert_eq!(leader.head("/bucket/key").send().await.header("x-amz-object-lock-mode"), Some("COMPLIANCE"));
}

/// Returns whether a file at or below `path` contains `text`. Files may disappear meanwhile.
#[expect(clippy::disallowed_methods, reason = "the test inspects the files of the nodes directly")]
fn contains(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| contains(&entry.path(), text)),
        Err(_) => std::fs::read(path).is_ok_and(|content| String::from_utf8_lossy(&content).contains(text)),
    }
}

#[tokio::test]
async fn a_body_that_lacks_the_new_encryption_reaches_no_disk() {
    const SECRET: &str = "only ciphertext may be stored";
    let pair = Pair::open(HIGHEST).await;
    kms::unlock(&pair.follower, &[]);
    let is_stored = |text| [&pair.leader, &pair.follower].iter().any(|door| contains(door.directory.path(), text));
    succeed(pair.follower.put("/bucket/plain").body("a body without encryption")).await;
    assert!(is_stored("a body without encryption"));
    pair.lag().await;
    succeed(pair.leader.put("/bucket?encryption").body(ENCRYPTION)).await;
    let response = send_stale(&pair, pair.follower.put("/bucket/key").body(SECRET).sign()).await;
    assert_eq!(response.header(SSE), Some("AES256"));
    assert!(!is_stored(SECRET));
}

#[tokio::test]
async fn a_body_that_races_the_new_encryption_is_stored_as_its_response_says() {
    let pair = Pair::open(HIGHEST).await;
    let Pair { leader, follower, .. } = &pair;
    kms::unlock(follower, &[]);
    let mut encrypted = Vec::new();
    for round in 0..8 {
        succeed(leader.delete("/bucket?encryption")).await;
        follower.cluster.consensus().read().await.unwrap();
        // Through one node, the change and the write can share a log entry.
        let door = if round % 2 == 0 { leader } else { follower };
        let secret = format!("the secret of round {round}");
        let change = succeed(door.put("/bucket?encryption").body(ENCRYPTION));
        let write = async {
            for _ in 0..round * 4 {
                tokio::task::yield_now().await;
            }
            follower.put("/bucket/key").body(secret.clone()).send().await
        };
        let (_, response) = tokio::join!(change, write);
        assert_eq!(response.status, 200);
        encrypted.extend(response.header(SSE).map(|_| secret));
    }
    assert!(!encrypted.is_empty());
    for secret in encrypted {
        assert!(![leader, follower].iter().any(|door| contains(door.directory.path(), &secret)), "{secret}");
    }
}

#[tokio::test]
async fn a_write_reaches_the_bucket_that_has_the_name_now() {
    let pair = Pair::open(HIGHEST).await;
    let Pair { leader, follower, .. } = &pair;
    for (creation, status) in
        [(leader.put("/new"), 200), (leader.put("/new"), 200), (leader.put("/new").by_other(), 403)]
    {
        pair.lag().await;
        leader.delete("/new/key").send().await;
        leader.delete("/new").send().await;
        succeed(creation).await;
        assert_eq!(send_stale(&pair, follower.put("/new/key").sign()).await.status, status);
        assert_eq!(leader.get("/new/key").send().await.status, status);
    }
    assert_eq!(leader.get("/new/key").by_other().send().await.status, 404);
}

#[tokio::test]
async fn a_write_notices_an_import_that_its_node_has_missed() {
    for size in [1, 32 << 10] {
        let pair = Pair::open(HIGHEST).await;
        let ((ask, asked), (release, released)) = (oneshot::channel(), oneshot::channel());
        let body = stream::once(async move {
            ask.send(()).unwrap();
            released.await.map(|()| Bytes::from(vec![0; size]))
        });
        let put = pair.follower.put("/bucket/key").body(vec![0; size]).sign().map(|_| Body::from_stream(body));
        let step = |step: &str| pair.leader.post(&format!("/bucket?stonecrop-import&step={step}"));
        let import = async {
            asked.await.unwrap();
            pair.lag().await;
            succeed(step("record")).await;
            succeed(step("begin")).await;
            release.send(()).unwrap();
            // The guard of a small write fails, and its repetition needs a current node.
            while 1 < size && pair.leader.keys().await.is_empty() {
                tokio::task::yield_now().await;
            }
            pair.resume();
        };
        join(pair.follower.respond(put), import).await;
        assert_eq!(step("begin").send().await.status, 412, "{size}");
    }
}

#[tokio::test]
async fn a_speculation_covers_objects_and_scans() {
    let pair = Pair::open(HIGHEST).await;
    let store = &pair.follower.store;
    let bucket = store.buckets().find("bucket").await.unwrap();
    pair.leader.store("key", "text").await;
    pair.lag().await;
    pair.leader.store("key", "replaced").await;
    let delete = || Box::pin(store.delete_object(&bucket, store::Deletion::of("key")));
    let after_lookup = async { (store.head_object(&bucket, "key", None).await.unwrap(), delete().await) };
    assert!(store.speculate().unwrap().run(after_lookup).await.unwrap().is_none());
    let after_scan = async { (store.buckets().usage(&bucket).await.unwrap(), delete().await) };
    assert!(store.speculate().unwrap().run(after_scan).await.unwrap().is_none());
    assert_eq!(pair.leader.keys().await, ["key"]);
}
