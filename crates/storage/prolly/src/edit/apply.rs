//! Applies a sorted batch of edits to a tree.

use std::sync::Arc;

use super::level::{ChildEdit, LevelEdit, push_all, push_changes};
use super::output::{Child, Output, check_lengths};
use super::run::{OldLevel, Recut, Run};
use crate::error::{Error, Result};
use crate::params::Schema;
use crate::path::Path;
use crate::root::RootRef;
use crate::store::{PageSink, PageStore, Written};
use crate::tree::{Edit, Progress};

/// The result of recutting a level, that is, of dividing its edited records into pages again.
enum Outcome {
    /// No page changed.
    Unchanged,
    /// No record is left, so the edited tree is empty.
    Empty,
    /// The level below has one page, which is the root of the edited tree.
    Root(Child),
    /// The edits to apply to the next higher level of the old tree.
    Edits(Vec<ChildEdit>),
    /// All pages of a level that has no parent level in the old tree.
    Children(Vec<Child>),
}

/// Applies `edits` to the tree `root`, and returns the new root.
pub(crate) fn apply(
    schema: &Schema,
    pages: &Arc<dyn PageStore>,
    root: &RootRef,
    edits: &[Edit<'_>],
    sink: &mut dyn PageSink,
    observe: &mut dyn FnMut(&Progress<'_>),
) -> Result<(RootRef, Written)> {
    check_edits(edits)?;
    if edits.is_empty() {
        return Ok((*root, Written::default()));
    }
    let mut output = Output::new(schema, sink);
    let mut outcome = match root.is_empty() {
        true => fill_empty(edits, &mut output)?,
        false => recut_level(OldLevel { pages, root, level: 0 }, edits, &mut output, observe)?,
    };
    let mut level = 0;
    let new_root = loop {
        level += 1;
        outcome = match outcome {
            Outcome::Unchanged => break *root,
            Outcome::Empty => break RootRef::empty(schema.params_hash()),
            Outcome::Root(child) => break output.root(level - 2, Some(child)),
            Outcome::Edits(edits) => recut_level(OldLevel { pages, root, level }, &edits, &mut output, observe)?,
            Outcome::Children(children) => grow(level, children, &mut output)?,
        };
    };
    Ok((new_root, output.written))
}

fn check_edits(edits: &[Edit<'_>]) -> Result<()> {
    edits.iter().try_for_each(|edit| check_lengths(edit.key, edit.value))?;
    let ascends = edits.windows(2).all(|pair| pair[0].key < pair[1].key);
    if ascends { Ok(()) } else { Err(Error::Unsorted) }
}

/// Builds the leaves of a tree that was empty.
fn fill_empty(edits: &[Edit<'_>], output: &mut Output<'_>) -> Result<Outcome> {
    let mut run = Run::new(output.schema, 0);
    let mut leaves = Vec::new();
    for edit in edits {
        edit.push_new(&mut run.records, output)?;
        if run.is_long() {
            push_all(run.settle(output)?, &mut leaves);
        }
    }
    push_all(run.finish(output)?, &mut leaves);
    Ok(if leaves.is_empty() { Outcome::Empty } else { Outcome::Children(leaves) })
}

/// Builds a new level above the old root from all pages of the level below.
pub(super) fn grow_level(level: u8, children: Vec<Child>, output: &mut Output<'_>) -> Result<Vec<Child>> {
    let mut run = Run::new(output.schema, level);
    let mut parents = Vec::new();
    for child in children {
        run.records.push_child(output.schema, &child);
        if run.is_long() {
            push_all(run.settle(output)?, &mut parents);
        }
    }
    push_all(run.finish(output)?, &mut parents);
    Ok(parents)
}

fn grow(level: u8, mut children: Vec<Child>, output: &mut Output<'_>) -> Result<Outcome> {
    match children.len() {
        1 => Ok(Outcome::Root(children.swap_remove(0))),
        _ => Ok(Outcome::Children(grow_level(level, children, output)?)),
    }
}

/// Divides the parts of a tree level that `edits` touch into pages again.
fn recut_level<E: LevelEdit>(
    old: OldLevel<'_>,
    edits: &[E],
    output: &mut Output<'_>,
    observe: &mut dyn FnMut(&Progress<'_>),
) -> Result<Outcome> {
    let key = |index: usize| edits.get(index).map(LevelEdit::key);
    let mut report =
        |rest: &[E]| observe(&Progress { level: old.level, merged_count: edits.len() - rest.len(), key: &key });
    let mut changes = Changes::new(
        old,
        #[cfg(test)]
        output.schema,
    );
    let mut run = Run::new(output.schema, old.level);
    let mut path = old.path()?;
    let mut left_path = None;
    let mut rest = edits;
    while let Some(first) = rest.first() {
        report(rest);
        seek_chunk(&mut run, &mut path, first.key())?;
        rest = pull_edited(&mut run, &mut path, rest, output)?;
        loop {
            let next_is_edited = run.is_open && rest.first().is_some_and(|edit| path.next_may_hold(edit.key()));
            if next_is_edited || !run.last_stands() {
                if run.is_long() && run.left_stands() {
                    changes.push(run.settle(output)?);
                }
                report(rest);
                path.advance()?;
                rest = pull_edited(&mut run, &mut path, rest, output)?;
            } else if !run.left_stands() {
                let left_path = match &mut left_path {
                    Some(path) => path,
                    None => left_path.insert(old.path()?),
                };
                run.pull_left(left_path)?;
            } else {
                break;
            }
        }
        if let Some(child) = run.only_child() {
            return Ok(Outcome::Root(child));
        }
        if run.is_whole_level() && run.records.len() == 0 {
            return Ok(Outcome::Empty);
        }
        changes.push(run.finish(output)?);
    }
    Ok(changes.outcome())
}

/// Restarts `run` at the natural chunk (the records between two hash-defined boundaries) that would hold `key`, and
/// moves `path` to the chunk's first page.
fn seek_chunk(run: &mut Run<'_>, path: &mut Path, key: &[u8]) -> Result<()> {
    path.seek(key)?;
    run.restart(path.separator_before());
    while !run.natural(path.page()).start {
        let Some(left) = run.left.take() else { break };
        path.seek(&left)?;
        run.left = path.separator_before();
    }
    Ok(())
}

/// Extends `run` by the records from `path` to the next natural page boundary, merged with their edits. Returns the
/// remaining edits.
fn pull_edited<'e, E: LevelEdit>(
    run: &mut Run<'_>,
    path: &mut Path,
    mut edits: &'e [E],
    output: &mut Output<'_>,
) -> Result<&'e [E]> {
    loop {
        edits = merge_page(run, path, edits, output)?;
        run.is_open = !path.is_last();
        if run.natural(path.page()).end || !path.advance()? {
            return Ok(edits);
        }
    }
}

/// Pushes the records of the page at `path`, merged with its edits. Returns the remaining edits.
fn merge_page<'e, E: LevelEdit>(
    run: &mut Run<'_>,
    path: &Path,
    mut edits: &'e [E],
    output: &mut Output<'_>,
) -> Result<&'e [E]> {
    let old = path.old_page();
    let (page, is_last) = (Arc::clone(&old.page), path.is_last());
    run.records.push_page(old.clone());
    run.has_last_boundary = true;
    let mut pushed = 0;
    while let Some((edit, behind)) = edits.split_first() {
        let (index, found) = page.search(edit.key());
        if index == page.count() && !is_last {
            break;
        }
        (pushed..index).for_each(|index| run.records.push_old(run.schema, index));
        edit.push(&old, found.then_some(index), &mut run.records, output)?;
        pushed = index + usize::from(found);
        run.has_last_boundary = !(edit.removes() && pushed == page.count() && found);
        edits = behind;
    }
    (pushed..page.count()).for_each(|index| run.records.push_old(run.schema, index));
    Ok(edits)
}

/// Collects the changed pages of one tree level, as input for the level above.
struct Changes {
    is_top: bool,
    #[cfg(test)]
    mutation: Option<crate::testing::Mutation>,
    edits: Vec<ChildEdit>,
    children: Vec<Child>,
}

impl Changes {
    fn new(old: OldLevel<'_>, #[cfg(test)] schema: &Schema) -> Self {
        Changes {
            is_top: old.level == old.root.level,
            #[cfg(test)]
            mutation: schema.mutation,
            edits: Vec::new(),
            children: Vec::new(),
        }
    }

    fn push(&mut self, recut: Recut) {
        #[cfg(test)]
        let recut = self.forget_kept(recut);
        match self.is_top {
            // The old root may reappear unchanged as one of several children of a new level, so unchanged pages are
            // included.
            true => push_all(recut, &mut self.children),
            false => push_changes(recut, &mut self.edits),
        }
    }

    #[cfg(test)]
    fn forget_kept(&self, mut recut: Recut) -> Recut {
        let is_seeded = self.mutation == Some(crate::testing::Mutation::DropReappearingRoot);
        if is_seeded && self.is_top && 1 < recut.cuts.len() {
            recut.cuts.retain(|cut| matches!(cut, super::records::Cut::Fresh(_)));
        }
        recut
    }

    fn outcome(self) -> Outcome {
        match self.is_top {
            true => Outcome::Children(self.children),
            false if self.edits.is_empty() => Outcome::Unchanged,
            false => Outcome::Edits(self.edits),
        }
    }
}
