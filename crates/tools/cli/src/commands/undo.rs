//! The `undo` command, which reverts the last changes of objects. It loses no data, because it removes only delete
//! markers.

use s3_client::{Object, ObjectName, Scope, Version, printable};
use s3_wire::xml::Element;
use serde::Serialize;

use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::terminal::progress::Progress;
use crate::terminal::text::format_time;
use crate::transfer::Mover;
use crate::{Error, Result, Shell};

/// The options of `undo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UndoOptions {
    /// Whether all keys below a name are included.
    pub(crate) is_recursive: bool,
    /// How many changes of each object are undone.
    pub(crate) steps: usize,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
}

/// The action that undoes the last changes of an object.
#[derive(Debug, PartialEq, Eq)]
enum Remedy<'a> {
    /// Nothing needs to be undone, because the object is already in the earlier state.
    Nothing,
    /// Delete the object, because it did not exist before the changes that are undone.
    Delete,
    /// Remove the delete markers with these version IDs, which are the only changes to undo.
    Unmark(Vec<&'a str>),
    /// Copy this earlier version to make it current again.
    Copy(&'a Object),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    status: &'static str,
    action: &'static str,
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    version_id: Option<&'a str>,
}

impl Shell {
    /// Undoes the last changes of an object, or of all objects below a name.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid, versioning is not enabled, or a request fails.
    pub(crate) async fn undo(&self, target: &str, options: UndoOptions) -> Result<()> {
        let target = Remote::parse(&self.services, target)?.in_bucket()?;
        if !options.is_recursive {
            target.clone().in_object()?;
        }
        let versioning = target.service.bucket_document(&target.bucket, "versioning").await.map_err(target.error())?;
        let versioning = versioning.and_then(|document| Element::parse(&document, "VersioningConfiguration").ok());
        let is_kept =
            versioning.is_some_and(|versioning| versioning.child_text("Status").ok() == Some(Some("Enabled")));
        if !is_kept {
            return Err(Error::Usage(
                "versioning is not enabled on the bucket, so nothing can be undone: see `stonecrop mb \
                 --with-versioning`",
            ));
        }
        let start = if options.is_recursive { target.as_folder() } else { target };
        let (mut next, mut versions): (_, Vec<Object>) = (None, Vec::new());
        loop {
            let scope = Scope { prefix: &start.key, is_folded: false };
            let page = start.service.list_versions(&start.bucket, scope, next.as_ref()).await.map_err(start.error())?;
            for object in page.objects {
                if versions.first().is_some_and(|first| first.key != object.key) {
                    undo_one(self, &start, &std::mem::take(&mut versions), options).await?;
                }
                if options.is_recursive || object.key == start.key {
                    versions.push(object);
                }
            }
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        if versions.is_empty() && !options.is_recursive {
            return Err(Error::Nothing { name: start.shown() });
        }
        undo_one(self, &start, &versions, options).await
    }
}

/// Undoes the last changes of one object. `versions` is sorted newest first.
async fn undo_one(shell: &Shell, bucket: &Remote, versions: &[Object], options: UndoOptions) -> Result<()> {
    let Some(newest) = versions.first() else { return Ok(()) };
    let target = bucket.at(&newest.key);
    let remedy = remedy(versions, options.steps);
    if options.mode == Mode::Act {
        match &remedy {
            Remedy::Nothing => {}
            Remedy::Delete => target.service.delete(target.name()).await.map_err(target.error())?,
            Remedy::Unmark(markers) => {
                for marker in markers {
                    let name = ObjectName { version: Some(marker), ..target.name() };
                    target.service.delete(name).await.map_err(target.error())?;
                }
            }
            Remedy::Copy(object) => {
                let name = ObjectName { version: Some(version(object).0), ..target.name() };
                let mover = Mover::new(&shell.env, Progress::default().into(), std::path::PathBuf::new());
                mover.copy_within(name, &target).await?;
            }
        }
    }
    let (action, version_id, text) = match remedy {
        Remedy::Nothing => return Ok(()),
        Remedy::Delete => ("delete", None, "deleted, because it did not exist before".to_owned()),
        Remedy::Unmark(_) => ("restore", None, "undeleted".to_owned()),
        Remedy::Copy(object) => (
            "restore",
            Some(version(object).0),
            format!("restored to the version from {}", format_time(object.modified)),
        ),
    };
    let status = if options.mode == Mode::Act { "success" } else { "would" };
    let event = Event { status, action, key: &newest.key, version_id };
    let would = if options.mode == Mode::Act { "" } else { "would be " };
    shell.output.report(&event, || format!("{}: {would}{text}", printable(&target.shown())))
}

/// Returns the version ID, and whether the version is a delete marker.
fn version(object: &Object) -> (&str, bool) {
    object.version.as_ref().map_or(("null", false), |Version { id, is_marker, .. }| (id.as_str(), *is_marker))
}

/// Returns the action that undoes the last `steps` changes of an object.
fn remedy(versions: &[Object], steps: usize) -> Remedy<'_> {
    let steps = steps.min(versions.len());
    let is_there = versions.first().is_some_and(|newest| !version(newest).1);
    match versions.get(steps).filter(|object| !version(object).1) {
        None if is_there => Remedy::Delete,
        None => Remedy::Nothing,
        Some(_) if versions[..steps].iter().all(|object| version(object).1) => {
            Remedy::Unmark(versions[..steps].iter().map(|object| version(object).0).collect())
        }
        Some(object) => Remedy::Copy(object),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds versions with one letter as ID, newest first. Upper-case letters are delete markers.
    fn versions(names: &str) -> Vec<Object> {
        let version = |name: char| Version { id: name.to_string(), is_latest: false, is_marker: name.is_uppercase() };
        names.chars().map(|name| Object { version: Some(version(name)), ..Object::default() }).collect()
    }

    #[test]
    fn an_object_becomes_what_it_was() {
        for (names, steps, expected) in [
            ("a", 1, "delete"),
            ("ba", 1, "copy a"),
            ("Xa", 1, "unmark X"),
            ("YXa", 2, "unmark YX"),
            ("bXa", 1, "delete"),
            ("bXa", 2, "copy a"),
            ("X", 1, "nothing"),
            ("cba", 9, "delete"),
        ] {
            let versions = versions(names);
            let found = match remedy(&versions, steps) {
                Remedy::Nothing => "nothing".to_owned(),
                Remedy::Delete => "delete".to_owned(),
                Remedy::Unmark(markers) => format!("unmark {}", markers.concat()),
                Remedy::Copy(object) => format!("copy {}", version(object).0),
            };
            assert_eq!(found, expected, "{names} {steps}");
        }
    }
}
