//! Examples below the help of each command.

use clap::Command;

use crate::exit;

/// The path and the examples of each command. A test checks that every example parses.
const EXAMPLES: &[(&str, &[&str])] = &[
    ("", &["server ./data", "admin info", "help admin disk add"]),
    (
        "server",
        &[
            "server ./data",
            "server /mnt/disk{1...6}",
            "server --address :9000 --create-bucket photos /mnt/disk1 /mnt/disk2",
            "server --config /etc/stonecrop/server.toml",
        ],
    ),
    ("fsck", &["fsck /mnt/disk1 /mnt/disk2", "fsck --json ./data"]),
    ("recover", &["recover /mnt/disk1 /mnt/disk2", "recover --take-over /mnt/disk1 /mnt/disk2"]),
    ("admin", &["admin info", "admin --endpoint http://10.0.0.2:9001 heal status", "admin bucket list --json"]),
    ("admin info", &["admin info", "admin info --watch"]),
    ("admin token", &["admin token"]),
    ("admin metrics-token", &["admin metrics-token"]),
    ("admin rotate-root-secret", &["admin rotate-root-secret new-root.secret"]),
    ("admin account", &["admin account list"]),
    ("admin account create", &["admin account create lab --email lab@example.com"]),
    ("admin account list", &["admin account list"]),
    ("admin account remove", &["admin account remove lab"]),
    ("admin user", &["admin user create ann"]),
    ("admin user create", &["admin user create ann"]),
    ("admin user list", &["admin user list"]),
    ("admin user show", &["admin user show ann"]),
    ("admin user remove", &["admin user remove ann"]),
    ("admin group", &["admin group create editors"]),
    ("admin group create", &["admin group create editors"]),
    ("admin group list", &["admin group list"]),
    ("admin group show", &["admin group show editors"]),
    ("admin group add-user", &["admin group add-user editors ann"]),
    ("admin group remove-user", &["admin group remove-user editors ann"]),
    ("admin group remove", &["admin group remove editors"]),
    ("admin policy", &["admin policy attach AmazonS3FullAccess --user ann"]),
    ("admin policy attach", &["admin policy attach AmazonS3FullAccess --user ann"]),
    ("admin policy create", &["admin policy create photos photos.json"]),
    ("admin policy update", &["admin policy update photos photos.json"]),
    ("admin policy list", &["admin policy list"]),
    ("admin policy show", &["admin policy show photos"]),
    ("admin policy detach", &["admin policy detach photos --group editors"]),
    ("admin policy remove", &["admin policy remove photos"]),
    ("admin key", &["admin key create ann"]),
    ("admin key create", &["admin key create ann"]),
    ("admin key list", &["admin key list ann"]),
    ("admin key disable", &["admin key disable ann AKIA..."]),
    ("admin key enable", &["admin key enable ann AKIA..."]),
    ("admin key remove", &["admin key remove ann AKIA..."]),
    ("admin disk", &["admin disk add 1 /mnt/disk7", "admin disk drain 15780ebf --wait"]),
    ("admin disk add", &["admin disk add 1 /mnt/disk7"]),
    ("admin disk drain", &["admin disk drain 15780ebf --wait"]),
    ("admin disk undrain", &["admin disk undrain 15780ebf"]),
    ("admin disk offline", &["admin disk offline 15780ebf"]),
    ("admin disk online", &["admin disk online 15780ebf"]),
    ("admin disk remove", &["admin disk remove 15780ebf"]),
    ("admin node", &["admin node drain 3 --wait"]),
    ("admin node drain", &["admin node drain 3 --wait"]),
    ("admin node undrain", &["admin node undrain 3"]),
    ("admin node remove", &["admin node remove 3 --wait"]),
    ("admin heal", &["admin heal status --watch", "admin heal start --wait"]),
    ("admin heal status", &["admin heal status", "admin heal status --watch=10"]),
    ("admin heal lost", &["admin heal lost", "admin heal lost --json"]),
    ("admin heal start", &["admin heal start --wait"]),
    ("admin heal stop", &["admin heal stop"]),
    ("admin rebalance", &["admin rebalance status --watch"]),
    ("admin rebalance status", &["admin rebalance status --watch"]),
    ("admin rebalance pause", &["admin rebalance pause"]),
    ("admin rebalance resume", &["admin rebalance resume --wait"]),
    ("admin scrub", &["admin scrub status"]),
    ("admin scrub status", &["admin scrub status --watch"]),
    ("admin scrub start", &["admin scrub start"]),
    ("admin notify", &["admin notify status"]),
    ("admin notify status", &["admin notify status"]),
    ("admin notify test", &["admin notify test thumbnails"]),
    ("admin notify discard", &["admin notify discard thumbnails --count 1"]),
    ("admin reclaim", &["admin reclaim"]),
    ("admin held", &["admin held"]),
    ("reclaim", &["reclaim"]),
    ("admin upgrade", &["admin upgrade status"]),
    ("admin upgrade status", &["admin upgrade status"]),
    ("admin upgrade finish", &["admin upgrade finish"]),
    ("admin bucket", &["admin bucket list", "admin bucket quota photos --bytes 10GiB"]),
    ("admin bucket list", &["admin bucket list", "admin bucket list --json"]),
    (
        "admin bucket quota",
        &["admin bucket quota photos", "admin bucket quota photos --bytes 10GiB", "admin bucket quota photos --none"],
    ),
    (
        "admin bucket shadow",
        &[
            "admin bucket shadow photos --from http://old:9000/photos --paused",
            "admin bucket shadow photos resume --wait",
            "admin bucket shadow photos status",
        ],
    ),
    ("admin trace", &["admin trace --errors", "admin trace --bucket photos --slower 500ms"]),
    ("admin speedtest", &["admin speedtest", "admin speedtest --only disks,links", "admin speedtest --size 4KiB"]),
    ("admin activity", &["admin activity"]),
    ("admin certificates", &["admin certificates"]),
    ("admin table", &["admin table show"]),
    ("admin table show", &["admin table show"]),
    ("admin safe-to-stop", &["admin safe-to-stop 3 && ssh node3 sudo reboot"]),
    ("login", &["login https://s3.example.com:9001", "login --alias work", "login --export"]),
    ("key", &["key create photos --key-file /etc/stonecrop/keys.toml"]),
    ("key create", &["key create photos --key-file /etc/stonecrop/keys.toml"]),
    ("key usage", &["key usage", "key usage photos --json"]),
    ("bench", &["bench create-bucket", "bench put --size 1048576 --count 1000", "bench get --seconds 30 --json"]),
    ("ls", &["ls", "ls s3://photos/2026/", "ls --recursive --json s3://photos"]),
    (
        "cp",
        &["cp holiday.jpg s3://photos/", "cp --recursive s3://photos/2026 ./2026", "cp old/photos/a.jpg s3://photos/"],
    ),
    ("mv", &["mv holiday.jpg s3://photos/2026/"]),
    ("rm", &["rm s3://photos/holiday.jpg", "rm --recursive --dry-run s3://photos/2025/"]),
    ("sync", &["sync ./pictures s3://photos", "sync --delete s3://photos ./pictures"]),
    ("mirror", &["mirror --watch ./pictures s3://photos", "mirror --overwrite old new"]),
    ("import", &["import http://old:9000 --verify", "import old --bucket photos --follow", "import old --dry-run"]),
    ("cat", &["cat s3://logs/today.log"]),
    ("put", &["put dump.sql s3://backups/dump.sql", "put s3://backups/stream"]),
    ("head", &["head -n 5 s3://logs/today.log"]),
    ("stat", &["stat s3://photos/holiday.jpg"]),
    ("find", &["find s3://photos --name *.jpg --older 30d", "find s3://photos --larger 1GiB"]),
    ("du", &["du s3://photos", "du --depth 1 s3://photos"]),
    (
        "diff",
        &[
            "diff ./pictures s3://photos",
            "diff --checksum s3://photos old/photos",
            "diff --changes photos--at-monday photos",
            "diff photos--at-a photos--at-b --inventory s3://reports/changes",
        ],
    ),
    ("mb", &["mb s3://photos", "mb --with-versioning s3://photos"]),
    ("rb", &["rb s3://photos", "rb --force s3://photos"]),
    ("share", &["share --expire 1d s3://photos/holiday.jpg", "share --upload s3://inbox/report.pdf"]),
    ("public", &["public s3://photos", "public s3://photos download"]),
    ("versions", &["versions s3://photos/holiday.jpg"]),
    ("locate", &["locate s3://photos/holiday.jpg", "locate --json s3://photos/2026/"]),
    ("undo", &["undo s3://photos/holiday.jpg", "undo --recursive --dry-run s3://photos/2026/"]),
    ("snapshot", &["snapshot create photos", "snapshot schedule photos hourly:24 daily:30"]),
    ("snapshot create", &["snapshot create photos --name before-deploy --lock 30d"]),
    ("snapshot list", &["snapshot list photos"]),
    ("snapshot delete", &["snapshot delete photos before-deploy", "snapshot delete photos --older-than 7d --dry-run"]),
    ("snapshot lock", &["snapshot lock photos before-deploy 30d"]),
    ("snapshot expire", &["snapshot expire photos before-deploy 7d", "snapshot expire photos before-deploy --never"]),
    ("snapshot schedule", &["snapshot schedule photos every:1m:24h hourly:72", "snapshot schedule photos off"]),
    (
        "restore",
        &["restore photos --to before-deploy", "restore photos/2026/ --to 2026-12-18T14:55", "restore photos --undo"],
    ),
    ("fork", &["fork photos staging", "fork photos staging --at before-deploy"]),
    ("changes", &["changes photos --follow", "changes photos/raw/ --after 01A2C3E4F5060000FFFFFFFF --json"]),
    ("merge", &["merge staging photos --dry-run", "merge staging photos --conflicts newest"]),
    ("site", &["site add tokyo https://s3.tokyo.example.com", "site list"]),
    ("site add", &["site add tokyo https://s3.tokyo.example.com --limit 200MiB/s"]),
    ("site list", &["site list"]),
    ("site remove", &["site remove tokyo"]),
    ("replicate", &["replicate photos tokyo", "replicate photos tokyo --two-way", "replicate status photos"]),
    ("replicate conflicts", &["replicate conflicts photos"]),
    ("replicate status", &["replicate status photos", "replicate status photos --wait 5m"]),
    ("replicate stop", &["replicate stop photos tokyo"]),
    ("replicate promote", &["replicate promote photos --endpoint https://s3.tokyo.example.com"]),
    ("digest", &["digest photos", "digest photos--at-monday"]),
    ("backup", &["backup init /mnt/vault --key-file vault.key", "backup run /mnt/vault --key-file vault.key --all"]),
    ("backup init", &["backup init /mnt/vault --key-file vault.key"]),
    ("backup run", &["backup run /mnt/vault --key-file vault.key --all --with-secrets"]),
    ("backup list", &["backup list /mnt/vault --key-file vault.key"]),
    ("backup locate", &["backup locate /mnt/vault --key-file vault.key photos/holiday.jpg"]),
    ("backup verify", &["backup verify /mnt/vault --key-file vault.key --read 5%"]),
    ("backup prune", &["backup prune /mnt/vault --key-file vault.key hourly:24 monthly:12"]),
    ("backup restore", &["backup restore /mnt/vault --key-file vault.key --at 2026-12-18"]),
    ("alias", &["alias set old http://old.example:9000", "alias list"]),
    ("alias set", &["alias set old http://old.example:9000"]),
    ("alias list", &["alias list"]),
    ("alias remove", &["alias remove old"]),
    ("completions", &["completions bash > /etc/bash_completion.d/stonecrop"]),
    ("manual", &["manual /usr/local/share/man/man1"]),
];

/// Adds the examples to `command`, whose path is `path`, and to all its subcommands.
pub(super) fn add(command: Command, path: &str) -> Command {
    let command = command.mut_subcommands(|below| {
        let path = format!("{path} {}", below.get_name());
        add(below, path.trim_start())
    });
    let Some((_, examples)) = EXAMPLES.iter().find(|(name, _)| *name == path) else { return command };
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
    use crate::cli::Cli;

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
        for (path, examples) in EXAMPLES {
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
