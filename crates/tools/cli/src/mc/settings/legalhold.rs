//! `mc legalhold`: the legal holds of objects.

use clap::Subcommand;
use serde_json::json;

use super::target::{Objects, url, version, version_between};
use crate::arguments::settings::Hold;
use crate::mc::success;
use crate::services::place::Remote;
use crate::settings::lock;
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Legalhold {
    /// Place a legal hold.
    Set(Objects),
    /// Release a legal hold.
    Clear(Objects),
    /// Show the legal hold.
    Info(Objects),
}

impl Legalhold {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let (objects, change) = match self {
            Self::Set(objects) => (objects, Some((Hold::On, "set"))),
            Self::Clear(objects) => (objects, Some((Hold::Off, "cleared"))),
            Self::Info(objects) => (objects, None),
        };
        let work = async |object: &Remote| match change {
            Some((hold, _)) => lock::write_hold(object, hold).await.map(|()| Some(hold)),
            None => lock::read_hold(object).await,
        };
        // `mc` prints names relative to the last slash of its argument.
        let folder = objects.place.trim_end_matches(|letter| letter != '/');
        let report = |object: &Remote, hold: Option<Hold>| {
            let (path, state) = (object.shown(), hold.map_or("", Hold::name));
            let key = path.strip_prefix(folder).unwrap_or(&path);
            let text = if let Some((_, verb)) = change {
                let version = version_between(" (version-id=", object, ")");
                format!("Object legal hold successfully {verb} for `{key}`{version}.")
            } else {
                let label = match hold {
                    None => "Not set ",
                    Some(Hold::On) => "ON    ",
                    Some(Hold::Off) => "OFF   ",
                };
                format!("[{label:>10}]  {}{key}", version_between("", object, "  "))
            };
            let fields =
                json!({ "legalhold": state, "urlpath": url(object), "key": key, "versionID": version(object) });
            success(shell, fields, &text)
        };
        objects.select(shell)?.of_objects()?.for_each(shell, work, report).await
    }
}
