//! Accepts the verbs of other tools, such as `ls` and `add`, in every group of commands.

use clap::Command;

/// The verbs of the command line, with their synonyms.
const SYNONYMS: [(&str, &[&str]); 3] = [("list", &["ls"]), ("create", &["add"]), ("delete", &["remove", "rm"])];

/// Adds the synonyms as hidden aliases below `command`. A word that already selects a command keeps its meaning.
pub(super) fn add(command: Command) -> Command {
    let pairs = SYNONYMS.iter().flat_map(|(verb, words)| words.iter().map(move |word| (*verb, *word)));
    let unused: Vec<_> = pairs.filter(|(_, word)| command.find_subcommand(word).is_none()).collect();
    command.mut_subcommands(|below| {
        let own: Vec<_> = unused.iter().filter(|(verb, _)| *verb == below.get_name()).map(|(_, word)| *word).collect();
        add(below.aliases(own))
    })
}

#[cfg(test)]
mod tests {
    use crate::arguments::Cli;

    #[test]
    fn synonyms_select_the_usual_verb_unless_they_are_commands() {
        let program = Cli::described();
        for (words, expected) in [
            ("snapshot ls", "list"),
            ("admin user add", "create"),
            ("admin key rm", "delete"),
            ("admin disk add", "add"),
        ] {
            let found = words.split(' ').fold(&program, |command, word| command.find_subcommand(word).unwrap());
            assert_eq!(found.get_name(), expected);
        }
    }
}
