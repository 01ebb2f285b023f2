//! `mc watch`: prints the events of a bucket.

use clap::Args;
use serde_json::json;

use super::event::event_names;
use super::target::url;
use crate::mc::{success, text};
use crate::services::place::Remote;
use crate::settings::{EventFilter, Listener};
use crate::terminal::plain;
use crate::{Error, Result, Shell};

#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// Specify the bucket as ALIAS/BUCKET or ALIAS/BUCKET/PREFIX.
    target: String,
    /// Select these events, separated by commas: put, delete, get or ilm.
    #[arg(long, default_value = "put,delete,get")]
    events: String,
    /// Select only keys that start with this prefix.
    #[arg(long)]
    prefix: Option<String>,
    /// Select only keys that end with this suffix.
    #[arg(long)]
    suffix: Option<String>,
    /// Include subfolders, which is the default for a bucket.
    #[arg(long)]
    recursive: bool,
}

impl Watch {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let target = Remote::parse(&shell.services, &self.target)?;
        let target = match self.prefix {
            Some(prefix) if target.key.is_empty() => target.at(prefix),
            Some(_) => return Err(Error::Usage("specify the prefix either in the target or with --prefix")),
            None => target,
        };
        let filter = EventFilter { events: event_names(&self.events)?, suffix: self.suffix.unwrap_or_default() };
        let mut listener = Listener::open(shell, &target, &filter).await?;
        loop {
            let event = listener.next().await?;
            let name = match event.name.as_str() {
                "s3:ObjectCreated:Post" | "s3:ObjectCreated:CompleteMultipartUpload" => "s3:ObjectCreated:Put",
                name => name,
            };
            let path = url(&target.with_bucket(&event.bucket).at(&event.key));
            let size = if name.starts_with("s3:ObjectCreated:") { text::size(event.size) } else { String::new() };
            let fields = json!({
                "events": { "time": event.time, "size": event.size, "path": path, "type": name },
                "source": { "host": event.host, "userAgent": event.user_agent },
            });
            success(shell, fields, &plain(&format!("[{}] {size:>6} {name} {path}", event.time)))?;
        }
    }
}
