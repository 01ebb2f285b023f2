//! Sockets.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, lookup_host};

/// What the methods of [`Net`] and [`Listener`] return, so that both can be used as `dyn`.
pub type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A connection: bytes in both directions, in order.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// Opens connections, and waits for those of others.
pub trait Net: Send + Sync + 'static {
    /// The addresses of `host`, which is a name or an address itself, each with `port`, in the order to try them. Has
    /// no deadline of its own. Cancel safe.
    fn resolve(&self, host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>>;

    /// Connects to `address`, `HOST:PORT`. Small writes leave at once (no Nagle delay). Has no deadline of its own.
    /// Cancel safe.
    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>>;

    /// Takes connections to `address`, `IP:PORT`; port 0 chooses a free one.
    fn listen(&self, address: String) -> NetFuture<'static, Box<dyn Listener>>;
}

/// A socket that others connect to.
pub trait Listener: Send + 'static {
    /// Waits for the next connection; says who made it. Cancel safe.
    fn accept(&mut self) -> NetFuture<'_, (Box<dyn Stream>, SocketAddr)>;

    /// Where it listens.
    ///
    /// # Errors
    ///
    /// What the system says.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// How long a connection is silent before the system asks whether the peer is still there.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// How often it asks then, and how long it waits between.
const PROBES: (u32, Duration) = (4, Duration::from_secs(15));

/// Has the system end the connection `socket` once its peer has vanished without a word: a machine that lost its power,
/// an address that moved. A peer that is there and takes nothing keeps it, which is why this sets no
/// `TCP_USER_TIMEOUT`.
///
/// # Errors
///
/// What the system says.
pub fn keep_alive(socket: &impl AsFd) -> io::Result<()> {
    let (count, interval) = PROBES;
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, SILENCE_MAX)?;
    sockopt::set_tcp_keepintvl(socket, interval)?;
    sockopt::set_tcp_keepcnt(socket, count)?;
    Ok(())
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
