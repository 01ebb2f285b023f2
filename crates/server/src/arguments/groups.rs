//! Groups the commands in `stonecrop --help` and `stonecrop admin --help` by task.

use clap::Command;

/// Headings with their commands, the most used first.
type Groups = &'static [(&'static str, &'static [&'static str])];

const TOP: Groups = &[
    ("Buckets and objects", &["ls", "cp", "sync", "rm", "mv", "mb", "rb", "cat", "put", "mirror"]),
    ("Servers and connections", &["server", "admin", "alias", "login", "mcp"]),
    ("Sharing", &["share", "public", "bucket-policy", "cors"]),
    ("Search and inspection", &["stat", "find", "du", "diff", "head", "watch", "changes", "locate", "table"]),
    ("Bucket settings", &["lifecycle", "versioning", "tag", "encryption", "notification", "retention", "legal-hold"]),
    ("Snapshots and versions", &["snapshot", "restore", "versions", "undo", "fork", "merge"]),
    ("Replication, backup and migration", &["replicate", "site", "backup", "import", "minio-volume", "digest"]),
    ("Maintenance", &["reclaim", "key", "fsck", "recover", "bench", "completions", "manual", "version"]),
];

const ADMIN: Groups = &[
    ("Status", &["info", "activity", "trace"]),
    ("Users and access", &["user", "key", "policy", "group", "account", "limit", "apply", "rotate-root-secret"]),
    (
        "Disks, nodes and redundancy",
        &["disk", "node", "class", "metadata", "clock", "token", "rotate-ca", "safe-to-stop", "upgrade"],
    ),
    ("Buckets", &["bucket", "notify", "held"]),
    ("Encryption", &["master-key", "rotate-master-key"]),
    ("Background work", &["jobs", "heal", "rebalance", "scrub", "reclaim", "bundle"]),
    ("Diagnostics", &["speedtest", "probe", "metrics-token", "certificates", "table"]),
];

/// Replaces the two long command lists of `program` with groups.
pub(super) fn apply(program: Command) -> Command {
    grouped(program, TOP)
        .mut_subcommands(|below| if below.get_name() == "admin" { grouped(below, ADMIN) } else { below })
}

fn grouped(command: Command, groups: Groups) -> Command {
    let header = *command.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in groups {
        // clap has only one heading for subcommands, so each group is rendered as a command of its own.
        let entry =
            |name: &&'static str| Some(Command::new(*name).about(command.find_subcommand(name)?.get_about()?.clone()));
        let group = Command::new("group").subcommands(names.iter().filter_map(entry)).disable_help_subcommand(true);
        let list = group.max_term_width(100).help_template("{subcommands}").render_help();
        template += &format!("{header}{heading}:{header:#}\n{}\n", list.ansi());
    }
    command.help_template(format!("{template}{header}Options:{header:#}\n{{options}}{{after-help}}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Cli;

    #[test]
    fn every_command_is_in_one_group() {
        let program = Cli::described();
        for (command, groups) in [(&program, TOP), (program.find_subcommand("admin").unwrap(), ADMIN)] {
            let mut defined = Vec::from_iter(command.get_subcommands().map(Command::get_name));
            let mut listed = Vec::from_iter(groups.iter().flat_map(|(_, names)| names.iter().copied()));
            defined.sort_unstable();
            listed.sort_unstable();
            assert_eq!(defined, listed);
        }
    }
}
