//! RestoreObject, which makes a temporary copy of an archived object.

use std::time::Duration;

use env::Env;
use http::{HeaderMap, Method};

use super::{Node, Setting, refused};
use crate::Result;
use crate::services::place::Remote;

const RESTORE: Setting = Setting { subresource: "restore", root: "RestoreRequest", unset_codes: &[] };
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Requests a copy that is kept for `days`.
pub(crate) async fn request(object: &Remote, days: u32) -> Result<()> {
    let document = Node::new(RESTORE.root, [Node::leaf("Days", days)]).to_xml();
    match RESTORE.send(Method::POST, object, HeaderMap::new(), document).await {
        Err(error) if error.has_code(&["RestoreAlreadyInProgress"]) => Ok(()),
        response => response.map(drop),
    }
}

/// Waits until a requested copy is readable. There is no timeout, because an archive can take days.
pub(crate) async fn wait(env: &Env, object: &Remote) -> Result<()> {
    loop {
        let description = object.service.head(object.name()).await.map_err(object.error())?;
        match description.headers.get("x-amz-restore").and_then(|value| value.to_str().ok()) {
            Some(state) if state.contains("ongoing-request=\"true\"") => env.clock.sleep(POLL_INTERVAL).await,
            Some(_) => return Ok(()),
            None => return Err(refused(object, "the object is not being restored")),
        }
    }
}
