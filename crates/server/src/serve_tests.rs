//! Injects an error and a panic into each job of a whole server.

use admin_wire::jobs::{ClusterJobs, JobState};
use bytes::Bytes;
use clap::Parser;
use jobs::{Fault, JobStatus};
use s3_client::{Connection, Endpoint};
use serde::de::DeserializeOwned;

use super::*;
use crate::arguments::{Cli, Command};

const ACCESS_KEY: &str = "test-access-key";
const SECRET_KEY: &str = "test-secret-key";

/// The jobs that complete their work while a new server starts.
const FINISHED: [&str; 3] = ["admin-startup-listener", "handoff-index", "s3-startup-listener"];

/// The only node of a cluster, with the optional jobs of telemetry.
struct Node {
    env: Env,
    jobs: Jobs,
    config: Config,
    admin: String,
    /// The receiver of audit events and traces. It never responds.
    _collector: TcpListener,
    _directory: tempfile::TempDir,
}

impl Node {
    /// `URL` in the further `flags` stands for the address of the collector.
    async fn new(flags: &str) -> Self {
        let bind = || TcpListener::bind("127.0.0.1:0");
        let (collector, sockets) = (bind().await.unwrap(), [bind().await.unwrap(), bind().await.unwrap()]);
        let [admin, node] = sockets.map(|socket| socket.local_addr().unwrap());
        let (env, directory, url) = (Env::real(), tempfile::tempdir().unwrap(), collector.local_addr().unwrap());
        let flags = format!(
            "stonecrop server --address 127.0.0.1:0 --admin-address {admin} --node-address {node} --init --quiet \
             --access-key {ACCESS_KEY} --secret-key {SECRET_KEY} --audit-webhook http://{url} \
             --otlp-endpoint http://{url} {}",
            flags.replace("URL", &url.to_string())
        );
        let line = flags.split_whitespace().chain(directory.path().to_str());
        let Command::Server(arguments) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
        let (mut config, jobs) = (Config::load(&arguments, env.files.as_ref()).unwrap(), Jobs::new(&env));
        config.cluster.jobs = Some(jobs.clone());
        Self { env, jobs, config, admin: format!("http://{admin}"), _collector: collector, _directory: directory }
    }

    async fn serve(&self, metrics: Metrics) -> anyhow::Result<End> {
        let memory = Memory::new(self.config.memory, System::read(), 1);
        let resources = Resources { descriptors: Descriptors::share(env::raise_open_files(), 1), memory };
        let mut signals = Signals::install().unwrap();
        Box::pin(serve(self.env.clone(), &mut signals, self.config.clone(), metrics, resources)).await
    }

    async fn wait_until(&self, condition: impl Fn(&[JobStatus]) -> bool) {
        let waiting = async {
            while !condition(&self.jobs.statuses()) {
                self.env.clock.sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = env::timeout(self.env.clock.as_ref(), Duration::from_secs(120), waiting).await;
        assert!(waited.is_some(), "{:#?}", self.jobs.statuses());
    }

    /// Waits for the end of the startup, and returns the names of the jobs that keep running.
    async fn started(&self) -> Vec<&'static str> {
        self.wait_until(|all| {
            let finished = all.iter().filter(|job| job.state == jobs::JobState::Finished).map(|job| job.name);
            all.iter().any(|job| job.name == "shadow-copy") && finished.eq(FINISHED)
        })
        .await;
        self.jobs.statuses().iter().map(|job| job.name).filter(|name| !FINISHED.contains(name)).collect()
    }

    async fn get(&self, path: &str) -> Bytes {
        let endpoint = Endpoint::new(&self.admin, "us-east-1", ACCESS_KEY, SECRET_KEY).unwrap();
        let mut connection = Connection::open(&self.env, &endpoint).await.unwrap();
        connection.send_whole(http::Method::GET, path, Bytes::new()).await.unwrap().body
    }

    async fn status<T: DeserializeOwned>(&self, name: &str) -> T {
        serde_json::from_slice(&self.get(&format!("/admin/v2/{name}")).await).unwrap()
    }

    async fn warnings(&self) -> Vec<String> {
        self.status::<admin_wire::cluster::Overview>("cluster").await.verdict.unwrap().warnings
    }
}

/// The servers run in one test, because a process has one metrics recorder and one SIGTERM.
#[tokio::test]
async fn an_error_and_a_panic_in_each_job_appear_in_the_status() {
    let metrics = Metrics::install(Arc::default());
    let node = Node::new("").await;
    let (end, ()) = tokio::join!(node.serve(metrics.clone()), check_errors_and_one_panic(&node));
    assert!(format!("{:#}", end.unwrap_err()).contains("task lifecycle failed: panicked: injected panic"));

    for (fault, error) in [(Fault::Error, "injected error"), (Fault::Panic, "panicked: injected panic")] {
        check_faults_at_start(metrics.clone(), fault, error).await;
    }

    let node = Node::new("").await;
    let mut serving = Box::pin(node.serve(metrics));
    let names = tokio::select! {
        end = &mut serving => panic!("the server has ended: {end:?}"),
        names = node.started() => names,
    };
    // No job runs between the injections, so none ends because another one has died.
    names.iter().for_each(|name| node.jobs.inject(name, Fault::Panic));
    node.wait_until(|all| all.iter().filter(|job| job.state == jobs::JobState::Dead).count() == names.len()).await;
    for job in node.jobs.statuses().into_iter().filter(|job| names.contains(&job.name)) {
        assert!(job.is_failing && job.last_error.unwrap().1 == "panicked: injected panic", "{}", job.name);
    }
}

/// Checks the jobs that finish during the start, and the job of a server with TLS.
async fn check_faults_at_start(metrics: Metrics, fault: Fault, error: &str) {
    let node = Node::new("--tls-acme s3.example.com --tls-acme-directory https://URL/directory").await;
    let names = [&FINISHED[..], &["certificates"]].concat();
    names.iter().for_each(|name| node.jobs.inject(name, fault));
    let has_error = |job: &&JobStatus| job.last_error.as_ref().is_some_and(|(_, last)| last == error);
    let checks = async {
        node.wait_until(|all| all.iter().filter(has_error).count() == names.len()).await;
        signal_hook::low_level::raise(signal_hook::consts::SIGTERM).unwrap();
    };
    let (end, ()) = tokio::join!(node.serve(metrics), checks);
    assert_eq!(end.is_ok(), fault == Fault::Error, "{end:?}");
}

async fn check_errors_and_one_panic(node: &Node) {
    let names = node.started().await;
    for name in ["raft-batcher", "node-listener", "witnesses", "controller", "repair", "replication", "audit-log"] {
        assert!(names.contains(&name), "{name} is not among {names:?}");
    }
    assert!(node.jobs.statuses().iter().all(|job| job.failures == 0), "{:#?}", node.jobs.statuses());

    names.iter().for_each(|name| node.jobs.inject(name, Fault::Error));
    node.wait_until(|all| all.iter().filter(|job| 0 < job.failures).count() == names.len()).await;
    let ClusterJobs { jobs, silent } = node.status("jobs").await;
    let failed = jobs.iter().filter(|job| 0 < job.failures && job.last_error.as_deref() == Some("injected error"));
    assert_eq!(failed.map(|job| job.name.as_str()).collect::<Vec<_>>(), names);
    assert!(silent.is_empty() && node.warnings().await.is_empty(), "the failures have only begun");

    node.jobs.inject("lifecycle", Fault::Panic);
    node.wait_until(|all| all.iter().any(|job| job.is_failing)).await;
    let ClusterJobs { jobs, .. } = node.status("jobs").await;
    let dead = jobs.iter().filter(|job| job.state == JobState::Dead).map(|job| job.name.as_str());
    assert_eq!(dead.collect::<Vec<_>>(), ["lifecycle"]);
    let warnings = node.warnings().await;
    assert!(matches!(&warnings[..], [one] if one.contains("lifecycle on node 1 is dead")), "{warnings:?}");
    let page = String::from_utf8(node.get("/metrics").await.into()).unwrap();
    assert!(page.contains("stonecrop_job_failing{name=\"lifecycle\"} 1"), "{page}");
    assert!(page.contains("stonecrop_job_failing{name=\"repair\"} 0"), "{page}");
    signal_hook::low_level::raise(signal_hook::consts::SIGTERM).unwrap();
}
