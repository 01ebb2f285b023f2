//! Reports the server's state to its supervisor: systemd, or the health check of a container.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use env::UserFiles;
use sd_notify::NotifyState;

/// Reports that the server is ready. This completes `systemctl start` for a unit with `Type=notify`.
pub(crate) fn ready(url: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(&format!("serving S3 on {url}"))]);
}

/// Asks the service manager to wait another minute for the start.
pub(crate) fn extend_timeout() {
    notify(&[NotifyState::ExtendTimeoutUsec(60_000_000)]);
}

/// Reports that the server is shutting down.
pub(crate) fn stopping() {
    notify(&[NotifyState::Stopping, NotifyState::Status("finishing requests in progress")]);
}

/// Notifies the service manager. Does nothing without `NOTIFY_SOCKET`.
fn notify(states: &[NotifyState]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}

/// Returns the URL at which this machine reaches a listener.
pub(crate) fn local_url(scheme: &str, mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{scheme}://{address}")
}

/// Writes the server's URL to the file of `--url-file`. A failure is only logged.
pub(crate) fn write_url(path: &Path, url: &str) {
    let written = UserFiles.create_or_open(path).and_then(|mut file| {
        file.set_len(0)?;
        file.write_all(format!("{url}\n").as_bytes())
    });
    if let Err(error) = written {
        tracing::warn!(path = %path.display(), %error, "cannot write the file given by --url-file");
    }
}
