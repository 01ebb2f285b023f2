//! Rewrites the flag syntax of Go, and the commands of earlier releases of `mc`, for the parser.

use std::ffi::OsString;

use clap::{Arg, Command};

/// Rewrites `-name` to `--name` and `--switch=true` to `--switch`, and lets `--switch=false` cancel the switch.
/// `config host` becomes `alias`. The values of flags and the words after `--` stay as they are.
pub(super) fn normalized(grammar: &Command, words: Vec<OsString>) -> Vec<OsString> {
    let mut words = words.into_iter().peekable();
    let mut result = Vec::from_iter(words.next());
    let mut command = grammar;
    while let Some(mut word) = words.next_if(|word| word != "--") {
        if std::ptr::eq(command, grammar) {
            if word == "config" {
                result.extend(std::iter::from_fn(|| words.next_if(|next| next.as_encoded_bytes().starts_with(b"-"))));
                word = words.next_if(|next| next == "host").map_or(word, |_| "alias".into());
            } else if word == "-v" {
                word = "--version".into();
            }
        }
        let text = word.to_str().unwrap_or_default();
        let (name, value) = text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value)));
        let flag = command.get_arguments().chain(grammar.get_arguments()).find(|flag| is_named(flag, name));
        let Some((flag, long)) = flag.and_then(|flag| Some((flag, flag.get_long()?))) else {
            command = command.find_subcommand(&word).unwrap_or(command);
            result.push(word);
            continue;
        };
        let mut rewritten = OsString::from(format!("--{long}"));
        let value = match (flag.get_action().takes_values(), value) {
            (false, Some("0" | "f" | "F" | "false" | "False" | "FALSE")) => {
                result.retain(|earlier| *earlier != rewritten);
                continue;
            }
            (false, None | Some("1" | "t" | "T" | "true" | "True" | "TRUE")) => None,
            (_, Some(value)) => Some(value.into()),
            (true, None) if flag.is_require_equals_set() => None,
            (true, None) => words.next(),
        };
        if let Some(value) = value {
            rewritten.extend(["=".into(), value]);
        }
        result.push(rewritten);
    }
    result.extend(words);
    result
}

/// Returns whether `word` is a name of `flag`. Go accepts one or two hyphens before any name.
fn is_named(flag: &Arg, word: &str) -> bool {
    let Some(name) = word.strip_prefix("--").or_else(|| word.strip_prefix('-')) else { return false };
    flag.get_long() == Some(name)
        || flag.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
        || flag.get_short().is_some_and(|short| name.chars().eq([short]))
}
