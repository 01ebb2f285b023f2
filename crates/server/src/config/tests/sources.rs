//! Tests every setting as a flag, an environment variable and a file key, and the precedence among them.

use clap::Arg;

use super::*;

/// The name of the test that reruns itself in a child process.
const SELF: &str = "a_flag_counts_before_the_variable_and_that_before_the_file";

/// Returns the value of setting `id` from `flags`, `file` and the environment, or `None` if loading fails.
fn given(id: &str, flags: &[&str], file: &str) -> Option<String> {
    let settings = with_file(flags, file, |arguments| Settings::load(arguments, &env::RealFiles::default()));
    let text = format!("{:?}", settings.ok()?.0);
    // Use the last match, because a group may have the same name as one of its settings.
    let value = text.rsplit_once(&format!(" {id}: ")).unwrap().1.split([',', ' ']).next().unwrap();
    // A ratio is printed with a fraction, which is removed for the comparison.
    let value = value.trim_end_matches(".0)");
    Some(value.trim_start_matches("Some").replace(|letter: char| !letter.is_ascii_alphanumeric(), "").to_lowercase())
}

/// Returns three valid values for `setting`.
fn values(setting: &Arg) -> [String; 3] {
    let named: Vec<_> = setting.get_possible_values().into_iter().filter(|value| !value.is_hide_set()).collect();
    match &named[..] {
        [one, other] => [one, other, one].map(|value| value.get_name().to_owned()),
        _ => ["1", "2", "3"].map(str::to_owned),
    }
}

/// Checks the value that `setting` gets with and without its flag and its key in the configuration file.
fn check(setting: &Arg, by_variable: bool) {
    let (id, [flagged, variable, filed]) = (setting.get_id().as_str(), values(setting));
    let flag = setting.get_long().map_or(flagged.clone(), |name| format!("--{name}={flagged}"));
    let forms = [format!("{id} = {filed}"), format!("{id} = '{filed}'"), format!("{id} = ['{filed}']")];
    let line = forms.iter().find(|line| given(id, &[], line).is_some()).unwrap();
    for (flags, file) in [(&[][..], ""), (&[], line), (&[flag.as_str()], ""), (&[flag.as_str()], line)] {
        let expected = match (flags, by_variable, file) {
            ([], false, "") => "none",
            ([], false, _) => &filed,
            ([], true, _) => &variable,
            _ => &flagged,
        };
        assert_eq!(given(id, flags, file).as_deref(), Some(expected), "{id}: {flags:?}, {by_variable}, {file:?}");
    }
}

/// Runs the test `name` in a child process, which is the only way to set `variable`.
fn again(name: &str, variable: &str, value: &str) {
    let mut again = std::process::Command::new(std::env::current_exe().unwrap());
    let output = again.arg(name).env(variable, value).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{variable}={value}: {said}");
}

#[test]
fn a_flag_counts_before_the_variable_and_that_before_the_file() {
    let command = Settings::augment_args(clap::Command::new("server"));
    let settings = || command.get_arguments().filter(|setting| setting.get_action().takes_values());
    let is_set = |setting: &&Arg| setting.get_env().is_some_and(|name| std::env::var_os(name).is_some());
    if let Some(setting) = settings().find(is_set) {
        return check(setting, true);
    }
    for setting in settings() {
        check(setting, false);
        again(SELF, setting.get_env().unwrap().to_str().unwrap(), &values(setting)[1]);
    }
}

#[test]
fn a_switch_is_on_when_flag_variable_or_file_say_so() {
    let variable = std::env::var_os("STONECROP_PRIVATE_ISSUERS");
    let by_variable = variable.as_ref().is_some_and(|value| value == "true");
    for (id, by_variable) in [("private_issuers", by_variable), ("init", false)] {
        let flag = format!("--{}", id.replace('_', "-"));
        for (flags, by_flag) in [(&[][..], false), (&[flag.as_str()], true)] {
            for (value, by_file) in [("", false), ("false", false), ("true", true)] {
                let file = if value.is_empty() { String::new() } else { format!("{id} = {value}") };
                let expected = (by_flag || by_variable || by_file).to_string();
                assert_eq!(given(id, flags, &file), Some(expected), "{flags:?}, {variable:?}, {file:?}");
            }
        }
    }
    if variable.is_none() {
        again("a_switch_is_on_when_flag_variable_or_file_say_so", "STONECROP_PRIVATE_ISSUERS", "true");
        again("a_switch_is_on_when_flag_variable_or_file_say_so", "STONECROP_PRIVATE_ISSUERS", "false");
    }
}
