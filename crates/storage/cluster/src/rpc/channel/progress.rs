//! The timeout for a transfer that has begun.

use std::io;
use std::time::Duration;

use env::Clock;

/// Awaits one read or write of a frame. Fails after `timeout` and one more second.
///
/// That second has its own timer. A node that was suspended therefore does not mistake its own
/// pause for a stall.
pub(super) async fn step<T>(
    clock: &dyn Clock,
    timeout: Duration,
    transfer: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    const GRACE: Duration = Duration::from_secs(1);
    let stalled = async {
        clock.sleep(timeout).await;
        clock.sleep(GRACE).await;
    };
    tokio::select! {
        biased;
        result = transfer => result,
        () = stalled => Err(io::Error::new(io::ErrorKind::TimedOut, "the transfer stalled")),
    }
}
