//! Renders `docs/reference/commands.md` and `settings.md` from the definition of the command line, and compares them.
//!
//! The pages use the definitions and not the output of `--help`, which depends on the terminal and the environment.

use clap::builder::{PossibleValue, StyledStr};
use clap::{Arg, ArgAction, Args, Command};
use golden::manual::{self, markdown, table};

use super::Cli;
use crate::config::Settings;

/// The name and the description of an argument.
type Row = [String; 2];

/// Arguments that many commands accept. The generated reference page lists them once.
struct Shared {
    /// The paragraph that replaces the shared arguments in a command's section of the reference page.
    reference: &'static str,
    rows: Vec<Row>,
}

/// A table of arguments on the reference page. Later sections refer to it instead of repeating its flags.
struct Printed {
    /// The Markdown link to the section that has the table.
    link: String,
    rows: Vec<Row>,
}

impl Printed {
    /// Returns whether `row` is a flag that this table describes with the same text.
    fn has_flag(&self, row: &Row) -> bool {
        row[0].starts_with("`-") && self.rows.contains(row)
    }
}

/// The number of flags that a command must share with an earlier table to refer to it. Fewer are not worth the jump.
const MIN_REPEATED_FLAGS: usize = 3;

#[test]
fn page_of_commands_is_current() {
    let mut program = Cli::described();
    program.build();
    let below = |name: &str| arguments(program.find_subcommand(name).unwrap());
    let service = Shared {
        reference: "The command accepts the [service flags](#service-flags).\n\n",
        rows: below("ls").filter(|argument| argument.get_help_heading() == Some("Service")).map(row).collect(),
    };
    // The introduction says that all admin commands accept these.
    let admin = Shared { reference: "", rows: below("admin").map(row).collect() };
    let settings = Shared {
        reference: "[Settings](settings.md) lists the storage directories and all other flags.\n\n",
        rows: arguments(&settings()).map(row).collect(),
    };
    let flags = |shared: &Shared| table(["flag", "description"], shared.rows.clone());
    let mut page = format!("## Service flags\n\n{}## Admin flags\n\n{}", flags(&service), flags(&admin));
    let mut printed = vec![Printed { link: "[Admin flags](#admin-flags)".to_owned(), rows: admin.rows.clone() }];
    add_sections(&mut page, &mut program, "stonecrop", &[service, admin, settings], &mut printed);
    manual::check("commands.md", &page);
}

#[test]
fn page_of_settings_is_current() {
    let settings = settings();
    let settings: Vec<&Arg> = arguments(&settings).collect();
    let mut page = "## All settings\n\n".to_owned();
    for group in settings.chunk_by(|one, next| one.get_help_heading() == next.get_help_heading()) {
        let rows = group.iter().map(|setting| {
            let (description, default) = description_and_default(setting);
            let list = if matches!(setting.get_action(), ArgAction::Append) { " (array)" } else { "" };
            let key = format!("`{}`{list}", setting.get_id());
            [name(setting), variable(setting).unwrap_or_default(), key, default.unwrap_or_default(), description]
        });
        page += &format!("### {}\n\n", group[0].get_help_heading().unwrap());
        page += &table(["flag", "variable", "file key", "default", "description"], rows);
    }
    manual::check("settings.md", &page);
}

/// Returns a command whose arguments are the server's settings.
fn settings() -> Command {
    let mut command = Settings::augment_args(Command::new("server"));
    command.build();
    command
}

/// Appends to the reference page the section of `command`, which is called as `path`, and those of its subcommands.
fn add_sections(page: &mut String, command: &mut Command, path: &str, shared: &[Shared], printed: &mut Vec<Printed>) {
    let level = if path.split(' ').count() <= 2 { "##" } else { "###" };
    let about = markdown(&sentences(command.get_long_about().or(command.get_about()))).replace(". ", ".\n");
    *page += &format!("{level} {path}\n\n{about}\n\n");
    // The usage and the examples of a group are those of its subcommands, which follow.
    let is_group = command.is_subcommand_required_set();
    if !is_group {
        let usage = command.render_usage().to_string();
        let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
        *page += &format!("```text\n{}\n```\n\n", usage.join("\n"));
    }
    *page += &argument_table(command, path, shared, printed);
    *page += &subcommands(command, path);
    if !is_group {
        *page += &examples(command);
    }
    for below in command.get_subcommands_mut().filter(|below| is_listed(below)) {
        let path = format!("{path} {}", below.get_name());
        add_sections(page, below, &path, shared, printed);
    }
}

/// Renders the positional arguments and the flags of `command`, with references in place of the shared and the
/// repeated ones. Adds the resulting table to `printed`.
fn argument_table(command: &Command, path: &str, shared: &[Shared], printed: &mut Vec<Printed>) -> String {
    let mut own: Vec<&Arg> = arguments(command).collect();
    own.sort_by_key(|argument| !argument.is_positional());
    let mut rows: Vec<Row> = own.into_iter().map(row).collect();
    let mut references = String::new();
    for group in shared {
        if group.rows.iter().all(|row| rows.contains(row)) {
            rows.retain(|row| !group.rows.contains(row));
            references += group.reference;
        }
    }
    while let Some(reference) = take_repeated_flags(&mut rows, printed) {
        references += &reference;
    }
    printed.push(Printed { link: format!("[`{path}`](#{})", path.replace(' ', "-")), rows: rows.clone() });
    if rows.is_empty() { references } else { table(["argument", "description"], rows) + &references }
}

/// Removes from `rows` the flags of the first printed table that has most of them, and returns the reference to it.
fn take_repeated_flags(rows: &mut Vec<Row>, printed: &[Printed]) -> Option<String> {
    let counted = printed.iter().map(|earlier| (rows.iter().filter(|row| earlier.has_flag(row)).count(), earlier));
    let (count, earlier) = counted.rev().max_by_key(|(count, _)| *count)?;
    if count < MIN_REPEATED_FLAGS {
        return None;
    }
    let names: Vec<String> = rows.extract_if(.., |row| earlier.has_flag(row)).map(|[name, _]| name).collect();
    Some(format!(
        "The command also accepts these flags, as described under {}:\n{}.\n\n",
        earlier.link,
        names.join(",\n")
    ))
}

/// Renders the subcommands of `command` as links. Only the two long lists have descriptions.
fn subcommands(command: &Command, path: &str) -> String {
    let link = |below: &Command| format!("[`{0}`](#{1}-{0})", below.get_name(), path.replace(' ', "-"));
    let all: Vec<&Command> = command.get_subcommands().filter(|below| is_listed(below)).collect();
    if matches!(path, "stonecrop" | "stonecrop admin") {
        let row = |below: &Command| [link(below), markdown(&sentences(below.get_about()))];
        return table(["command", "description"], all.into_iter().map(row));
    }
    let links: Vec<String> = all.into_iter().map(link).collect();
    if links.is_empty() { String::new() } else { format!("Subcommands:\n{}.\n\n", links.join(",\n")) }
}

fn examples(command: &Command) -> String {
    let text = command.get_after_help().unwrap().to_string();
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| line.starts_with("stonecrop ")).collect();
    format!("Examples:\n\n```sh\n{}\n```\n\n", lines.join("\n"))
}

fn is_listed(command: &Command) -> bool {
    !command.is_hide_set() && command.get_name() != "help"
}

/// Returns the arguments of `command`, without hidden ones, `--help` and `--version`.
fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_built_in = |argument: &Arg| matches!(argument.get_action(), ArgAction::Help | ArgAction::Version);
    command.get_arguments().filter(move |argument| !argument.is_hide_set() && !is_built_in(argument))
}

fn row(argument: &Arg) -> Row {
    let (description, default) = description_and_default(argument);
    let default = default.map(|default| format!("<br>Default: {default}.")).unwrap_or_default();
    let variable = variable(argument).map(|variable| format!("<br>Variable: {variable}.")).unwrap_or_default();
    [name(argument), format!("{description}{default}{variable}")]
}

fn name(argument: &Arg) -> String {
    let short = argument.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    format!("{short}`{argument}`")
}

fn variable(argument: &Arg) -> Option<String> {
    argument.get_env().map(|name| format!("`{}`", name.to_string_lossy()))
}

/// Returns the description and the default of `argument`. A default that clap does not apply is in the help text, as
/// `[default: …]`.
fn description_and_default(argument: &Arg) -> (String, Option<String>) {
    let help = sentences(argument.get_long_help().or(argument.get_help()));
    if let Some((before, rest)) = help.split_once(" [default: ") {
        let (default, after) = rest.split_once(']').unwrap();
        let default = if default.contains(' ') { markdown(default) } else { format!("`{default}`") };
        return (markdown(&format!("{before}{after}")) + &values(argument), Some(default));
    }
    let default = argument.get_default_values().first().filter(|_| argument.get_action().takes_values());
    (markdown(&help) + &values(argument), default.map(|value| format!("`{}`", value.to_string_lossy())))
}

/// Lists the values of an enumerated argument.
fn values(argument: &Arg) -> String {
    let mut values = argument.get_possible_values();
    values.retain(|value| !value.is_hide_set());
    if values.iter().all(|value| value.get_help().is_some()) {
        let line =
            |value: &PossibleValue| format!("<br>`{}`: {}", value.get_name(), markdown(&sentences(value.get_help())));
        return values.iter().map(line).collect();
    }
    let names: Vec<String> = values.iter().map(|value| format!("`{}`", value.get_name())).collect();
    format!("<br>Values: {}.", names.join(", "))
}

/// Returns a help text with its final period, which clap removes.
fn sentences(help: Option<&StyledStr>) -> String {
    format!("{}.", help.expect("every command and argument has a help text").to_string().trim_end_matches('.'))
}
