//! The object browser: listings of folders, and operations on their objects.

pub(super) mod browse;
pub(super) mod selection;
