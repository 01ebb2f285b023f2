//! Adds examples below the help of each command.

use clap::Command;
use cli::exit;

/// The subcommand path and the help examples of each command that this crate defines. A test checks that every example
/// parses.
const EXAMPLES: &[(&str, &[&str])] = &[
    ("", &["server ./data", "mb photos", "cp holiday.jpg s3://photos/", "admin info", "help admin disk add"]),
    (
        "server",
        &[
            "server ./data",
            "server /mnt/disk{1...6}",
            "server --address :9000 --create-bucket photos /mnt/disk1 /mnt/disk2",
            "server --init --node-address 10.0.0.1:9002 /mnt/disk{1...6}",
            "server --ephemeral --create-bucket photos",
            "server --config /etc/stonecrop/server.toml",
        ],
    ),
    ("fsck", &["fsck /mnt/disk1 /mnt/disk2", "fsck --json ./data"]),
    (
        "recover",
        &[
            "recover /mnt/disk1 /mnt/disk2",
            "recover --take-over /mnt/disk1 /mnt/disk2",
            "recover --from-copy ./meta-copy /mnt/ssd",
        ],
    ),
    ("minio-volume", &["minio-volume check /data", "minio-volume free"]),
    ("minio-volume check", &["minio-volume check /data", "minio-volume check --json /mnt/disk{1...4}"]),
    ("minio-volume keep", &["minio-volume keep minio /data", "minio-volume keep stonecrop /mnt/disk{1...4}"]),
    ("minio-volume free", &["minio-volume free", "minio-volume free --discard-omitted --yes"]),
    ("key", &["key create photos --key-file /etc/stonecrop/keys.toml"]),
    ("key create", &["key create photos --key-file /etc/stonecrop/keys.toml"]),
    ("key usage", &["key usage", "key usage photos --json"]),
    ("completions", &["completions bash > /etc/bash_completion.d/stonecrop"]),
    ("manual", &["manual /usr/local/share/man/man1"]),
    ("version", &["version"]),
];

/// Returns the subcommand path and the help examples of every command.
fn all() -> impl Iterator<Item = &'static (&'static str, &'static [&'static str])> {
    EXAMPLES.iter().chain(cli::arguments::EXAMPLES)
}

/// Adds the examples to `command`, whose path is `path`, and to all its subcommands.
pub(super) fn add(command: Command, path: &str) -> Command {
    let command = command.mut_subcommands(|below| {
        let path = format!("{path} {}", below.get_name());
        add(below, path.trim_start())
    });
    let Some((_, examples)) = all().find(|(name, _)| *name == path) else { return command };
    let header = *command.get_styles().get_header();
    let mut text = format!("{header}Examples:{header:#}");
    text.extend(examples.iter().map(|example| format!("\n  stonecrop {example}")));
    if path.is_empty() {
        text.push_str(&format!("\n\n{header}Exit codes:{header:#}"));
        text.extend(exit::TABLE.iter().map(|(code, meaning)| format!("\n  {code:<3}  {meaning}")));
    }
    command.after_help(text)
}

#[cfg(test)]
mod tests {
    use crate::arguments::Cli;

    use super::*;

    fn check(command: &Command, path: &str) {
        assert!(command.get_after_help().is_some(), "the help of `stonecrop {path}` has no examples");
        for below in command.get_subcommands().filter(|below| below.get_name() != "help") {
            check(below, format!("{path} {}", below.get_name()).trim_start());
        }
    }

    #[test]
    fn every_command_has_examples() {
        check(&Cli::described(), "");
    }

    #[test]
    fn examples_are_understood_and_fit_a_terminal() {
        for (path, examples) in all() {
            for example in *examples {
                assert!(example.len() + "  stonecrop ".len() <= 80, "{example}");
                assert!(example.starts_with(path) || path.is_empty(), "{example} is not an example of {path}");
                let words = example.split(['>', '&']).next().unwrap_or_default().split_whitespace();
                let read = Cli::described().try_get_matches_from(std::iter::once("stonecrop").chain(words));
                let is_help = read.as_ref().is_err_and(|error| error.kind() == clap::error::ErrorKind::DisplayHelp);
                assert!(read.is_ok() || is_help, "{example}: {}", read.unwrap_err());
            }
        }
    }
}
