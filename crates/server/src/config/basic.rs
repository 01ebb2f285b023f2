//! Basic settings: storage directories and listen addresses.

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Component, Path, PathBuf};

use clap::Args;
use cluster::ClusterConfig;
use env::Files;
use serde::Deserialize;

use super::Error;
use super::machines::Machines;
use super::ranges::expand;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Basics")]
#[serde(default)]
pub(super) struct BasicSettings {
    /// Storage directories, one per disk. `/mnt/disk{1...6}` expands to six directories.
    ///
    /// Missing directories are created. The order does not matter after the first start. The key in the configuration
    /// file is `disks`. In the variable, commas separate the directories.
    ///
    /// The drives of a stopped MinIO are converted into `.stonecrop` on each drive. MinIO's files stay unchanged.
    ///
    /// `http://node{1...4}:9000/mnt/disk{1...6}` specifies the disks of four machines. Start each machine with the same
    /// arguments and the same root credentials. The nodes communicate on the S3 port plus 2.
    #[arg(value_name = "DISK", env = "STONECROP_DISKS", value_delimiter = ',', display_order = 0)]
    disks: Option<Vec<PathBuf>>,

    /// Listen for S3, IAM and STS on this address [default: 127.0.0.1:9000].
    ///
    /// `:9000` listens on all interfaces.
    #[arg(long, value_name = "IP:PORT", env = "STONECROP_ADDRESS")]
    address: Option<String>,

    /// Listen for the console, metrics and `stonecrop admin` on this address [default: 127.0.0.1:9001].
    ///
    /// `off` disables the listener.
    #[arg(long, alias = "console-address", value_name = "IP:PORT|off", env = "STONECROP_ADMIN_ADDRESS")]
    admin_address: Option<String>,

    /// Set the URL at which clients reach S3 through a proxy or a port mapping [default: derived from --address].
    ///
    /// The URL must have no path. The server prints it at startup, also in the snippet for the aws CLI. The console and
    /// `stonecrop login` pass it on to users.
    #[arg(long, value_name = "URL", env = "STONECROP_PUBLIC_URL")]
    public_url: Option<String>,

    /// Write the server's local S3 URL to this file, for health checks and scripts.
    ///
    /// Each start overwrites the file, before the server is ready for requests.
    #[arg(long, value_name = "FILE", env = "STONECROP_URL_FILE")]
    pub(super) url_file: Option<PathBuf>,

    /// Set the erasure code as data and parity shards, such as 4+2 [default: depends on the number of disks and nodes].
    ///
    /// The value applies at the first start. Change it later with `stonecrop admin class set STANDARD --erasure K+M`.
    /// The flag pins the code, also at a later start, unless `admin class set` has set it to `auto`. The server starts
    /// with any code that the store has or had, and refuses another. The default follows the hardware: 1+0 (no
    /// redundancy) for one disk, 1+1 for two, 1+2 for three, 2+2 for four or five, and 4+2 for more. Three or more
    /// nodes get a code of up to 8+4 under which reads and writes continue without any one node. See
    /// docs/operate/planning.md.
    #[arg(long, value_name = "K+M", env = "STONECROP_ERASURE")]
    erasure: Option<String>,

    /// Declare that every storage directory of this node is on a redundant volume: RAID, ZFS or a cloud disk.
    ///
    /// An intact store without redundancy of its own then reports HEALTHY instead of AT RISK. The server cannot verify
    /// the declaration. Further volumes then change the erasure code only to tolerate the loss of a node. Set it on all
    /// nodes. See docs/operate/planning.md.
    #[arg(long, env = "STONECROP_REDUNDANT_VOLUMES")]
    redundant_volumes: bool,

    /// Start from this copy of the metadata, although the present disks cannot prove that it is current.
    ///
    /// A server that waits for disks, or serves only reads, prints the IDs. Changes that only the missing disks have
    /// disappear. An ID is valid for one start. See docs/operate/failure-recovery.md.
    #[arg(long, value_name = "ID", env = "STONECROP_ACCEPT_METADATA")]
    accept_metadata: Option<String>,

    /// Read and write object data through the kernel's page cache, instead of with direct I/O.
    ///
    /// Without this setting, the server tests direct I/O on each disk, and uses it where the test passes.
    #[arg(long, env = "STONECROP_NO_DIRECT_IO")]
    no_direct_io: bool,
}

/// The server's addresses.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    /// The S3 listen address.
    pub(crate) s3: SocketAddr,
    /// The listen address for metrics and the admin API. `None` disables it.
    pub(crate) admin: Option<SocketAddr>,
    /// The public S3 URL (scheme, host and port), if it differs from the listen address.
    pub(crate) public_url: Option<String>,
}

impl BasicSettings {
    /// Makes `disk` the only storage directory, and free loopback ports the default addresses.
    pub(super) fn make_ephemeral(&mut self, disk: PathBuf) {
        self.disks = Some(vec![disk]);
        for address in [&mut self.address, &mut self.admin_address] {
            address.get_or_insert_with(|| "127.0.0.1:0".to_owned());
        }
    }

    /// If the disks are given as URLs of all machines in a cluster, keeps only the local directories and returns the
    /// machines.
    pub(super) fn take_own_disks(&mut self) -> Result<Option<Machines>, Error> {
        let Some(disks) = &self.disks else { return Ok(None) };
        let machines = Machines::read(disks, check_address(self.address.clone())?.port())?;
        if let Some(machines) = &machines {
            self.disks = Some(machines.disks.clone());
        }
        Ok(machines)
    }

    pub(super) fn check(self, cluster: &mut ClusterConfig, files: &dyn Files) -> Result<Addresses, Error> {
        cluster.disks = check_disks(expand(self.disks.unwrap_or_default(), files)?, files)?;
        cluster.allows_direct_io = !self.no_direct_io;
        cluster.has_redundant_volumes = self.redundant_volumes;
        let addresses = Addresses {
            s3: check_address(self.address)?,
            admin: check_admin_address(self.admin_address)?,
            public_url: self.public_url.map(check_public_url).transpose()?,
        };
        let takes =
            "--erasure takes data and parity shards such as 4+2, with 1 to 255 data shards and at most 256 in total";
        let profile = self.erasure.map(|value| value.parse().map_err(|_| Error::value(takes, value)));
        cluster.profile = profile.transpose()?;
        let is_id = |id: &str| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        // A service's variable is usually emptied after its one use.
        let accept_metadata = self.accept_metadata.filter(|id| !id.is_empty());
        if let Some(id) = accept_metadata.as_ref().filter(|id| !is_id(id)) {
            return Err(Error::value(
                "--accept-metadata takes the 12 digits and letters that the server prints",
                id.clone(),
            ));
        }
        cluster.accept_metadata = accept_metadata.map(|id| id.to_ascii_lowercase());
        Ok(addresses)
    }
}

fn check_disks(disks: Vec<PathBuf>, files: &dyn Files) -> Result<Vec<PathBuf>, Error> {
    if disks.is_empty() {
        let message = "no storage directory given: specify at least one, as in `stonecrop server ./data`";
        return Err(Error::Together(message));
    }
    // The calls below are the first ones to the disks.
    for disk in &disks {
        files.watch(disk);
    }
    // An unexpanded `~` or `$` is accepted if such a directory exists, because an earlier release may have created a
    // store in it.
    let is_unexpanded = |path: &&PathBuf| {
        let first = path.iter().next().filter(|first| matches!(first.as_encoded_bytes(), [b'~' | b'$', ..]));
        first.is_some_and(|first| !files.exists(Path::new(first)).unwrap_or(false))
    };
    if let Some(path) = disks.iter().find(is_unexpanded) {
        return Err(Error::Tilde { path: path.clone() });
    }
    // A line ending in a path would create an empty store next to the intended one.
    let has_line_end = |path: &&PathBuf| path.to_string_lossy().contains('\r') && !files.exists(path).unwrap_or(false);
    if let Some(path) = disks.iter().find(has_line_end) {
        return Err(Error::value("a storage directory must not contain a carriage return (CRLF line endings)", path));
    }
    let mut seen = BTreeSet::new();
    match disks.iter().find(|path| !seen.insert(without_dots(path))) {
        Some(path) => Err(Error::RepeatedDisk { path: path.clone() }),
        None => Ok(disks),
    }
}

/// Removes `.` components, so that `./data` equals `data`. Symbolic links are detected when the disks are opened.
fn without_dots(path: &Path) -> PathBuf {
    path.components().filter(|component| *component != Component::CurDir).collect()
}

fn check_address(value: Option<String>) -> Result<SocketAddr, Error> {
    let Some(value) = value else { return Ok(SocketAddr::from(([127, 0, 0, 1], 9000))) };
    let takes = "--address takes an IP address and a port such as 127.0.0.1:9000";
    parse_address(&value).ok_or_else(|| Error::value(takes, value))
}

/// Parses `HOST:PORT`. An empty host means all interfaces. A name is resolved once, preferring IPv4.
fn parse_address(text: &str) -> Option<SocketAddr> {
    if let Some(port) = text.strip_prefix(':') {
        return Some(SocketAddr::from(([0, 0, 0, 0], port.parse().ok()?)));
    }
    text.parse().ok().or_else(|| {
        let resolved: Vec<SocketAddr> = text.to_socket_addrs().ok()?.collect();
        resolved.iter().find(|address| address.is_ipv4()).or(resolved.first()).copied()
    })
}

fn check_public_url(value: String) -> Result<String, Error> {
    let url = value.trim().trim_end_matches('/');
    let authority = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    // The URL is printed for pasting into a shell, so only plain characters are allowed.
    let is_plain = authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
    if is_plain && authority.parse::<http::uri::Authority>().is_ok() {
        return Ok(url.to_owned());
    }
    Err(Error::value(
        "--public-url (MINIO_SERVER_URL) takes a URL without a path such as https://s3.example.com",
        value,
    ))
}

fn check_admin_address(value: Option<String>) -> Result<Option<SocketAddr>, Error> {
    let takes = "--admin-address takes an IP address and a port such as 127.0.0.1:9001, or `off`";
    match value.as_deref() {
        None => Ok(Some(SocketAddr::from(([127, 0, 0, 1], 9001)))),
        Some("off") => Ok(None),
        Some(text) => parse_address(text).map(Some).ok_or_else(|| Error::value(takes, text)),
    }
}
