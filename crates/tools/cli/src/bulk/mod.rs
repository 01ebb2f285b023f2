//! Plans and runs the copies and deletions of many files or objects.
//!
//! `tree` lists a folder or a prefix, and `pattern` filters the names. `compare` joins two such listings. `freshness`
//! and `content` determine whether a copy is up to date. `run` executes the resulting jobs concurrently (`task_pool`),
//! and `overlap` and `file_name` reject the jobs that would overwrite a source or leave the target folder.
//! `entries` lists folders, buckets and versions too, and `age` filters by time.

pub(crate) mod age;
pub(crate) mod compare;
pub(crate) mod content;
pub(crate) mod entries;
pub(crate) mod file_name;
pub(crate) mod freshness;
pub(crate) mod overlap;
pub(crate) mod pattern;
pub(crate) mod run;
pub(crate) mod task_pool;
pub(crate) mod tree;
