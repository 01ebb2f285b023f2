//! Runs the real `stonecrop` binary for a test, or points the test at a running cluster.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use env::{Clock, RealClock};

/// Access key of the server under test; that of `scripts/cluster`.
pub(crate) const ACCESS_KEY: &str = "root";
/// Secret key of the server under test.
pub(crate) const SECRET_KEY: &str = "rootsecret";
const START_MAX: Duration = Duration::from_secs(120);

/// Counts the servers requested so far, so that each test gets a different node and its own bucket.
static TESTS: AtomicUsize = AtomicUsize::new(0);

/// The server under test.
pub(crate) struct Server {
    endpoint: String,
    bucket: String,
    _process: Option<Process>,
}

/// A server process on four directories; killed when dropped.
struct Process {
    child: Child,
    _directory: tempfile::TempDir,
}

impl Server {
    /// Picks a node from the comma-separated `STONECROP_TEST_ENDPOINTS`. If that is unset, starts the binary in
    /// `STONECROP_BINARY` and waits until it accepts connections.
    ///
    /// # Errors
    ///
    /// Fails if there is no binary, or if the server does not start within 120 s.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        let turn = TESTS.fetch_add(1, Ordering::Relaxed);
        let bucket = format!("lake-{}-{turn}", std::process::id());
        if let Some(endpoints) = variable("STONECROP_TEST_ENDPOINTS") {
            let endpoints: Vec<_> = endpoints.split(',').collect();
            // `scripts/test` runs each test in its own process, where `turn` starts at 0.
            let node = (std::process::id() as usize + turn) % endpoints.len();
            return Ok(Self { endpoint: endpoints[node].to_owned(), bucket, _process: None });
        }
        let directory = tempfile::tempdir()?;
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        let mut command = Command::new(binary()?);
        command.arg("server").args(["--admin-address", "off", "--address"]).arg(format!("127.0.0.1:{port}"));
        command.args((1..=4).map(|number| directory.path().join(format!("disk{number}"))));
        command.env("STONECROP_ACCESS_KEY", ACCESS_KEY).env("STONECROP_SECRET_KEY", SECRET_KEY);
        command.env("XDG_STATE_HOME", directory.path());
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let process = Process { child, _directory: directory };
        let clock = RealClock::new();
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            anyhow::ensure!(clock.monotonic() < START_MAX, "the server does not accept connections");
            clock.sleep(Duration::from_millis(20)).await;
        }
        Ok(Self { endpoint: format!("http://127.0.0.1:{port}"), bucket, _process: Some(process) })
    }

    /// Where clients reach the server.
    pub(crate) fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns a bucket name that no other test uses. The bucket does not exist yet.
    pub(crate) fn bucket(&self) -> &str {
        &self.bucket
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[expect(clippy::disallowed_methods, reason = "the test command names what is under test")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns `$STONECROP_BINARY`, or the binary that `cargo test` has built beside the tests.
fn binary() -> anyhow::Result<PathBuf> {
    if let Some(named) = variable("STONECROP_BINARY") {
        return Ok(named.into());
    }
    let beside = std::env::current_exe()?.ancestors().nth(2).map(|profile| profile.join("stonecrop"));
    beside.filter(|path| path.is_file()).context("run `cargo build` first, or set STONECROP_BINARY")
}
