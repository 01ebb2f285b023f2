//! `share`: links with which anybody can read or write an object for a while.

use std::time::Duration;

use http::Method;
use serde::Serialize;

use crate::place::Remote;
use crate::{Error, Result, Shell};

/// No signature of version 4 holds longer.
const VALID_MAX: Duration = Duration::from_secs(7 * 86_400);

/// What a link is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// To read the object.
    Download,
    /// To write it, with a PUT.
    Upload,
}

#[derive(Serialize)]
struct Link<'a> {
    status: &'static str,
    url: &'a str,
    share: &'a str,
    seconds: u64,
}

impl Shell {
    /// Prints a link for each object, which holds for so long from now on.
    ///
    /// # Errors
    ///
    /// What is wrong with a name or the time, and what the service says.
    pub async fn share(&self, targets: &[String], access: Access, valid: Duration) -> Result<()> {
        if valid.is_zero() || VALID_MAX < valid {
            return Err(Error::Usage("links hold for one second to seven days"));
        }
        for target in targets {
            let target = Remote::parse(&self.services, target)?.in_bucket()?.in_object()?;
            let method = match access {
                Access::Upload => Method::PUT,
                Access::Download => {
                    // A link to nothing would be found out by somebody else, later.
                    target.service.head_explained(target.name()).await.map_err(target.error())?;
                    Method::GET
                }
            };
            let link = target.service.link(method, &target.bucket, &target.key, None, valid).map_err(target.error())?;
            let event = Link { status: "success", url: &target.shown(), share: &link, seconds: valid.as_secs() };
            self.output.tell(&event, || link.clone())?;
        }
        Ok(())
    }
}
