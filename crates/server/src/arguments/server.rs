//! Arguments of `stonecrop server`: the settings that `config` declares, and the path of the configuration file.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use crate::config::{Settings, minio_flags};

/// The flags that `-h` shows. `--help` shows all.
const COMMON_FLAGS: [&str; 12] = [
    "config",
    "address",
    "admin-address",
    "erasure",
    "tls-cert",
    "tls-key",
    "node-address",
    "init",
    "join",
    "access-key",
    "secret-key",
    "create-bucket",
];

/// The server arguments from flags and environment variables.
#[derive(Debug)]
pub(crate) struct ServerArguments {
    /// Whether `--ephemeral` was given. It is not a setting, so that no variable or file can enable it.
    pub(crate) is_ephemeral: bool,
    /// The configuration file.
    pub(crate) config: Option<PathBuf>,
    /// The settings from flags and environment variables, which take precedence over the configuration file.
    pub(crate) given: ArgMatches,
    /// The flags of `minio server` that have no effect.
    pub(crate) ignored_flags: Vec<String>,
}

impl Args for ServerArguments {
    fn augment_args(command: Command) -> Command {
        let help = "Read settings from this TOML file. Its keys are the long flags, with `_` instead of `-`. Flags \
                    take precedence over environment variables, which take precedence over the file";
        let config = Arg::new("config").long("config").value_name("FILE").env("STONECROP_CONFIG").help(help);
        let ignored = Arg::new(minio_flags::IGNORED).long(minio_flags::IGNORED).action(ArgAction::Append).hide(true);
        let help = "Run a server for tests, in a temporary directory and on free ports. It prints its endpoint and \
                    keys as JSON, exits with its parent process, and deletes its data. It ignores settings in \
                    environment variables. See docs/use/testing.md";
        let command = command.arg(Arg::new("ephemeral").long("ephemeral").action(ArgAction::SetTrue).help(help));
        let command = Settings::augment_args(command.arg(config.value_parser(value_parser!(PathBuf))).arg(ignored));
        command.mut_args(|argument| {
            let is_rare = argument.get_long().is_some_and(|flag| !COMMON_FLAGS.contains(&flag));
            argument.hide_short_help(is_rare)
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ServerArguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = matches.clone();
        // Treat a switch that is off as unset. Otherwise it would override the configuration file.
        let settings = Settings::augment_args(Command::new("server"));
        for switch in settings.get_arguments().filter(|argument| matches!(argument.get_action(), ArgAction::SetTrue)) {
            let id = switch.get_id().as_str();
            if !given.get_flag(id) {
                given.remove_one::<bool>(id);
            }
        }
        let ignored_flags = given.remove_many(minio_flags::IGNORED).into_iter().flatten().collect();
        Ok(Self { is_ephemeral: given.get_flag("ephemeral"), config: given.remove_one("config"), given, ignored_flags })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
