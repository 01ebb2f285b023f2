//! Identifies the local machine when all machines of a cluster are started with the same command.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::PathBuf;
use std::time::Duration;

use super::Error;
use super::ranges::variants;

/// The offset of the port for traffic between nodes from the S3 port. The admin port is between them.
const NODE_PORT_OFFSET: u16 = 2;

/// The S3 port that is assumed for a URL without a port.
const S3_PORT: u16 = 9000;

/// Number of attempts to resolve host names. The name of a newly started machine may not resolve yet.
const ATTEMPTS: u32 = 30;
const INTERVAL: Duration = Duration::from_secs(1);

/// A cluster in MinIO's notation: `http://node{1...4}:9000/mnt/disk{1...4}`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Machines {
    /// The node addresses of all machines.
    pub(super) listed: Vec<String>,
    /// The node address of this machine.
    pub(super) own: String,
    /// The storage directories of this machine.
    pub(super) disks: Vec<PathBuf>,
    /// Whether any disk URL uses `https`.
    pub(super) has_https: bool,
}

impl Machines {
    /// Parses `disks` for the machine that serves S3 on `port`. Returns `None` if they are plain directories.
    pub(super) fn read(disks: &[PathBuf], port: u16) -> Result<Option<Self>, Error> {
        let texts: Vec<&str> = disks.iter().filter_map(|disk| disk.to_str()).filter(|text| is_url(text)).collect();
        if texts.is_empty() {
            return Ok(None);
        }
        let takes = "the disks of several machines must all be URLs such as http://node{1...4}:9000/mnt/disk{1...4}";
        let mut directories: BTreeMap<(String, u16), Vec<PathBuf>> = BTreeMap::new();
        let mut order = Vec::new();
        for text in disks.iter().map(|disk| disk.to_string_lossy()) {
            let urls = variants(&text).filter(|_| is_url(&text)).ok_or_else(|| Error::value(takes, &text))?;
            for url in urls {
                let (machine, directory) = parse(&url).ok_or_else(|| Error::value(takes, &text))?;
                let known = directories.entry(machine.clone()).or_default();
                if known.is_empty() {
                    order.push(machine);
                }
                known.push(directory);
            }
        }
        let own = only_local(&order, |(host, at)| (*at == port).then_some(host))?;
        let address = |(host, port): &(String, u16)| format!("{host}:{}", port.saturating_add(NODE_PORT_OFFSET));
        let listed = order.iter().map(address).collect();
        let has_https = texts.iter().any(|text| text.starts_with("https://"));
        Ok(Some(Self { listed, own: address(own), disks: directories.remove(own).unwrap_or_default(), has_https }))
    }
}

/// Returns this machine's node address among `listed`. For a name that several machines share, it uses this machine's
/// IP address.
pub(super) fn own_address(listed: &[String]) -> Result<String, Error> {
    let parts = |address: &String| address.rsplit_once(':').map(|(host, port)| (host.to_owned(), port.to_owned()));
    let machines: Vec<(String, String)> = listed.iter().filter_map(parts).collect();
    let local = find_local(&machines, |(host, _)| Some(host))?;
    let ((host, port), place) = local.first().ok_or(UNCLEAR)?;
    // A second listed port on this machine means a second node, so this node's own address is ambiguous.
    if local.iter().any(|((_, other), _)| other != port) {
        return Err(UNCLEAR);
    }
    Ok(match place {
        Place::Here => format!("{host}:{port}"),
        Place::Shared(address) => SocketAddr::new(*address, port.parse().unwrap_or_default()).to_string(),
    })
}

fn is_url(text: &str) -> bool {
    text.starts_with("http://") || text.starts_with("https://")
}

/// Splits a disk URL into host, port and directory.
fn parse(url: &str) -> Option<((String, u16), PathBuf)> {
    let (authority, path) = url.split_once("://")?.1.split_once('/')?;
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
        _ => (authority, S3_PORT),
    };
    let is_directory = !path.trim_matches('/').is_empty() && !path.contains(['?', '#']);
    (!host.is_empty() && is_directory).then(|| ((host.to_owned(), port), PathBuf::from(format!("/{path}"))))
}

const UNCLEAR: Error = Error::Together(
    "cannot identify this machine among the listed hosts: the list must contain its name, with the port of \
     --address if the disks are URLs; with --join, you can set --node-address HOST:PORT instead",
);

/// How a listed host name refers to this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// The host name resolves only to this machine.
    Here,
    /// The host name resolves to several machines. The value is this machine's address among them.
    Shared(IpAddr),
}

/// Returns the only entry of `machines` whose host is this machine. Retries while names do not resolve.
fn only_local<T>(machines: &[T], host: impl Fn(&T) -> Option<&String>) -> Result<&T, Error> {
    match find_local(machines, host)?.as_slice() {
        [(own, _)] => Ok(own),
        _ => Err(UNCLEAR),
    }
}

/// Returns the entries of `machines` whose host is this machine, unshared names first. Retries while none is found and
/// some names do not resolve.
#[expect(clippy::disallowed_methods, reason = "settings are read before anything runs")]
fn find_local<T>(machines: &[T], host: impl Fn(&T) -> Option<&String>) -> Result<Vec<(&T, Place)>, Error> {
    for attempt in 1..=ATTEMPTS {
        let hosts = machines.iter().filter_map(|machine| Some((machine, host(machine)?)));
        let found: Vec<(&T, Option<Vec<IpAddr>>)> = hosts.map(|(machine, host)| (machine, resolve(host))).collect();
        let all_known = found.iter().all(|(_, addresses)| addresses.is_some());
        let place = |(machine, addresses): (_, Option<Vec<IpAddr>>)| Some((machine, place(&addresses?)?));
        let mut local: Vec<(&T, Place)> = found.into_iter().filter_map(place).collect();
        if !local.is_empty() || all_known {
            local.sort_by_key(|(_, place)| *place != Place::Here);
            return Ok(local);
        }
        if attempt < ATTEMPTS {
            std::thread::sleep(INTERVAL);
        }
    }
    Err(UNCLEAR)
}

/// Resolves `host`. Returns `None` if the lookup fails.
fn resolve(host: &str) -> Option<Vec<IpAddr>> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    Some((host, 0).to_socket_addrs().ok()?.map(|address| address.ip()).collect())
}

/// Returns how a host with these addresses refers to this machine, if it does.
fn place(addresses: &[IpAddr]) -> Option<Place> {
    // An address belongs to this machine if a socket can be bound to it.
    let is_own = |address: &&IpAddr| UdpSocket::bind((**address, 0)).is_ok();
    let own = addresses.iter().find(is_own)?;
    Some(if addresses.iter().all(|address| is_own(&address)) { Place::Here } else { Place::Shared(*own) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_finds_its_own_directories_among_all() {
        let read = |text: &str, port| Machines::read(&[text.into()], port);
        assert_eq!(read("/mnt/disk{1...4}", 9000).unwrap(), None);
        let machines = read("http://127.0.0.{1...2}:{9100...9101}/mnt/disk{1...2}", 9101);
        assert!(machines.is_err(), "two of the hosts are local");
        let machines = read("http://127.0.0.1:910{1...3}/mnt/{1...2}/disk{1...2}", 9102).unwrap().unwrap();
        assert_eq!(machines.listed, ["127.0.0.1:9103", "127.0.0.1:9104", "127.0.0.1:9105"]);
        assert_eq!(machines.own, "127.0.0.1:9104");
        let disks: Vec<&str> = machines.disks.iter().filter_map(|disk| disk.to_str()).collect();
        assert_eq!(disks, ["/mnt/1/disk1", "/mnt/1/disk2", "/mnt/2/disk1", "/mnt/2/disk2"]);
        assert_eq!(read("https://[::1]/mnt/disk1", 9000).unwrap().unwrap().own, "[::1]:9002");
    }

    #[test]
    fn what_is_no_directory_of_a_machine_is_refused() {
        for text in
            ["http://node1:9000", "http://node1:x/mnt", "http:///mnt", "http://127.0.0.1/", "http://127.0.0.1/a?b"]
        {
            assert!(matches!(Machines::read(&[text.into()], 9000), Err(Error::Value { .. })), "{text}");
        }
        let mixed = ["http://127.0.0.1/mnt/disk1".into(), "/mnt/disk2".into()];
        assert!(matches!(Machines::read(&mixed, 9000), Err(Error::Value { .. })));
    }

    #[test]
    fn a_machine_knows_its_own_address() {
        let listed = ["192.0.2.7:9002", "127.0.0.1:9002", "192.0.2.8:9002"].map(str::to_owned);
        assert_eq!(own_address(&listed).unwrap(), "127.0.0.1:9002");
        assert!(own_address(&listed[..1]).is_err());
        let two = ["127.0.0.1:9002", "127.0.0.1:9003"].map(str::to_owned);
        assert!(own_address(&two).is_err(), "two nodes on this machine");
        let names = ["127.0.0.1:9002", "localhost:9002"].map(str::to_owned);
        assert_eq!(own_address(&names).unwrap(), "127.0.0.1:9002", "two names for the same node");
    }

    #[test]
    fn a_name_of_several_machines_is_the_address_behind_it() {
        let [here, there] = ["127.0.0.1", "192.0.2.7"].map(|address| address.parse().unwrap());
        assert_eq!(place(&[here]), Some(Place::Here));
        assert_eq!(place(&[there, here]), Some(Place::Shared(here)));
        assert_eq!(place(&[there]), None);
    }
}
