//! The startup banner.

use std::net::SocketAddr;
use std::path::PathBuf;

use cluster::{Health, HealthStatus};
use keyring::{KeyPair, Origin};
use s3_client::shell_word;

/// The line for a first start. Blank directories do not show whether a store with other directories has lost them.
const NEW_STORE: &str =
    "Created a new, empty store. If you expected data, stop the server, and start it with all disks of your store.\n";

/// The contents of the startup banner.
pub(crate) struct Banner<'a> {
    pub(crate) address: SocketAddr,
    pub(crate) public_url: Option<&'a str>,
    /// The URL of the console, if it is served.
    pub(crate) console: Option<String>,
    pub(crate) has_tls: bool,
    /// The file with the self-signed certificate that clients must trust.
    pub(crate) certificate_file: Option<PathBuf>,
    pub(crate) region: &'a str,
    /// Disks and redundancy, as one sentence.
    pub(crate) redundancy: String,
    /// The command that changes to a better erasure code for the present disks, if there is one.
    pub(crate) suggestion: Option<String>,
    /// Whether this start has created the store, and has converted no MinIO volume into it.
    pub(crate) is_new_and_empty: bool,
    pub(crate) credentials: &'a KeyPair,
    pub(crate) origin: Origin,
    /// The location of the stored root credentials.
    pub(crate) kept_in: String,
    /// The address and token with which other nodes join. The token is shown only once.
    pub(crate) join: Option<(&'a str, &'a str)>,
}

impl Banner<'_> {
    /// Returns the text for standard output. It includes the secret key only if this start generated it.
    pub(crate) fn text(&self) -> String {
        let Self { address, public_url, console, has_tls, region, redundancy, credentials, origin, kept_in, .. } = self;
        // A client cannot connect to the unspecified address, so the banner shows the loopback address instead.
        let host = if address.ip().is_unspecified() { "127.0.0.1".to_owned() } else { host_of(*address) };
        let scheme = if *has_tls { "https" } else { "http" };
        let own = format!("{scheme}://{host}:{}", address.port());
        let endpoint = public_url.unwrap_or(&own);
        let public = public_url.map(|url| format!(", public URL {url}")).unwrap_or_default();
        let head = format!("Stonecrop {} serves S3 on {own}{public}\n{redundancy}\n", env!("CARGO_PKG_VERSION"));
        let head = head
            + &self
                .suggestion
                .as_ref()
                .map(|command| format!("The disks allow a better erasure code: {command}\n"))
                .unwrap_or_default()
            + &console
                .as_ref()
                .map(|url| format!("Console: {url} (log in with an access key and its secret)\n"))
                .unwrap_or_default();
        let head = if self.is_new_and_empty { head + NEW_STORE } else { head };
        let trust = self.certificate_file.as_ref().map_or(String::new(), |file| {
            let (file, own) = (shell_word(&file.to_string_lossy()), shell_word(&own));
            format!("  export AWS_CA_BUNDLE={file}\n  export STONECROP_ADMIN_URL={own}\n")
        });
        let head = if trust.is_empty() || *origin == Origin::Generated {
            head
        } else {
            let endpoint = shell_word(endpoint);
            format!(
                "{head}Clients must trust the self-signed certificate:\n{trust}  export AWS_ENDPOINT_URL={endpoint}\n"
            )
        };
        let invitation = self.join.map_or(String::new(), |(address, token)| {
            let address = shell_word(address);
            format!(
                "\nTo add a node, use this token within one day (`stonecrop admin token` creates more):\n\n  \
                 stonecrop server --node-address HOST:PORT --join {address} \\\n    --token {token} DISK...\n"
            )
        });
        let start = match origin {
            Origin::Configured => head,
            Origin::Kept => format!("{head}Root credentials: see {kept_in}\n"),
            Origin::Generated => format!(
                "{head}
These are the root credentials. They are shown only once. They are stored in {kept_in}.
Paste these lines into a shell to use the aws CLI or any SDK:

  export AWS_ENDPOINT_URL={}
  export AWS_DEFAULT_REGION={}
  export AWS_ACCESS_KEY_ID={}
  export AWS_SECRET_ACCESS_KEY={}
{trust}  aws s3 mb s3://first-bucket
",
                shell_word(endpoint),
                shell_word(region),
                shell_word(credentials.access_key.as_str()),
                shell_word(credentials.secret_key.expose())
            ),
        };
        start + &invitation
    }
}

/// Formats the disk count, the erasure coding profile and the health status.
pub(crate) fn redundancy(health: &Health, health_status: &HealthStatus) -> String {
    let (data, parity) = (health.profile.data(), health.profile.parity());
    let count = health.disks.len();
    let disks = if count == 1 { "1 disk".to_owned() } else { format!("{count} disks") };
    format!("{disks}, {data}+{parity}. {}", health_status.sentence())
}

fn host_of(address: SocketAddr) -> String {
    match address {
        SocketAddr::V4(address) => address.ip().to_string(),
        SocketAddr::V6(address) => format!("[{}]", address.ip()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(origin: Origin) -> String {
        let credentials = KeyPair::parse("ACCESS", "SECRET-KEY").unwrap();
        let banner = Banner {
            address: SocketAddr::from(([0, 0, 0, 0], 9000)),
            public_url: None,
            console: None,
            has_tls: false,
            certificate_file: None,
            region: "us-east-1",
            redundancy: "1 disk".to_owned(),
            suggestion: Some("stonecrop admin class set STANDARD --erasure 4+2".to_owned()),
            is_new_and_empty: false,
            credentials: &credentials,
            origin,
            kept_in: "data/credentials.toml".to_owned(),
            join: None,
        };
        banner.text()
    }

    #[test]
    fn the_suggested_command_follows_the_redundancy() {
        let expected =
            "1 disk\nThe disks allow a better erasure code: stonecrop admin class set STANDARD --erasure 4+2\n";
        assert!(text(Origin::Configured).ends_with(expected));
    }

    #[test]
    fn the_secret_is_shown_only_when_it_is_new() {
        assert!(text(Origin::Generated).contains("AWS_SECRET_ACCESS_KEY=SECRET-KEY\n"));
        assert!(!text(Origin::Kept).contains("SECRET"));
        assert!(!text(Origin::Configured).contains("SECRET"));
        assert!(text(Origin::Kept).contains("http://127.0.0.1:9000"));
    }
}
