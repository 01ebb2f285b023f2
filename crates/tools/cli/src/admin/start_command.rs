//! Formats the advice to name all disks of a node in its start command.

use admin_wire::disks::StartCommand;
use s3_client::shell_word;

/// Formats the advice. The command has no flags, because those of the running server may contain secrets.
pub(super) fn advice(StartCommand { node, named, directories }: &StartCommand) -> String {
    let count = directories.len();
    let risk = "and would not find the store if the named ones are lost";
    let finding = match named {
        Some(0) => format!("the start command of node {node} names none of its disks, and may not find the store"),
        Some(named) => format!("the start command of node {node} names only {named} of its {count} disks, {risk}"),
        None => format!("the start command of node {node} may not name all of its {count} disks, {risk}"),
    };
    let words = Vec::from_iter(directories.iter().map(|directory| shell_word(directory))).join(" ");
    format!(
        "{finding}. Keep its flags, and name all disks in the command \
         or in STONECROP_DISKS:\n  stonecrop server {words}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_quotes_the_directories() {
        let directories = vec!["/mnt/a".to_owned(), "/mnt/ann's disk".to_owned()];
        let text = advice(&StartCommand { node: 1, named: Some(1), directories });
        assert!(text.contains("names only 1 of its 2 disks"), "{text}");
        assert!(text.ends_with("\n  stonecrop server /mnt/a '/mnt/ann'\\''s disk'\n"), "{text}");
    }
}
