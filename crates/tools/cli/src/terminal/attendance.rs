//! Distinguishes a command that a person has typed from one that a program has started.
//!
//! A terminal proves nothing: `ssh -t`, `docker exec -it` and `sudo` give one to the commands of scripts. In doubt, a
//! command counts as started by a program, because a question would stop that program.

use std::io::{IsTerminal, stderr, stdin};

use rustix::io::ioctl_fionread;
use rustix::process::{getpgid, getpgrp, getppid};
use rustix::termios::tcgetpgrp;

const SHELLS: [&str; 16] = [
    "ash", "bash", "csh", "dash", "elvish", "fish", "ksh", "ksh93", "mksh", "nu", "pwsh", "rbash", "sh", "tcsh",
    "yash", "zsh",
];
/// The options of an interactive shell whose value is the next argument. Editors use them to start their terminals.
const OPTIONS_WITH_VALUE: [&str; 8] = ["+O", "+o", "--init-command", "--init-file", "--rcfile", "-C", "-O", "-o"];
/// The shortest rest of a script that is sent to a shell on a terminal.
const SCRIPT_END: &str = "exit\n";

/// Returns whether an interactive shell has started this process directly, and its prompts would reach a terminal.
pub(super) fn is_attended() -> bool {
    // An interactive shell gives each job a process group, and the terminal to the job in the foreground.
    let is_job = getppid().is_some_and(|parent| getpgid(Some(parent)).is_ok_and(|group| group != getpgrp()));
    let is_in_foreground = tcgetpgrp(stdin()) == Ok(getpgrp());
    // A script can also arrive through the terminal, as with `ssh -tt`. A prompt would consume its next line.
    // Shorter input is a second Enter or an early answer, which must not count as consent.
    let has_script = ioctl_fionread(stdin()).map_or(true, |waiting| SCRIPT_END.len() as u64 <= waiting);
    let has_keyboard = !has_script && stderr().is_terminal();
    is_job && is_in_foreground && has_keyboard && is_interactive_shell(&env::parent_command_line())
}

/// Returns whether `command_line` starts a shell without a script and without a command.
fn is_interactive_shell(command_line: &[String]) -> bool {
    let mut words = command_line.iter().map(String::as_str).skip_while(|word| word.ends_with("busybox"));
    // The name of a login shell begins with a hyphen.
    let name = words.next().and_then(|program| program.rsplit('/').next()).map(|name| name.trim_start_matches('-'));
    while let Some(word) = words.next() {
        // The option `-s` announces a script on standard input.
        let is_scripted = if word.starts_with("--") { word.starts_with("--command") } else { word.contains('s') };
        if OPTIONS_WITH_VALUE.contains(&word) {
            words.next();
        } else if !word.starts_with(['-', '+']) || is_scripted {
            return false;
        }
    }
    name.is_some_and(|name| SHELLS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_interactive(line: &str) -> bool {
        is_interactive_shell(&Vec::from_iter(line.split_whitespace().map(str::to_owned)))
    }

    #[test]
    fn only_a_shell_without_a_script_or_a_command_is_interactive() {
        for line in [
            "-bash",
            "rbash +o history",
            "busybox sh",
            "/usr/bin/zsh -il",
            "-/bin/fish",
            "/bin/bash --init-file /editor/init.sh",
        ] {
            assert!(is_interactive(line), "{line}");
        }
        let scripts =
            ["bash -c true", "bash -ic true", "/bin/sh -m ./nightly", "bash -o errexit x", "fish --command=x"];
        for line in scripts.into_iter().chain([
            "",
            "bash -es",
            "sshd: admin@pts/0",
            "sudo -i",
            "/sbin/docker-init --",
            "python3",
        ]) {
            assert!(!is_interactive(line), "{line}");
        }
    }
}
