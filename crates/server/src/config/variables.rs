//! Environment variables called `STONECROP_…` that are no settings: a misspelt one is refused, as an unknown key of the
//! configuration file is, and those that others set are passed over.

use clap::{Args, Command};

use super::Error;
use crate::cli::ServerArguments;

const PREFIX: &str = "STONECROP_";

/// Variables of `stonecrop admin` and `import`, and of the scripts and tests of this project.
const OTHERS: [&str; 6] = ["ADMIN_URL", "BINARY", "OLDER_BINARY", "CLUSTER_DIR", "CLUSTER_ERASURE", "CLUSTER_PORT"];
const OTHER_GROUPS: [&str; 6] = ["BACKUP_", "BENCH_", "FUZZ_", "GOLDEN_", "SOURCE_", "TEST_"];

/// Refuses the first of `names` that was meant to be a setting, and is none.
pub(super) fn check<'a>(names: impl IntoIterator<Item = &'a String>) -> Result<(), Error> {
    let command = ServerArguments::augment_args(Command::new("server"));
    let known = command.get_arguments().filter_map(|argument| argument.get_env()?.to_str());
    let known: Vec<&str> = known.collect();
    for name in names {
        let Some(rest) = name.strip_prefix(PREFIX) else { continue };
        if known.contains(&name.as_str()) || is_of_others(rest) || is_of_kubernetes(rest) {
            continue;
        }
        let written = name.to_uppercase();
        let nearest = known.iter().min_by_key(|known| strsim::damerau_levenshtein(known, &written));
        let nearest = nearest.map(|nearest| (*nearest).to_owned()).unwrap_or_default();
        return Err(Error::UnknownVariable { name: name.clone(), nearest });
    }
    Ok(())
}

fn is_of_others(rest: &str) -> bool {
    OTHERS.contains(&rest) || OTHER_GROUPS.iter().any(|group| rest.starts_with(group))
}

/// Whether Kubernetes sets `STONECROP_{rest}` in every container beside a service called `stonecrop` or `stonecrop-…`:
/// `SERVICE_HOST`, `SERVICE_PORT_S3`, `PORT`, `PORT_9000_TCP_ADDR`. No setting is called so.
pub(super) fn is_of_kubernetes(rest: &str) -> bool {
    let rest = format!("_{rest}_");
    let numbered =
        |(start, port): (usize, &str)| rest[start + port.len()..].starts_with(|next: char| next.is_ascii_digit());
    rest.ends_with("_SERVICE_HOST_")
        || rest.contains("_SERVICE_PORT_")
        || rest.ends_with("_PORT_")
        || rest.match_indices("_PORT_").any(numbered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_variable_is_refused_and_those_of_others_are_not() {
        let refused = |name: &str| match check([&name.to_owned()]) {
            Ok(()) => None,
            Err(Error::UnknownVariable { nearest, .. }) => Some(nearest),
            Err(other) => panic!("{other}"),
        };
        for (name, nearest) in [
            ("STONECROP_REGOIN", "STONECROP_REGION"),
            ("STONECROP_ACCES_KEY", "STONECROP_ACCESS_KEY"),
            ("STONECROP_JOIN_TOKN", "STONECROP_JOIN_TOKEN"),
            ("STONECROP_region", "STONECROP_REGION"),
        ] {
            assert_eq!(refused(name).as_deref(), Some(nearest), "{name}");
        }
        for name in [
            "STONECROP_REGION",
            "STONECROP_CONFIG",
            "STONECROP_ADMIN_URL",
            "STONECROP_TEST_MINUTES",
            "STONECROP_PORT",
            "STONECROP_PORT_9000_TCP",
            "STONECROP_PORT_9000_TCP_ADDR",
            "STONECROP_SERVICE_HOST",
            "STONECROP_SERVICE_PORT",
            "STONECROP_SERVICE_PORT_S3_API",
            "STONECROP_CONSOLE_SERVICE_HOST",
            "STONECROP_CONSOLE_PORT_9001_TCP_PROTO",
            "OTHER_REGOIN",
        ] {
            assert_eq!(refused(name), None, "{name}");
        }
    }
}
