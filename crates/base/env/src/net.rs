//! Sockets.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, lookup_host};

/// The boxed future returned by the methods of [`Net`] and [`Listener`], so that both can be used as `dyn`.
pub type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A connection: bytes in both directions, in order.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// Opens outgoing connections and listens for incoming ones.
pub trait Net: Send + Sync + 'static {
    /// Resolves `host`, a name or an IP address, to socket addresses with `port`, in the order in which to try them.
    /// Has no timeout of its own. Cancel safe.
    fn resolve(&self, host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>>;

    /// Connects to `address`, `HOST:PORT`, with Nagle's algorithm disabled. Has no timeout of its own. Cancel safe.
    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>>;

    /// Listens on `address`, `IP:PORT`. Port 0 selects a free port.
    fn listen(&self, address: String) -> NetFuture<'static, Box<dyn Listener>>;
}

/// A listening socket.
pub trait Listener: Send + 'static {
    /// Waits for the next connection, and returns it with the peer's address. Cancel safe.
    fn accept(&mut self) -> NetFuture<'_, (Box<dyn Stream>, SocketAddr)>;

    /// Returns the address on which the socket listens.
    ///
    /// # Errors
    ///
    /// Any operating system error.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// Idle time before the first TCP keepalive probe.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The number of keepalive probes, and the interval between them.
const PROBES: (u32, Duration) = (4, Duration::from_secs(15));

/// Enables TCP keepalive on `socket`, so that the connection closes if the peer vanishes, for example after a power
/// failure or an address change. `TCP_USER_TIMEOUT` is not set, because a live peer that is not reading must keep its
/// connection.
///
/// # Errors
///
/// Any operating system error.
pub fn keep_alive(socket: &impl AsFd) -> io::Result<()> {
    let (count, interval) = PROBES;
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, SILENCE_MAX)?;
    sockopt::set_tcp_keepintvl(socket, interval)?;
    sockopt::set_tcp_keepcnt(socket, count)?;
    Ok(())
}

/// Limits the unsent bytes that the kernel queues for `socket` to `size`, if the system has such a limit.
///
/// # Errors
///
/// Any operating system error.
pub fn limit_unsent(socket: &impl AsFd, size: u32) -> io::Result<()> {
    crate::system::current().limit_unsent(socket.as_fd(), size)
}

/// The machine's TCP.
pub struct RealNet;

impl Net for RealNet {
    fn resolve(&self, host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        Box::pin(async move { Ok(lookup_host((host, port)).await?.collect()) })
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            keep_alive(&stream)?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn listen(&self, address: String) -> NetFuture<'static, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = TcpListener::bind(address).await?;
            Ok(Box::new(RealListener(listener)) as Box<dyn Listener>)
        })
    }
}

struct RealListener(TcpListener);

impl Listener for RealListener {
    fn accept(&mut self) -> NetFuture<'_, (Box<dyn Stream>, SocketAddr)> {
        Box::pin(async move {
            let (stream, peer) = self.0.accept().await?;
            stream.set_nodelay(true)?;
            keep_alive(&stream)?;
            Ok((Box::new(stream) as Box<dyn Stream>, peer))
        })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
