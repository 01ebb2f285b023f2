//! Tests that the manual, `--help` and the configuration file have the same settings in the same groups.

use clap::CommandFactory;

use super::*;

const MANUAL: &str = include_str!("../../../../../docs/reference/settings.md");

/// Returns the group and the flag or argument of each row in the manual's table of settings.
fn documented() -> Vec<(String, String)> {
    let section = MANUAL.split_once("\n## All settings\n").unwrap().1.split("\n## ").next().unwrap();
    let (mut group, mut rows) = ("", Vec::new());
    for line in section.lines() {
        if let Some(rest) = line.strip_prefix("| **") {
            group = rest.split("**").next().unwrap();
        } else if let Some(rest) = line.strip_prefix("| `") {
            rows.push((group.to_owned(), rest.split([' ', '[', '`']).next().unwrap().to_owned()));
        }
    }
    rows
}

#[test]
fn manual_help_and_file_have_the_same_settings_in_the_same_groups() {
    let command = Cli::command();
    let arguments = command.find_subcommand("server").unwrap().get_arguments();
    let settings: Vec<_> = arguments.filter(|argument| argument.get_id() != "config").collect();
    let helped = settings.iter().map(|setting| {
        let argument = || setting.get_value_names().unwrap()[0].to_string();
        let name = setting.get_long().map_or_else(argument, |name| format!("--{name}"));
        (setting.get_help_heading().unwrap_or_default().to_owned(), name)
    });
    assert_eq!(documented(), helped.collect::<Vec<_>>(), "docs/reference/settings.md and --help");

    let Err(Error::Parse { source, .. }) = load(&[], "other = 1") else { panic!("an unknown key is accepted") };
    let keys: Vec<&str> = source.message().split('`').skip(3).step_by(2).collect();
    assert_eq!(keys, settings.iter().map(|setting| setting.get_id().as_str()).collect::<Vec<_>>());
}

/// Checks the naming rule that the manual states for all variables.
#[test]
fn variables_are_named_as_their_settings() {
    for setting in Settings::augment_args(clap::Command::new("server")).get_arguments() {
        let expected = match setting.get_id().as_str() {
            "init" => None,
            id @ ("token" | "token_file") => Some(format!("STONECROP_JOIN_{}", id.to_uppercase())),
            id => Some(format!("STONECROP_{}", id.to_uppercase())),
        };
        assert_eq!(setting.get_env().map(|name| name.to_str().unwrap().to_owned()), expected);
    }
}
