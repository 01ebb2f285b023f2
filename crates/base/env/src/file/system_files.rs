//! System files: directory entries that file systems, NAS devices and desktops create automatically, and the
//! placeholders that keep an empty directory in a repository.
//!
//! Some cannot be removed, and others reappear. They do not indicate that a directory is in use, and Stonecrop never
//! modifies them. Other hidden files still count, because an operator may mark an unmounted mount point with one.

/// The exact names of the system files that directory listings omit, grouped by origin.
const NAMES: [&str; 47] = [
    // Names created by file systems: ext and others, ZFS, NetApp, GPFS and btrfs tools, UFS, GlusterFS, Lustre, disk
    // quotas, fscrypt.
    "lost+found",
    ".zfs",
    ".snapshot",
    "~snapshot",
    ".snapshots",
    ".snap",
    ".glusterfs",
    ".lustre",
    "aquota.user",
    "aquota.group",
    "quota.user",
    "quota.group",
    ".fscrypt",
    // Synology.
    "@eaDir",
    "@tmp",
    "#recycle",
    "#snapshot",
    // QNAP.
    "@Recycle",
    "@Recently-Snapshot",
    ".@__thumb",
    ".@__qini",
    ".@upload_cache",
    ".streams",
    // Names created by desktops: freedesktop.org, macOS, Windows.
    ".Trash",
    ".Trashes",
    ".DS_Store",
    ".Spotlight-V100",
    ".DocumentRevisions-V100",
    ".TemporaryItems",
    ".fseventsd",
    ".apdisk",
    ".VolumeIcon.icns",
    "$RECYCLE.BIN",
    "RECYCLER",
    "System Volume Information",
    "desktop.ini",
    "Thumbs.db",
    ".directory",
    ".localized",
    // Placeholders and settings of version control and container builds.
    ".gitkeep",
    ".gitignore",
    ".gitattributes",
    ".hgkeep",
    ".keep",
    ".empty",
    ".placeholder",
    ".dockerignore",
];

/// The name prefixes of system files: a user's trash, deleted files that are still open on NFS and FUSE, and macOS
/// attribute files.
const PREFIXES: [&str; 4] = [".Trash-", ".nfs", ".fuse_hidden", "._"];

/// Returns whether `name` is that of a system file, such as `lost+found`, which directory listings omit.
pub(super) fn is_system_file(name: &str) -> bool {
    NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_systems_are_told_from_names_of_people() {
        for name in ["lost+found", "@eaDir", ".Trash-1000", ".nfs000000000012", "._photo.jpg", "#recycle", ".gitkeep"] {
            assert!(is_system_file(name), "{name}");
        }
        for name in ["", "photo.jpg", "snapshot", ".Trashy", ".hidden", "@eaDir2", "recycle", "lost+found.txt", ".git"]
        {
            assert!(!is_system_file(name), "{name}");
        }
    }
}
