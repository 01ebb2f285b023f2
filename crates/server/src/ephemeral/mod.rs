//! `stonecrop server --ephemeral`: a server for tests, whose data ends with the process (decision 0041).
//!
//! The store is in a temporary [`directory`], and is accessed through [`files`]. A watchdog thread ends the process. It
//! does not depend on the runtime, so neither a stalled request nor a blocked log prevents the exit.

mod directory;
mod files;

use std::io::Write;
use std::os::unix::process::parent_id;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use cli::exit;
use env::Env;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::arguments::ServerArguments;
use crate::banner::Banner;
use crate::config::Config;
use crate::{logging, serve};
use directory::TemporaryDirectory;
pub(crate) use directory::enclosing_directory;
use files::VolatileFiles;

/// Interval at which the watchdog checks for a signal and for the end of the parent process.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The storage of an ephemeral server.
struct Storage {
    directory: TemporaryDirectory,
    files: Arc<VolatileFiles>,
}

impl Storage {
    /// Deletes the store. The caller must then end the process, because a second call never returns.
    fn discard(&self) -> anyhow::Result<()> {
        self.files.freeze();
        self.directory.remove().with_context(|| format!("cannot delete {:?}", self.directory.path()))
    }
}

/// Runs a server until a signal arrives or the parent process ends, and deletes its data.
pub(crate) fn run(arguments: &ServerArguments) -> anyhow::Result<ExitCode> {
    let parent = parent_id();
    // The handlers precede the directory, so that no signal leaves it behind.
    let signalled = Arc::new(AtomicBool::new(false));
    for signal in [SIGTERM, SIGINT, SIGHUP] {
        signal_hook::flag::register(signal, signalled.clone()).context("cannot install a signal handler")?;
    }
    let env = Env::real();
    let base = Some(std::env::temp_dir()).filter(|base| !base.as_os_str().is_empty()).unwrap_or_else(|| "/tmp".into());
    let directory = TemporaryDirectory::create(&base, env.random_u128())
        .with_context(|| format!("cannot create a directory in {base:?}, choose another place with TMPDIR"))?;
    let files = Arc::new(VolatileFiles::new(env.files.clone(), directory.disk()));
    let storage = Arc::new(Storage { directory, files });
    let served = start_watchdog(storage.clone(), parent, signalled).and_then(|()| {
        let config = Config::ephemeral(arguments, env.files.as_ref(), storage.directory.disk())?;
        storage.directory.remove_stale_siblings();
        serve::run_configured(Env { files: storage.files.clone(), ..env }, &config)
    });
    let discarded = storage.discard();
    served.and_then(|code| discarded.map(|()| code))
}

#[expect(clippy::disallowed_methods, reason = "the watchdog runs without a runtime, and ends with the process")]
fn start_watchdog(storage: Arc<Storage>, parent: u32, signalled: Arc<AtomicBool>) -> anyhow::Result<()> {
    let watch = move || {
        while parent_id() == parent && !signalled.load(Ordering::Relaxed) {
            std::thread::sleep(WATCH_INTERVAL);
        }
        let discarded = storage.discard();
        if let Err(error) = &discarded {
            logging::print_error(&format!("stonecrop: {error:#}"));
        }
        logging::flush();
        std::process::exit(if discarded.is_ok() { 0 } else { exit::NO.into() });
    };
    std::thread::Builder::new().name("watchdog".to_owned()).spawn(watch).map(drop).context("cannot start a thread")
}

/// Prints the only line of standard output. `url` is the local S3 URL.
pub(crate) fn announce(config: &Config, banner: &Banner<'_>, url: &str) -> anyhow::Result<()> {
    let line = serde_json::json!({
        "endpoint": url,
        "admin_endpoint": banner.console,
        "region": banner.region,
        "access_key": banner.credentials.access_key.as_str(),
        "secret_key": banner.credentials.secret_key.expose(),
        "directory": config.cluster.disks.first().and_then(|disk| disk.parent()).map(Path::to_string_lossy),
        "pid": std::process::id(),
    });
    std::io::stdout().write_all(format!("{line}\n").as_bytes()).context("cannot print the endpoint to standard output")
}
